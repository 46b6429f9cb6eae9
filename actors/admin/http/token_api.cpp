// A join token lets a new node join a cluster with TLS, and get its certificate from the cluster.
// create_join_token() generates the secret on this node, and sends only its hash to the controller,
// which stores it in the cluster view. The response is the only place where the secret appears.

#include "actors/admin/http/token_api.hpp"

#include "actors/admin/http/nodes_api.hpp"
#include "actors/service_api/responses.hpp"
#include "messages/text.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/node/cluster/join_token.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

/// The body of a request for a new token. `token` still lacks its secret, creator and expiry.
struct token_request {
  std::int64_t valid_seconds = 0;
  std::string authority;
  join_token token;
};

/// Returns true if `host` is a name or an address without a port.
bool is_token_host(const std::string& host) {
  // The parser takes only endpoints, so add a port, and the brackets of an IPv6 address.
  const bool is_ipv6 = host.find(':') != host.npos;
  return static_cast<bool>(parse_endpoint(is_ipv6 ? "[" + host + "]:1" : host + ":1"));
}

bool is_within_limits(const token_request& request) {
  constexpr std::int64_t year_seconds = 366 * 86'400;
  constexpr std::size_t hosts_max = 16;
  const auto& token = request.token;
  if (request.valid_seconds < 1 || request.valid_seconds > year_seconds) return false;
  if (token.uses < 1 || token.uses > cluster_nodes_max) return false;
  if (token.hosts.size() > hosts_max || !std::ranges::all_of(token.hosts, is_token_host))
    return false;

  // Only one new node can take the place of the replaced one.
  return token.replaces.empty() || (is_valid_node_name(token.replaces) && token.uses == 1);
}

result<token_request> parse_token_request(const routed_request& call) {
  constexpr std::size_t body_bytes_max = 64u << 10;
  const failure invalid{errc::invalid_input,
                        "the body must be a JSON object of at most 64 KiB with valid_seconds (1 to "
                        "31622400), uses (1 to 256), hosts (up to 16), replaces (a node's name, "
                        "with one use) and authority (PEM text), all optional"};

  // An empty text would count as absent, and so give another token than the operator meant.
  const auto parsed = call.body<message::TokenRequest>();
  const bool has_empty_text = (parsed.hasReplaces() && parsed.getReplaces() == "") ||
                              (parsed.hasAuthority() && parsed.getAuthority() == "");
  if (call.request.body.size() > body_bytes_max || has_empty_text) return invalid;

  token_request request{parsed.getValidSeconds(),
                        parsed.getAuthority().cStr(),
                        {.secret_hash = {},
                         .replaces = parsed.getReplaces().cStr(),
                         .uses = parsed.getUses(),
                         .hosts = read_names(parsed.getHosts())}};
  if (!is_within_limits(request)) return invalid;
  return request;
}

/// Checks that this node would accept a certificate from `authority`.
status check_trusted_authority(const node_context& node, const std::string& authority) {
  const auto hash = root_hash(authority);
  if (!hash) return hash.error();
  if (node.access.certificates->current()->trusts(*hash)) return done{};
  return failure{errc::invalid_input,
                 "node " + node.name +
                     " does not trust this authority; pass the directory that has issued the "
                     "nodes' certificates, or add the authority to the ca.crt of every node"};
}

/// Lists the tokens with which a node could still join.
http_response list_tokens(const node_context& node) {
  auto tokens = node.view()->tokens;
  std::erase_if(tokens, [now = node.cluster_time_ms()](const join_token& each) {
    return !each.is_usable(now);
  });
  return {200, make_json<message::TokenList>([&](message::TokenList::Builder out) {
            auto list = out.initTokens(static_cast<unsigned>(tokens.size()));
            for (unsigned i = 0; i < list.size(); ++i) {
              const auto& each = tokens[i];
              auto to = list[i];
              to.setId(each.id());
              to.setCreator(each.creator.empty() ? "anonymous" : each.creator);
              to.setExpiresAt(utc_text(each.expires_at_ms / 1000));
              to.setUsesLeft(each.uses - static_cast<std::uint32_t>(each.admitted_keys.size()));
              to.setReplaces(each.replaces);
              write_names(each.hosts, to.initHosts(static_cast<unsigned>(each.hosts.size())));
            }
          })};
}

/// Returns true if the cluster uses join tokens, and otherwise responds.
bool require_tokens(const routed_request& call) {
  const bool uses_tokens = call.node->access.uses_tls() && call.node->access.settings;
  if (!uses_tokens) call.reply.send(http_error(409, token_needs_tls_text));
  return uses_tokens;
}

/// Responds with the text of a new token, once the controller has answered the command that adds
/// it.
void send_created_token(const http_reply& reply, const std::string& cluster,
                        const std::string& secret,
                        result<message::ClusterCommandReply::Reader> added) {
  // Only a rejection is certain. After any other error, the controller may have added the token.
  if (!added)
    return reply.send(
        http_error(is_command_rejection(added.error()) ? 409 : 504, added.error().text));

  // The text names the revoked keys, because the joining node has no view that could list them.
  const auto view = decode_view(text_of(added->getView()));
  if (!view) return reply.send(http_error(500, view.error().text));
  const auto text =
      format_join_token({cluster, added->getText(), secret, revoked_suffixes_of(*view)});
  reply.send({200,
              make_json<message::TokenReply>([&](auto out) { out.setToken(text); }),
              "application/json",
              {{"Cache-Control", "no-store"}}});
}

}  // namespace

void list_join_tokens(const routed_request& call) {
  if (require_tokens(call)) call.reply.send(list_tokens(*call.node));
}

void create_join_token(const routed_request& call) {
  if (!require_tokens(call)) return;
  const auto& node = *call.node;
  const auto& reply = call.reply;
  auto wanted = parse_token_request(call);
  if (!wanted) return reply.send(http_error(400, wanted.error().text));
  if (!wanted->authority.empty())
    if (const auto trusted = check_trusted_authority(node, wanted->authority); !trusted)
      return reply.send(http_error(400, trusted.error().text));

  // The cluster stores only the hash. The secret itself appears only in the response.
  const auto secret = generate_secret();
  auto& token = wanted->token;
  token.secret_hash = hash_secret(secret);
  token.expires_at_ms = node.cluster_time_ms() + 1000 * wanted->valid_seconds;
  token.creator = call.access.user_name();

  // The audit line says only whether there is an authority, whose text may contain a key.
  call.access.audit(
      fmt::format("POST {} id:{},valid_seconds:{},uses:{},replaces:{},hosts:{},authority:{}",
                  tokens_path, token.id(), wanted->valid_seconds, token.uses, token.replaces,
                  fmt::join(token.hosts, "+"), !wanted->authority.empty()),
      reply);

  const auto fill = [&](message::ClusterCommand::Builder command) {
    auto added = command.initAddToken();
    added.setAuthority(wanted->authority);
    write_token(token, added.initToken());
  };
  send_cluster_command(
      node, fill,
      [reply, secret, cluster = node.cluster](result<message::ClusterCommandReply::Reader> added) {
        send_created_token(reply, cluster, secret, std::move(added));
      });
}

void revoke_join_token(const routed_request& call) {
  if (!require_tokens(call)) return;
  const auto& id = call.names[0];
  // The controller takes an empty id for all tokens.
  const auto fill = [&id](auto command) { command.setRevokeToken(id == "all" ? "" : id); };
  respond_with_command(call, fill, /*awaits_nodes=*/true);
}

}  // namespace understudy
