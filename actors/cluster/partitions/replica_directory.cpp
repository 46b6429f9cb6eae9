#include "actors/cluster/partitions/replica_directory.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/storage/log/log_files.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/quarantine.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

/// An empty file `since-VERSION` records the assignment version that has added the replica. A
/// replica that has been there from the start has no such file, and counts as version 1.
constexpr std::string_view since_prefix = "since-";
/// An empty file that exists from the start of a deletion to its end.
constexpr const char* deletion_mark = "deleting";
constexpr const char* log_name = "log";
constexpr const char* loss_journal_name = "losses";

/// Durably creates the empty file `name` in `directory`.
status create_mark(disk& storage, const std::string& directory, const std::string& name) {
  if (auto created = storage.open(directory + "/" + name, open_mode::create); !created)
    return created.error();
  return storage.sync_directory(directory);
}

/// Returns true for the entries of a replica's directory that a deletion leaves to the operator.
bool outlives_replica(std::string_view name) {
  return name == loss_journal_name || is_quarantine_name(name);
}

/// Durably removes the replica's entries of `directory`, but not the log and the deletion mark.
status remove_all_but_log(disk& storage, const std::string& directory) {
  const auto names = storage.list(directory);
  if (!names) return names.error();
  for (const auto& name : *names) {
    const bool stays = name == deletion_mark || name == log_name || outlives_replica(name);
    if (stays) continue;
    if (auto removed = remove_tree(storage, directory + "/" + name); !removed) return removed;
  }
  return storage.sync_directory(directory);
}

/// Journals the lost writes of the log, and then removes the log.
///
/// If a crash interrupted the removal of the segments, the next attempt would journal from a part
/// of the log. The log is therefore renamed first, which is atomic.
status remove_log(disk& storage, const std::string& directory,
                  const std::function<status()>& journal_losses) {
  const auto names = storage.list(directory);
  if (!names) return names.error();
  if (std::ranges::count(*names, log_name) == 0) return done{};

  // The log may hold acknowledged writes that no other replica has.
  if (journal_losses)
    if (auto journaled = journal_losses(); !journaled) return journaled;

  // Under its new name, the log is removed like any other entry.
  const auto log = directory + "/" + log_name;
  if (auto renamed = storage.rename(log, log + ".deleted"); !renamed) return renamed;
  if (auto synced = storage.sync_directory(directory); !synced) return synced;
  return remove_all_but_log(storage, directory);
}

/// Deletes a replica's files, in steps that can be repeated after a crash.
status delete_replica_files(const std::shared_ptr<disk>& storage, const std::string& directory,
                            const std::function<status()>& journal_losses) {
  // With the mark, the next start completes a deletion that a crash has interrupted.
  if (auto marked = create_mark(*storage, directory, deletion_mark); !marked) return marked;

  // The stopped replica may have left work items behind. Taking over its directories keeps them
  // from writing there.
  for (const auto* name : {"/log", "/snapshots"})
    (void)acquire_directory(storage, directory + name);

  // Of the files that a repair has set aside, remove only those that a peer has replaced.
  if (auto finished = finish_quarantine(*storage, directory); !finished) return finished;
  if (auto removed = remove_replaced_quarantines(*storage, directory); !removed) return removed;

  // The log goes last. On a full disk, the other files thus make room for the loss journal.
  if (auto removed = remove_all_but_log(*storage, directory); !removed) return removed;
  if (auto removed = remove_log(*storage, directory, journal_losses); !removed) return removed;

  // The mark goes only once everything else is gone.
  if (auto removed = storage->remove(directory + "/" + deletion_mark); !removed) return removed;
  return storage->sync_directory(directory);
}

}  // namespace

bool needs_deletion(const directory_state& state, const directory_target& target) {
  if (state.is_deleting) return true;
  if (!state.has_files) return false;

  // The node was removed and added again, so the files belong to its former replica.
  if (target.since != 0) return target.since > state.since;

  // The node is not involved. An assignment that is older than the directory proves nothing.
  return target.assignment_version > state.since;
}

bool is_up_to_date(const directory_state& state, const directory_target& target) {
  return !needs_deletion(state, target) && state.since >= target.since;
}

result<directory_state> inspect_replica_directory(disk& storage, const std::string& directory) {
  const auto names = storage.list(directory);
  if (!names) return names.error();
  directory_state state;
  for (const std::string_view name : *names) {
    state.has_files |= !outlives_replica(name);
    state.is_deleting |= name == deletion_mark;
    if (name.starts_with(since_prefix))
      state.since =
          std::max(state.since,
                   parse_number<std::uint64_t, 16>(name.substr(since_prefix.size())).value_or(1));
  }
  return state;
}

result<directory_state> update_replica_directory(const std::shared_ptr<disk>& storage,
                                                 const std::string& directory,
                                                 const directory_target& target,
                                                 const std::function<status()>& journal_losses) {
  auto state = inspect_replica_directory(*storage, directory);
  if (!state) return state;
  // The files of a former replica go first, so that they never carry the new version.
  if (needs_deletion(*state, target)) {
    if (auto deleted = delete_replica_files(storage, directory, journal_losses); !deleted)
      return deleted.error();
    *state = {};
  }

  // Repeat the syncs even if the file exists, because an earlier attempt may have failed in a sync.
  if (target.since > 1 && target.since >= state->since) {
    if (auto made = make_log_directory(*storage, directory); !made) return made.error();
    const auto mark = fmt::format("{}{:016x}", since_prefix, target.since);
    if (auto marked = create_mark(*storage, directory, mark); !marked) return marked.error();
    *state = {.has_files = true, .since = target.since};
  }
  return state;
}

}  // namespace understudy
