#include "runtime/storage/log/corruption.hpp"

#include "runtime/storage/log/log_work.hpp"
#include "runtime/storage/log/recovery.hpp"

namespace understudy {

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
  std::uint64_t offset = 0;
  while (offset < bytes->view().size()) {
    // The length of a damaged record cannot be trusted, so try each possible start after it. A
    // checksum is valid only at the offset that it was written for, which rules out false matches.
    const auto next = decode_record(bytes->view().subspan(offset), seed, offset);
    if (!next) {
      offset += record_alignment;
      continue;
    }

    // Votes, truncations and headers hold no writes.
    if (next->record.kind == record_kind::entry) entries.push_back(to_entry(next->record).bytes);
    offset += next->total_bytes();
  }
  return std::optional{std::move(entries)};
}

}  // namespace understudy
