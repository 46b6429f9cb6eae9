#pragma once
/// Two mishaps with whole volumes, played on the cluster that the storm has left. They come after
/// the audits, so that the writes which they may lose need no excuse. Each function describes a
/// violation, or returns an empty string.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Starts copies of some directories of `original` at other addresses, and restarts them. Looks for
/// a copy that would dial an original node. The simulated network has no addresses, so the function
/// asks the peer_directory that the links of a real node use. `copies` must be newly created.
std::string find_dialed_original(deployment& original, deployment& copies,
                                 sim::random_stream random);

/// Boots a majority of the metadata group without their volumes, increments a counter of `service`
/// before and meanwhile, and mounts the volumes again. One node later boots on its interim
/// directory once more. Looks for an increment that counts twice.
std::string find_double_count(deployment& cluster, const std::string& service,
                              sim::random_stream random);

}  // namespace understudy::swarm
