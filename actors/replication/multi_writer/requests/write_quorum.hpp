#pragma once
/// Holds the replies of executed batches until their writes, and the versions that they read, are
/// durable on enough replicas. The fastest replicas count. Pure: no actor, no clock.
///
/// A write that misses its deadline is not undone. The client learns that the outcome is unknown,
/// and how many replicas have stored the write.

#include "actors/replication/multi_writer/log_exchange/replication_progress.hpp"
#include "actors/replication/multi_writer/requests/executed_batch.hpp"
#include "actors/replication/replica/requests/wait_queue.hpp"
#include "runtime/node/telemetry/metrics.hpp"

#include <functional>

namespace understudy::multi_writer {

class write_quorum {
 public:
  using send_function = std::function<void(node_id client, const frame& reply)>;

  /// `commit_times` receives the time that each batch with writes has waited for its quorum.
  explicit write_quorum(send_function send, metrics::histogram commit_times = {})
      : send_(std::move(send)), commit_times_(commit_times) {}

  void add(executed_batch batch) {
    const auto bytes = batch.bytes;
    const auto deadline = batch.required.deadline;
    pending_.push(std::move(batch), bytes, deadline);
  }
  /// Sends the replies that are ready, and the unknown outcomes of overdue batches.
  void release(const replication_progress& progress, time_point now);

  bool empty() const { return pending_.empty(); }
  progress_mark progress(time_point now) const { return pending_.progress(now); }
  /// Returns the total size of all replies that have left the queue. The executor compares this
  /// counter with the size of the replies that it has produced, for backpressure.
  std::uint64_t released_bytes() const { return released_bytes_; }

 private:
  void report_unknown(const executed_batch& batch, const replication_progress& progress) const;

  send_function send_;
  metrics::histogram commit_times_;
  wait_queue<executed_batch> pending_;
  std::uint64_t released_bytes_ = 0;
};

}  // namespace understudy::multi_writer
