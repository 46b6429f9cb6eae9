#include "actors/replication/multi_writer/snapshots/snapshot_provider.hpp"

#include "actors/replication/multi_writer/moves/move_rules.hpp"
#include "actors/replication/multi_writer/reporting.hpp"
#include "messages/text.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

constexpr duration receiver_timeout = std::chrono::seconds{10};

}  // namespace

bool snapshot_provider::is_paused_for(node_id receiver) const {
  return role_in(group_.assignment, receiver) == replica_role::joining &&
         self_.node().view()->are_moves_paused;
}

void snapshot_provider::handle_request(message::SnapshotRequest::Reader request, node_id from) {
  auto encoded_vector = text_of(request.getAppliedVector());
  const auto applied = crdt::version_vector::decode(encoded_vector);
  if (!applied || !group_.assignment.involves(from)) return;

  // The receiver repeats its request, so one that comes at a bad time can be dropped.
  if (store_.is_merging() || is_paused_for(from)) return;
  auto& current = transfers_[from];
  current.last_contact = self_.now();

  // Usually the request only keeps the running transfer alive. But a receiver that has lost entries
  // in a crash needs a new stream, because the running one omits these entries.
  const bool is_running = current.upload && current.upload->is_active();
  if (is_running && applied->covers(current.stream->receiver_vector())) return;

  self_.node().ports.log->write(severity::event,
                                self_.node().name + " sends " + self_.node().name_of(from) +
                                    " a snapshot of " + group_.name() +
                                    ": the missing entries were already compacted");

  // Start a new stream, and keep the log records that it will read.
  const snapshot_id id{.index = {}, .epoch = {}, .salt = self_.node().ports.random->next()};
  current.lag_min.reset();
  current.written_bytes = 0;
  record_progress(current);
  current.stream = std::make_shared<snapshot_stream>(store_, group_.limits, id, *applied);
  pin_log();

  // Only the transfers of a move count against the budget for moves.
  const bool is_for_move =
      !group_.assignment.has_replica(from) || !group_.assignment.has_replica(self_.node().id);
  const snapshot_upload::settings options{
      .receiver = from,
      .header = {.from = {self_.node().id, self_.key()}, .to = self_.key(), .epoch = {}},
      .id = id,
      .rate = group_.limits.snapshot_rate,
      .budget = is_for_move ? group_.move_budget : nullptr};
  current.upload = std::make_shared<snapshot_upload>(
      self_, options, std::bind_front(&snapshot_stream::read, current.stream));
}

void snapshot_provider::handle_reply(message::SnapshotReply::Reader reply, node_id from) {
  const auto found = transfers_.find(from);
  if (found == transfers_.end() || !found->second.upload->is_active()) return;
  auto& current = found->second;
  current.last_contact = self_.now();
  current.upload->handle_reply(reply);

  // The log stays pinned until the receiver also has these entries (see renew()).
  if (reply.getFinished()) current.catch_up_vector = store_.records().applied();

  const bool has_advanced = reply.getOffset() > current.written_bytes;
  current.written_bytes = reply.getOffset();
  if (has_advanced) record_progress(current);
}

void snapshot_provider::record_progress(transfer& current) const {
  current.advanced_at = self_.now();
  current.log_bytes_then = store_.log().appended_bytes();
}

/// A transfer *pins* the log: it keeps the entries that the receiver needs from being compacted.
/// The pin outlasts the upload, until the receiver also has the entries that clients wrote
/// meanwhile. Otherwise a receiver behind a narrow link would need one snapshot after another.
///
/// But a receiver that does not advance must not fill this node's disk. The transfer therefore
/// ends:
/// - During the upload, if the receiver is silent. It also ends if it has been stuck for the stall
///   timeout, and the log has meanwhile grown by more than a new snapshot would take. Being stuck
///   alone is no reason, because a transfer may wait for the budget or for the merge.
/// - After the upload, if the receiver has caught up, cannot catch up, or has not reduced its lag
///   for the stall timeout.
bool snapshot_provider::renew(node_id receiver, transfer& current, const peer_table& peers) const {
  if (is_paused_for(receiver)) return false;
  const bool is_stuck = self_.now() - current.advanced_at > self_.node().timing.stall_timeout;

  // The snapshot is still on its way.
  if (current.upload->is_active()) {
    const bool is_silent = self_.now() - current.last_contact > receiver_timeout;
    const auto log_growth = store_.log().appended_bytes() - current.log_bytes_then;
    const bool is_outgrown =
        is_stuck && log_growth > store_.records().usage().bytes + group_.limits.snapshot_bytes;
    return !is_silent && !is_outgrown;
  }

  // The upload has ended. The pin stays only for a receiver that can catch up, and still needs to.
  if (current.upload->current_state() != snapshot_upload::state::installed) return false;
  const auto& all = peers.all();
  const auto remote = std::ranges::find(all, receiver, &peer_state::id);
  if (remote == all.end() || !peers.is_reachable(*remote) || remote->disk_full) return false;
  if (remote->durable_vector.covers(current.catch_up_vector)) return false;

  // Only a new minimum of the lag counts as progress.
  auto shared = store_.records().applied();
  shared.intersect(remote->durable_vector);
  const auto lag = entry_count(store_.records().applied()) - entry_count(shared);
  if (current.lag_min && lag >= *current.lag_min) return !is_stuck;
  current.lag_min = lag;
  record_progress(current);
  return true;
}

/// Keeps the log from the oldest record that any transfer needs.
void snapshot_provider::pin_log() {
  std::optional<log_index> first;
  for (const auto& [receiver, each] : transfers_)
    first = std::min(first.value_or(each.stream->first_needed()), each.stream->first_needed());
  compactor_.pin(first.value_or(log_index{}));
}

void snapshot_provider::tick(const peer_table& peers) {
  for (auto each = transfers_.begin(); each != transfers_.end();) {
    const bool goes_on = renew(each->first, each->second, peers);
    each = goes_on ? std::next(each) : transfers_.erase(each);
  }
  pin_log();
  for (auto& [receiver, each] : transfers_) each.upload->tick();
}

}  // namespace understudy::multi_writer
