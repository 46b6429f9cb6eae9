#pragma once
/// Provides causal delivery of entry batches. Holds each batch that arrives before its causal
/// dependencies, and applies the batch once the dependencies are present.
///
/// When the buffer is full, it drops all batches, because some batches may wait for entries that no
/// replica has any more. The senders retransmit the dropped batches.

#include "actors/multi_writer/storage/store.hpp"

#include <map>
#include <vector>

namespace understudy::multi_writer {

class causal_buffer {
 public:
  causal_buffer(store& local_store, std::size_t bytes_max)
      : store_(local_store), bytes_max_(bytes_max) {}

  /// Applies `batch` to the store, and buffers the batch if it is blocked. Appends the detected
  /// conflicts to `conflicts`.
  store::apply_result deliver(entry_bytes batch, std::vector<crdt::conflict>& conflicts);
  /// Applies all buffered batches whose dependencies are now present.
  void drain(std::vector<crdt::conflict>& conflicts);

 private:
  store& store_;
  std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  /// The blocked batches, by the origin and the number of their first blocked entry.
  std::map<crdt::origin_id, std::map<std::uint64_t, entry_bytes>> batches_;
};

}  // namespace understudy::multi_writer
