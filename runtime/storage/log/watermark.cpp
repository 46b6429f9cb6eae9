#include "runtime/storage/log/watermark.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/record_format.hpp"

#include <xxhash.h>

#include <array>

namespace understudy {
namespace {

constexpr std::size_t watermark_fields_bytes = 7 * 8;
constexpr std::size_t watermark_file_bytes = watermark_fields_bytes + 8;

/// Returns nullopt if the `bytes` of the file `source` are damaged.
std::optional<watermark> decode_watermark(std::string_view bytes, const file& source) {
  const auto field = [&](std::size_t position) { return get_u64(bytes.data() + 8 * position); };
  if (field(7) != XXH3_64bits(bytes.data(), watermark_fields_bytes)) return std::nullopt;
  const auto trust = std::min(field(4), static_cast<std::uint64_t>(log_trust::lost_end));
  watermark mark{{field(0), field(1)}, field(2), field(3), static_cast<log_trust>(trust), field(5)};
  if (is_copy(source, static_cast<std::uint32_t>(field(6)))) {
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
  return size < capacity && (!is_tail_clean || records_end + record_header_bytes > size);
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
  if (std::pair{next.segment.number, next.end} >= std::pair{written_.segment.number, written_.end})
    (void)write(next);
}

void watermark_writer::restore_if_missing() {
  const auto opened = storage_.open(path_, open_mode::read);
  if (opened || opened.error().code != errc::not_found) return;
  const std::lock_guard lock{mutex_};
  if (!handle_) return;
  handle_.reset();
  needs_sync_ = true;
  (void)write(written_);
}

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
  needs_sync_ = !stored;
  return stored;
}

}  // namespace understudy
