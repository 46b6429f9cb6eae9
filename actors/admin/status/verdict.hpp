#pragma once
/// The findings about a cluster (runtime/node/findings/finding.hpp), and the verdict, which sums
/// them up in one line. The dashboard and the `status` command show the same verdict. Performs no
/// I/O.
///
/// Each function in verdict.cpp reports what it sees, and ignores the other findings. Only the rank
/// in the table puts a stalled disk before the replicas that lag because of it.

#include "actors/admin/status/cluster_health.hpp"
#include "runtime/node/findings/finding_code.hpp"

#include <vector>

#include "actors/admin/status/cluster_status.capnp.h"

namespace understudy {

/// Returns between 1 and 20 findings in the order of their rank, causes first.
std::vector<finding> findings_of(const cluster_health& health);

/// Returns the first of the findings_of() a cluster. If a later finding is more severe, such as an
/// outage after a stalled disk, the verdict takes its level, and states both findings.
finding verdict_of(const std::vector<finding>& found);

/// Writes the findings_of() `health` and the verdict into the status document `out`.
void write_findings(message::ClusterStatus::Builder out, const cluster_health& health);

}  // namespace understudy
