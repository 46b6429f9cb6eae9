#pragma once
/// Consistent hashing with bounded loads, for routing requests by key.
///
/// Each node has many points on a ring, and a key maps to the node with the next point. When a node
/// fails, only that node's keys move, and the keys spread over all remaining nodes. The ring skips
/// a node whose in-flight requests would exceed `load_factor` times the average, so that a hot key
/// cannot overload one node. The points depend only on the node names, so the load balancers on all
/// nodes build the same ring.
///
/// Sources: Karger et al. 1997; Mirrokni, Thorup and Zadimoghaddam 2016.

#include "actors/router/balancing.hpp"

#include <string>
#include <utility>

namespace understudy {

class hash_ring {
 public:
  static constexpr std::size_t points_per_node = 128;

  /// Builds the ring. The index of a name in `names` is that node's target index.
  explicit hash_ring(const std::vector<std::string>& names);

  /// Returns the position in `candidates` of the node for the hashed `key`. `load_factor` must be
  /// at least 1, or 0 to disable the load bound.
  std::size_t choose(std::span<const target_load> candidates, std::uint64_t key,
                     double load_factor) const;

  /// Returns the key's position on the ring. The hash is stable across processes and versions.
  static std::uint64_t hash_key(std::string_view key);

 private:
  /// The points of the hash ring in ascending order. Each pair holds a position on the ring and the
  /// index of the node that owns the position.
  std::vector<std::pair<std::uint64_t, std::size_t>> points_;
};

}  // namespace understudy
