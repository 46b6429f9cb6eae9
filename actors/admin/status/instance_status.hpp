#pragma once
/// The status of the actors that run on each node: the health of each instance, and its share of
/// the calls to any instance.
///
/// A node knows best whether its own instance runs, but only the callers' nodes know which instance
/// they avoid and which they choose. Each node therefore reports both, and the reader adds them up.

#include "runtime/node/context.hpp"

#include <string>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy {

/// One instance, as the whole cluster sees it.
struct instance_summary {
  std::string actor;
  std::string node;
  std::string health = "unreachable";  ///< See message::NodeStatus::Instance.
  std::uint64_t requests = 0;
  double percent = 0;  ///< The share of the actor's requests, or 0 if it has had none.
};

/// Writes NodeStatus.instances. Thread-safe.
void add_instance_status(const node_context& node, message::NodeStatus::Builder status);

/// Returns the instances on `nodes`, ordered by actor. `statuses` are those of the nodes that have
/// reported. The instances of the other nodes count as unreachable.
std::vector<instance_summary> summarize_instances(
    const std::vector<std::string>& nodes,
    const std::vector<message::NodeStatus::Reader>& statuses);

}  // namespace understudy
