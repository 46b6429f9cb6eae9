#include "actors/replication/leader_follower/recovery/rollback_detector.hpp"

#include "actors/replication/leader_follower/follower.hpp"
#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "runtime/core/coverage.hpp"

#include <algorithm>

namespace understudy::raft {

void durable_marks::update(const durable_mark& mark) {
  const auto it = std::ranges::find(marks_, mark.node, &durable_mark::node);
  if (it == marks_.end())
    marks_.push_back(mark);
  else
    *it = mark;
}

const durable_mark* durable_marks::find(node_id node) const {
  const auto it = std::ranges::find(marks_, node, &durable_mark::node);
  return it == marks_.end() ? nullptr : &*it;
}

namespace rules {

bool is_rolled_back(const change_log& log, const log_position& durable) {
  // Nothing is known of the disk, or the entry has been compacted.
  if (durable.index.is_none() || durable.index < log.first_index()) return false;
  // The leader of a later epoch may have replaced the entry.
  if (log.last_epoch() > durable.epoch) return false;
  return log.epoch_at(durable.index) != durable.epoch;
}

std::optional<durable_mark> new_mark(const durable_mark* previous, node_id node,
                                     std::uint64_t incarnation, const log_position& match,
                                     log_index next) {
  // The replica has not replied yet, so its incarnation is unknown.
  if (incarnation == 0) return std::nullopt;

  // The first mark after a start announces the incarnation.
  if (previous == nullptr || previous->incarnation != incarnation)
    return durable_mark{node, incarnation, next, match};

  // The second mark follows once the replica has stored the entry with the first.
  const bool recorded = previous->durable.index >= previous->announced_index;
  if (recorded || match.index < previous->announced_index) return std::nullopt;
  return durable_mark{node, incarnation, previous->announced_index, match};
}

}  // namespace rules
}  // namespace understudy::raft

namespace understudy::raft::rollback_detector {

namespace {

/// Returns the position of `index` in the leader's log, or an empty position if the entry was
/// compacted.
rules::log_position position_at(const leader_actor& self, log_index index) {
  const auto epoch = self.store().log->epoch_at(index);
  return epoch ? rules::log_position{*epoch, index} : rules::log_position{};
}

/// Returns the marks that are due for the leader and its followers, if the next entry holds them.
std::vector<durable_mark> new_marks(const leader_actor& self) {
  const auto& store = self.store();
  const auto next = store.log->last_index().next();
  std::vector<durable_mark> found;
  const auto add_mark = [&](node_id node, std::uint64_t incarnation, log_index match) {
    const auto durable = position_at(self, match);
    if (durable.index != match) return;  // The entry has been compacted.
    if (auto mark = rules::new_mark(store.marks.find(node), node, incarnation, durable, next))
      found.push_back(*mark);
  };
  add_mark(self.node().id, store.incarnation, store.log->durable_index());
  for (const auto& f : self.state.followers)
    if (f.counts_for_quorum()) add_mark(f.node, f.disk.incarnation(), f.progress.match());
  return found;
}

/// Returns the index of an entry that was durable on this replica but is missing from the local
/// log, or none if no entry is missing.
log_index find_missing_entry(const role_base& self,
                             capnp::List<message::DurablePosition>::Reader positions) {
  for (auto each : positions)
    if (each.getNode() == self.node().id.value &&
        rules::is_rolled_back(*self.store().log, {{each.getEpoch()}, {each.getIndex()}}))
      return {each.getIndex()};
  return {};
}

}  // namespace

std::vector<durable_position> positions_from_log(const role_base& self) {
  std::vector<durable_position> positions;
  for (const auto node : self.configuration().voters()) {
    const auto* mark = self.store().marks.find(node);
    if (mark != nullptr && !mark->durable.index.is_none())
      positions.push_back({node, mark->durable});
  }
  return positions;
}

std::vector<durable_position> positions_from_progress(const leader_actor& self) {
  std::vector<durable_position> positions;
  for (const auto& f : self.state.followers) {
    // Do not use the acknowledgements of a recovering follower. Still send its mark from the log,
    // which matters if an old disk image has replaced its disk again.
    auto durable = position_at(self, f.disk.is_recovering() ? log_index{} : f.progress.match());
    const auto* mark = self.store().marks.find(f.node);
    if (mark != nullptr && mark->durable.index > durable.index) durable = mark->durable;
    if (!durable.index.is_none()) positions.push_back({f.node, durable});
  }
  return positions;
}

void tick(leader_actor* self) {
  // A new entry would delay a transfer, or not fit on the disk.
  if (self->state.transfer.is_active() || self->log().is_full()) return;
  // Without a follower, no other replica could remember the marks.
  if (self->state.followers.empty()) return;
  if (new_marks(*self).empty()) return;

  // Append the open batch first, which has reserved the next index. Then compute the marks again,
  // because each contains the index of its own entry.
  self->state.pipeline.propose_batch();
  entry_content content;
  content.marks = new_marks(*self);
  self->state.pipeline.propose(std::move(content));
}

bool check_local_disk(follower_actor* self,
                      capnp::List<message::DurablePosition>::Reader positions) {
  auto& s = self->state;
  if (s.rollback_pending) return false;
  // A recovering replica is known to lack entries.
  if (!self->store().recovery.counts_for_quorum()) return true;
  const auto missing = find_missing_entry(*self, positions);
  if (missing.is_none()) return true;

  // The replica has forgotten what it acknowledged, and must recover like one that lost its disk.
  coverage_mark(coverage_point::disk_rolled_back);
  s.rollback_pending = true;
  self->node().ports.log->write(
      severity::event, self->node().name + " had stored entry " + to_string(missing) + " of " +
                           self->group().name +
                           ", but the entry is missing: the disk was restored from an older copy. "
                           "The replica rejoins the quorum after catching up");

  // The new disk id makes the leader forget the acknowledgements of the old disk.
  auto next = self->store().recovery;
  next.mark_rolled_back(self->node().ports.random->next() | 1);
  persist_recovery_state(self, std::move(next), [self] {
    self->state.rollback_pending = false;
    self->state.admission_pending = false;
    // The replica asks for its readmission only after the votes that it may have forgotten have
    // expired. That wait counts from `started_at`, so restart it.
    self->state.started_at = self->now();
  });
  return false;
}

}  // namespace understudy::raft::rollback_detector
