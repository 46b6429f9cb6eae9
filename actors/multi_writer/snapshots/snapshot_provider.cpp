#include "actors/multi_writer/snapshots/snapshot_provider.hpp"

#include "actors/multi_writer/moves/move_rules.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>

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
  if (!applied || store_.is_merging() || !group_.assignment.involves(from) || is_paused_for(from))
    return;
  auto& current = transfers_[from];
  current.last_contact = self_.now();
  // A receiver that has lost entries in a crash needs the entries that the running stream omits.
  if (current.upload && current.upload->is_active() &&
      applied->covers(current.stream->receiver_vector()))
    return;

  self_.node().ports.log->write(severity::event,
                                self_.node().name + " sends " + self_.node().name_of(from) +
                                    " a snapshot of " + group_.name() +
                                    ": the missing entries were already compacted");
  const snapshot_id id{{}, {}, self_.node().ports.random->next()};
  current.stored_vector = {};
  current.stream = std::make_shared<snapshot_stream>(store_, group_.limits, id, *applied);
  compactor_.pin(current.stream->first_needed());
  const snapshot_upload::settings options{
      .receiver = from,
      .header = {0, {self_.node().id, self_.key()}, self_.key(), {}},
      .id = id,
      .rate = group_.limits.snapshot_rate,
      .is_for_move =
          !group_.assignment.has_replica(from) || !group_.assignment.has_replica(self_.node().id)};
  current.upload = std::make_shared<snapshot_upload>(
      self_, options, std::bind_front(&snapshot_stream::read, current.stream));
}

void snapshot_provider::handle_reply(message::SnapshotReply::Reader reply, node_id from) {
  const auto found = transfers_.find(from);
  if (found == transfers_.end() || !found->second.upload->is_active()) return;
  found->second.last_contact = self_.now();
  found->second.upload->handle_reply(reply);
  if (reply.getFinished()) found->second.catch_up_vector = store_.records().applied();
}

/// An installed snapshot pins the log until the receiver also has the entries that clients wrote
/// during the transfer. Otherwise a receiver behind a narrow link needs one snapshot after another.
///
/// The pin ends if the receiver stores none of these entries for the stall timeout, because the log
/// would otherwise fill the sender's disk.
bool snapshot_provider::renew(node_id receiver, transfer& current, const peer_table& peers) const {
  if (is_paused_for(receiver)) return false;
  if (current.upload->is_active()) return self_.now() - current.last_contact <= receiver_timeout;
  const auto& all = peers.all();
  const auto remote = std::ranges::find(all, receiver, &peer_state::id);
  if (current.upload->current_state() != snapshot_upload::state::installed || remote == all.end() ||
      !peers.is_reachable(*remote) || remote->disk_full ||
      remote->durable_vector.covers(current.catch_up_vector))
    return false;
  auto stored = current.catch_up_vector;
  stored.intersect(remote->durable_vector);
  if (!current.stored_vector.covers(stored) || mutant(bug::catch_up_pin_unbounded)) {
    current.stored_vector.merge(stored);
    current.last_contact = self_.now();
  }
  return self_.now() - current.last_contact <= self_.node().timing.stall_timeout;
}

void snapshot_provider::tick(const peer_table& peers) {
  for (auto each = transfers_.begin(); each != transfers_.end();)
    each = renew(each->first, each->second, peers) ? std::next(each) : transfers_.erase(each);
  for (auto& [receiver, each] : transfers_) {
    compactor_.pin(each.stream->first_needed());
    each.upload->tick();
  }
}

}  // namespace understudy::multi_writer
