#include "actors/leader_follower/disk/disk_marks.hpp"

#include "actors/leader_follower/disk/standing.hpp"
#include "actors/leader_follower/follower.hpp"
#include "actors/leader_follower/leader.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>

namespace us {

void disk_marks::take(const disk_mark& mark) {
  const auto known = std::ranges::find(marks_, mark.node, &disk_mark::node);
  if (known == marks_.end())
    marks_.push_back(mark);
  else
    *known = mark;
}

const disk_mark* disk_marks::find(node_id node) const {
  const auto known = std::ranges::find(marks_, node, &disk_mark::node);
  return known == marks_.end() ? nullptr : &*known;
}

namespace rules {

bool went_back(const change_log& own, const log_end& had) {
  if (had.index.none() || had.index < own.first_index()) return false;
  if (own.last_epoch() > had.epoch) return false;
  return own.epoch_at(had.index) != had.epoch;
}

std::optional<disk_mark> new_mark(const disk_mark* known, node_id node, std::uint64_t run,
                                  const log_end& match, log_index next) {
  if (run == 0) return std::nullopt;
  if (known == nullptr || known->run != run) return disk_mark{node, run, next, match};
  const bool told = known->had.index >= known->since;
  if (told || match.index < known->since) return std::nullopt;
  return disk_mark{node, run, known->since, match};
}

}  // namespace rules
}  // namespace us

namespace us::marking {

namespace {

/// Of this leader's log; none: it is no longer there.
rules::log_end end_at(const leader_actor& self, log_index index) {
  const auto epoch = self.store().log->epoch_at(index);
  return epoch ? rules::log_end{*epoch, index} : rules::log_end{};
}

std::vector<disk_mark> new_marks(const leader_actor& self) {
  const auto& store = self.store();
  const auto next = store.log->last_index().next();
  std::vector<disk_mark> found;
  const auto look = [&](node_id node, std::uint64_t run, log_index match) {
    const auto had = end_at(self, match);
    if (had.index != match) return;
    if (auto mark = rules::new_mark(store.marks.find(node), node, run, had, next))
      found.push_back(*mark);
  };
  look(self.node().id, store.run, store.log->durable_index());
  for (const auto& f : self.state.followers)
    if (f.votes && !f.recovering) look(f.node, f.run, f.match);
  return found;
}

/// The entry that this disk has had and lacks; none: it has all.
log_index lacking(const role_base& self, capnp::List<message::DiskHad>::Reader had) {
  for (auto each : had)
    if (each.getNode() == self.node().id.value &&
        rules::went_back(*self.store().log, {{each.getEpoch()}, {each.getIndex()}}))
      return {each.getIndex()};
  return {};
}

}  // namespace

std::vector<disk_had> known_to(const role_base& self) {
  std::vector<disk_had> known;
  for (const auto node : self.configuration().voting()) {
    const auto* mark = self.store().marks.find(node);
    if (mark != nullptr && !mark->had.index.none()) known.push_back({node, mark->had});
  }
  return known;
}

std::vector<disk_had> known_to_leader(const leader_actor& self) {
  std::vector<disk_had> known;
  for (const auto& f : self.state.followers) {
    if (f.recovering) continue;
    auto had = end_at(self, f.match);
    if (const auto* mark = self.store().marks.find(f.node))
      if (mark->had.index > had.index) had = mark->had;
    if (!had.index.none()) known.push_back({f.node, had});
  }
  return known;
}

void tick(leader_actor* self) {
  if (self->state.handing_over || self->log().full() || self->state.followers.empty()) return;
  if (new_marks(*self).empty()) return;
  auto& batch = *self->state.batch;
  if (!batch.empty()) committing::propose(self, batch.take());  // a mark names the next index
  entry_content content;
  content.made_ms = self->group_ms();
  content.leader = self->node().id;
  content.disks = new_marks(*self);
  committing::propose(self, content);
}

bool fits(follower_actor* self, capnp::List<message::DiskHad>::Reader had) {
  auto& s = self->state;
  if (s.goes_back) return false;
  if (!self->store().standing.counts() || mutant(bug::older_disk_trusted)) return true;
  const auto lost = lacking(*self, had);
  if (lost.none()) return true;
  probe(rare::disk_went_back);
  s.goes_back = true;
  self->node().ports.log->write(
      severity::event, self->node().name + " has had entry " + to_string(lost) + " of " +
                           self->group().name +
                           " on its disk, and lacks it: an older copy of the disk was put back. "
                           "It counts again once it has caught up");
  auto next = self->store().standing;
  next.go_back(self->node().ports.random->next() | 1);
  store_standing_durably(self, std::move(next), [self] {
    self->state.goes_back = self->state.being_admitted = false;
    self->state.began = self->now();
  });
  return false;
}

}  // namespace us::marking
