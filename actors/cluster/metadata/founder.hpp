#pragma once
/// The founder: the actor that carries out `init`, the only act that creates a cluster. Each node
/// runs one founder, which also reports that the node waits for as long as it has no view.
///
/// `init` is a two-phase commit. Its *initiator*, which drives both phases, is the node with the
/// first name in the file, so commands at several nodes share one attempt. With `auto_init`, the
/// initiator needs no command, provided that all nodes have that setting.
///
/// 1. Poll. The initiator asks all nodes. A node refuses if it belongs to a cluster, or if its
///    files have other names, settings or users. The cluster takes the initiator's files, and
///    might otherwise lack a node, or gain an operator. Nothing is stored yet.
/// 2. Prepare. The initiator chooses the cluster id, and each node stores it as a proposal
///    (directory_origin). If a node has a proposal of an interrupted attempt, that id is chosen.
/// 3. Commit. The initiator stores the id, and its provisional view as the first committed view.
///    The other nodes then receive both, like any node that finds its cluster (view_agent.hpp).
///
/// A proposal binds a node to the initiator. Suppose that node b has prepared for node a, and
/// restarts with a file that lists only b. Node a may commit at any moment, so b must not create a
/// cluster of its own. Only node a can replace the proposal, because only a knows the outcome.
///
/// Sends and receives InitRequest, InitReply, FoundingRequest and FoundingReply. All of them are
/// repeated with each heartbeat. Source: the command `init` of CockroachDB.

#include "runtime/node/node_actor.hpp"

#include <functional>
#include <string>

namespace understudy::metadata {

caf::actor spawn_founder(caf::actor_system& system, const node_ptr& node, bool auto_init);

/// Receives a sentence that says whether the cluster was created or existed, or the obstacle.
using init_callback = std::function<void(const result<std::string>&)>;

/// Creates the cluster unless it exists. `on_done` runs on the event loop within two request
/// timeouts. If the node is starting or stopping, it is destroyed instead. Thread-safe.
/// With `is_on_hold`, the cluster holds its work from its first view on, and awaits a restore.
void init_cluster(const node_context& node, init_callback on_done, bool is_on_hold = false);

}  // namespace understudy::metadata
