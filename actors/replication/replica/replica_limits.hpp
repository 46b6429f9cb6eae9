#pragma once
/// The size and rate limits of one replica, for all replication patterns.

#include <understudy/config.hpp>

#include "runtime/config_file/live_rate.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <cstddef>
#include <cstdint>

namespace understudy {

struct replica_limits {
  /// Creates the limits of the default configuration.
  replica_limits() : replica_limits(log_config{}) {}
  /// Takes the limits that have a key from the table `[log]`, which also holds their defaults.
  explicit replica_limits(const log_config& keys);

  // -- The log and its snapshots

  log_options log;
  log_retention retention;  ///< The entries that the log keeps although a snapshot covers them.
  /// Bytes of applied entries that trigger a snapshot. If the previous snapshot is larger, the size
  /// of that snapshot is the threshold instead.
  std::uint64_t snapshot_bytes;
  /// Bytes per second at which a snapshot is written, or sent to one peer.
  live_rate snapshot_rate;
  /// Differs between the replicas, and stays the same at each start. See snapshot_schedule.hpp.
  std::uint64_t snapshot_phase = 0;
  /// Maximum size of the loss journal, the on-disk record of discarded writes.
  std::uint64_t loss_journal_bytes;
  /// Bytes of a snapshot that are written or sent in one step.
  std::size_t snapshot_chunk_bytes = 256u << 10;

  // -- Links and requests

  std::size_t frame_bytes = 64u << 20;  ///< Maximum size of a frame on a link between nodes.
  std::size_t window_bytes = 4u << 20;  ///< Maximum unacknowledged bytes in one stream to a peer.
  /// Maximum bytes of one request's record changes plus its reply. See request_bytes_max().
  std::size_t request_bytes = 40u << 20;
  /// The lifetime of the idempotency keys that this replica logs.
  std::uint32_t idempotency_seconds = UINT32_MAX;

  // -- Only with a total order

  /// Maximum number of snapshots that a leader sends concurrently.
  std::size_t snapshot_transfers_max;
  std::size_t append_bytes = 1u << 20;  ///< Maximum bytes of entries in one append request.
  /// Size at which the leader closes a log entry or a reply message and starts the next.
  std::size_t entry_bytes = 16u << 20;
  /// Maximum bytes of uncommitted entries. Beyond this limit, the leader rejects large writes as
  /// overloaded.
  std::size_t uncommitted_bytes = 64u << 20;

  // -- Only with several writers

  std::size_t entry_batch_bytes = 1u << 20;  ///< The size at which an entry batch is flushed.
  /// Maximum bytes of the waiting requests, and separately of the waiting replies. Further requests
  /// are rejected as overloaded.
  std::size_t pending_request_bytes = 64u << 20;
};

/// Returns the limits of a whole service, before their division among the partitions.
replica_limits limits_of(const cluster_config& config, const service_config& settings);

/// Divides the limits of a whole service among `partitions` partitions. Each per-partition limit
/// has a lower bound, so that a partition can still operate.
replica_limits partition_limits(replica_limits limits, std::uint32_t partitions);

}  // namespace understudy
