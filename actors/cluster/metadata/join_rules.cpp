// join_node() checks the node's description, authenticates the node, checks that it fits beside the
// other nodes, and enters it into the view. The commands for tokens and renewals follow.
//
// A node proves its identity in one of two ways:
//
// - With a certificate of its own, which the operator has installed. The view lists the keys that
//   the node has announced (`file_keys`), so that they can be revoked.
// - With a *join token*, which is a secret that an operator has created. The node sends a signing
//   request, and the cluster's certificate *authority* issues the certificate. The view then *pins*
//   the node to that one key (`key_hash`).

#include "actors/cluster/metadata/join_rules.hpp"

#include "actors/cluster/metadata/node_rules.hpp"
#include "actors/cluster/metadata/placement/room_rules.hpp"
#include "messages/text.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/node/cluster/join_token.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/cluster/priorities.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <algorithm>

namespace understudy::metadata {

namespace {

constexpr std::size_t join_tokens_max = 64;
/// Covers four years of certificates that are renewed every three months.
constexpr std::size_t file_keys_max = 16;
constexpr std::size_t node_text_bytes_max = 260;
constexpr std::int64_t issued_certificate_seconds = 90 * 86'400;
/// A new certificate is valid from an hour ago, so that a peer with a slow clock accepts it.
constexpr std::int64_t certificate_backdating_seconds = 3600;
constexpr unsigned announced_weight_max = 1000;
constexpr unsigned announced_priority_max = 100;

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
  const auto is_short_pair = [&](const auto& each) {
    return is_short(each.first) && is_short(each.second);
  };
  const bool has_valid_numbers =
      node.weight <= announced_weight_max && priority <= announced_priority_max;
  const bool has_valid_address = node.address.empty() || parse_endpoint(node.address);
  // Every node stores the whole view, so no node may inflate it.
  const bool has_short_texts = std::ranges::all_of(node.file_keys, is_short) &&
                               std::ranges::all_of(node.frontends, is_short_pair) &&
                               std::ranges::all_of(std::array{node.address, node.admin, node.zone,
                                                              node.host, node.certificate_name},
                                                   is_short);
  if (is_valid_node_name(node.name) && has_valid_numbers && has_valid_address && has_short_texts)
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
    // An id is a hash of the name, so two names can collide.
    if (other.id == node.id)
      return join_rejection("the name " + node.name + " has the same id as " + other.name +
                            "; choose another name");
    // The address of an unreachable node may have passed to a new machine.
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
  if (const auto allowed = check_groups_allow_witnesses(view); !allowed)
    return join_rejection(allowed.error().text);

