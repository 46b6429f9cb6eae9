#pragma once
/// Provides causal delivery of entry batches. Holds each batch that arrives before its causal
/// dependencies, and applies the batch once the dependencies are present.
///
/// When the buffer is full, or has made no progress for the request timeout, it drops all batches,
/// because some batches may wait for entries that no replica has any more. The senders retransmit
/// the dropped batches.

#include "actors/replication/multi_writer/storage/store.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <map>
#include <vector>

namespace understudy::multi_writer {

class causal_buffer {
 public:
  causal_buffer(const node_context& node, store& local_store)
      : node_(node), store_(local_store), memory_(&node, memory_use::links) {}

  /// Applies `batch` to the store, and buffers the batch if it is blocked. Appends the detected
  /// conflicts to `conflicts`.
  store::apply_result deliver(entry_bytes batch, std::vector<crdt::conflict>& conflicts);
  /// Applies all buffered batches whose dependencies are now present.
  void drain(std::vector<crdt::conflict>& conflicts);
  /// Drops the batches if they have waited for too long. Call on each heartbeat.
  void expire();

 private:
  bool apply_ready_batches(std::map<std::uint64_t, entry_bytes>& waiting,
                           std::vector<crdt::conflict>& conflicts);
  void clear();

  const node_context& node_;
  store& store_;
  memory_claim memory_;
  time_point progress_at_{};  ///< When the buffer was last empty, or has applied a batch.
  /// The blocked batches, by the origin and the number of their first blocked entry.
  std::map<crdt::origin_id, std::map<std::uint64_t, entry_bytes>> batches_;
};

}  // namespace understudy::multi_writer
