// Recovery has two steps, one for each half of this file:
//
// 1. scan_log() passes the records of all segments to a log_builder, which rebuilds the index and
//    the vote. It then compares the end of the log with the watermark.
// 2. repair_log() stores any distrust, rewrites the newest records, and removes empty segments.
//
// The scan tells three kinds of invalid bytes apart:
// - A *torn tail* is the remainder of an interrupted write. It was never acknowledged.
// - *Damage* is followed by later, valid records. The log then begins after the damage.
// - A *lost end* held durable records, as the watermark proves. The log is then distrusted.
#include "runtime/storage/log/recovery.hpp"

#include "runtime/storage/log/corruption.hpp"

#include <algorithm>
#include <array>

namespace understudy {
namespace {

/// Checks that segment `next` directly continues the previous segment, by segment number and by the
/// end offset recorded in the header of `next`.
status check_chain(const recovered_log& log, const std::string& directory,
                   const segment_header& next) {
  if (log.segments.empty()) {
    // This is the first segment with records. Compaction deletes whole files, so there should be
    // no file with a lower number. If there is one, it has lost its header.
    if (log.unused_segments.empty() || log.unused_segments.front().number == next.number)
      return done{};
    return failure{errc::corrupted, path_in(directory, log.unused_segments.front()) +
                                        ": offset 0: the segment's header is damaged"};
  }

  const auto& previous = log.segments.back();
  if (next.number != previous.name.number + 1)
    return failure{errc::corrupted, directory + ": segment " +
                                        std::to_string(previous.name.number + 1) +
                                        " is missing or its header is damaged"};
  if (next.previous_end != previous.content.end)
    return failure{errc::corrupted, path_in(directory, previous.name) + ": offset " +
                                        std::to_string(previous.content.end) +
                                        ": records are damaged or missing up to offset " +
                                        std::to_string(next.previous_end)};
  return done{};
}

/// Rebuilds a recovered_log by replaying log records in file order. After damage, the builder knows
/// neither the last index nor the vote, and learns each again from the next record that states it.
class log_builder {
 public:
  log_builder(recovered_log& log, const std::string& directory)
      : log_(log), directory_(directory) {}

  status add_record(const log_record& record, const entry_location& location) {
    log_.commit = std::max(log_.commit, record.commit);
    switch (record.kind) {
      case record_kind::segment: return add_segment_header(record);
      case record_kind::entry: return add_entry(record, location);
      case record_kind::vote: set_vote({record.epoch, {record.index}}); return done{};
      case record_kind::truncate:
        if (!is_end_known_) return begin_after(record);
        log_.epochs.truncate_after({record.index}, record.epoch);
        log_.locations.truncate_after({record.index});
        return done{};
      case record_kind::reset: return begin_after(record);
    }
    return failure{errc::corrupted, "unknown record kind"};
  }

  /// Gives up all records so far. The damaged records may have truncated any of the entries.
  void add_damage(const failure& damage) {
    if (!log_.damage) log_.damage = damage;
    for (const auto& each : log_.segments) log_.skipped_segments.push_back(each.name);
    for (const auto& each : log_.unused_segments) log_.skipped_segments.push_back(each);
    log_.segments.clear();
    log_.unused_segments.clear();
    is_end_known_ = false;
    is_vote_known_ = false;
  }

  /// Draws the conclusions from damage that no later record has made up for.
  status finish() {
    // Without any valid record after the damage, nothing says where the log ends.
    if (!is_end_known_) return *log_.damage;
    log_.commit = std::min(log_.commit, log_.epochs.last());
    if (is_vote_known_) return done{};

    // The damage may have destroyed a vote, so the log is trusted no more than a copy from a
    // backup. The lost vote's epoch was at least that of the last entry.
    log_.trust = log_trust::doubted;
    if (log_.vote.epoch < log_.epochs.last_epoch()) log_.vote = {log_.epochs.last_epoch(), {}};
    return done{};
  }

 private:
  void set_vote(const understudy::vote& found) {
    log_.vote = found;
    is_vote_known_ = true;
  }

  /// Restarts the log, empty, after the index of `record`.
  status begin_after(const log_record& record) {
    log_.epochs.reset({record.index}, record.epoch);
    log_.locations.reset({record.index});
    is_end_known_ = true;
    return done{};
  }

  status add_segment_header(const log_record& record) {
    const auto header = decode_segment_header(record.payload).value_or(segment_header{});
    if (auto chained = check_chain(log_, directory_, header); !chained) add_damage(chained.error());
    set_vote({header.vote_epoch, header.vote_candidate});

    // All earlier segments were deleted by compaction, or are damaged.
    if (log_.segments.empty() || !is_end_known_) return begin_after(record);
    if (log_index{record.index} == log_.epochs.last()) return done{};
    return failure{errc::corrupted, "the segment continues after entry " +
                                        std::to_string(record.index) +
                                        ", but the previous segment ends with entry " +
                                        to_string(log_.epochs.last())};
  }

