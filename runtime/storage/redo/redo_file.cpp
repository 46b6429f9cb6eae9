#include "runtime/storage/redo/redo_file.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/record_format.hpp"

#include <algorithm>
#include <array>

namespace understudy {
namespace {

constexpr std::uint64_t redo_sector_bytes = 512;
constexpr std::size_t redo_write_header_bytes = 32;

/// Returns the distance from the start of a record with this payload to the next record.
std::uint64_t redo_record_stride(std::uint64_t payload_bytes) {
  return (log_record_bytes(payload_bytes) + redo_sector_bytes - 1) / redo_sector_bytes *
         redo_sector_bytes;
}

/// Adds the writes in the payload of a batch to `writes`. Returns false for a malformed payload.
bool decode_redo_batch(std::span<const std::byte> payload, std::vector<redo_write>& writes) {
  while (payload.size() >= redo_write_header_bytes) {
    // See redo_file.hpp for the fields.
    const auto* header = reinterpret_cast<const char*>(payload.data());
    const segment_name segment{get_u64(header), get_u64(header + 8)};
    const auto offset = get_u64(header + 16);
    const std::size_t directory_bytes = get_u32(header + 24);
    const std::size_t data_bytes = get_u32(header + 28);
    payload = payload.subspan(redo_write_header_bytes);

    if (directory_bytes + data_bytes > payload.size()) return false;
    const std::string_view directory{header + redo_write_header_bytes, directory_bytes};
    writes.push_back({directory, segment, offset, payload.subspan(directory_bytes, data_bytes)});
    payload = payload.subspan(directory_bytes + data_bytes);
  }
  return payload.empty();
}

/// Searches all sectors, so that the generation is found even if the first record is damaged.
epoch highest_redo_generation(std::span<const std::byte> bytes, std::uint64_t seed) {
  epoch highest;
  for (std::size_t offset = 0; offset < bytes.size(); offset += redo_sector_bytes)
    if (const auto header = decode_header(bytes.subspan(offset), seed, offset))
      highest = std::max(highest, header->record.epoch);
  return highest;
}

}  // namespace

std::string redo_watermark_path(std::uint64_t number) {
  return redo_directory + ("-" + std::to_string(number)) + ".watermark";
}

std::uint64_t redo_bytes(std::string_view directory, std::uint64_t data_bytes) {
  return redo_write_header_bytes + directory.size() + data_bytes;
}

void add_to_batch(std::string& batch, const redo_write& write) {
  put_u64(batch, write.segment.number);
  put_u64(batch, write.segment.salt);
  put_u64(batch, write.offset);
  put_u32(batch, static_cast<std::uint32_t>(write.directory.size()));
  put_u32(batch, static_cast<std::uint32_t>(write.data.size()));
  batch += write.directory;
  batch.append(reinterpret_cast<const char*>(write.data.data()), write.data.size());
}

redo_file::redo_file(disk& storage, segment_file file)
    : file_(std::move(file)),
      marks_(std::make_unique<watermark_writer>(storage, redo_watermark_path(file_.name.number))),
      boot_id_(storage.boot_id()) {}

watermark redo_file::mark_at(std::uint64_t end) const {
  return {.segment = file_.name,
          .end = end,
          .capacity = file_.capacity,
          .trust = log_trust::intact,
          .boot_id = boot_id_};
}

result<redo_file> redo_file::create(disk& storage, const segment_name& name, std::uint64_t bytes) {
  auto created = create_segment(storage, redo_directory, name, bytes, preallocation::zeroed);
  if (!created) return created.error();
  redo_file made{storage, std::move(*created)};
  if (auto cleared = made.clear(); !cleared) return cleared.error();
  return made;
}

bool redo_file::fits(std::uint64_t batch_bytes) const {
  return end_ + log_record_bytes(batch_bytes) <= file_.capacity;
}

status redo_file::append(std::string_view batch) {
  ensure(fits(batch.size()), end_, batch.size());

  // Each batch is one record, and a group of its own.
  const log_record record{.kind = record_kind::entry,
                          .epoch = {generation_},
                          .commit = {},
                          .payload = std::as_bytes(std::span{batch})};
  buffer_.resize(log_record_bytes(batch.size()));
  encode_record(record, {.seed = file_.seed, .offset = end_, .group_offset = end_}, buffer_.data());

  if (auto written = file_.handle->write_tail(end_, buffer_, file_.capacity); !written)
    return written;
  end_ += redo_record_stride(batch.size());

  // The watermark follows the sync, so that it never names a batch that could still be torn.
  auto synced = file_.handle->sync();
  if (synced) marks_->advance(mark_at(end_));
  return synced;
}

status redo_file::clear() {
  // The watermark falls first, because it must never be ahead of the file.
  if (auto lowered = marks_->store(mark_at(0)); !lowered) return lowered;

  // A header with the next generation makes all batches in the file obsolete.
  std::array<std::byte, segment_header_payload_bytes> payload{};
  segment_header header;
  header.number = file_.name.number;
  encode_segment_header(header, payload.data());
  ++generation_;
  std::array<std::byte, segment_header_bytes> bytes{};
  encode_record({record_kind::segment, 0, {generation_}, {}, payload}, {file_.seed, 0, 0},
                bytes.data());
  end_ = redo_sector_bytes;
  if (auto written = file_.handle->write_at(0, bytes); !written) return written;
  return file_.handle->sync();
}

status redo_file::erase() {
  if (auto cleared = clear(); !cleared) return cleared;
  if (auto written = write_zeros(*file_.handle, end_, file_.capacity); !written) return written;
  return file_.handle->sync();
}

result<redo_content> decode_redo_file(std::span<const std::byte> bytes, const segment_name& name) {
  if (const auto version = peek_format_version(bytes); version && *version > log_format_version)
    return newer_format_error(path_in(redo_directory, name), "written in log format", *version,
                              log_format_version);

  // Try every sector instead of following the lengths, to find batches behind an unreadable one.
  const auto seed = name.seed();
  const auto generation = highest_redo_generation(bytes, seed);
  redo_content content;
  auto expected = redo_sector_bytes;
  for (auto offset = expected; offset < bytes.size(); offset += redo_sector_bytes) {
    const auto batch = decode_record(bytes.subspan(offset), seed, offset);
    if (!batch || batch->record.epoch != generation) continue;

    // A batch that does not start where the previous one ends has a lost batch before it.
    const bool is_well_formed = decode_redo_batch(batch->record.payload, content.writes);
    if (!is_well_formed || offset != expected) content.is_damaged = true;
    expected = offset + redo_record_stride(batch->length);
    content.end = expected;
  }
  return content;
}

}  // namespace understudy
