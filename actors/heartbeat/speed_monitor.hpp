#pragma once
/// Measures round trips and sync times, applies speed_rules.hpp, and publishes the result in the
/// node's speed_table, notices and metrics. Owned by the heartbeat monitor.
///
/// Each heartbeat echoes the timestamp of the receiver's last heartbeat, as in RTCP (RFC 3550,
/// 6.4.1), so the measurement needs no further message. A heartbeat also carries the sender's own
/// times, from which all nodes draw the same conclusions.

#include "actors/heartbeat/speed_rules.hpp"
#include "runtime/node/context.hpp"

#include <array>
#include <map>
#include <string>

#include "messages/link.capnp.h"

namespace understudy {

class speed_monitor {
 public:
  explicit speed_monitor(const node_context& node);

  /// Call once per timing.heartbeat. Returns true if leaders should check whether to hand over.
  bool tick();
  /// Fills in the times of a heartbeat to the node `to`.
  void write(node_id to, message::Heartbeat::Times::Builder out) const;
  void on_heartbeat(const peer& from, message::Heartbeat::Reader heartbeat);
  /// Discards the state and the metric of `target`, which has left the cluster.
  void forget(const peer& target);

 private:
  struct measured_peer {
    std::uint64_t incarnation = 0;
    std::uint64_t sequence = 0;
    std::uint32_t sent = 0;  ///< The timestamp of the peer's last heartbeat.
    time_point received_at;
    time_point first_received_at;  ///< From the peer's current process.
    link_meter link;
    node_times reported;
    disk_load_meter disk_load;
    metrics::gauge round_trip_gauge;
  };

  duration loop_delay() const;
  duration own_delay() const;
  bool evaluate();
  void report_busy_disks();
  std::vector<finding> notices() const;

  const node_context& node_;
  speed_judge judge_;
  std::map<node_id, measured_peer> peers_;
  sync_meter syncs_;
  disk_load_meter disk_load_;
  node_times own_;
  metrics::gauge sync_gauge_;
  std::uint64_t ticks_ = 0;
  time_point tick_due_;
  /// The delays of the last ticks, which span the round trip of a heartbeat. A longer memory would
  /// let one pause of the process excuse a slow link for many seconds.
  std::array<duration, 4> loop_delays_{};
  traffic_meter traffic_{2 * node_.timing.request_timeout};
};

}  // namespace understudy
