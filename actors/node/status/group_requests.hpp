#pragma once
/// Asks groups of a service for the same, all at once, and makes one answer of theirs: changes of
/// members, and of leaders.
///
/// With several groups the answer is done when all have done it, and refused when all have refused
/// it; else unknown: it says which has not done it, and how many have.

#include "actors/client/members_client.hpp"
#include "runtime/net/http/http_server.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/partition.hpp"

#include <string>
#include <vector>

namespace understudy {

/// `what`: of which partition is set here.
void change_group_members(const node_context& node, const members_client::change_request& change,
                          const std::vector<partition_id>& groups, const http_reply& reply);

/// Groups that are led here.
void transfer_group_leaders(const node_context& node, const std::string& service,
                            const peer& target, const std::vector<partition_id>& groups,
                            const http_reply& reply);

}  // namespace understudy
