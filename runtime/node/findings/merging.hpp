#pragma once
/// Turns the findings of several nodes into one, so that the status says "the disks of a and b are
/// full", and not the same thing twice.
///
/// A finding keeps the parameters of its function in `values`, as text. To word the finding for
/// other nodes, or after it has arrived from another node, the function is called again with them.

#include "runtime/node/findings/finding.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// Calls the function of `code` with `nodes` and the parameters in `values`. The values may come
/// from another node, so a missing or malformed one counts as empty or as zero.
/// @returns nullopt for a finding that neither travels nor is found for single nodes.
std::optional<finding> rebuild_finding(finding_code code, const std::vector<std::string>& nodes,
                                       const std::vector<std::string>& values);

/// Sorts `found` by rank, and merges the findings that differ only in their nodes.
std::vector<finding> rank_and_merge(std::vector<finding> found);

}  // namespace understudy