  // At most half of the machines may be witnesses, so that each majority has the records.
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
  if (priority > default_priority) view.priorities[node.id] = priority;
}

std::string lower_case_host(const std::string& host) {
  return without_final_dot(to_lower(host));
}

/// Returns the hosts that the cluster may sign for `node`. A browser that trusts the root would
/// believe any other name, such as login.example.com.
std::vector<std::string> permitted_hosts(const cluster_view& view, const peer& node) {
  auto hosts = node.certified_hosts;
  hosts.insert(hosts.end(), {"localhost", "127.0.0.1", "::1"});
  if (auto settings = upgrade_stored(view.settings.text).tables()) {
    hosts.insert(hosts.end(), settings->http_hosts.begin(), settings->http_hosts.end());
    for (const auto& service : settings->services)
      if (service.addresses)
        for (const auto& each : service.addresses->addresses) hosts.push_back(address_text(each));
  }
  std::ranges::transform(hosts, hosts.begin(), lower_case_host);
  return hosts;
}

/// Signs a certificate for `node`, with those of `hosts` that are permitted and could not identify
/// another node or a user.
result<std::string> issue_node_certificate(const cluster_metadata& state, const peer& node,
                                           const std::string& signing_request,
                                           std::vector<std::string> hosts,
                                           const command_context& context) {
  if (state.authority.empty())
    return join_rejection(
        "the cluster has lost its certificate authority; run `nodes token --authority DIR`");
  const auto now = context.time_ms / 1000;
  certificate_request request{
      certificate_kind::node,
      {node_certificate_name(context.cluster, node.name), pinned_key_marker},
      {now - certificate_backdating_seconds, now + issued_certificate_seconds}};
  const auto could_identify_another = [&](const std::string& host) {
    return host.ends_with(node_certificate_name(context.cluster, "")) ||
           host.ends_with(user_certificate_name(context.cluster, "")) ||
           host.find('*') != std::string::npos ||
           std::ranges::count(state.view.nodes, host, &peer::certificate_name) > 0;
  };
  const auto permitted = permitted_hosts(state.view, node);
  hosts.insert(hosts.end(), node.certified_hosts.begin(), node.certified_hosts.end());
  for (const auto& each : hosts) {
    const auto host = lower_case_host(each);
    const bool is_permitted = std::ranges::count(permitted, host) > 0;
    const bool is_listed = std::ranges::count(request.names, host) > 0;
    if (is_permitted && !is_listed && !could_identify_another(host)) request.names.push_back(host);
  }
  return sign_request(state.authority, signing_request, request);
}

/// Checks the certificate or the token of a join, and records the key in `node` and in the token.
/// @returns true if the node may replace a node of the same name.
result<bool> admit_credentials(cluster_view& view, peer& node,
                               message::ClusterCommand::Join::Reader command,
                               const command_context& context) {
  // Only the controller sets these fields, whatever the node has sent.
  node.key_hash.clear();
  node.certified_hosts.clear();

  // Without a signing request, the node has a certificate of its own.
  if (command.getSigningRequest().size() == 0) {
    for (const auto& key : node.file_keys)
      if (!view.accepts_key(key, /*is_from_cluster=*/false))
        return join_rejection(revoked_key_text(node.name));
    if (const auto* known = view.find(node.id); known != nullptr && !known->key_hash.empty())
      return join_rejection("node " + node.name +
                            " has joined with a token; choose another name, or " +
                            "join with a token from `nodes token --replace " + node.name + "`");
    return command.getReplaces();
  }

  // Otherwise, the node needs a token that admits its name and its key.
  const auto key_hash = requested_key_hash(command.getSigningRequest());
  const auto found = key_hash ? find_join_token(view, text_of(command.getTokenSecret()), node.name,
                                                *key_hash, context.time_ms)
                              : key_hash.error();
  if (!found) return found.error();
  // A token limits the number of joins by counting the keys that it has admitted. If several nodes
  // could share one key, they would get around that limit.
  const bool is_key_taken = std::ranges::any_of(view.nodes, [&](const peer& each) {
    return each.key_hash == *key_hash && each.id != node.id;
  });
  if (!view.accepts_key(*key_hash, /*is_from_cluster=*/false) || is_key_taken)
    return join_rejection(
        "the key of node " + node.name +
        " is revoked or belongs to another node; join with an empty data directory");

  // From now on, the view pins the node to this key.
  auto& token = *std::ranges::find(view.tokens, *found);
  if (std::ranges::count(token.admitted_keys, *key_hash) == 0)
    token.admitted_keys.push_back(*key_hash);
  node.key_hash = *key_hash;
  node.file_keys.clear();
  node.certificate_name.clear();
  node.certified_hosts = token.hosts;
  // The member through which the node joins has reached it at this address, so the certificate may
  // name that host.
  if (const auto address = parse_endpoint(node.address))
    node.certified_hosts.push_back((*address).host);
  return token.replaces == node.name;
}

}  // namespace

