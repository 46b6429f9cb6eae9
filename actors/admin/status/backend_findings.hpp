#pragma once
/// The findings about the backends of a DNS zone (see zone_server). Performs no I/O.
///
/// A name whose backends are all down is *unavailable* under each `all_down` policy, because its
/// clients get either no address or only dead ones. If another name server still answers with a
/// live backend, or if only some backends are down, the cluster is *degraded*. A failed check that
/// the other nodes outvote changes no answer, and is a warning.

#include "actors/admin/status/verdict.hpp"

#include <vector>

namespace understudy {

/// Returns the first few findings of each code about the backends that the nodes of `health`
/// report.
std::vector<finding> backend_findings(const cluster_health& health);

}  // namespace understudy
