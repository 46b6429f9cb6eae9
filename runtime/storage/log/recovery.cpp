#include "runtime/storage/log/recovery.hpp"

#include "runtime/coverage.hpp"
#include "runtime/mutants.hpp"
#include "runtime/storage/log/corruption.hpp"

#include <algorithm>
#include <array>

namespace understudy {
namespace {

/// Rebuilds a recovered_log by replaying log records in file order.
class log_builder {
 public:
  explicit log_builder(recovered_log& log) : log_(log) {}

  status add_record(const log_record& record, const entry_location& location) {
    log_.commit = std::max(log_.commit, record.commit);
    switch (record.kind) {
      case record_kind::segment: return add_segment_header(record);
      case record_kind::entry: return add_entry(record, location);
      case record_kind::vote: log_.vote = {record.epoch, {record.index}}; return done{};
      case record_kind::truncate:
        log_.epochs.truncate_after({record.index}, record.epoch);
        log_.locations.truncate_after({record.index});
        return done{};
      case record_kind::reset:
        log_.epochs.reset({record.index}, record.epoch);
        log_.locations.reset({record.index});
        return done{};
    }
    return failure{errc::corrupted, "unknown record kind"};
  }

 private:
  status add_segment_header(const log_record& record) {
    if (log_.segments.empty()) {  // All earlier segments were deleted by compaction.
      auto header = decode_segment_header(record.payload);
      log_.epochs.reset({record.index}, record.epoch);
      log_.locations.reset({record.index});
      if (header) log_.vote = {header->vote_epoch, header->vote_candidate};
      return done{};
    }
    if (log_index{record.index} == log_.epochs.last()) return done{};
    return failure{errc::corrupted, "the segment continues after entry " +
                                        std::to_string(record.index) +
                                        ", but the previous segment ends with entry " +
                                        to_string(log_.epochs.last())};
  }

  status add_entry(const log_record& record, const entry_location& location) {
    if (log_index{record.index} != log_.epochs.last().next() ||
        record.epoch < log_.epochs.last_epoch())
      return failure{errc::corrupted, "entry " + std::to_string(record.index) + " of epoch " +
                                          to_string(record.epoch) + " follows entry " +
                                          to_string(log_.epochs.last()) + " of epoch " +
                                          to_string(log_.epochs.last_epoch())};
    log_.epochs.push(record.epoch);
    log_.locations.push(location);
    return done{};
  }