  status add_entry(const log_record& record, const entry_location& location) {
    if (!is_end_known_) {
      // This is the first entry after damage. A log must also know the epoch of the entry before
      // its first one. If the damage lies between two entries of one epoch, that is the same epoch,
      // and the log can begin with this entry. Otherwise it begins with the next one.
      if (record.epoch != log_.epochs.last_epoch() || record.index <= log_.epochs.last().value)
        return begin_after(record);
      (void)begin_after({record.kind, record.index - 1, record.epoch, {}, {}});
    }

    // Valid records that contradict each other are no damage that could be skipped.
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
  const std::string& directory_;
  bool is_end_known_ = true;   ///< False from a damage until a record names an index.
  bool is_vote_known_ = true;  ///< False from a damage until a record names the vote.
};

/// Returns the offset of the segment `name` from which a power loss may have left holes, or
/// `end_of_file` if there can be none. A log that syncs only periodically may have lost any of its
/// writes after the watermark, while later ones have reached the disk.
std::uint64_t first_possible_hole(const segment_name& name, const watermark& mark,
                                  unsynced_tail tail_state) {
  if (tail_state != unsynced_tail::lost || name.number < mark.segment.number) return end_of_file;
  return name.number == mark.segment.number ? mark.end : 0;
}

/// Returns true if the watermark names records that the scan has not found.
bool ends_before_watermark(const recovered_log& log) {
  const auto& mark = log.mark;
  if (mark.end == 0) return false;
  if (log.segments.empty()) return true;
  const auto& newest = log.segments.back();
  if (newest.name.number != mark.segment.number) return newest.name.number < mark.segment.number;
  return newest.name.salt != mark.segment.salt || newest.content.end < mark.end;
}

/// Returns true if the log lacks durable records. After a power failure, the watermark's offset may
/// be outdated, and only the size of the file still reveals a cut.
bool has_lost_end(const recovered_log& log) {
  if (ends_before_watermark(log)) return true;
  if (log.segments.empty()) return false;
  const auto& [name, size, content] = log.segments.back();
  return name.number == log.mark.segment.number &&
         log.mark.is_cut(size, content.end, content.dirty_end == content.end);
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
  auto mark = read_watermark(storage, watermark_path(directory));
  if (!mark) return mark.error();

  // Replay the segments in order. Only one of them is in memory at a time.
  recovered_log log;
  log.mark = *mark;
  log_builder builder{log, directory};
  for (const auto& name : *names) {
    auto path = path_in(directory, name);
    auto bytes = read_segment(storage, path);
    if (!bytes) return bytes.error();
    const segment_visitor visit{[&](const log_record& record, std::uint64_t offset) {
                                  return builder.add_record(record, {name.number, offset});
                                },
                                [&](const failure& damage) { builder.add_damage(damage); }};
    auto content = scan_segment(bytes->view(), name, path, visit,
                                first_possible_hole(name, log.mark, tail_state));
    if (!content) return content.error();

    // A segment without any record was preallocated, or its first write was torn.
    log.has_torn_tail = log.has_torn_tail || content->dirty_end > content->end;
    if (content->end > 0)
      log.segments.push_back({name, bytes->view().size(), *content});
    else
      log.unused_segments.push_back(name);
  }

  if (auto finished = builder.finish(); !finished) return finished.error();
  log.trust = has_lost_end(log) ? log_trust::lost_end : std::max(log.trust, log.mark.trust);
  return log;
}

result<bool> is_log_copied(disk& storage, const std::string& directory) {
  // The watermark remembers an earlier doubt, even if the files look intact by now.
  auto mark = read_watermark(storage, watermark_path(directory));
  if (!mark) return mark.error();
  if (mark->trust != log_trust::intact) return true;

  // Otherwise the newest segment with a header decides.
  auto names = list_segments(storage, directory);
  if (!names) return names.error();
  for (auto name = names->rbegin(); name != names->rend(); ++name) {
    auto opened = storage.open(path_in(directory, *name), open_mode::read);
    if (!opened) return opened.error();
    std::array<std::byte, segment_header_bytes> bytes{};
    if (auto count = read_fully(**opened, 0, bytes); !count) return count.error();
    const auto first = decode_record(bytes, name->seed(), 0);
    const auto header = first ? decode_segment_header(first->record.payload) : std::nullopt;
    // A segment without a header is preallocated but still unused.
    if (header) return is_copy(**opened, header->file_id);
  }
  return false;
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

/// Writes the segment's records from the offset `from` again, and zeros over the invalid bytes
/// after them.
status rewrite_tail(disk& storage, const std::string& path, const recovered_segment& segment,
                    std::uint64_t from) {
  const auto& content = segment.content;
  auto opened = storage.open(path, open_mode::read_write);
  if (!opened) return opened.error();

  // Only the valid part of the buffer is read from the file. The rest stays zero.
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

/// Deletes the segments without records. If such a segment has lost its records, its remains are
/// kept under another name.
status remove_unused_segments(disk& storage, const std::string& directory,
                              const recovered_log& log) {
  for (const auto& name : log.unused_segments) {
    const auto path = path_in(directory, name);
    const bool had_records =
        log.trust == log_trust::lost_end && name.number <= log.mark.segment.number;
    auto removed = had_records ? storage.rename(path, path + ".damaged") : storage.remove(path);
    if (!removed) return removed;
  }
  return log.unused_segments.empty() ? status{done{}} : storage.sync_directory(directory);
}

}  // namespace

status repair_log(disk& storage, const std::string& directory, const recovered_log& log,
                  unsynced_tail tail_state) {
  // The repair erases the signs that records were lost. If a crash followed, the next scan would
  // trust the log. So first store the distrust in the watermark.
  if (log.trust != log_trust::intact)
    if (auto noted = distrust_log(storage, directory, log.trust); !noted) return noted;

  // Only the newest segment can have records that were never synced.
  if (!log.segments.empty()) {
    auto newest = log.segments.back();
    // Invalid bytes before the watermark are no torn write, but the remains of durable records.
    if (ends_before_watermark(log)) newest.content.dirty_end = newest.content.end;
    const auto from = tail_state == unsynced_tail::cached ? newest.content.intact_from
                                                          : newest.content.last_group_offset;
    auto repaired = rewrite_tail(storage, path_in(directory, newest.name), newest, from);
    if (!repaired) return repaired;
  }
  return remove_unused_segments(storage, directory, log);
}

}  // namespace understudy
