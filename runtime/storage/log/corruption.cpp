#include "runtime/storage/log/corruption.hpp"

#include "runtime/storage/log/log_jobs.hpp"
#include "runtime/storage/log/recovery.hpp"

namespace understudy {

status quarantine_directory(disk& storage, const std::string& directory) {
  const auto quarantine_path = directory + ".damaged";
  auto old_files = storage.list(quarantine_path);
  if (!old_files) return old_files.error();
  for (const auto& file : *old_files)
    if (auto removed = storage.remove(quarantine_path + "/" + file); !removed) return removed;
  if (auto removed = storage.remove(quarantine_path);
      !removed && removed.error().code != errc::not_found)
    return removed;
  auto moved = storage.rename(directory, quarantine_path);
  if (!moved && moved.error().code != errc::not_found) return moved;
  return storage.sync_directory(parent_of(directory));
}

result<std::optional<std::vector<entry_bytes>>> salvage_entries(disk& storage,
                                                                const std::string& directory,
                                                                std::size_t segment_position) {
  auto files = list_segments(storage, directory);
  if (!files) return files.error();
  if (segment_position >= files->size()) return std::optional<std::vector<entry_bytes>>{};
  const auto& name = (*files)[segment_position];
  auto bytes = read_segment(storage, path_in(directory, name));
  if (!bytes) return bytes.error();
  const auto seed = name.seed();
  std::vector<entry_bytes> entries;
  for (std::uint64_t offset = 0; offset < bytes->view().size();) {
    const auto next = decode_record(bytes->view().subspan(offset), seed, offset);
    if (next && next->record.kind == record_kind::entry)
      entries.push_back(to_entry(next->record).bytes);
    offset += next ? next->total_bytes() : 8;  // Records are 8-byte aligned.
  }
  return std::optional{std::move(entries)};
}

}  // namespace understudy
