#include "actors/leader_follower/disk/losing.hpp"

#include "actors/leader_follower/follower.hpp"
#include "actors/leader_follower/replication/entry.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"
#include "runtime/state/records_digest.hpp"

#include <algorithm>
#include <optional>
#include <stdexcept>
#include <unordered_map>

namespace us {

namespace {

/// The keys of some changes, each once, in order.
std::vector<std::string> keys_of(capnp::List<message::Change>::Reader changes,
                                 const std::vector<bool>& which) {
  std::vector<std::string> keys;
  for (unsigned i = 0; i < changes.size(); ++i) {
    if (!which[i]) continue;
    std::string key{text_of(changes[i].getKey())};
    if (std::find(keys.begin(), keys.end(), key) == keys.end()) keys.push_back(std::move(key));
  }
  return keys;
}

}  // namespace

std::vector<loss> losses_of(const log_entry& entry, const std::string& service,
                            const partition_id& partition, const node_context& node,
                            const std::string& reason) {
  opened_entry opened{entry};
  auto content = opened.get();
  const auto changes = content.getChanges();
  const auto outcomes = content.getOutcomes();
  loss common;
  common.key = {entry.epoch, entry.index, rest_of_entry};
  common.kind = loss_kind::UNACKNOWLEDGED;
  common.service = service;
  common.partition = partition;
  common.from = node.name_of({content.getLeader()});
  common.node = node.name;
  common.reason = reason;
  common.made_ms = content.getWallMillis();
  common.lost_ms = node.ports.clock->wall_ms();
  std::vector<loss> all;
  std::vector<bool> unclaimed(changes.size(), true);
  for (auto early : content.getEarly()) {
    if (early.getOutcome() >= outcomes.size() || early.getChangesEnd() > changes.size() ||
        early.getChangesBegin() > early.getChangesEnd())
      continue;  // no entry of ours: it stays with the rest
    auto body = body_of(early, changes);
    if (!body) continue;
    auto what = common;
    what.key.position = early.getOutcome();
    what.kind = loss_kind::ACKNOWLEDGED;
    what.session = {outcomes[early.getOutcome()].getSession()};
    what.sequence = {outcomes[early.getOutcome()].getSequence()};
    std::vector<bool> own(changes.size(), false);
    for (auto i = early.getChangesBegin(); i < early.getChangesEnd(); ++i) {
      own[i] = true;
      unclaimed[i] = false;
    }
    what.keys = keys_of(changes, own);
    what.type = early.getType();
    what.body = std::move(*body);
    all.push_back(std::move(what));
  }
  // Without any further request it is upkeep, which the next leader does anew.
  std::size_t requests = 0;
  for (auto outcome : outcomes) requests += is_of_name({outcome.getSession()}) ? 0 : 1;
  if (requests == all.size()) return all;
  common.keys = keys_of(changes, unclaimed);
  if (!common.keys.empty()) all.push_back(std::move(common));
  return all;
}

namespace rules {

loss_state judge_by_snapshot(const loss_key& key, session_id session, request_sequence sequence,
                             log_index end, const epoch_history& history,
                             const session_table& sessions) {
  const bool covered = key.index <= end;
  const auto committed = covered ? history.at(key.index) : std::nullopt;
  if (committed == key.epoch) return loss_state::SURVIVED;
  const bool untold = covered && !committed;
  if (session.none()) return untold ? loss_state::UNCERTAIN : loss_state::LOST;
  const bool executed = sessions.find(session, sequence) != nullptr;
  const bool forgotten = !sessions.known(session) || sessions.first_open(session) > sequence;
  return untold || executed || forgotten ? loss_state::UNCERTAIN : loss_state::LOST;
}

}  // namespace rules
}  // namespace us

namespace us::losing {

namespace {

/// The records as the group goes on with them: what is applied here, and the entries up to `last`.
class kept_records {
 public:
  kept_records(const replica_store& store, log_index last) : store_(store) {
    for (const auto& entry : store.waiting) {
      if (entry.index > last) break;
      auto effects = effects_of(entry);
      for (auto& c : effects.changes) take(std::move(c));
    }
  }
  /// See loss::records_were.
  std::uint64_t digest_of(const std::vector<std::string>& keys) const {
    if (store_.applied < store_.complete) return 0;
    records_digest sum;
    for (const auto& key : keys) {
      if (key.empty()) return 0;  // it may have cleared everything
      sum.add(key, get(key));
    }
    return sum.value();
  }

 private:
  void take(change&& c) {
    if (c.kind == change_kind::cleared) {
      cleared_ = true;
      return newer_.clear();
    }
    const bool is = c.kind == change_kind::put;
    newer_.insert_or_assign(std::move(c.key),
                            is ? std::optional{std::move(c.value)} : std::nullopt);
  }
  record_bytes get(const std::string& key) const {
    const auto at = newer_.find(key);
    if (at == newer_.end()) return cleared_ ? record_bytes{std::nullopt} : store_.state->get(key);
    return at->second ? record_bytes{std::string_view{*at->second}} : record_bytes{std::nullopt};
  }

