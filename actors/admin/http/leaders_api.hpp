#pragma once
/// Transfers the leadership of several Raft groups of a service (one
/// group per partition) in parallel, and combines the outcomes into one HTTP response.
///
/// The combined outcome is `done` if all groups succeeded, and `rejected` if all groups rejected
/// the request. Otherwise the outcome is `unknown`, and the response names one unsuccessful group
/// and the number of successful groups.

#include "runtime/core/records/partition.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Transfers the leadership of `groups`, which this node must lead, to `target`.
void transfer_group_leaders(const node_context& node, const std::string& service, node_id target,
                            const std::vector<partition_id>& groups, const http_reply& reply);

}  // namespace understudy
