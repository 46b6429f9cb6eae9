#pragma once
/// A blocking HTTP client for the admin API of a node, used by the CLI commands.
///
/// Each request names the intended cluster and node in the Understudy-Node header. A different node
/// at the same address rejects the request with status 421. The credentials come from the
/// environment (client_credentials.hpp).

#include <understudy/config.hpp>

#include "runtime/core/transport/message.hpp"
#include "runtime/node/cluster/node_contact.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Returns the nodes that have an admin address. A non-empty `only_node` restricts the result to
/// the node with that name.
std::vector<const node_config*> admin_nodes(const cluster_config& config,
                                            const std::string& only_node = {});

/// Sends `request` to the admin address of `node`. The error errc::unreachable means that the node
/// definitely did not receive the request. After any other error, the node may have received the
/// request. A `node` without a name stands for any node at that address. A request that
/// the node rejects as overloaded is repeated for up to the cluster's request timeout.
result<http_response> call_node(const cluster_config& config, const node_config& node,
                                http_request request, std::chrono::milliseconds timeout);

/// Returns true if `error`, from call_node(), means that a cluster with another name has responded.
bool is_from_another_cluster(const failure& error, const cluster_config& config);

/// Sends `request` to the first of `nodes` that is reachable and serving. Tries the next node only
/// if the request was definitely not executed. Returns the same errors as call_node().
result<http_response> call_first_reachable(const cluster_config& config,
                                           const std::vector<const node_config*>& nodes,
                                           const http_request& request,
                                           std::chrono::milliseconds timeout);

/// The words for programs in a message::HttpOutcome.
struct response_codes {
  std::string reason;
  std::string code;
};
/// Returns empty words if `response` has another body.
response_codes codes_in(const http_response& response);

/// Returns the sentence for the operator in a response that is an error or a message::HttpOutcome.
std::string explanation_in(const http_response& response);

/// Warns on stderr of the nodes `names`, which have not confirmed a change.
void warn_of_nodes_behind(const std::vector<std::string>& names);

/// Fails if there are nodes `behind`, which have not confirmed that a right is withdrawn.
status require_confirmation(const std::vector<std::string>& behind);

/// Returns the HTTP timeout for a request or a command, which is 2 s more than the node waits.
std::chrono::milliseconds call_timeout(const cluster_config& config);

/// Words the error of a request that no node has answered.
failure no_response_error(const failure& cause);

}  // namespace understudy