  const replica_store& store_;
  std::unordered_map<std::string, std::optional<std::string>> newer_;
  bool cleared_ = false;
};

std::vector<loss> not_noted_after(follower_actor* self, log_index last, const std::string& reason) {
  const auto& store = self->store();
  std::vector<loss> found;
  for (const auto& entry : store.waiting) {
    if (entry.index <= last) continue;
    for (auto& what :
         losses_of(entry, self->group().service.name(), self->group().partition, self->node(), reason))
      if (!store.losses->has(what.key)) found.push_back(std::move(what));
  }
  if (found.empty()) return found;
  const kept_records kept{store, last};
  for (auto& what : found)
    if (!what.body.empty()) what.records_were = kept.digest_of(what.keys);
  return found;
}

void report(follower_actor* self, const std::vector<loss>& noted) {
  const auto& node = self->node();
  const auto acknowledged = std::count_if(noted.begin(), noted.end(), [](const loss& what) {
    return what.kind == loss_kind::ACKNOWLEDGED;
  });
  const auto others = static_cast<std::ptrdiff_t>(noted.size()) - acknowledged;
  const auto& group = self->group();
  if (node.metrics)
    for (const auto& [kind, count] : {std::pair{loss_kind::ACKNOWLEDGED, acknowledged},
                                      std::pair{loss_kind::UNACKNOWLEDGED, others}})
      node.metrics
          ->make_counter("understudy_losses_noted_total", "Entries in the loss journal",
                         group.labels({{"kind", to_string(kind)}}))
          .add(static_cast<double>(count));
  if (acknowledged > 0)
    node.ports.log->write(severity::event,
                          node.name + " gives up " + std::to_string(acknowledged) +
                              " acknowledged writes of " + group.name +
                              " that the leader does not have: `losses` lists them");
  else if (others > 0)
    node.ports.log->write(severity::info, "unacknowledged_tail_cut",
                          {{"service", group.name}, {"losses", others}});
}

}  // namespace

bool noted_after(follower_actor* self, log_index last, const std::string& reason,
                 std::function<void(bool noted)> then) {
  auto& s = self->state;
  if (!self->store().losses) return true;
  auto found = not_noted_after(self, last, reason);
  if (found.empty()) return true;
  s.after_noting.push_back(std::move(then));
  if (std::exchange(s.noting, true)) return false;
  self->store().losses->add(std::move(found), [self](result<std::vector<loss>> noted) {
    if (self->ending()) return;
    auto& now = self->state;
    now.noting = false;
    auto waiting = std::exchange(now.after_noting, {});
    const bool full = !noted && noted.error().code == errc::disk_full;
    if (!noted && !full) throw std::runtime_error{noted.error().text};
    if (noted) {
      probe(rare::loss_journalled);
      report(self, *noted);
    }
    for (auto& each : waiting) each(!full);
  });
  return mutant(bug::journal_written_after_cut);
}

namespace {

/// The role ends here, and the next opening finds what to do in the standing.
void set_aside(follower_actor* self) {
  auto next = self->store().standing;
  next.keeps_votes = next.votes() && !next.went_back;
  next.kind = standing_kind::recovering;
  next.overruled = true;
  store_standing_durably(self, std::move(next), [] {
    throw std::runtime_error{"the leader lacks what is committed here"};
  });
}

/// Piece by piece. What cannot be read or noted is in the files that are kept.
void note_from(follower_actor* self, log_index first, const std::string& reason) {
  if (first > self->log().last_index()) return set_aside(self);
  self->log().read(first, self->group().limits.snapshot_chunk_bytes,
                   [self, reason](result<std::vector<log_entry>> entries) {
                     if (self->ending()) return;
                     if (!entries || entries->empty()) return set_aside(self);
                     const auto& store = self->store();
                     std::vector<loss> found;
                     for (const auto& entry : *entries)
                       for (auto& what : losses_of(entry, self->group().service.name(),
                                                   self->group().partition, self->node(), reason)) {
                         if (entry.index <= store.commit) what.kind = loss_kind::ACKNOWLEDGED;
                         if (!store.losses->has(what.key)) found.push_back(std::move(what));
                       }
                     const auto next = entries->back().index.next();
                     if (found.empty()) return note_from(self, next, reason);
                     self->store().losses->add(std::move(found),
                                               [self, next, reason](result<std::vector<loss>> noted) {
                                                 if (self->ending()) return;
                                                 if (noted) report(self, *noted);
                                                 note_from(self, next, reason);
                                               });
                   });
}

}  // namespace

void overruled(follower_actor* self, log_index first) {
  auto& s = self->state;
  if (std::exchange(s.overruled, true)) return;
  probe(rare::committed_overruled);
  const auto& store = self->store();
  const auto from = std::max(first, store.log->first_index());
  const auto leader =
      "leader " + self->name_of(self->leader()) + " of epoch " + to_string(self->epoch());
  self->node().ports.log->write(
      severity::event,
      self->node().name + " has entries " + to_string(from) + " to " + to_string(store.commit) +
          " of " + self->group().name + ", which were committed, and " + leader +
          " does not: too many disks were lost, or put back from older copies. Their keys go into "
          "the loss journal here, the files are kept under names ending in .damaged, and this "
          "replica is rebuilt");
  if (!store.losses) return set_aside(self);
  note_from(self, from, "committed here; " + leader + " does not have it");
}

}  // namespace us::losing
