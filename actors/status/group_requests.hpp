#pragma once
/// Applies a membership change or a leadership transfer to several Raft groups of a service (one
/// group per partition) in parallel, and combines the outcomes into one HTTP response.
///
/// The combined outcome is `done` if all groups succeeded, and `rejected` if all groups rejected
/// the request. Otherwise the outcome is `unknown`, and the response names one unsuccessful group
/// and the number of successful groups.

#include "actors/client/members_client.hpp"
#include "runtime/net/http/http_server.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/partition.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Applies the membership change `change` to the Raft group of each partition in `groups`. The
/// value of `change.partition` is ignored. Before an addition, registers the node in the cluster
/// view unless the view already lists the node, which is the only step that needs the controller.
void change_group_members(const node_ptr& node, const members_client::change_request& change,
                          const std::vector<partition_id>& groups, const http_reply& reply);

/// Transfers the leadership of `groups`, which this node must lead, to `target`.
void transfer_group_leaders(const node_context& node, const std::string& service,
                            const peer& target, const std::vector<partition_id>& groups,
                            const http_reply& reply);

}  // namespace understudy
