#pragma once
/// The monitors that one node's actors have set on instances of plain actors, as in Erlang. Lives
/// inside the actor proxy, and sends nothing.
///
///   watcher --AttachMonitor, as a call--> instance --MonitorAttached--> watcher
///   instance's proxy --InstanceEnded, repeated--> watcher's proxy --InstanceEndedAck-->
///
/// A monitor attaches by an ordinary call, and so in order with its actor's other calls. From then
/// on, it needs no messages until it completes:
///
/// | event | end_reason |
/// |---|---|
/// | The call has no reply. | unreachable |
/// | The instance's node reports its end. | failed, or stopped |
/// | The failure detector suspects that node, or sees another process. | unreachable |
/// | That node reports that it has suspected this one. | unreachable |
/// | A singleton announces itself in a later epoch. | unreachable |
///
/// As in Erlang, a loss of contact thus completes the monitors in both directions. If node a gives
/// up on a worker on the paused node b, that worker learns of it, and can register again.
///
/// Suppose that node b replies to an AttachMonitor of node a, and that the reply is lost. The
/// instance then ends. If node a acknowledged that notice, the repeated reply would attach the
/// monitor to an instance whose end nobody reports again. A node therefore acknowledges no notice
/// while it waits for such a reply from the same node.

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/node_actor.hpp"

#include <map>
#include <set>

namespace understudy {

class monitor_table {
 public:
  /// `proxy` must own this object.
  explicit monitor_table(node_actor& proxy) : proxy_(proxy) {}

  /// Adds a monitor of `actor`, whose functions must only add to an inbox.
  /// @returns its id, or nullopt if there is no room. The monitor has then completed.
  std::optional<std::uint64_t> add(const std::string& actor, detail::monitor_request request);
  /// Drops the monitor `id`, unless it has completed.
  void remove(std::uint64_t id);

  /// Handles the outcome of the AttachMonitor of the monitor `id`.
  void on_attach_outcome(std::uint64_t id, const call_outcome& outcome);
  /// Completes the monitors that share `attachment` (ending_notices.hpp).
  void end_attachment(std::uint64_t attachment, const instance_end& how);
  void on_node_status(const node_status_changed& change);
  /// Handles the announcement of a running instance.
  void on_location(std::string_view actor, epoch announced);
  /// Completes all monitors, because the proxy terminates.
  void abandon();

 private:
  struct monitor {
    std::string actor;
    detail::monitor_request request;
    std::uint64_t attachment = 0;  ///< 0 until the monitor has attached.
  };
  struct monitored_instance {
    std::string actor;
    node_id node;
    std::uint64_t incarnation;
    understudy::epoch epoch;
    std::set<std::uint64_t> monitors = {};  ///< Never empty.
  };

  const node_context& node() const { return proxy_.node(); }
  void complete(std::uint64_t id, const instance_end& how);
  bool is_process_alive(const monitored_instance& instance) const;
  /// Completes the monitors of each instance for which `is_lost` returns true. `cause` follows the
  /// name of the instance in their text.
  void lose_instances(kj::FunctionParam<bool(const monitored_instance&)> is_lost,
                      const std::string& cause);

  node_actor& proxy_;
  std::uint64_t last_id_ = 0;
  std::map<std::uint64_t, monitor> monitors_;
  std::map<std::uint64_t, monitored_instance> instances_;  ///< By attachment.
  std::map<node_id, std::uint64_t> live_incarnations_;     ///< Of the other nodes that are alive.
  memory_claim memory_{&node(), memory_use::connections};
};

}  // namespace understudy
