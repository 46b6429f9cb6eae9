// replay_redo_files(), at the end of this file, takes three steps:
//
// 1. Repeat the writes of each redo file in their segments, and sync these.
// 2. If a file lacks writes that were durable, distrust all logs. The file's *watermark*, which
//    records how far the file was synced, reveals that.
// 3. Delete the redo files.
#include "runtime/storage/redo/redo_replay.hpp"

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

status write_and_sync(file& target, const std::vector<const redo_write*>& writes) {
  for (const auto* write : writes)
    if (auto written = target.write_at(write->offset, write->data); !written) return written;
  return target.sync();
}

/// Keeps the writes to a missing segment in a file for inspection, if the log's watermark shows
/// that the segment was lost and not compacted. A full disk must not prevent the replay.
status keep_orphaned_writes(disk& storage, const std::vector<const redo_write*>& writes) {
  const std::string directory{writes.front()->directory};
  const auto& name = writes.front()->segment;
  auto mark = read_watermark(storage, watermark_path(directory));
  if (!mark) return mark.error();
  if (mark->segment.text() != name.text()) return done{};

  auto opened = storage.open(path_in(directory, name) + ".damaged", open_mode::create);
  auto kept = opened ? write_and_sync(**opened, writes) : status{opened.error()};
  if (kept) kept = storage.sync_directory(directory);
  return !kept && kept.error().code == errc::disk_full ? status{done{}} : kept;
}

/// Repeats `writes`, and syncs the segments that the writes have changed.
status repeat_writes(disk& storage, const std::vector<redo_write>& writes) {
  // Group the writes, so that each segment is opened and synced once.
  std::map<std::string, std::vector<const redo_write*>> by_segment;
  for (const auto& write : writes)
    by_segment[path_in(std::string{write.directory}, write.segment)].push_back(&write);

  for (const auto& [path, of_segment] : by_segment) {
    auto opened = storage.open(path, open_mode::read_write);
    if (!opened && opened.error().code != errc::not_found) return opened.error();
    auto repeated =
        opened ? write_and_sync(**opened, of_segment) : keep_orphaned_writes(storage, of_segment);
    if (!repeated) return repeated;
  }
  return done{};
}

bool is_readable_file(disk& storage, const std::string& path) {
  std::array<std::byte, 1> first_byte{};
  const auto opened = storage.open(path, open_mode::read);
  return opened && (*opened)->read_at(0, first_byte);
}

/// Lowers the trust in each log in or below `directory`.
status distrust_logs(disk& storage, const std::string& directory, log_trust trust) {
  // Listing fails for a file too, which is no error.
  const auto names = storage.list(directory);
  if (!names) return is_readable_file(storage, directory) ? status{done{}} : names.error();

  // A directory with segments is a log. Any other directory may contain logs.
  const auto is_segment = [](const auto& name) { return segment_name::parse(name).has_value(); };
  if (std::ranges::any_of(*names, is_segment)) return distrust_log(storage, directory, trust);
  for (const auto& name : *names) {
    if (name == redo_directory || name == "lost+found") continue;
    auto marked = distrust_logs(storage, directory.empty() ? name : directory + "/" + name, trust);
    if (!marked) return marked;
  }
  return done{};
}

/// Deletes the redo log durably, the watermarks first. Syncs the directory even without files to
/// delete, because a killed process may have left a deletion that is not durable yet.
status remove_redo_files(disk& storage, const std::vector<segment_name>& names) {
  // A watermark without its file would look like a lost redo log, so the watermarks go first.
  bool needs_sync = !names.empty();
  for (std::uint64_t number = 1; number <= redo_file_count; ++number) {
    const auto removed = storage.remove(redo_watermark_path(number));
    if (!removed && removed.error().code != errc::not_found) return removed;
    needs_sync = needs_sync || removed;
  }
  if (needs_sync)
    if (auto synced = storage.sync_directory(""); !synced) return synced;

  for (const auto& name : names)
    if (auto removed = storage.remove(path_in(redo_directory, name)); !removed) return removed;
  auto synced = storage.sync_directory(redo_directory);
  return !synced && synced.error().code == errc::not_found ? status{done{}} : synced;
}

/// Repeats the writes of one redo file. Returns false if the file lacks batches that were durable.
result<bool> replay_redo_file(disk& storage, const segment_name& name, const watermark& mark) {
  auto bytes = read_redo_file(storage, path_in(redo_directory, name));
  if (!bytes) return bytes.error();
  auto content = decode_redo_file(bytes->view(), name);
  if (!content) return content.error();
  if (auto repeated = repeat_writes(storage, content->writes); !repeated) return repeated.error();

  // The watermark tells whether the end of the file was a torn write, or durable and then lost.
  if (content->is_damaged) return false;
  if (mark.end == 0) return true;
  const bool is_same_file = name.salt == mark.segment.salt;
  return is_same_file && content->end >= mark.end && bytes->view().size() >= mark.capacity;
}

}  // namespace

result<redo_health> replay_redo_files(disk& storage) {
  const auto names = list_segments(storage, redo_directory);
  if (!names) return names.error();

  auto trust = log_trust::intact;
  for (std::uint64_t number = 1; number <= redo_file_count; ++number) {
    auto mark = read_watermark(storage, redo_watermark_path(number));
    if (!mark) return mark.error();

    // A missing file is whole only if its watermark says that it was empty.
    bool is_whole = mark->end == 0;
    for (const auto& name : *names) {
      if (name.number != number) continue;
      const auto replayed = replay_redo_file(storage, name, *mark);
      if (!replayed) return replayed.error();
      is_whole = *replayed;
    }
    if (is_whole) continue;

    // The file has lost writes. Without a reboot, the page cache has most likely kept them in the
    // segments. And in a backup, the loss may only be an effect of the copying. In both cases, the
    // logs are merely doubted. Otherwise they count as having lost their ends.
    const bool is_same_boot = mark->boot_id != 0 && mark->boot_id == storage.boot_id();
    const bool is_backup = mark->trust == log_trust::doubted;
    trust = std::max(trust, is_same_boot || is_backup ? log_trust::doubted : log_trust::lost_end);
  }

  // The files are deleted last, so that a crash cannot leave a log that is wrongly trusted.
  if (trust != log_trust::intact)
    if (auto marked = distrust_logs(storage, "", trust); !marked) return marked.error();
  if (auto removed = remove_redo_files(storage, *names); !removed) return removed.error();
  return trust == log_trust::intact ? redo_health::intact : redo_health::damaged;
}

}  // namespace understudy
