#include "actors/cluster/join_rules.hpp"

#include "actors/cluster/node_rules.hpp"
#include "actors/leader_follower/election/leader_balancer.hpp"
#include "messages/text.hpp"
#include "runtime/cluster/join_token.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/config/failure_domains.hpp"
#include "runtime/config/node_validator.hpp"
#include "runtime/net/tls/certificate_authority.hpp"
#include "runtime/net/tls/tls_credentials.hpp"

#include <algorithm>

namespace understudy::metadata {

namespace {

constexpr std::size_t join_tokens_max = 64;
constexpr std::size_t node_text_bytes_max = 260;
constexpr std::int64_t issued_certificate_seconds = 90 * 86'400;

failure join_rejection(std::string text) {
  return {errc::invalid_config, std::move(text)};
}

bool has_loopback_address(const peer& node) {
  const auto address = parse_endpoint(node.address);
  return address && (*address).is_loopback();
}

/// Checks the values that a node reports about itself.
status check_description(const peer& node, unsigned priority) {
  const auto is_short = [](const std::string& text) { return text.size() <= node_text_bytes_max; };
  if (is_valid_node_name(node.name) && node.weight <= 1000 && priority <= 100 &&
      (node.address.empty() || parse_endpoint(node.address)) &&
      std::ranges::all_of(
          std::array{node.address, node.admin, node.zone, node.host, node.certificate_name},
          is_short))
    return done{};
  return join_rejection(
      "the node's description is invalid; use at most 260 characters for zone and host, and run "
      "the same version on all nodes");
}

/// Checks that the other nodes can tell `node` apart from each other, and can reach `node`.
status check_beside_other_nodes(const cluster_view& view, const peer& node,
                                const absences& absent) {
  for (const auto& other : view.nodes) {
    if (other.name == node.name) continue;
    if (other.id == node.id)
      return join_rejection("the name " + node.name + " has the same id as " + other.name +
                            "; choose another name");
    if (node.address.empty() || absent.contains(other.id)) continue;
    if (other.address == node.address)
      return join_rejection("the address " + node.address + " belongs to node " + other.name +
                            "; choose another --address");
    if (has_loopback_address(node) && !has_loopback_address(other))
      return join_rejection("node " + other.name + " at " + other.address +
                            " cannot reach the loopback address " + node.address +
                            "; pass an --address that all nodes can reach");
  }
  if (view.find(node.id) != nullptr || view.nodes.size() < cluster_nodes_max) return done{};
  return join_rejection("the cluster has the maximum of " + std::to_string(cluster_nodes_max) +
                        " nodes; remove a node first");
}

/// Checks that a new process may take the name of the node `name`.
status check_replacement(const std::string& name, bool is_allowed, bool uses_token,
                         const absences& absent) {
  if (!absent.contains(node_id_of(name)))
    return join_rejection("the name " + name +
                          " belongs to a running node; choose another name, or stop that node and "
                          "join with --replace");
  if (is_allowed) return done{};
  return join_rejection("the name " + name +
                        " belongs to a node that is unreachable; choose another name, or if that "
                        "node has lost its data, join with " +
                        (uses_token ? "a token from `nodes token --replace " + name + "`"
                                    : std::string{"--replace"}));
}

/// Checks the witnesses of `view`, to which `node` has just been added.
status check_witnesses(const cluster_view& view, const peer& node) {
  if (!node.is_witness) return done{};
  if (!node.host.empty())
    return join_rejection("a witness needs a machine of its own; omit --host");
  if (auto problem = witness_problem(view); !problem.empty()) return join_rejection(problem);
  auto active = view.nodes;
  std::erase_if(active,
                [](const peer& each) { return each.membership != node_membership::active; });
  const auto witnesses = static_cast<std::size_t>(std::ranges::count_if(active, &peer::is_witness));
  if (2 * witnesses <= count_failure_domains(active).hosts) return done{};
  return join_rejection(
      "most nodes would be witnesses, which store no records; join a node without --witness, or "
      "remove a witness first");
}

/// Adds `node` to `view`, or replaces the node of the same name.
void put_node(cluster_view& view, const peer& node, unsigned priority) {
  std::erase_if(view.nodes, [&](const peer& each) { return each.id == node.id; });
  view.nodes.insert(std::ranges::upper_bound(view.nodes, node.name, {}, &peer::name), node);
  std::erase(view.removed_nodes, node.name);
  view.priorities.erase(node.id);
  if (priority != raft::rules::default_priority) view.priorities[node.id] = priority;
}

/// Signs a certificate for the node `name`. Omits the hosts that could identify another node or a
/// user.
result<std::string> issue_node_certificate(const cluster_metadata& state, const std::string& name,
                                           const std::string& signing_request,
                                           capnp::List<capnp::Text>::Reader hosts,
                                           const command_context& context) {
  if (state.authority.empty())
    return join_rejection(
        "the cluster has lost its certificate authority; run `nodes token --authority DIR`");
  const auto now = context.time_ms / 1000;
  certificate_request request{certificate_kind::node,
                              {node_certificate_name(context.cluster, name), pinned_key_marker},
                              {now - 3600, now + issued_certificate_seconds}};
  for (const auto each : hosts) {
    std::string host = each;
    for (auto& c : host) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    if (!host.ends_with(node_certificate_name(context.cluster, "")) &&
        !host.ends_with(user_certificate_name(context.cluster, "")) &&
        host.find('*') == std::string::npos &&
        std::ranges::count(state.view.nodes, host, &peer::certificate_name) == 0)
      request.names.push_back(std::move(host));
  }
  return sign_request(state.authority, signing_request, request);
}

/// The result of checking the credentials of a join.
struct join_credentials {
  bool may_replace = false;
  std::string key_hash = {};  ///< Empty unless the node joins with a token.
};

result<join_credentials> check_credentials(const cluster_metadata& state,
                                           message::ClusterCommand::Join::Reader command,
                                           const command_context& context) {
  const std::string name = command.getNode().getName();
  if (command.getSigningRequest().size() == 0) {
    // Without this rule, the certificate of a removed node would admit the node again.
    if (!state.authority.empty() && std::ranges::count(state.view.removed_nodes, name) > 0)
      return join_rejection("node " + name +
                            " was removed, which has revoked its certificate; join with a token "
                            "from `nodes token`");
    const auto* known = state.view.find(node_id_of(name));
    if (known != nullptr && !known->key_hash.empty())
      return join_rejection("node " + name + " has joined with a token; choose another name, or " +
                            "join with a token from `nodes token --replace " + name + "`");
    return join_credentials{command.getReplaces()};
  }
  const auto token =
      find_join_token(state.view, text_of(command.getTokenSecret()), name, context.time_ms);
  const auto key_hash = token ? requested_key_hash(command.getSigningRequest()) : token.error();
  if (!key_hash) return key_hash.error();
  return join_credentials{(*token).replaces == name, *key_hash};
}

}  // namespace

result<std::string> join_node(cluster_metadata& state,
                              message::ClusterCommand::Join::Reader command,
                              const command_context& context) {
  auto node = read_node(command.getNode());
  const auto priority = command.getNode().getPriority();
  if (const auto valid = check_description(node, priority); !valid) return valid.error();
  // A new node that seemed to run a dropped group would start moves that cannot end.
  node.missing_groups.clear();
  for (const auto& [name, group] : state.view.placements)
    if (state.view.is_dropped(name)) node.missing_groups.push_back(name);
  const auto credentials = check_credentials(state, command, context);
  if (!credentials) return credentials.error();
  node.key_hash = (*credentials).key_hash;
  const bool uses_token = !node.key_hash.empty();
  if (uses_token) node.certificate_name.clear();
  const auto* known = state.view.find(node.id);
  node.membership = known != nullptr ? known->membership : node_membership::active;
  if (known != nullptr && known->name == node.name) {
    const auto attempt = state.join_attempts.find(node.id);
    const bool is_repeated = attempt != state.join_attempts.end() &&
                             attempt->second == command.getAttemptId() &&
                             known->key_hash == node.key_hash;
    const auto allowed =
        check_replacement(node.name, (*credentials).may_replace, uses_token, context.absent);
    if (!is_repeated && !allowed) return allowed.error();
    if (known->is_witness != node.is_witness)
      return join_rejection("node " + node.name +
                            (known->is_witness ? " is a witness; pass --witness"
                                               : " is not a witness; omit --witness") +
                            ", or run `nodes remove " + node.name + "` first");
  }
  if (const auto fits = check_beside_other_nodes(state.view, node, context.absent); !fits)
    return fits.error();
  put_node(state.view, node, priority);
  if (const auto allowed = check_witnesses(state.view, node); !allowed) return allowed.error();
  std::erase_if(state.join_attempts,
                [&](const auto& each) { return !state.view.find(each.first); });
  state.join_attempts[node.id] = command.getAttemptId();
  if (!uses_token) return std::string{};
  return issue_node_certificate(state, node.name, command.getSigningRequest(), command.getHosts(),
                                context);
}

result<std::string> update_node(cluster_metadata& state, message::ClusterNode::Reader node,
                                const command_context& context) {
  auto next = read_node(node);
  if (const auto valid = check_description(next, node.getPriority()); !valid) return valid.error();
  const auto* known = state.view.find(next.id);
  if (known == nullptr || next.id != context.sender)
    return join_rejection("only node " + next.name +
                          " can change its own entry in the cluster view");
  // Two nodes may have swapped their addresses, so the address of another node is no conflict.
  next.membership = known->membership;
  next.key_hash = known->key_hash;
  next.missing_groups = known->missing_groups;
  next.is_witness = known->is_witness;
  if (next.is_witness) next.host.clear();
  put_node(state.view, next, node.getPriority());
  return std::string{};
}

result<std::string> add_token(cluster_metadata& state,
                              message::ClusterCommand::AddToken::Reader command,
                              const command_context& context) {
  const join_token token{std::string{text_of(command.getToken().getSecretHash())},
                         command.getToken().getExpiresAtMillis(), command.getToken().getReplaces()};
  if (!token.replaces.empty() && state.view.find(node_id_of(token.replaces)) == nullptr)
    return join_rejection("the cluster has no node " + token.replaces +
                          " to replace; `nodes list` shows the names");
  auto& tokens = state.view.tokens;
  if (const std::string next = command.getAuthority(); !next.empty() && next != state.authority) {
    state.authority = next;
    tokens.clear();  // A token names its authority.
  }
  if (state.authority.empty()) return join_rejection(std::string{missing_authority_text});
  std::erase(tokens, token);
  // An expired token stays while there is room, so that its holder gets the exact reason.
  if (tokens.size() >= join_tokens_max)
    std::erase_if(tokens, [&](const auto& each) { return each.expires_at_ms <= context.time_ms; });
  if (tokens.size() >= join_tokens_max)
    return join_rejection("the cluster has " + std::to_string(join_tokens_max) +
                          " valid join tokens; use one of those tokens, which admits any number of "
                          "nodes, or wait until a token expires");
  tokens.push_back(token);
  return authority_hash(state.authority);
}

result<std::string> renew_certificate(cluster_metadata& state,
                                      message::ClusterCommand::Renewal::Reader command,
                                      const command_context& context) {
  const auto key_hash = requested_key_hash(command.getSigningRequest());
  if (!key_hash) return key_hash.error();
  const auto* node = state.view.find(context.sender);
  if (node == nullptr || node->name != command.getNode().cStr() || node->key_hash != *key_hash)
    return join_rejection(
        "the cluster renews only the certificate of a node that has joined with a token and still "
        "has its key; join again with a token from `nodes token --replace`");
  return issue_node_certificate(state, node->name, command.getSigningRequest(), command.getHosts(),
                                context);
}

}  // namespace understudy::metadata
