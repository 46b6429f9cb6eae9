#pragma once
/// The room that a node has for further replicas, and the sizes of the replicas that it stores. The
/// controller collects this from each node, so that the planner starts only moves that fit.

#include "messages/ids.hpp"
#include "runtime/ports/disk.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

#include "messages/cluster.capnp.h"

namespace understudy {

/// The room of a resource without a limit. Also bounds the sizes that a peer reports.
inline constexpr std::int64_t unlimited_room = std::int64_t{1} << 60;

/// The size of one replica in bytes.
struct replica_size {
  std::int64_t data = 0;    ///< The keys and values, which is about the size of a snapshot.
  std::int64_t memory = 0;  ///< The memory of the records. 0 if the records are on disk.
  std::int64_t disk = 0;    ///< The disk space that a new copy takes.
};

/// The sizes of the replicas of one node, by replica_key().
using replica_sizes = std::map<actor_key, replica_size>;

/// A node's disk and its *reserve*, the space that clients' writes may not use. The reserve is the
/// way out of a full disk: it takes deletes, membership changes, and the snapshot after which the
/// log can be compacted.
struct disk_usage {
  disk_space space = {};
  std::int64_t log_reserve = 0;      ///< The part of the reserve for the logs.
  std::int64_t largest_replica = 0;  ///< The data of that replica, whose snapshot must fit too.

  /// Returns `log_reserve`, but at most a quarter of the disk.
  std::int64_t for_logs() const { return std::min(log_reserve, std::int64_t(space.total / 4)); }
  /// Returns the whole reserve, which is at most half of the disk.
  std::int64_t reserve() const {
    return std::min(for_logs() + largest_replica, std::int64_t(space.total / 2));
  }
  /// Returns the bytes that writes may still add. The result is 0 or negative at the reserve.
  std::int64_t room() const {
    return space.total == 0 ? unlimited_room : std::int64_t(space.available) - reserve();
  }
};

/// A service that the view places, and that the node's program does not run.
struct unused_service {
  std::uint64_t bytes = 0;  ///< The size of its files on the node.
  /// True if work in the node's replicas waits for the service, or if the node cannot tell yet.
  bool is_awaited = false;
};

struct node_room {
  std::int64_t memory = unlimited_room;  ///< See rules::memory_room().
  disk_usage disk = {};
  replica_sizes replicas = {};
  bool may_have_clients = false;  ///< True delays the node's removal; see node_departure.
  std::map<std::string, unused_service> unused_services = {};  ///< By name.
  bool is_upgraded = true;  ///< False if the node runs release 0.1.0.
  /// True if the node has no committed view, or is apart from it (distrusted_addresses.hpp).
  bool may_be_copy = false;
};

void write_room(const node_room& room, message::NodeRoom::Builder to);
/// Clamps all sizes, so that sums of sizes from a faulty peer cannot overflow.
node_room read_room(message::NodeRoom::Reader from);

}  // namespace understudy
