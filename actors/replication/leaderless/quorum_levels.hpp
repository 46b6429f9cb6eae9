#pragma once
/// Translates the consistency levels of a batch and of its service into the numbers R and W. Pure.

#include "actors/replication/multi_writer/group.hpp"
#include "runtime/core/calls/read_policy.hpp"

#include <optional>

#include "messages/request.capnp.h"

namespace understudy::leaderless {

struct quorum_levels {
  std::size_t reads = 1;   ///< R: the replicas whose writes the request must see.
  std::size_t writes = 1;  ///< W: the replicas that must store the request's write.
};

/// Returns R as one of the three levels of W, in a service whose default W is `acknowledge`.
acknowledgement read_level(const read_policy& policy, acknowledgement acknowledge,
                           std::optional<duration> staleness = {});

/// Returns the levels for `batch`. `service_reads` is the service's default. `staleness` is the
/// local replica's staleness, if known: a staleness bound gives R = 1 if the local replica is
/// within the bound, and otherwise a majority. An empty `batch` gives the service's levels.
quorum_levels levels_of(message::SubmitBatch::Reader batch,
                        const multi_writer::group& replica_group, const read_policy& service_reads,
                        std::optional<duration> staleness);

}  // namespace understudy::leaderless
