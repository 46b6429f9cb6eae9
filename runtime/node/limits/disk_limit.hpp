#pragma once
/// Admission control for disk space: stops the clients' writes while the disks still have their
/// reserve (disk_usage in node_room.hpp).
///
/// Unlike memory, one disk does not stop a partition. A replica with a full disk only falls behind,
/// so a write is rejected once the replicas with room are too few to acknowledge it. Each heartbeat
/// carries the sender's room.
///
/// The class also keeps the sizes of the node's replicas, on which the reserve depends.
/// is_exhausted() is thread-safe. Call all other functions on the event loop.

#include "runtime/node/cluster/node_room.hpp"

#include <atomic>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace understudy {

struct cluster_config;

class disk_limit {
 public:
  /// Returns disk_usage::log_reserve for a node of `config`.
  static std::int64_t log_reserve_of(const cluster_config& config);

  /// Creates the form without a limit, which measures no disk and always has room.
  disk_limit() = default;
  disk_limit(node_id self, std::shared_ptr<disk> storage, std::int64_t log_reserve);

  /// Records the size of the local replica `replica`. `memory_records` is the number of its records
  /// if they are in memory, and otherwise 0. `file_bytes` is the size of its files.
  void set_replica_size(actor_key replica, std::uint64_t data_bytes, std::uint64_t memory_records,
                        std::uint64_t file_bytes);
  void erase_replica(actor_key replica);
  const replica_sizes& replicas() const { return replicas_; }

  /// Returns those of `nodes` whose disks have no room for a write of `bytes`. A write with
  /// `may_use_reserve` gets a quarter of the reserve for the logs.
  std::vector<node_id> find_shortage(std::span<const node_id> nodes, std::size_t bytes,
                                     bool may_use_reserve);
  /// Sets aside `bytes` for a snapshot, until the result is destroyed. Returns null if the snapshot
  /// would take the last space for deletes. Without this, the snapshots of all partitions would
  /// start together on a tight disk, and would fail together.
  std::shared_ptr<void> reserve_for_snapshot(std::uint64_t bytes);

  /// Measures the disk. Call with each heartbeat. Returns true if is_exhausted() has changed.
  bool poll();
  /// Returns the latest measurement.
  const disk_usage& usage() const { return usage_; }
  /// Returns true if the disk had no room at the last poll().
  bool is_exhausted() const { return is_exhausted_; }
  /// Records disk_usage::room() from a heartbeat of `peer`.
  void on_peer_report(node_id peer, std::int64_t room);
  /// Discards the report of `peer`, which is down or has left the cluster.
  void forget_peer(node_id peer) { peers_.erase(peer); }

 private:
  struct peer_disk {
    std::int64_t room = 0;
    std::uint64_t local_available = 0;  ///< The local free space at the time of the report.
  };

  void measure();
  std::int64_t room_of(node_id node) const;

  const node_id self_{};
  const std::shared_ptr<disk> storage_{};
  disk_usage usage_;
  replica_sizes replicas_;
  bool has_largest_shrunk_ = false;
  std::uint64_t unmeasured_bytes_ = 0;  ///< The bytes of the writes since the latest measurement.
  std::map<node_id, peer_disk> peers_;
  std::shared_ptr<std::atomic<std::uint64_t>> snapshot_bytes_ =
      std::make_shared<std::atomic<std::uint64_t>>(0);
  std::atomic<bool> is_exhausted_ = false;
};

}  // namespace understudy