/// A join is of one of three kinds:
///
/// | kind        | recognized by                         | `joined_at` | the predecessor's keys |
/// |-------------|---------------------------------------|-------------|------------------------|
/// | new node    | the view lacks the name               | this view   | there are none         |
/// | repeat      | the same name, attempt id and key     | unchanged   | the pinned key stays   |
/// | replacement | the same name, and anything else      | this view   | are revoked            |
///
/// A node repeats its join if the reply was lost. A replacement needs the operator's permission,
/// and the predecessor must be absent.
result<command_reply> join_node(cluster_metadata& state,
                                message::ClusterCommand::Join::Reader command,
                                const command_context& context) {
  auto node = read_node(command.getNode());
  const auto priority = command.getNode().getPriority();
  if (const auto valid = check_description(node, priority); !valid) return valid.error();

  // A group is dropped if no active node runs it any more. If the new node seemed to run such a
  // group, the planner would start moves to it that cannot end.
  node.missing_groups.clear();
  for (const auto& [name, group] : state.view.placements)
    if (state.view.is_dropped(name)) node.missing_groups.push_back(name);

  // Authenticate the node.
  const auto may_replace = admit_credentials(state.view, node, command, context);
  if (!may_replace) return may_replace.error();
  const bool uses_token = !node.key_hash.empty();

  // A replacement inherits the membership and the directory of its predecessor.
  const auto* known = state.view.find(node.id);
  node.membership = known != nullptr ? known->membership : node_membership::active;
  node.joined_at = state.view.version;
  node.directory_id = known != nullptr ? known->directory_id : 0;
  node.file_hash = 0;  // The file of a new machine may be older than that of its predecessor.

  // The name is taken. Either the node repeats its join because the reply was lost, or it replaces
  // the node of that name.
  if (known != nullptr && known->name == node.name) {
    const auto attempt = state.join_attempts.find(node.id);
    const bool is_repeated = attempt != state.join_attempts.end() &&
                             attempt->second == command.getAttemptId() &&
                             known->key_hash == node.key_hash;
    const auto allowed = check_replacement(node.name, *may_replace, uses_token, context.absent);
    if (!is_repeated && !allowed) return allowed.error();
    if (is_repeated) node.joined_at = known->joined_at;
    if (known->is_witness != node.is_witness)
      return join_rejection("node " + node.name +
                            (known->is_witness ? " is a witness; pass --witness"
                                               : " is not a witness; omit --witness") +
                            ", or run `nodes remove " + node.name + "` first");
  }
  if (const auto fits = check_beside_other_nodes(state.view, node, context.absent); !fits)
    return fits.error();

  // Enter the node, and revoke the keys with which its predecessor could return.
  const auto replaced = known != nullptr ? *known : peer{};
  put_node(state.view, node, priority);
  if (!replaced.name.empty() && replaced.joined_at != node.joined_at)
    revoke_unannounced_keys(state.view, replaced, context);
  if (replaced.key_hash != node.key_hash || !uses_token) revoke_keys_of(state.view, replaced);

  // These checks need the view with the new node. After a rejection, the caller discards `state`.
  if (const auto allowed = check_witnesses(state.view, node); !allowed) return allowed.error();
  const bool is_first_attempt = node.joined_at == state.view.version;
  if (command.hasRoom() && is_first_attempt) {
    const auto fits =
        check_room_for_join(state.view, context.room, node.id, read_room(command.getRoom()));
    if (!fits)
      return join_rejection("node " + node.name + " is too small: " + fits.error().text +
                            "; give it more memory or a larger disk");
  }

  // Remember the attempt, in order to recognize a repeat.
  std::erase_if(state.join_attempts,
                [&](const auto& each) { return !state.view.find(each.first); });
  state.join_attempts[node.id] = command.getAttemptId();
  if (!uses_token) return command_reply{};
  const auto certificate = issue_node_certificate(state, node, command.getSigningRequest(),
                                                  read_names(command.getHosts()), context);
  if (!certificate) return certificate.error();
  return command_reply{*certificate};
}

