#include "actors/replication/multi_writer/requests/write_quorum.hpp"

#include "actors/replication/multi_writer/group.hpp"
#include "actors/replication/replica/requests/replies.hpp"

#include <algorithm>

namespace understudy::multi_writer {

namespace {

/// Returns W for the replicas of now, because a move may change their number while a batch waits.
std::size_t copies_needed(const executed_batch& batch, const replication_progress& progress) {
  return required_acks(batch.required.level, progress.replica_count());
}

bool is_write_durable(const executed_batch& batch, const replication_progress& progress) {
  const auto& required = batch.required;

  // Nothing is left to wait for if there is no write, or if the client counts the copies itself.
  if (batch.written.none() || required.counted_by_client) return true;
  if (required.level == acknowledgement::async) return progress.durable.covers(batch.written);

  // The level "all" of leader-leader needs every reachable replica, in addition to a majority.
  if (required.all_reachable) {
    const auto lags = [&](const peer_progress& each) {
      return each.reachable && !each.durable.covers(batch.written);
    };
    if (!progress.durable.covers(batch.written)) return false;
    if (std::ranges::any_of(progress.peers, lags)) return false;
  }
  return progress.copies_of(batch.written) >= copies_needed(batch, progress);
}

/// A reply must not show data that a crash could take back. After a quorum read, it must not show
/// data that the next quorum read could miss either.
bool is_read_durable(const executed_batch& batch, const replication_progress& progress) {
  const bool local_suffices = !batch.required.reads_on_majority;
  return batch.read_index <= progress.majority_index ||
         (local_suffices && batch.read_index <= progress.durable_index);
}

/// Tells the client which of the conditions above an overdue batch has missed.
std::string describe_shortfall(const executed_batch& batch, const replication_progress& progress) {
  if (is_write_durable(batch, progress))
    return "too few replicas have stored the data that the request read";
  const auto copies = progress.copies_of(batch.written);
  const auto needed = copies_needed(batch, progress);
  if (copies < needed) return replica_acks_text(copies, needed);

  // W replicas have the write, so only `all_reachable` can be unmet.
  return progress.durable.covers(batch.written)
             ? "a majority has stored the write, but not every reachable replica"
             : "other replicas have stored the write, but the disk of the executing node has not";
}

}  // namespace

void write_quorum::release(const replication_progress& progress, time_point now) {
  released_bytes_ += pending_.release(now, [&](const executed_batch& each, bool overdue) {
    if (is_read_durable(each, progress) && is_write_durable(each, progress)) {
      if (!each.written.none() && !each.required.counted_by_client)
        commit_times_.observe(now - each.written_at);
      for (const auto& reply : each.replies) send_(each.client, reply);
      return true;
    }

    // The batch leaves the queue at its deadline in any case.
    if (overdue) report_unknown(each, progress);
    return overdue;
  });
}

/// Reports the requests of a batch that wrote nothing as rejected, because they had no effect.
void write_quorum::report_unknown(const executed_batch& batch,
                                  const replication_progress& progress) const {
  const auto outcome =
      batch.written.none() ? message::Outcome::REJECTED : message::Outcome::UNKNOWN;
  request_reply failed{
      {}, outcome, message::Reason::TIMED_OUT, describe_shortfall(batch, progress), {}};
  failed.is_final = batch.written.none();

  // Replace each held reply by one that has the same sequence number, but no result.
  for (const auto& each : batch.replies) {
    opened_frame opened{each};
    const auto held = opened.body<message::ReplyBatch>();
    send_(batch.client, encode_refusals(each.head().from, {batch.client, each.head().to, {}}, {},
                                        {held.getSession()}, held.getReplies(), failed));
  }
}

}  // namespace understudy::multi_writer
