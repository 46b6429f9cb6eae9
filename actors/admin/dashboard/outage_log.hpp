#pragma once
/// Derives the outages and the timeline of leaders, as one node sees them, from leader changes and
/// from the failure detector. The module performs no I/O. All times are wall-clock times in
/// milliseconds since the Unix epoch.
///
/// An outage is a period in which this node cannot serve some partition of a service, because the
/// partition has no reachable leader or too few reachable replicas. An outage that a failed node
/// has caused starts at that node's last heartbeat, so the length includes the detection time. The
/// time before a partition serves for the first time is not an outage. A node does not follow the
/// leader of a partition that the node does not store, and sees only a lost quorum there.

#include "actors/admin/status/cluster_health.hpp"
#include "runtime/core/config/timing.hpp"

#include <deque>
#include <map>
#include <set>

namespace understudy {

struct outage {
  std::string service;
  std::int64_t start_ms = 0;
  std::int64_t end_ms = 0;       ///< 0 while the outage lasts.
  std::uint32_t partitions = 0;  ///< The number of affected partitions.
  std::string cause = {};
};

/// A period in which no node failed, returned, or changed its number of leaderships.
struct timeline_phase {
  struct track {
    std::string node;
    bool is_reachable = false;
    std::uint32_t leads = 0;  ///< Counts only the partitions of leader-follower services.
    std::uint32_t holds = 0;  ///< Counts the singletons and the groups of virtual addresses.

    friend bool operator==(const track&, const track&) = default;
  };

  std::int64_t start_ms = 0;
  std::vector<track> tracks = {};
};

/// The failure detector's opinion of one node.
struct node_liveness {
  std::string name;
  bool is_alive = false;
  std::int64_t last_contact_ms = 0;  ///< 0 if no heartbeat has arrived.
};

class outage_log {
 public:
  static constexpr std::size_t outages_max = 50;
  static constexpr std::size_t phases_max = 200;

  outage_log(cluster_layout layout, const timing& timeouts);

  /// Takes the assignments from `view`. `local` is the node that keeps the log.
  void update_view(view_ptr view, node_id local, std::int64_t now_ms);
  const cluster_layout& layout() const { return layout_; }
  /// Replaces the state of all nodes, which include the local node.
  void update_nodes(const std::vector<node_liveness>& nodes, std::int64_t now_ms);
  /// Records the node that executes the requests of a partition, or none. `service` is a position
  /// in the layout. Call update_nodes() first.
  void update_leader(std::size_t service, std::uint32_t partition, node_id leader,
                     std::int64_t now_ms);

  /// Returns the outages, oldest first. Omits a gap of less than 500 ms that no failed node has
  /// caused, such as a leadership transfer.
  std::vector<outage> outages(std::int64_t now_ms) const;
  /// Returns the phases, oldest first.
  const std::deque<timeline_phase>& timeline() const { return timeline_; }

 private:
  enum class service_state : unsigned char { starting, served, interrupted };
  struct partition_state {
    service_state state = service_state::starting;
    node_id leader = {};
    node_id last_leader = {};  ///< The last leader other than none.
    bool is_local = true;      ///< False if the local node is no replica of the partition.
  };
  struct tracked_outage {
    std::size_t service = 0;
    std::int64_t start_ms = 0;
    std::int64_t end_ms = 0;
    std::set<std::uint32_t> partitions = {};
    std::size_t interrupted = 0;  ///< The partitions that are not served again yet.
    std::set<std::string> failed_nodes = {};
    bool lost_quorum = false;
  };
  struct holder_change {
    node_id from;
    std::int64_t time_ms = 0;
  };

  bool is_alive(node_id node) const;
  /// Returns true if the node's heartbeats are overdue, which precedes the suspicion.
  bool is_silent(node_id node, std::int64_t now_ms) const;
  std::vector<node_id> replicas_of(std::size_t service, std::uint32_t partition) const;
  /// Returns the silent replicas if too few other replicas remain, otherwise an empty list.
  std::vector<node_id> missing_quorum(std::size_t service, std::uint32_t partition,
                                      std::int64_t now_ms) const;
  bool can_serve(std::size_t service, std::uint32_t partition) const;
  void reassess_all(std::int64_t now_ms);
  void set_leader(std::size_t service, partition_state& partition, node_id leader);
  void reassess(std::size_t service, std::uint32_t partition, std::int64_t now_ms);
  void interrupt(std::size_t service, std::uint32_t partition, std::int64_t now_ms);
  /// Adds an outage if `change` was a failover that ended before the old holder was suspected.
  void add_missed_failover(std::size_t service, const holder_change& change);
  tracked_outage& add_outage(tracked_outage added);
  void resume(std::size_t service, std::int64_t now_ms);
  tracked_outage* newest_outage(std::size_t service);
  void extend_timeline(std::int64_t now_ms);

  cluster_layout layout_;
  std::int64_t silence_ms_;   ///< The age at which a node's last heartbeat is overdue.
  std::int64_t backdate_ms_;  ///< The maximum time between the start and the detection.
  std::map<node_id, node_liveness> nodes_;
  std::vector<std::vector<partition_state>> partitions_;  ///< By service and partition.
  std::map<node_id, std::uint32_t> leads_;
  std::map<node_id, std::uint32_t> holds_;
  std::map<std::size_t, holder_change> holder_changes_;  ///< The last change of each service.
  std::deque<tracked_outage> outages_;
  std::deque<timeline_phase> timeline_;
};

}  // namespace understudy