  recovered_log& log_;
};

/// Checks that segment `next` directly continues the previous segment, by segment number and by the
/// end offset recorded in the header of `next`.
status check_chain(const recovered_log& log, const std::string& directory,
                   const scanned_segment& next) {
  if (log.segments.empty()) {
    // Compaction deletes whole files, so a lower-numbered segment without a valid header must be
    // corrupted.
    if (log.unused_segments.empty() || log.unused_segments.front().number == next.header.number)
      return done{};
    return failure{errc::corrupted, path_in(directory, log.unused_segments.front()) +
                                        ": offset 0: the segment's header is damaged"};
  }
  const auto& previous = log.segments.back();
  if (next.header.number != previous.name.number + 1)
    return failure{errc::corrupted, directory + ": segment " +
                                        std::to_string(previous.name.number + 1) +
                                        " is missing or its header is damaged"};
  if (next.header.previous_end != previous.content.end)
    return failure{errc::corrupted, path_in(directory, previous.name) + ": offset " +
                                        std::to_string(previous.content.end) +
                                        ": records are damaged or missing up to offset " +
                                        std::to_string(next.header.previous_end)};
  return done{};
}

}  // namespace

result<file_bytes> read_segment(disk& storage, const std::string& path, std::uint64_t from,
                                std::uint64_t to) {
  auto opened = storage.open(path, open_mode::read);
  if (!opened) return opened.error();
  auto size = (*opened)->size();
  if (!size) return size.error();
  const auto end = std::min(*size, to);
  file_bytes bytes{static_cast<std::size_t>(end - std::min(from, end))};
  auto count = read_fully(**opened, from, bytes.mutable_view());
  if (!count) return count.error();
  bytes.truncate(*count);
  return bytes;
}

result<recovered_log> scan_log(disk& storage, const std::string& directory,
                               unsynced_tail tail_state) {
  auto names = list_segments(storage, directory);
  if (!names) return names.error();
  recovered_log log;
  for (const auto& name : *names) {
    auto path = path_in(directory, name);
    auto bytes = read_segment(storage, path);
    if (!bytes) return bytes.error();
    log_builder builder{log};
    // Check the segment chain before applying the segment's records. A missing segment is then
    // reported as such, and not as a gap in the entry indexes.
    status chain_status = done{};
    auto content = scan_segment(
        bytes->view(), name, path,
        [&](const log_record& record, std::uint64_t offset) {
          if (record.kind == record_kind::segment) {
            scanned_segment next;
            if (auto header = decode_segment_header(record.payload)) next.header = *header;
            chain_status = check_chain(log, directory, next);
          }
          return chain_status ? builder.add_record(record, {name.number, offset}) : chain_status;
        },
        tail_state);
    if (!chain_status) return chain_status.error();
    if (!content) return content.error();
    log.has_torn_tail = log.has_torn_tail || content->dirty_end > content->end;
    if (content->has_header)
      log.segments.push_back({name, bytes->view().size(), *content});
    else
      log.unused_segments.push_back(name);
  }
  log.commit = std::min(log.commit, log.epochs.last());
  return log;
}

namespace {

/// The first record of a segment. `handle` is null if no segment has a valid first record.
struct segment_start {
  segment_name name;
  std::unique_ptr<file> handle;
  log_record record;  ///< Without the payload.
  segment_header header;
};

result<segment_start> open_newest_segment(disk& storage, const std::string& directory,
                                          open_mode mode) {
  auto names = list_segments(storage, directory);
  if (!names) return names.error();
  for (auto name = names->rbegin(); name != names->rend(); ++name) {
    auto opened = storage.open(path_in(directory, *name), mode);
    if (!opened) return opened.error();
    std::vector<std::byte> bytes(segment_header_bytes);
    if (auto count = read_fully(**opened, 0, bytes); !count) return count.error();
    auto first = decode_record(bytes, name->seed(), 0);
    const auto header = first ? decode_segment_header(first->record.payload) : std::nullopt;
    if (!header) continue;  // The segment is preallocated but still unused.
    first->record.payload = {};
    return segment_start{*name, std::move(*opened), first->record, *header};
  }
  return segment_start{};
}

}  // namespace

result<bool> is_log_copied(disk& storage, const std::string& directory) {
  auto newest = open_newest_segment(storage, directory, open_mode::read);
  if (!newest) return newest.error();
  return newest->handle && is_copy(*newest->handle, newest->header.file_id);
}

status mark_log_as_copy(disk& storage, const std::string& directory) {
  auto newest = open_newest_segment(storage, directory, open_mode::read_write);
  if (!newest) return newest.error();
  if (!newest->handle) return done{};
  newest->header.file_id = foreign_file_id;
  std::array<std::byte, segment_header_payload_bytes> payload{};
  encode_segment_header(newest->header, payload.data());
  newest->record.payload = payload;
  std::array<std::byte, segment_header_bytes> bytes{};
  encode_record(newest->record, {newest->name.seed(), 0, 0}, bytes.data());
  if (auto written = newest->handle->write_at(0, bytes); !written) return written;
  return newest->handle->sync();
}

namespace {

/// Returns true if all records from offset `from` to the end of the segment's content pass their
/// checksums. Rewriting unverified bytes could make a transient read error permanent.
bool verify_records(std::span<const std::byte> bytes, const recovered_segment& segment,
                    std::uint64_t from) {
  const auto seed = segment.name.seed();
  auto offset = from;
  while (offset < segment.content.end) {
    const auto record =
        decode_record(bytes.subspan(static_cast<std::size_t>(offset - from)), seed, offset);
    if (!record) return false;
    offset += record->total_bytes();
  }
  return offset == segment.content.end;
}

status rewrite_tail(disk& storage, const std::string& path, const recovered_segment& segment,
                    std::uint64_t from) {
  const auto& content = segment.content;
  coverage_mark(content.dirty_end > content.end ? coverage_point::torn_tail
                                                : coverage_point::tail_rewritten);
  auto opened = storage.open(path, open_mode::read_write);
  if (!opened) return opened.error();
  std::vector<std::byte> tail(static_cast<std::size_t>(content.dirty_end - from));
  auto valid = std::span{tail}.first(static_cast<std::size_t>(content.end - from));
  auto count = read_fully(**opened, from, valid);
  if (!count) return count.error();
  if (*count != valid.size())
    return failure{errc::io_failed, path + ": file shrank while it was being read"};
  if (!verify_records(valid, segment, from)) return inconsistent_reads_error(path);
  if (auto written = (*opened)->write_at(from, tail); !written) return written;
  return (*opened)->sync();
}

}  // namespace

status repair_log(disk& storage, const std::string& directory, const recovered_log& log,
                  unsynced_tail tail_state) {
  if (!log.segments.empty() && !mutant(bug::unsynced_tail_trusted)) {
    const auto& newest = log.segments.back();
    const auto from = tail_state == unsynced_tail::cached ? 0 : newest.content.last_group_offset;
    auto repaired = rewrite_tail(storage, path_in(directory, newest.name), newest, from);
    if (!repaired) return repaired;
  }
  for (const auto& name : log.unused_segments)
    if (auto removed = storage.remove(path_in(directory, name)); !removed) return removed;
  return log.unused_segments.empty() ? status{done{}} : storage.sync_directory(directory);
}

}  // namespace understudy
