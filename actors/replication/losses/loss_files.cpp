// The first half of this file reads the journal's files, and the second half is the writer.
//
// The writer appends to the *current* file. When that is large enough, or after a failed write, it
// *rolls*: the file is *sealed*, which means that it never grows again, and a new file begins. A
// roll also *drops* the oldest files if the journal is too large. Their losses are then only
// counted, in the header of the new file.

#include "actors/replication/losses/loss_files.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <optional>

namespace understudy {

namespace {

constexpr std::uint64_t loss_magic = 0x53534f4c53444e55;  // "UNDSLOSS"
constexpr std::uint32_t format_version = 1;
constexpr std::size_t loss_file_header_bytes = 48;
constexpr std::size_t loss_record_header_bytes = 16;
/// Spreads the file number over all bits of a checksum's seed. It is 2^64 divided by the golden
/// ratio.
constexpr std::uint64_t loss_seed_multiplier = 0x9e3779b97f4a7c15;

/// The positions of the fields in a file's header. loss_files.hpp describes the format.
namespace loss_header_offset {
constexpr std::size_t version = 8;
constexpr std::size_t file_id = 12;
constexpr std::size_t number = 16;
constexpr std::size_t first = 24;
constexpr std::size_t dropped = 32;
constexpr std::size_t checksum = 40;
}  // namespace loss_header_offset

/// The position of the checksum in a record's header.
constexpr std::size_t loss_record_checksum_offset = 8;

struct loss_file_header {
  std::uint64_t number = 0;
  std::uint64_t first = 1;    ///< The files with lower numbers are dropped.
  std::uint64_t dropped = 0;  ///< The number of losses in those files.
};

std::string_view suffix_of(loss_file_kind kind) {
  return kind == loss_file_kind::losses ? ".losses" : ".replays";
}

std::string path_of(const std::string& directory, std::uint64_t number, loss_file_kind kind) {
  return fmt::format("{}/{:016x}{}", directory, number, suffix_of(kind));
}

std::optional<std::uint64_t> parse_file_number(std::string_view name, loss_file_kind kind) {
  constexpr std::size_t digits = 16;
  if (name.size() < digits || name.substr(digits) != suffix_of(kind)) return std::nullopt;
  return parse_number<std::uint64_t, 16>(name.substr(0, digits));
}

std::string encode_file_header(const loss_file_header& header, const file& handle) {
  std::string bytes;
  put_u64(bytes, loss_magic);
  put_u32(bytes, format_version);
  put_u32(bytes, file_id_of(handle));
  put_u64(bytes, header.number);
  put_u64(bytes, header.first);
  put_u64(bytes, header.dropped);
  put_u64(bytes, XXH3_64bits(bytes.data(), bytes.size()));
  return bytes;
}

/// The seed ties a record to its place, so that stale bytes from elsewhere do not pass as valid.
std::uint64_t record_checksum(std::string_view payload, std::uint64_t number,
                              std::uint64_t offset) {
  return XXH3_64bits_withSeed(payload.data(), payload.size(),
                              number * loss_seed_multiplier ^ offset);
}

/// The contents of one loss journal file.
struct loss_file {
  /// nullopt if the header is corrupted or was torn by a crash.
  std::optional<understudy::loss_file_header> header;
  std::string bytes;
  bool is_copied = false;
};

/// Reads a whole file, and checks its header against the `number` in the file's name.
result<loss_file> read_file(disk& storage, const std::string& path, std::uint64_t number) {
  auto opened = storage.open(path, open_mode::read);
  if (!opened) return opened.error();
  auto size = (*opened)->size();
  if (!size) return size.error();
  loss_file loaded;
  loaded.bytes.resize(static_cast<std::size_t>(*size));
  auto bytes_read = read_fully(**opened, 0, std::as_writable_bytes(std::span{loaded.bytes}));
  if (!bytes_read) return bytes_read.error();
  loaded.bytes.resize(*bytes_read);

  // A file without a valid header is returned without one, and its bytes count as unreadable.
  const auto* data = loaded.bytes.data();
  if (loaded.bytes.size() < loss_file_header_bytes || get_u64(data) != loss_magic) return loaded;
  const auto stored_checksum = get_u64(data + loss_header_offset::checksum);

  // A higher version means a newer program, unless the checksum matches with this program's
  // version. In that case, the version field is damaged.
  std::string repaired{data, loss_header_offset::version};
  put_u32(repaired, format_version);
  repaired.append(data + loss_header_offset::file_id,
                  loss_header_offset::checksum - loss_header_offset::file_id);
  const auto version = get_u32(data + loss_header_offset::version);
  if (version > format_version && XXH3_64bits(repaired.data(), repaired.size()) != stored_checksum)
    return newer_format_error(path, "written in format", version, format_version);
  if (XXH3_64bits(data, loss_header_offset::checksum) != stored_checksum) return loaded;

  // The header is valid only in the file whose number it has.
  const loss_file_header header{get_u64(data + loss_header_offset::number),
                                get_u64(data + loss_header_offset::first),
                                get_u64(data + loss_header_offset::dropped)};
  if (header.number == number) loaded.header = header;
  loaded.is_copied = is_copy(**opened, get_u32(data + loss_header_offset::file_id));
  return loaded;
}

/// Visits the file's records up to the first invalid record. Returns the number of unreadable bytes
/// at the end of the file.
std::uint64_t visit_records(const loss_file& file, const loss_visitor& visit) {
  if (!file.header) return file.bytes.size();
  std::size_t offset = loss_file_header_bytes;
  while (offset < file.bytes.size()) {
    const auto rest = std::string_view{file.bytes}.substr(offset);
    if (rest.size() < loss_record_header_bytes) return rest.size();
    const std::size_t length = get_u32(rest.data());
    if (length > rest.size() - loss_record_header_bytes) return rest.size();
    const auto payload = rest.substr(loss_record_header_bytes, length);
    const bool intact = get_u64(rest.data() + loss_record_checksum_offset) ==
                        record_checksum(payload, file.header->number, offset);
    if (!intact || !decode_loss_entry(payload, visit)) return rest.size();
    offset += loss_record_header_bytes + length;
  }
  return 0;
}

result<std::vector<std::uint64_t>> list_file_numbers(disk& storage, const std::string& directory,
                                                     loss_file_kind kind) {
  auto names = storage.list(directory);
  if (!names) return names.error();
  std::vector<std::uint64_t> numbers;
  for (const auto& name : *names)
    if (auto number = parse_file_number(name, kind)) numbers.push_back(*number);
  std::sort(numbers.begin(), numbers.end());
  return numbers;
}

status read_files_of_kind(disk& storage, const std::string& directory, loss_file_kind kind,
                          const loss_visitor& visit, loss_files_summary& summary) {
  auto numbers = list_file_numbers(storage, directory, kind);
  if (!numbers) return numbers.error();

  // Read all files first, because the newest header says which of the others are dropped.
  std::vector<loss_file> files;
  std::uint64_t first = 0;
  std::uint64_t dropped = 0;
  for (const auto number : *numbers) {
    auto file = read_file(storage, path_of(directory, number, kind), number);
    // The writer dropped the file concurrently.
    if (!file && file.error().code == errc::not_found) continue;
    if (!file) return file.error();
    if (file->header) {
      first = std::max(first, file->header->first);
      dropped = std::max(dropped, file->header->dropped);
    }
    if (file->is_copied) summary.has_copied_file = true;
    files.push_back(std::move(*file));
  }

  // A crash may have left a dropped file behind, whose losses are counted in `dropped` already.
  for (const auto& file : files)
    if (!file.header || file.header->number >= first)
      summary.unreadable_bytes += visit_records(file, visit);
  summary.dropped += dropped;
  return done{};
}

}  // namespace

result<loss_files_summary> read_loss_files(disk& storage, const std::string& directory,
                                           const loss_visitor& visit) {
  loss_files_summary summary;
  for (const auto kind : {loss_file_kind::losses, loss_file_kind::replays})
    if (auto read = read_files_of_kind(storage, directory, kind, visit, summary); !read)
      return read.error();
  return summary;
}

status read_replays(disk& storage, const std::string& directory,
                    const std::function<void(const loss_update&)>& visit) {
  loss_files_summary summary;
  return read_files_of_kind(storage, directory, loss_file_kind::replays,
                            {[](const loss&) {}, visit}, summary);
}

/// Rewrites and syncs the valid records of a file. A sync alone is not enough, because the kernel
/// does not retry writing pages after a failed sync.
status loss_writer::resync_file(std::uint64_t number) {
  const auto path = path_of(directory_, number, kind_);
  auto loaded = read_file(*disk_, path, number);
  if (!loaded) return loaded.error();
  if (!loaded->header) return done{};
  const auto unreadable_bytes =
      visit_records(*loaded, {[](const loss&) {}, [](const loss_update&) {}});
  const auto verified =
      std::string_view{loaded->bytes}.substr(0, loaded->bytes.size() - unreadable_bytes);
  auto opened = disk_->open(path, open_mode::read_write);
  if (!opened) return opened.error();
  if (auto written = (*opened)->write_at(0, std::as_bytes(std::span{verified})); !written)
    return written;
  return (*opened)->sync();
}

status loss_writer::open() {
  auto numbers = list_file_numbers(*disk_, directory_, kind_);
  if (!numbers) return numbers.error();
  if (numbers->empty()) return done{};
  return resync_file(numbers->back());
}

/// Learns the sizes and the counts of the existing files, before the first write.
status loss_writer::scan_directory() {
  if (scanned_) return done{};
  if (auto created = make_log_directory(*disk_, directory_); !created) return created;
  auto numbers = list_file_numbers(*disk_, directory_, kind_);
  if (!numbers) return numbers.error();
  sealed_files_.clear();
  sealed_bytes_ = 0;
  for (const auto number : *numbers) {
    auto file = read_file(*disk_, path_of(directory_, number, kind_), number);
    if (!file) return file.error();
    sealed_files_.push_back({number, file->bytes.size()});
    sealed_bytes_ += file->bytes.size();
    current_number_ = std::max(current_number_, number);
    if (!file->header) continue;
    first_number_ = std::max(first_number_, file->header->first);
    dropped_ = std::max(dropped_, file->header->dropped);
  }
  scanned_ = true;
  return done{};
}

/// Drops the oldest files from the accounting and counts their losses. roll_file() deletes the
/// files once the new count is durable in the next file's header.
status loss_writer::drop_oldest() {
  while (!sealed_files_.empty() && sealed_bytes_ > bytes_max_ / 2) {
    const auto number = sealed_files_.front().number;
    // A file below `first_number_` has been counted already.
    if (number >= first_number_) {
      auto file = read_file(*disk_, path_of(directory_, number, kind_), number);
      if (!file) return file.error();
      (void)visit_records(*file, {[this](const loss&) { ++dropped_; }, [](const loss_update&) {}});
      first_number_ = number + 1;
    }
    sealed_bytes_ -= sealed_files_.front().bytes;
    sealed_files_.erase(sealed_files_.begin());
  }
  return done{};
}

/// Seals the current file, drops the oldest files if necessary, and starts a new file.
status loss_writer::roll_file() {
  if (auto scanned = scan_directory(); !scanned) return scanned;

  // Seal the current file. Its valid records must be durable before a newer file exists.
  if (current_) {
    sealed_files_.push_back({current_number_, end_offset_});
    sealed_bytes_ += end_offset_;
    current_.reset();
  }
  if (needs_resync_)
    if (auto resynced = resync_file(current_number_); !resynced) return resynced;
  needs_resync_ = false;
  if (auto dropped = drop_oldest(); !dropped) return dropped;

  // Create the next file. Its header records which files are dropped.
  ++current_number_;
  auto opened = disk_->open(path_of(directory_, current_number_, kind_), open_mode::create);
  if (!opened) return opened.error();
  const auto bytes = encode_file_header({current_number_, first_number_, dropped_}, **opened);
  auto written = (*opened)->write_at(0, std::as_bytes(std::span{bytes}));
  if (written) written = (*opened)->sync();
  if (written) written = disk_->sync_directory(directory_);
  if (!written) {
    (void)disk_->remove(path_of(directory_, current_number_, kind_));
    return written;
  }
  current_ = std::move(*opened);
  end_offset_ = bytes.size();

  // The header is durable, so the dropped files can go.
  auto numbers = list_file_numbers(*disk_, directory_, kind_);
  if (!numbers) return numbers.error();
  for (const auto number : *numbers)
    if (number < first_number_)
      if (auto removed = disk_->remove(path_of(directory_, number, kind_)); !removed)
        return removed;
  return done{};
}

status loss_writer::append(std::span<const std::string> entries) {
  if (entries.empty()) return done{};

  // A file takes about a quarter of the bound, and drop_oldest() keeps up to half of it.
  if (!current_ || end_offset_ > bytes_max_ / 4)
    if (auto rolled = roll_file(); !rolled) return rolled;
  auto written = write(entries);

  // After a failed write, switch to a new file. Records must never follow data that may be torn or
  // only partly synced.
  if (!written) {
    // Remove the partial write, because the caller retries once space is available and would
    // duplicate the complete records. If the truncation fails too, readers ignore the duplicates.
    if (written.error().code == errc::disk_full) (void)current_->truncate(end_offset_);
    sealed_files_.push_back({current_number_, end_offset_});
    sealed_bytes_ += end_offset_;
    current_.reset();
    needs_resync_ = true;
  }
  return written;
}

/// Appends `entries` to the current file as records, and syncs the file.
status loss_writer::write(std::span<const std::string> entries) {
  std::string bytes;
  for (const auto& entry : entries) {
    const auto offset = end_offset_ + bytes.size();
    put_u32(bytes, static_cast<std::uint32_t>(entry.size()));
    put_u32(bytes, 0);
    put_u64(bytes, record_checksum(entry, current_number_, offset));
    bytes += entry;
  }
  if (auto written = current_->write_at(end_offset_, std::as_bytes(std::span{bytes})); !written)
    return written;
  if (auto synced = current_->sync(); !synced) return synced;
  end_offset_ += bytes.size();
  return done{};
}

}  // namespace understudy
