// A quarantine passes three steps:
//
// 1. quarantine_replica() stores the state, creates the *pending mark*, and renames the
//    directories. After a crash, finish_quarantine() finds the mark and repeats the renames.
// 2. conclude_quarantine() stores the final state, once the replica has been rebuilt.
// 3. remove_replaced_quarantines() deletes the files, at the latest before the next quarantine.
//
// A *part* is one of the replica's three directories. A *mark* is an empty file whose name carries
// the information.
#include "runtime/storage/quarantine.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/storage/log/log_files.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <set>

namespace understudy {

namespace {

constexpr std::string_view quarantine_suffix = ".damaged";
constexpr std::string_view pending_part = "pending";
constexpr std::array<std::string_view, 3> quarantined_parts{"log", "snapshots", "records"};

struct quarantine_mark {
  quarantine_state state;
  std::string_view file;
};
/// The files that record a state. If several exist, the first counts.
constexpr std::array quarantine_marks{quarantine_mark{quarantine_state::last_copy, "last-copy"},
                                      quarantine_mark{quarantine_state::kept, "read"},
                                      quarantine_mark{quarantine_state::replaced, "replaced"}};

std::string entry_path(const std::string& directory, std::string_view name) {
  return directory.empty() ? std::string{name} : directory + "/" + std::string{name};
}

/// Returns the number of the quarantine that the entry `name` belongs to, or nullopt.
std::optional<std::uint64_t> quarantine_number_of(std::string_view name) {
  const auto start = name.find(quarantine_suffix);
  if (start == name.npos) return std::nullopt;
  const auto rest = name.substr(start + quarantine_suffix.size());
  if (rest.empty()) return 1;  // The first quarantine has no number.

  // Accept only what quarantine::path() produces, and no name that an operator has made up.
  const auto number = leading_number<std::uint64_t>(rest.substr(1));
  if (number <= 1 || rest != "-" + std::to_string(number)) return std::nullopt;
  return number;
}

status ignore_missing(status outcome) {
  return !outcome && outcome.error().code == errc::not_found ? status{done{}} : outcome;
}

status create_empty_file(disk& storage, const std::string& path) {
  if (auto created = storage.open(path, open_mode::create); !created) return created.error();
  return storage.sync_directory(parent_of(path));
}

/// Makes the directory `log` record `state`. An operator may have restored that directory from a
/// quarantine, together with a mark that no longer holds.
status store_quarantine_state(disk& storage, const std::string& log, quarantine_state state) {
  for (const auto& mark : quarantine_marks) {
    const auto path = entry_path(log, mark.file);
    auto stored = mark.state == state ? create_empty_file(storage, path)
                                      : ignore_missing(storage.remove(path));
    if (!stored) return stored;
  }
  return storage.sync_directory(log);
}

/// Renames the parts of `files` that are still in place, and then removes the pending mark.
status move_into_quarantine(disk& storage, const quarantine& files) {
  const auto names = storage.list(files.directory);
  if (!names) return names.error();
  for (const auto part : quarantined_parts) {
    if (std::ranges::count(*names, part) == 0) continue;
    auto moved = storage.rename(entry_path(files.directory, part), files.path(part));
    if (!moved) return moved;
  }

  // The renames must be durable before the mark that would repeat them is gone.
  if (auto synced = storage.sync_directory(files.directory); !synced) return synced;
  if (auto removed = storage.remove(files.path(pending_part)); !removed) return removed;
  return storage.sync_directory(files.directory);
}

/// Deletes the directories of `files`. The log's directory holds the state `replaced`, so it goes
/// last: after a crash halfway, the rest is still known to be deletable.
status remove_quarantine(disk& storage, const quarantine& files) {
  for (const auto* part : {"records", "snapshots", "log"}) {
    if (auto removed = ignore_missing(remove_tree(storage, files.path(part))); !removed)
      return removed;
    if (auto synced = storage.sync_directory(files.directory); !synced) return synced;
  }
  return done{};
}

}  // namespace

std::string quarantine::path(std::string_view part) const {
  return entry_path(directory, part) + std::string{quarantine_suffix} +
         (number == 1 ? "" : "-" + std::to_string(number));
}

bool is_quarantine_name(std::string_view name) {
  return quarantine_number_of(name).has_value();
}

result<std::vector<quarantine>> list_quarantines(disk& storage, const std::string& directory) {
  const auto names = storage.list(directory);
  if (!names) return names.error();

  // Any one of the three directories shows that a quarantine exists.
  std::set<std::uint64_t> numbers;
  for (const auto& name : *names) {
    const auto number = quarantine_number_of(name);
    const auto part = name.substr(0, name.find('.'));
    if (number && std::ranges::count(quarantined_parts, part) > 0) numbers.insert(*number);
  }

  // A quarantine without a mark in its log directory is unexamined.
  std::vector<quarantine> found;
  for (const auto number : numbers) {
    auto& added = found.emplace_back(quarantine{directory, number});
    const auto files = storage.list(added.path("log"));
    if (!files) return files.error();
    const auto mark = std::ranges::find_if(quarantine_marks, [&](const quarantine_mark& each) {
      return std::ranges::count(*files, each.file) > 0;
    });
    if (mark != quarantine_marks.end()) added.state = mark->state;
  }
  return found;
}

result<quarantine> quarantine_replica(const std::shared_ptr<disk>& storage,
                                      const std::string& directory, quarantine_state initial) {
  // Fence the work items of the replica, which could otherwise still write to the moved files.
  const auto log = entry_path(directory, "log");
  (void)acquire_directory(storage, log);
  (void)acquire_directory(storage, entry_path(directory, "snapshots"));

  // Free the space of earlier repairs, and take the next number.
  if (auto removed = remove_replaced_quarantines(*storage, directory); !removed)
    return removed.error();
  auto earlier = list_quarantines(*storage, directory);
  if (!earlier) return earlier.error();
  quarantine files{directory, earlier->empty() ? 1 : earlier->back().number + 1, initial};

  // The state is stored before the renames, so that the quarantine never exists without it. From
  // the pending mark on, finish_quarantine() can complete the work after a crash.
  auto moved = storage->make_directory(log);
  if (moved) moved = store_quarantine_state(*storage, log, initial);
  if (moved) moved = create_empty_file(*storage, files.path(pending_part));
  if (moved) moved = move_into_quarantine(*storage, files);
  if (!moved) return moved.error();
  return files;
}

status finish_quarantine(disk& storage, const std::string& directory) {
  const auto names = storage.list(directory);
  if (!names) return names.error();
  for (const auto& name : *names)
    if (name.starts_with(pending_part)) {
      if (const auto number = quarantine_number_of(name))
        return move_into_quarantine(storage, {directory, *number});
    }
  return done{};
}

status conclude_quarantine(disk& storage, const quarantine& files, quarantine_state outcome) {
  if (auto stored = store_quarantine_state(storage, files.path("log"), outcome); !stored)
    return stored;

  // The records may be deleted only once the state `replaced` is durable.
  if (outcome != quarantine_state::replaced) return done{};
  if (auto removed = ignore_missing(remove_tree(storage, files.path("records"))); !removed)
    return removed;
  return storage.sync_directory(files.directory);
}

status remove_replaced_quarantines(disk& storage, const std::string& directory) {
  const auto found = list_quarantines(storage, directory);
  if (!found) return found.error();
  for (const auto& each : *found)
    if (each.state == quarantine_state::replaced)
      if (auto removed = remove_quarantine(storage, each); !removed) return removed;
  return done{};
}

status remove_tree(disk& storage, const std::string& path) {
  // Empty a directory first. The listing fails for a file, which needs no emptying. If it fails for
  // a directory, the removal below reports an error too. A symbolic link is not followed.
  if (const auto names = storage.list(path); names && !storage.is_link(path)) {
    for (const auto& name : *names)
      if (auto removed = remove_tree(storage, path + "/" + name); !removed) return removed;
    if (auto synced = storage.sync_directory(path); !synced) return synced;
  }
  return storage.remove(path);
}

}  // namespace understudy
