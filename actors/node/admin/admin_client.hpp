#pragma once
/// A request to a node, or to the first of several, as a command makes it: over HTTP. Blocks.
///
/// A request names the node that is meant, and its cluster: another one that answers at the same
/// address refuses it, with status 421. A node of a version before 0.2 does not look at that.

#include <understudy/config.hpp>

#include "runtime/net/http/message.hpp"
#include "runtime/node/context.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// Why this node does not answer a request that is meant for another; nullopt: it is not.
std::optional<http_response> reject_if_misdirected(const node_context& node,
                                                   const http_request& request);

/// The nodes that have an admin address; `only`: no other than this one, unless empty.
std::vector<const node_config*> admin_nodes(const cluster_config& config,
                                            const std::string& only_node = {});

/// unreachable: it certainly did not get the request; other errors: it may have.
result<http_response> call_node(const cluster_config& config, const node_config& node,
                                http_request request, std::chrono::milliseconds timeout);

/// Asks one node after another, but only while it is certain that none executed the request. Errors
/// are those of call_node.
result<http_response> call_first_reachable(const cluster_config& config,
                                           const std::vector<const node_config*>& nodes,
                                           const http_request& request,
                                           std::chrono::milliseconds timeout);

/// Prints what a node has answered, to stderr unless it is well; returns the exit code for it.
int print_response(const http_response& response);

/// How long a request to a service may take until its answer comes.
std::chrono::milliseconds call_timeout(const cluster_config& config);

}  // namespace understudy
