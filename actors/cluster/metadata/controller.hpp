#pragma once
/// The controller: the only actor that edits the cluster view. The view agent runs a controller on
/// the node that leads the metadata group, and replaces the controller when the leadership changes.
///
/// The controller repeats one step: apply the waiting commands, reconcile the view with the move
/// reports and the failure detector (controller_rules.hpp), commit the result by compare-and-set,
/// and send the new view to all nodes. All state of a move is in the view, so the next controller
/// simply continues. A deposed controller cannot overwrite the view of its successor.
///
/// If the metadata group has no view, or an older view than the local node, the controller commits
/// the local view. That happens after `init` (founder.hpp) and after a forced recovery.
///
/// Receives MoveReports and ControllerRequest through the view agent. Sends ClusterCommandReply,
/// RoomRequest and ViewUpdate. Source: the topology coordinator of ScyllaDB, and the controller of
/// Redpanda.

#include "runtime/config_file/live_rate.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/node_actor.hpp"

#include <string_view>

namespace understudy::metadata {

caf::actor spawn_controller(caf::actor_system& system, const node_ptr& node, live_rate move_rate);

/// Returns a ViewUpdate frame from the node `from` for a view agent. `view` is an encoded view.
/// Without an `id`, the frame has the node's cluster id.
frame make_view_update(const node_context& from, std::string_view view, cluster_id id = {});

void write_report(const move_report& report, message::MoveReport::Builder to);
move_report read_report(message::MoveReport::Reader from);

}  // namespace understudy::metadata
