#include "runtime/storage/redo/redo_replay.hpp"

#include "runtime/mutants.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/recovery.hpp"
#include "runtime/storage/redo/redo_file.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <map>

namespace understudy {
namespace {

/// Reads a redo file twice, because a transient read error in the last batch would look like a
/// torn write.
result<file_bytes> read_redo_file(disk& storage, const std::string& path) {
  auto first = read_segment(storage, path);
  if (!first) return first;
  auto second = read_segment(storage, path);
  if (!second) return second;
  const auto size = first->view().size();
  if (size != second->view().size() ||
      std::memcmp(first->view().data(), second->view().data(), size) != 0)
    return inconsistent_reads_error(path);
  return first;
}

std::string replay_target_of(disk& storage, const redo_write& write) {
  const std::string directory{write.directory};
  if (mutant(bug::redo_replayed_into_other_segment))
    if (const auto names = list_segments(storage, directory))
      for (const auto& name : *names)
        if (name.number == write.segment.number) return path_in(directory, name);
  return path_in(directory, write.segment);
}

/// Repeats `writes`, and syncs the segments that the writes have changed.
status repeat_writes(disk& storage, const std::vector<redo_write>& writes) {
  if (mutant(bug::redo_not_replayed)) return done{};
  std::map<std::string, std::vector<const redo_write*>> by_segment;
  for (const auto& write : writes) by_segment[replay_target_of(storage, write)].push_back(&write);
  for (const auto& [path, of_segment] : by_segment) {
    auto opened = storage.open(path, open_mode::read_write);
    if (!opened && opened.error().code == errc::not_found) continue;
    if (!opened) return opened.error();
    for (const auto* write : of_segment)
      if (auto written = (*opened)->write_at(write->offset, write->data); !written) return written;
    if (auto synced = (*opened)->sync(); !synced) return synced;
  }
  return done{};
}

bool is_readable_file(disk& storage, const std::string& path) {
  std::array<std::byte, 1> first_byte{};
  const auto opened = storage.open(path, open_mode::read);
  return opened && (*opened)->read_at(0, first_byte);
}

/// Marks each log in or below `directory` as a copy.
status mark_logs_as_copies(disk& storage, const std::string& directory) {
  const auto names = storage.list(directory);
  if (!names) return is_readable_file(storage, directory) ? status{done{}} : names.error();
  const auto is_segment = [](const auto& name) { return segment_name::parse(name).has_value(); };
  if (std::ranges::any_of(*names, is_segment)) return mark_log_as_copy(storage, directory);
  for (const auto& name : *names) {
    if (name == redo_directory || name == "lost+found") continue;
    auto marked = mark_logs_as_copies(storage, directory.empty() ? name : directory + "/" + name);
    if (!marked) return marked;
  }
  return done{};
}

/// Deletes redo files durably. Syncs the directory even without files to delete, because a
/// killed process may have left a deletion that is not durable yet.
status remove_redo_files(disk& storage, const std::vector<std::string>& paths) {
  for (const auto& path : paths)
    if (auto removed = storage.remove(path); !removed) return removed;
  auto synced = storage.sync_directory(redo_directory);
  return !synced && synced.error().code == errc::not_found ? status{done{}} : synced;
}

}  // namespace

result<redo_health> replay_redo_files(disk& storage) {
  const auto names = list_segments(storage, redo_directory);
  if (!names) return names.error();
  std::vector<std::string> intact;
  std::vector<std::string> damaged;
  for (const auto& name : *names) {
    const auto path = path_in(redo_directory, name);
    auto bytes = read_redo_file(storage, path);
    if (!bytes) return bytes.error();
    auto content = decode_redo_file(bytes->view(), name);
    if (!content) return content.error();
    if (auto repeated = repeat_writes(storage, content->writes); !repeated) return repeated.error();
    (content->is_damaged ? damaged : intact).push_back(path);
  }
  if (auto removed = remove_redo_files(storage, intact); !removed) return removed.error();
  if (damaged.empty()) return redo_health::intact;
  // The damaged files are deleted last, so that a crash cannot leave a log without the mark.
  if (auto marked = mark_logs_as_copies(storage, ""); !marked) return marked.error();
  if (auto removed = remove_redo_files(storage, damaged); !removed) return removed.error();
  return redo_health::damaged;
}

}  // namespace understudy
