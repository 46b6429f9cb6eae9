#include "actors/replication/leader_leader/session_barrier.hpp"

#include "messages/text.hpp"

namespace understudy::leader_leader {

std::optional<rejection> session_barrier::check(const held_request& held) const {
  if (core_.is_merging()) return merging_rejection();

  // Session guarantees: the client must see at least what it has seen before.
  if (!core_.local_store().records().applied().covers(held.client_vector))
    return rejection{message::Reason::UNREACHABLE,
                     "this replica has not yet received the writes that the client saw at another "
                     "replica"};

  // Bounded staleness: the replica must have had all entries of its peers recently enough.
  if (!held.staleness_max) return std::nullopt;
  const auto synchronized_at = core_.replication().peers().synchronized_at();
  if (synchronized_at && self_.now() - *synchronized_at <= *held.staleness_max) return std::nullopt;
  return rejection{message::Reason::UNREACHABLE,
                   "this replica may be staler than the read allows: it has not synchronized with "
                   "all peers within the staleness bound"};
}

void session_barrier::submit(const frame& request, const sender& from) {
  opened_frame opened{request};
  const auto batch = opened.body<message::SubmitBatch>();

  // Decode the entries that the client has seen. A new client sends no vector.
  auto bytes = text_of(batch.getMinVector());
  auto seen = bytes.empty() ? crdt::version_vector{} : crdt::version_vector::decode(bytes);
  if (!seen) {
    execute_(request, from,
             rejection{message::Reason::MALFORMED, multi_writer::malformed_vector_text});
    return;
  }
  held_request next{request, from, std::move(*seen), std::nullopt};
  if (batch.getReads() != message::ReadMode::LEADER && batch.getReads() != message::ReadMode::LOCAL)
    next.staleness_max = std::chrono::microseconds{batch.getStalenessMicros()};

  // The usual case: the client has stayed with this replica, and nothing needs to wait.
  const bool must_wait = check(next).has_value();
  if (!must_wait) {
    execute_(request, from, std::nullopt);
    return;
  }
  if (!held_requests_.has_room(request.size())) {
    execute_(request, from,
             rejection{message::Reason::OVERLOADED,
                       "too many requests are waiting for writes from other leaders, try again"});
    return;
  }

  // One round of status queries settles the staleness. Missing entries and snapshots take an
  // unknown time, so they get as long as the client waits.
  const bool is_only_stale =
      !core_.is_merging() && core_.local_store().records().applied().covers(next.client_vector);
  const auto deadline = is_only_stale ? self_.now() + 2 * self_.node().timing.leader_heartbeat
                                      : multi_writer::reply_deadline(self_.node(), batch, 0);
  held_requests_.push(std::move(next), request.size(), deadline);
  core_.replication().refresh_staleness();
}

void session_barrier::release_ready() {
  held_requests_.release(self_.now(), [this](const held_request& each, bool overdue) {
    // A request stays in the queue while check() objects and its deadline has not passed. After the
    // deadline, the objection becomes the reason for its rejection.
    auto reason = check(each);
    if (reason && !overdue) return false;
    execute_(each.request, each.from, std::move(reason));
    return true;
  });
  // Keep the heartbeats frequent, because they drive the deadlines.
  if (!held_requests_.empty()) core_.record_activity();
}

}  // namespace understudy::leader_leader
