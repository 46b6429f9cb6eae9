// Implements scan_segment() of recovery.hpp. The scan follows the valid records from the start of
// the file. At the first invalid one, it must decide between two explanations:
//
// - A crash has torn the last write. Nothing from a later write can follow, and the segment ends.
// - The disk has damaged an old record. A later *group* (the records of one write) then follows,
//   and the scan reports the damage and continues behind it.
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/recovery.hpp"

#include <algorithm>
#include <array>
#include <cstring>

namespace understudy {
namespace {

failure corrupted_at(const std::string& path, std::uint64_t offset, const std::string& message) {
  return {errc::corrupted, path + ": offset " + std::to_string(offset) + ": " + message};
}

/// Returns the offset after the last byte that is not zero.
std::uint64_t end_of_content(std::span<const std::byte> bytes) {
  // Most of a segment is usually preallocated zeros, so skip whole blocks of zeros before comparing
  // single bytes.
  static constexpr std::array<std::byte, 4096> zeros{};
  while (bytes.size() >= zeros.size() &&
         std::memcmp(bytes.last(zeros.size()).data(), zeros.data(), zeros.size()) == 0)
    bytes = bytes.first(bytes.size() - zeros.size());
  auto last =
      std::find_if(bytes.rbegin(), bytes.rend(), [](std::byte b) { return b != std::byte{}; });
  return static_cast<std::uint64_t>(bytes.rend() - last);
}

/// Returns the record at `offset`, or nullopt if the record is invalid. A valid record either
/// continues the group commit at offset `group` or starts a new group. A segment header is valid
/// only at offset 0, and is required there.
std::optional<record_header> next_record(std::span<const std::byte> bytes, std::uint64_t seed,
                                         std::uint64_t offset, std::uint64_t group) {
  auto header = decode_record(bytes.subspan(offset), seed, offset);
  if (!header) return std::nullopt;
  if (header->group_offset != group && header->group_offset != offset) return std::nullopt;
  if ((header->record.kind == record_kind::segment) != (offset == 0)) return std::nullopt;
  return header;
}

/// Returns the offset of the first valid record after `end`, provided that a valid group commit
/// starts after `end`. Such a group was written only after the earlier groups were synced, or at
/// least completely written. The invalid bytes at `end` are then damage and not a torn write.
std::optional<std::uint64_t> find_end_of_damage(std::span<const std::byte> bytes,
                                                std::uint64_t seed, std::uint64_t end,
                                                std::uint64_t dirty_end) {
  std::optional<std::uint64_t> first;
  for (auto offset = end + record_alignment; offset < dirty_end; offset += record_alignment) {
    const auto header = decode_record(bytes.subspan(offset), seed, offset);
    if (!header) continue;
    if (!first) first = offset;
    if (header->group_offset > end) return first;
  }
  return std::nullopt;
}

/// Returns true if the damaged range [from, to) is one entry whose header is intact.
bool is_one_entry(std::span<const std::byte> bytes, std::uint64_t seed, std::uint64_t from,
                  std::uint64_t to) {
  const auto header = decode_header(bytes.subspan(from), seed, from);
  return header && header->record.kind == record_kind::entry && from + header->total_bytes() == to;
}

status check_version(std::span<const std::byte> bytes, const std::string& path) {
  auto version = peek_format_version(bytes);
  if (!version || *version <= log_format_version) return done{};
  return newer_format_error(path, "written in log format", *version, log_format_version);
}

}  // namespace

result<scanned_segment> scan_segment(std::span<const std::byte> bytes, const segment_name& name,
                                     const std::string& path, const segment_visitor& visit,
                                     std::uint64_t holes_from) {
  scanned_segment scanned;
  const auto seed = name.seed();
  if (auto version = check_version(bytes, path); !version) return version.error();
  const auto dirty_end = end_of_content(bytes);

  std::optional<log_record> last_vote;
  while (scanned.end < bytes.size()) {
    auto next = next_record(bytes, seed, scanned.end, scanned.last_group_offset);
    if (!next) {
      // An invalid record is the end of the segment, unless a later group proves it to be damage.
      if (scanned.end >= holes_from) break;
      const auto resumed = find_end_of_damage(bytes, seed, scanned.end, dirty_end);
      if (!resumed) break;
      visit.on_damage(
          corrupted_at(path, scanned.end, "a damaged record is followed by valid records"));

      // After damage, the visitor assumes that a vote may have been lost. If the damage is just one
      // entry, it cannot have held a vote, so tell the visitor the last vote again.
      if (!is_one_entry(bytes, seed, scanned.end, *resumed)) last_vote.reset();
      if (last_vote) (void)visit.on_record(*last_vote, scanned.end);

      // Go on with the first valid record after the damage.
      next = decode_record(bytes.subspan(*resumed), seed, *resumed);
      scanned.intact_from = *resumed;
      scanned.end = *resumed;
    }

    // Follow the vote, which the segment's header and each vote record state.
    if (next->record.kind == record_kind::segment) {
      auto header = decode_segment_header(next->record.payload);
      if (!header || header->number != name.number)
        return corrupted_at(path, 0, "the segment's header belongs to another file");
      scanned.header = *header;
      last_vote =
          log_record{record_kind::vote, header->vote_candidate.value, header->vote_epoch, {}, {}};
    }
    if (next->record.kind == record_kind::vote) last_vote = next->record;

    if (auto visited = visit.on_record(next->record, scanned.end); !visited)
      return corrupted_at(path, scanned.end, visited.error().text);
    scanned.last_group_offset = next->group_offset;
    scanned.end += next->total_bytes();
  }
  scanned.dirty_end = std::max(scanned.end, dirty_end);
  return scanned;
}

}  // namespace understudy