status update_node(cluster_metadata& state, message::ClusterNode::Reader node,
                   const command_context& context) {
  auto next = read_node(node);
  if (const auto valid = check_description(next, node.getPriority()); !valid) return valid.error();
  const auto* known = state.view.find(next.id);
  if (known == nullptr || next.id != context.sender)
    return join_rejection("only node " + next.name +
                          " can change its own entry in the cluster view");
  // Two nodes may have swapped their addresses, so the address of another node is no conflict.

  const auto sent_keys = next.file_keys;
  next = with_recorded_fields(next, *known);
  // The sender's current key is the last one. Its earlier keys stay valid until its removal.
  if (!sent_keys.empty() && std::ranges::count(next.file_keys, sent_keys.back()) == 0)
    next.file_keys.push_back(sent_keys.back());
  // The list is bounded. The oldest key leaves it, and is revoked.
  peer dropped;
  if (next.file_keys.size() > file_keys_max) {
    dropped.file_keys = {next.file_keys.front()};
    next.file_keys.erase(next.file_keys.begin());
  }
  put_node(state.view, next, node.getPriority());
  revoke_keys_of(state.view, dropped);
  return done{};
}

result<std::string> add_token(cluster_metadata& state,
                              message::ClusterCommand::AddToken::Reader command,
                              const command_context& context) {
  const auto token = read_token(command.getToken());
  if (!token.replaces.empty() && state.view.find(node_id_of(token.replaces)) == nullptr)
    return join_rejection("the cluster has no node " + token.replaces +
                          " to replace; `nodes list` shows the names");
  auto& tokens = state.view.tokens;
  // A repeated command must restore neither a revoked token nor an earlier authority.
  if (std::ranges::count(tokens, token.secret_hash, &join_token::secret_hash) > 0)
    return root_hash(state.authority);
  // The node that has sent the command has checked the creator's role, but possibly against an
  // older list of users.
  if (auto users = user_table::parse(state.view.users.text, "the users");
      users && !token.creator.empty()) {
    const auto* creator = users->find({token.creator});
    if (creator == nullptr || creator->role != user_role::operate)
      return join_rejection(token.creator + " no longer has the role operate");
  }

  // The command may bring a new intermediate authority.
  if (const std::string next = command.getAuthority(); !next.empty()) {
    const auto root = root_hash(next);
    if (!root) return root;
    if (const auto previous = root_hash(state.authority); !previous || *previous != *root)
      for (auto& each : tokens) each.is_revoked = true;  // A token names its root.
    state.authority = next;
    state.view.authority_id = hash_secret(next.substr(next.find("-----BEGIN CERTIFICATE")));
  }
  if (state.authority.empty())
    return join_rejection(
        "the cluster cannot issue certificates yet; pass the directory from `certs init` with "
        "--authority, which gives the cluster an intermediate authority");

  // Make room for the token. An expired or revoked token is kept for as long as possible, so that
  // whoever uses it learns the exact reason.
  if (tokens.size() >= join_tokens_max) {
    const auto ended = std::ranges::find_if(
        tokens, [&](const join_token& each) { return !each.is_usable(context.time_ms); });
    if (ended == tokens.end())
      return join_rejection("the cluster has " + std::to_string(join_tokens_max) +
                            " valid join tokens; revoke one with `nodes token --revoke ID`");
    tokens.erase(ended);
  }
  tokens.push_back(token);
  return root_hash(state.authority);
}

status revoke_token(cluster_view& view, const std::string& id) {
  if (!id.empty() && std::ranges::count(view.tokens, id, &join_token::id) == 0)
    return join_rejection("the cluster has no token " + id +
                          "; `nodes token --list` shows the ids");
  for (auto& each : view.tokens)
    if (id.empty() || each.id() == id) each.is_revoked = true;
  return done{};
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
  return issue_node_certificate(state, *node, command.getSigningRequest(),
                                read_names(command.getHosts()), context);
}

}  // namespace understudy::metadata
