#include "tests/actors/replication/leader_follower/simulated/truncation_observer.hpp"

#include "actors/replication/leader_follower/log/entry.hpp"
#include "actors/replication/losses/loss_files.hpp"

#include <vector>

namespace understudy::test {

using namespace raft;

namespace {

std::string name_of(const std::pair<epoch, log_index>& id) {
  return "entry " + to_string(id.second) + " of epoch " + to_string(id.first);
}

/// The journal records of one entry, merged.
struct journal_entry {
  std::set<std::uint32_t> positions;
  std::set<std::string> keys;
  loss_state state = loss_state::LOST;  ///< State from the last update.
  bool is_from_deletion = false;        ///< See deletion_journal.hpp.

  /// Returns true if the entry may be in the journal although it was never truncated.
  bool may_be_committed() const {
    return state == loss_state::SURVIVED || (is_from_deletion && state == loss_state::UNCERTAIN);
  }
};

}  // namespace

truncation_observer::content truncation_observer::content_of(const log_entry& entry) {
  entry_reader opened{entry};
  auto from = opened.get();
  content writes;
  if (from.getOutcomes().size() == 0) return writes;  // The entry comes from a periodic task.
  for (auto change : from.getChanges()) {
    const auto key = change.getKey().asChars();
    writes.keys.emplace(key.begin(), key.size());
  }
  for (auto early : from.getAsyncRequests()) writes.acknowledged.insert(early.getOutcomeIndex());
  return writes;
}

/// Returns true if the tail is unchanged. By Raft's log matching property, comparing the last entry
/// suffices.
bool truncation_observer::is_tail_unchanged(const replica& before, const replica_store& store) {
  if (before.tail.empty() || store.unapplied.empty())
    return before.tail.empty() && store.unapplied.empty();
  const auto& last = store.unapplied.back();
  return before.opened == store.opened_at && before.tail.size() == store.unapplied.size() &&
         before.tail.rbegin()->first == last.index &&
         before.tail.rbegin()->second.epoch == last.epoch;
}

void truncation_observer::observe(const std::string& name, const replica_store& store) {
  auto& seen = replicas_[name];
  if (is_tail_unchanged(seen, store)) {
    seen.opened = store.opened_at;
    return;
  }
  std::map<log_index, log_entry> now;
  for (const auto& entry : store.unapplied) now.emplace(entry.index, entry);
  for (const auto& [index, entry] : seen.tail) {
    const auto there = now.find(index);
    if (there != now.end() && there->second.epoch == entry.epoch) continue;
    if (index <= store.applied && store.history.epoch_at(index) == entry.epoch) continue;
    const entry_id id{entry.epoch, index};
    if (seen.opened != store.opened_at)
      seen.not_on_disk.insert(id);
    else
      seen.truncated.emplace(id, content_of(entry));
  }
  seen.tail = std::move(now);
  seen.opened = store.opened_at;
}

std::size_t truncation_observer::truncated_count() const {
  std::size_t count = 0;
  for (const auto& [name, replica] : replicas_)
    for (const auto& [id, what] : replica.truncated) count += what.keys.empty() ? 0 : 1;
  return count;
}

std::optional<std::string> truncation_observer::check(const std::string& name, disk& where,
                                                      const std::string& directory) const {
  std::map<entry_id, journal_entry> journal;
  std::string twice;
  auto read = read_loss_files(
      where, directory,
      {[&](const loss& what) {
         const entry_id id{what.key.epoch, what.key.index};
         auto& record = journal[id];
         if (!record.positions.insert(what.key.position).second) twice = name_of(id);
         if (what.kind == loss_kind::ACKNOWLEDGED && what.key.position == rest_of_entry)
           twice = name_of(id) + ", which is said to be acknowledged,";
         record.keys.insert(what.keys.begin(), what.keys.end());
         record.is_from_deletion |= what.reason.starts_with("the replica moved away");
       },
       [&](const loss_update& update) {
         journal[{update.key.epoch, update.key.index}].state = update.state;
       }});
  const auto by = "the loss journal of " + name + ": ";
  if (!read) return by + read.error().text;
  if (!twice.empty()) return by + twice + " is journaled twice";
  const auto at = replicas_.find(name);
  const auto& seen = at == replicas_.end() ? replica{} : at->second;
  for (const auto& [id, what] : seen.truncated) {
    const auto record = journal.find(id);
    if (record == journal.end()) {
      if (what.keys.empty()) continue;
      return by + name_of(id) + " was truncated but is not journaled";
    }
    if (record->second.keys != what.keys)
      return by + "the records of " + name_of(id) + " do not match the truncated keys";
    for (auto position : what.acknowledged)
      if (!record->second.positions.contains(position))
        return by + "request " + std::to_string(position) + " of " + name_of(id) +
               " is not journaled";
  }
  for (const auto& [id, record] : journal)
    if (!seen.truncated.contains(id) && !seen.not_on_disk.contains(id) &&
        !record.may_be_committed())
      return by + name_of(id) + " is journaled as " + to_string(record.state) +
             " but was never truncated";
  return std::nullopt;
}

}  // namespace understudy::test
