#pragma once
/// Iterates over the entries of an encoded entry batch. Decodes ahead and prefetches the records
/// that the entries change, because cache misses would otherwise dominate the cost of applying
/// entries. Reuses its buffers between batches.

#include "actors/replication/multi_writer/crdt/records.hpp"

#include <functional>
#include <span>
#include <string_view>
#include <vector>

namespace understudy::multi_writer {

class batch_decoder {
 public:
  /// Receives one entry, and returns false to stop. For the first entry of a batch that was decoded
  /// completely, `all` holds all entries of the batch. Otherwise `all` is empty.
  using visitor = std::function<result<bool>(const crdt::entry&, std::span<const crdt::entry> all)>;

  /// Calls `visit` for each entry of `batch`. Returns the error of `visit`, or a decoding error
  /// after visiting all preceding entries.
  status for_each(std::string_view batch, const crdt::record_store& records, const visitor& visit);

 private:
  result<bool> decode_ahead(crdt::entry_batch_reader& reader, std::size_t& count);

  std::vector<crdt::entry> entries_;
  std::vector<std::uint64_t> key_hashes_;
};

}  // namespace understudy::multi_writer
