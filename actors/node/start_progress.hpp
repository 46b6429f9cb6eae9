#pragma once
/// Tells from a snapshot of a node how far the node's start has come.

#include "actors/admin/status/admin_actor.hpp"

#include <string>
#include <vector>

namespace understudy {

struct start_progress {
  enum class phase { starting, failing, started };

  phase state = phase::starting;
  std::string obstacle = "its replicas are not open yet";  ///< Empty once the node has started.
};

/// `services` are those of the node's configuration, and `actors` the names of its actors on each
/// node.
start_progress assess_start(const node_context& node, const node_snapshot& snapshot,
                            const std::vector<service_config>& services,
                            const std::vector<std::string>& actors);

enum class election_state {
  has_leader,
  lacks_leader,  ///< A majority runs and could vote, but has elected nobody so far.
  cannot_tell
};

/// Returns the state of the metadata group, as its local replica or proxy sees it.
election_state assess_election(const node_snapshot& snapshot);

}  // namespace understudy
