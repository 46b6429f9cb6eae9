#pragma once
/// Tells from a snapshot of a node how far the node's start has come.

#include "actors/admin/status/admin_actor.hpp"

#include <string>
#include <vector>

namespace understudy {

struct start_progress {
  enum class phase {
    opening,          ///< The node waits for its view, or for its replicas.
    starting_actors,  ///< The start() of an actor has not returned yet.
    failing,          ///< An actor keeps failing, or is parked.
    started
  };

  phase state = phase::opening;
  std::string obstacle = "its replicas are not open yet";  ///< Empty once the node has started.
  /// True if a service serves only once further nodes have been upgraded. An actor may wait for
  /// that.
  bool has_new_service = false;
};

/// `services` are those of the node's configuration, and `actors` the names of its actors on each
/// node.
start_progress assess_start(const node_context& node, const node_snapshot& snapshot,
                            const std::vector<service_config>& services,
                            const std::vector<std::string>& actors);

/// Returns true if the node hears a majority of the metadata group, counting its own replica.
bool hears_majority(const node_snapshot& snapshot);

}  // namespace understudy
