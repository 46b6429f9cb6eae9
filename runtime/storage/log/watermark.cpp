#include "runtime/storage/log/watermark.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/record_format.hpp"

#include <xxhash.h>

#include <array>

namespace understudy {
namespace {

/// The positions of the file's 8-byte words. watermark_writer::write() has the same order.
enum class watermark_word : std::size_t {
  segment_number,
  segment_salt,
  end,
  capacity,
  trust,
  boot_id,
  file_id,
  checksum
};
constexpr std::size_t watermark_fields_bytes =
    8 * static_cast<std::size_t>(watermark_word::checksum);
constexpr std::size_t watermark_file_bytes = watermark_fields_bytes + 8;

/// Returns nullopt if the `bytes` of the file `source` are damaged.
std::optional<watermark> decode_watermark(std::string_view bytes, const file& source) {
  using word = watermark_word;
  const auto field = [&](word position) {
    return get_u64(bytes.data() + 8 * static_cast<std::size_t>(position));
  };
  if (field(word::checksum) != XXH3_64bits(bytes.data(), watermark_fields_bytes))
    return std::nullopt;

  // An unknown level of trust counts as the worst.
  const auto trust = std::min(field(word::trust), static_cast<std::uint64_t>(log_trust::lost_end));
  watermark mark{.segment = {field(word::segment_number), field(word::segment_salt)},
                 .end = field(word::end),
                 .capacity = field(word::capacity),
                 .trust = static_cast<log_trust>(trust),
                 .boot_id = field(word::boot_id)};

  // A backup may have copied the watermark later than the segments, so its offset proves nothing.
  if (is_copy(source, static_cast<std::uint32_t>(field(word::file_id)))) {
    mark.end = 0;
    mark.trust = std::max(mark.trust, log_trust::doubted);
  }
  return mark;
}

/// Returns true if the offset alone distinguishes the two watermarks, and both cover some records.
bool differs_only_in_offset(const watermark& a, const watermark& b) {
  return a.segment.number == b.segment.number && a.segment.salt == b.segment.salt &&
         a.capacity == b.capacity && a.trust == b.trust && a.end != 0 && b.end != 0;
}

}  // namespace

bool watermark::is_cut(std::uint64_t size, std::uint64_t records_end, bool is_tail_clean) const {
  if (size >= capacity) return false;

  // The file is shorter than it was allocated. That is harmless if the cut took only unused zeros,
  // which is certain if at least one record header's worth of zeros follows the last record.
  return !is_tail_clean || records_end + record_header_bytes > size;
}

std::string watermark_path(const std::string& directory) {
  return directory + "/WATERMARK";
}

result<watermark> read_watermark(disk& storage, const std::string& path) {
  auto opened = storage.open(path, open_mode::read);
  if (!opened && opened.error().code == errc::not_found) return watermark{};
  if (!opened) return opened.error();

  // A transient read error must not switch the detection off.
  std::array<std::array<char, watermark_file_bytes>, 2> reads{};
  for (auto& bytes : reads) {
    if (auto count = read_fully(**opened, 0, std::as_writable_bytes(std::span{bytes})); !count)
      return count.error();
    if (const auto decoded = decode_watermark({bytes.data(), bytes.size()}, **opened))
      return *decoded;
  }
  if (reads[0] != reads[1]) return inconsistent_reads_error(path);
  return watermark{};
}

status distrust_log(disk& storage, const std::string& directory, log_trust trust) {
  const auto path = watermark_path(directory);
  auto mark = read_watermark(storage, path);
  if (!mark) return mark.error();
  mark->trust = std::max(mark->trust, trust);
  return watermark_writer{storage, path}.store(*mark);
}

status watermark_writer::store(const watermark& next) {
  const std::lock_guard lock{mutex_};
  return write(next);
}

void watermark_writer::advance(const watermark& next) {
  const std::lock_guard lock{mutex_};
  // Syncs and checkpoints run on different threads, and may arrive here out of order.
  if (std::pair{next.segment.number, next.end} >= std::pair{written_.segment.number, written_.end})
    (void)write(next);
}

void watermark_writer::restore_if_missing() {
  const auto opened = storage_.open(path_, open_mode::read);
  if (opened || opened.error().code != errc::not_found) return;

  // The old handle writes to the deleted file. Without a handle, the first write creates the file.
  const std::lock_guard lock{mutex_};
  if (!handle_) return;
  handle_.reset();
  needs_sync_ = true;
  (void)write(written_);
}

/// Overwrites the file with `next`, and creates it if necessary. The caller holds `mutex_`.
status watermark_writer::write(const watermark& next) {
  needs_sync_ = needs_sync_ || !differs_only_in_offset(written_, next);
  written_ = next;

  if (!handle_) {
    auto opened = storage_.open(path_, open_mode::create);
    if (!opened) return opened.error();
    if (needs_sync_)
      if (auto synced = storage_.sync_directory(parent_of(path_)); !synced) return synced;
    handle_ = std::move(*opened);
    file_id_ = file_id_of(*handle_);
  }

  // The words are in the order of `watermark_word`.
  std::array<std::uint64_t, watermark_file_bytes / 8> words{next.segment.number,
                                                            next.segment.salt,
                                                            next.end,
                                                            next.capacity,
                                                            static_cast<std::uint64_t>(next.trust),
                                                            next.boot_id,
                                                            file_id_};
  words.back() = XXH3_64bits(words.data(), watermark_fields_bytes);
  auto stored = handle_->write_at(0, std::as_bytes(std::span{words}));
  if (stored && needs_sync_) stored = handle_->sync();

  // A failed write may have left anything in the file, so the next one is synced in any case.
  needs_sync_ = !stored;
  return stored;
}

}  // namespace understudy
