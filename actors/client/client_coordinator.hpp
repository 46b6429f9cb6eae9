#pragma once
/// Client-side coordination of leaderless replicas (`coordinator = "client"`).
///
/// The client sends each write batch to all replicas and names one replica as the executor. The
/// other replicas keep the batch as a standby copy. If the executor fails, the client asks the next
/// executor to execute its copy. Each replica replies once the write is on its disk, and the client
/// counts these replies until they form the write quorum.
///
/// The client coordinates a service only while the service's LeaderChanged message lists the
/// replicas. Without such a list, `choose_executor` returns none and every batch goes to the
/// replica on the client's node.
///
/// Sends SubmitBatch and ExecuteStandby to the replicas.

#include "actors/client/client_channel.hpp"
#include "actors/client/write_quorum.hpp"

#include <cstddef>
#include <string>
#include <utility>

#include "messages/request.capnp.h"

namespace understudy {

class client_coordinator {
 public:
  /// Records how one write batch was sent to all leaderless replicas. The caller stores this record
  /// with the batch, and resets the record when the replicas' copies of the batch become useless.
  struct fanout {
    /// The replica last asked to execute the batch. None if no replica has a copy of the batch.
    node_id executor;
    time_point sent_at;  ///< When the batch was last sent to all replicas.
  };

  explicit client_coordinator(client_channel channel) : channel_(std::move(channel)) {}

  /// Adopts the list of the replicas that currently accept requests.
  void update_replicas(message::LeaderChanged::Reader notice);

  /// Returns the replica that should execute a write batch of size `bytes`. Returns none if the
  /// client should send the batch only to the replica on its own node. `leader` is the replica that
  /// currently executes the service's requests.
  node_id choose_executor(node_id leader, std::size_t bytes) const;

  /// Returns true if `replica` has stored a copy of the batch for failover, and has not been asked
  /// to execute that copy yet. `frame_executor` is the replica that the batch's frame names to
  /// execute the batch. That replica keeps no copy.
  bool has_standby_copy(const fanout& state, node_id replica, node_id frame_executor) const;

  /// Sends `batch` to all replicas. Returns the result of the send to `executor`.
  [[nodiscard]] errc send_to_replicas(fanout& state, node_id executor, const frame& batch);

  /// Asks the replica `executor` to execute a batch that it has so far only stored for failover.
  /// `session` and `first`, the sequence number of the batch's first request, identify the batch.
  [[nodiscard]] errc execute_standby_copy(fanout& state, node_id executor, session_id session,
                                          request_sequence first);

  /// Counts the successful `reply`, which is part of `replies`, as an acknowledgement by `replica`.
  /// @returns true if the request has reached its write quorum or needs no quorum.
  bool acknowledge(message::ReplyBatch::Reader replies, message::Reply::Reader reply,
                   node_id replica);

  /// Describes the incomplete quorum of `request` for an error message. Returns an empty string if
  /// no replica has acknowledged the request.
  std::string describe_quorum(request_sequence request) const {
    return acks_.describe_progress(request);
  }

  /// Drops the acknowledgements of a completed request.
  void forget(request_sequence request) { acks_.erase(request); }

 private:
  client_channel channel_;
  write_quorum acks_;
};

}  // namespace understudy
