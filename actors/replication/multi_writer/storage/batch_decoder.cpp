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
  for (bool first = true; more && *more; first = false) {
    std::size_t count = 0;
    key_hashes_.clear();
    for (; count < read_ahead_entries; ++count) {
      if (count == entries_.size()) entries_.emplace_back();
      if (more = reader.next(entries_[count]); !more || !*more) break;
      for (const auto& each : entries_[count].changes) key_hashes_.push_back(key_hash(each.key));
    }
    std::span<const crdt::entry> all{entries_.data(), first && more && !*more ? count : 0};
    records.prefetch(key_hashes_);
    for (std::size_t i = 0; i < count; ++i) {
      const auto proceed = visit(entries_[i], std::exchange(all, {}));
      if (!proceed || !*proceed) {
        more = proceed;
        break;
      }
    }
    for (auto& each : std::span{entries_}.first(count))
      if (each.metadata.capacity() > metadata_retained_bytes) std::string{}.swap(each.metadata);
  }
  return more ? status{done{}} : more.error();
}

}  // namespace understudy::multi_writer
