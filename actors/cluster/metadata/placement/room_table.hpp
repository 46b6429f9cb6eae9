#pragma once
/// The planner's account of the memory and the disk space that each node has left. Pure.
///
/// A node's report lags behind the view: it does not include the records that are still on their
/// way. The table therefore deducts the missing part of each replica that the view assigns to the
/// node. The replicas that leave a node are not credited, because the node deletes them only when
/// their moves have ended.

#include "actors/cluster/metadata/placement/planner.hpp"

#include <limits>
#include <string>
#include <vector>

namespace understudy::metadata {

/// The position of a node in cluster_view::nodes.
using node_index = std::size_t;
inline constexpr node_index no_node = std::numeric_limits<node_index>::max();

/// How much room a node must have left after it has received a replica.
enum class room_demand : std::uint8_t {
  ignored,  ///< Tells whether a move fails only for lack of room.
  enough,   ///< For necessary moves.
  /// For optional moves: a quarter of what the node stores. A node that was relieved of a replica
  /// therefore does not get the replica back.
  ample,
};

/// The replicas that fit nowhere.
struct room_shortage {
  std::size_t replicas = 0;
  replica_size size = {};

  void add(const replica_size& more);
};

class room_table {
 public:
  /// `view` must outlive the table.
  room_table(const cluster_view& view, const cluster_room& room);

  /// Returns the size of the largest replica of a partition, or zeros if no node has reported one.
  replica_size size_of(std::string_view group, std::uint32_t partition) const;
  bool fits(node_index node, const replica_size& size, room_demand demand) const;
  /// Returns true if `node` cannot take the rest of the replicas that it is receiving.
  bool is_overbooked(node_index node) const;
  /// Returns true if the room of `node` will be less than a sixteenth of what the node stores, even
  /// after the moves away from the node.
  bool is_nearly_full(node_index node) const;
  /// Books a move of a replica. `from` or `to` may be no_node.
  void book(const replica_size& size, node_index from, node_index to);

  /// Describes `shortage` with the room of those of `candidates` that have least.
  std::string describe(const room_shortage& shortage, std::vector<node_index> candidates) const;

 private:
  struct account {
    bool has_report = false;
    std::int64_t memory_room = unlimited_room;
    disk_usage disk = {};
    std::int64_t incoming_disk = 0;
    replica_size stored = {};  ///< Includes the incoming and the outgoing replicas.
    replica_size outgoing = {};

    std::int64_t disk_room() const { return disk.room() - incoming_disk; }
    void receive(const replica_size& size, double missing_share);
  };

  replica_size book_assignment(const assignment& row, actor_key replica, const cluster_room& room);

  const cluster_view& view_;
  std::vector<account> accounts_;  ///< By node. The last account is that of all unknown nodes.
  std::map<std::string, std::vector<replica_size>, std::less<>>
      sizes_;  ///< By group and partition.
};

/// Formats the memory and the disk space of a replica, or the room of a node.
std::string room_text(std::int64_t memory, std::int64_t disk);

}  // namespace understudy::metadata
