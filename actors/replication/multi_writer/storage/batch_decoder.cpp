#include "actors/replication/multi_writer/storage/batch_decoder.hpp"

#include <understudy/record.hpp>

#include <string>
#include <utility>

namespace understudy::multi_writer {

namespace {

constexpr std::size_t read_ahead_entries = 160;
/// Larger metadata buffers are freed after use, because each buffer could retain megabytes.
constexpr std::size_t metadata_retained_bytes = 1024;

}  // namespace

status batch_decoder::for_each(std::string_view batch, const crdt::record_store& records,
                               const visitor& visit) {
  crdt::entry_batch_reader reader{batch, records.bases()};
  result<bool> more = true;
  bool is_first_part = true;
  while (more && *more) {
    // Decode a part of the batch, and start to load the records that it changes.
    std::size_t count = 0;
    more = decode_ahead(reader, count);
    records.prefetch(key_hashes_);

    // Only the first entry is shown the others, and only if this part is the whole batch.
    const bool is_whole_batch = is_first_part && more && !*more;
    std::span<const crdt::entry> all{entries_.data(), is_whole_batch ? count : 0};
    for (std::size_t i = 0; i < count; ++i) {
      const auto proceed = visit(entries_[i], all);
      all = {};
      if (!proceed || !*proceed) {
        more = proceed;
        break;
      }
    }

    for (auto& each : std::span{entries_}.first(count))
      if (each.metadata.capacity() > metadata_retained_bytes) std::string{}.swap(each.metadata);
    is_first_part = false;
  }
  return more ? status{done{}} : more.error();
}

/// Decodes the next entries into `entries_`, and sets `count` to their number. Returns false at the
/// end of the batch. After an error, the first `count` entries are still valid.
result<bool> batch_decoder::decode_ahead(crdt::entry_batch_reader& reader, std::size_t& count) {
  key_hashes_.clear();
  for (count = 0; count < read_ahead_entries; ++count) {
    if (count == entries_.size()) entries_.emplace_back();
    auto more = reader.next(entries_[count]);
    if (!more || !*more) return more;
    for (const auto& each : entries_[count].changes) key_hashes_.push_back(key_hash(each.key));
  }
  return true;
}

}  // namespace understudy::multi_writer
