#pragma once
/// The round trips and sync times of the running nodes, and the nodes that count as slow.
///
/// The heartbeat monitor fills the table (actors/heartbeat/speed_monitor.hpp). Leaders, proxies and
/// the status read it. The table only chooses among nodes that would all be correct, so safety
/// never depends on a measurement. Thread-safe.

#include "messages/ids.hpp"
#include "runtime/core/time.hpp"

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <vector>

namespace understudy {

/// A time of 0 has not been measured yet.
struct node_speed {
  /// From the local node to this node. For the local node itself, to the nearest majority.
  duration round_trip{};
  /// How much longer the slow round trips to this node keep taking, or nullopt if that is unknown.
  std::optional<duration> jitter = {};
  duration sync{};
  time_point measured_since{};  ///< The first heartbeat from this node's current process.
  bool is_impaired = false;  ///< True if the node has, or recently had, a slow disk or lossy links.
  bool is_distant = false;   ///< True if the node is, or recently was, far from the majority.
  /// True if the local node is slow right now, and this node is much faster in that respect.
  bool is_much_faster = false;
};

class speed_table {
 public:
  /// Returns the entry of `node`, or an empty entry if the node is unknown.
  node_speed of(node_id node) const;
  /// Returns the nearest of the other nodes `nodes`, in their given order. Skips impaired nodes,
  /// unless all are impaired.
  std::vector<node_id> fastest_of(std::vector<node_id> nodes) const;
  /// Replaces all entries. Returns true if a flag of any node has changed.
  bool replace(std::map<node_id, node_speed> speeds);

  /// Counts a frame to another node, unless the frame is too small to fill a link.
  void count_sent(std::size_t frame_bytes);
  /// Returns the bytes that count_sent() has counted since the last call.
  std::uint64_t take_sent_bytes() { return sent_bytes_.exchange(0); }

 private:
  mutable std::mutex mutex_;
  std::map<node_id, node_speed> speeds_;
  std::atomic<std::uint64_t> sent_bytes_ = 0;
};

}  // namespace understudy
