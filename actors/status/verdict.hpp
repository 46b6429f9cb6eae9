#pragma once
/// The verdict: the health of a cluster in one line, with the reason and the operator's next step.
/// The dashboard and the `status` command show the same verdict. The module performs no I/O.
///
/// A cluster is unavailable if some partition cannot serve a request with the service's default
/// levels, if no node holds a singleton or a virtual address, or if a DNS name has no live backend.
/// A cluster is degraded if all partitions serve, but a request has just failed, or a node, a
/// replica or the metadata group needs attention. A move in progress is healthy, unless it is
/// stuck. A *warning* is a further finding of the level `healthy`.

#include "actors/status/cluster_health.hpp"

#include <string>
#include <vector>

#include "actors/status/cluster_status.capnp.h"

namespace understudy {

/// One statement about the health of a cluster. The texts start in lowercase and have no final
/// period.
struct finding {
  health_level level = health_level::healthy;
  std::string reason = {};
  std::string next_step = {};  ///< Empty in the verdict about a healthy cluster.
};

/// Returns between 1 and 20 findings, the most severe finding first. The first finding is the
/// verdict.
std::vector<finding> findings_of(const cluster_health& health);

/// Writes the findings_of() `health` and the verdict into the status document `out`.
void write_findings(message::ClusterStatus::Builder out, const cluster_health& health);

/// Joins names as in "a, b and c". `conjunction` stands before the last name.
std::string join_names(const std::vector<std::string>& names, std::string_view conjunction = "and");

}  // namespace understudy
