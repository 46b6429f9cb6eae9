#pragma once
/// Finds the moves that make no progress. Pure: the controller passes in the time.
///
/// A step of a move advances while any report has a higher `progress` or `percent` than all before.
/// A copy that starts again and again therefore counts as stuck.

#include "actors/cluster/metadata/placement/planner.hpp"
#include "runtime/node/controller_client.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy::metadata {

struct stuck_move {
  actor_key replica;        ///< See replica_key().
  std::string description;  ///< Names the partition, the nodes, and what the move waits for.
};

class move_watchdog {
 public:
  /// Returns the stuck moves of `view`. A node may send `bytes_per_second` for all its moves.
  std::vector<stuck_move> update(const cluster_view& view, const std::vector<move_report>& reports,
                                 const cluster_room& room, std::uint64_t bytes_per_second,
                                 time_point now);

 private:
  struct watched_move {
    std::uint64_t version = 0;
    time_point advanced_at = {};
    std::uint64_t progress = 0;
    std::uint8_t percent = 0;
    std::string detail = {};
  };

  std::map<std::pair<std::string, std::uint32_t>, watched_move> moves_;
};

}  // namespace understudy::metadata
