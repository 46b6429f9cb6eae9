#pragma once
/// Tells whether a node that has started with an empty disk can trust its partition_by() yet
/// (runtime/node/key_checks.hpp).
///
/// A changed function may look for a key in a partition that has passed the check, while the
/// partition that stores the key is still arriving. Another node should therefore execute the
/// requests until all partitions of this node have passed. If none can, this one must do it, or a
/// lost partition would stop the intact ones.

#include "runtime/node/context.hpp"

#include <string>

namespace understudy {

/// Returns true while a partition of `service` that involves `node` has not passed its sample.
bool awaits_key_samples(const node_context& node, const std::string& service);

/// Brings that result up to date. Call after a partition has passed, and after a change of the
/// view.
void update_key_samples(const node_context& node);

}  // namespace understudy
