// A quarantine is released in two stages:
// 1. At the start, load_quarantines() finds the last entry that each quarantine still holds.
// 2. While the replica runs, release_quarantines() waits until the group's log has reached that
//    entry's index. If the group has the same entry there, the files are `replaced` and no longer
//    needed. Otherwise they are `kept` for the operator.
#include "actors/replication/leader_follower/recovery/quarantine_release.hpp"

#include "actors/replication/leader_follower/role_actor.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/record_format.hpp"
#include "runtime/storage/log/recovery.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <algorithm>
#include <utility>

namespace understudy::raft {

namespace {

/// Returns the entry that Raft considers more up to date.
entry_id later_entry(const entry_id& first, const entry_id& second) {
  const bool is_second_later =
      std::pair{first.epoch, first.index} < std::pair{second.epoch, second.index};
  return is_second_later ? second : first;
}

/// Returns the last entry that an intact record of the log names.
result<entry_id> last_logged_entry(disk& storage, const std::string& directory) {
  auto names = list_segments(storage, directory);
  if (!names) return names.error();

  // The newest segment that names any entry has the last one.
  std::ranges::reverse(*names);
  entry_id last;
  for (const auto& name : *names) {
    auto bytes = read_segment(storage, path_in(directory, name));
    if (!bytes) return bytes.error();
    const auto seed = name.seed();
    for (std::uint64_t offset = 0; offset < bytes->view().size();) {
      // Intact records may follow the damage, so try every position at which one could begin.
      const auto next = decode_record(bytes->view().subspan(offset), seed, offset);
      if (!next) {
        offset += record_alignment;
        continue;
      }
      offset += next->total_bytes();

      const auto& record = next->record;
      const bool names_entry = record.kind == record_kind::entry ||
                               record.kind == record_kind::segment ||
                               record.kind == record_kind::reset;
      if (names_entry) last = later_entry(last, {{record.index}, record.epoch});
    }
    if (!last.index.is_none()) break;
  }
  return last;
}

/// Returns the last entry that a snapshot with an intact header covers.
result<entry_id> last_snapshot_entry(disk& storage, const std::string& directory) {
  const auto names = list_snapshots(storage, directory);
  if (!names) return names.error();
  entry_id last;
  for (const auto& name : *names) {
    const auto path = path_in(directory, name);
    const auto header = read_whole_file(storage, path, snapshot_header_bytes);
    if (!header) return header.error();
    if (auto id = decode_snapshot_header(*header, path))
      last = later_entry(last, {id->index, id->epoch});
  }
  return last;
}

/// Returns the last entry in any of the files: the log, the snapshots or the databases.
result<entry_id> last_quarantined_entry(const std::shared_ptr<disk>& storage,
                                        const quarantine& files, const state_engine& engine) {
  const auto logged = last_logged_entry(*storage, files.path("log"));
  if (!logged) return logged;
  const auto in_snapshot = last_snapshot_entry(*storage, files.path("snapshots"));
  if (!in_snapshot) return in_snapshot;
  auto last = later_entry(*logged, *in_snapshot);

  // A database that cannot be read proves nothing, and is skipped.
  const state_location records{storage, files.path("records")};
  const auto numbers = list_states(records);
  if (!numbers) return numbers.error();
  for (const auto number : *numbers)
    if (const auto applied = engine.read_applied(records, number))
      last = later_entry(last, *applied);
  return last;
}

/// Writes the new state of `held` to disk in the background, and then tells the operator.
void store_conclusion(role_base& self, const held_quarantine& held) {
  const auto& name = self.node().name;
  const auto text = held.files.state == quarantine_state::replaced
                        ? name + " has received all entries of " + held.files.pattern() +
                              " again, and no longer needs these directories"
                        : name + " keeps " + held.files.pattern() + ", because " +
                              self.group().name + " continues without their entry " +
                              to_string(held.last_entry.index) +
                              ". Delete these directories once you no longer need them";

  // After an error, the next start examines the files again.
  self.run_on_lane(
      lane::bulk,
      [storage = self.node().ports.disk, files = held.files] {
        return conclude_quarantine(*storage, files, files.state);
      },
      [log = self.node().ports.log, text](const status& stored) {
        if (stored)
          log->write(severity::event, text);
        else
          log->write(severity::warning, "quarantine_not_concluded",
                     {{"error", stored.error().text}});
      });
}

}  // namespace

result<std::vector<held_quarantine>> load_quarantines(const std::shared_ptr<disk>& storage,
                                                      const std::string& directory,
                                                      const state_engine& engine) {
  const auto found = list_quarantines(*storage, directory);
  if (!found) return found.error();
  std::vector<held_quarantine> held;
  for (const auto& each : *found) {
    if (each.state == quarantine_state::replaced) continue;
    held.push_back({each});
    if (each.state != quarantine_state::unexamined) continue;
    // Files that cannot be read stay unexamined, and must not stop the rebuilt replica.
    if (const auto last = last_quarantined_entry(storage, each, engine))
      held.back().last_entry = *last;
  }
  return held;
}

void release_quarantines(role_base& self) {
  auto& store = self.store();

  // Only a complete replica, with what is safely on its disk, can stand in for the old files.
  const auto stored = std::min(store.applied, store.log->synced_index());
  if (!store.recovery.counts_for_quorum() || stored < store.consistent_index) return;

  for (auto& each : store.quarantines) {
    const auto& last = each.last_entry;
    if (each.files.state != quarantine_state::unexamined || last.index.is_none()) continue;

    // Wait until the replica has reached the index of the quarantine's last entry. Stop waiting if
    // the group has committed an entry of a later epoch before that index, because it can then
    // never commit the quarantined entry.
    const bool may_still_commit =
        stored < last.index && store.history.epoch_at(stored) <= last.epoch;
    if (may_still_commit) continue;

    const bool has_same_entry = store.history.epoch_at(last.index) == last.epoch;
    each.files.state = has_same_entry ? quarantine_state::replaced : quarantine_state::kept;
    store_conclusion(self, each);
  }

  std::erase_if(store.quarantines, [](const held_quarantine& each) {
    return each.files.state == quarantine_state::replaced;
  });
}

}  // namespace understudy::raft
