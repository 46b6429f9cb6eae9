#include "actors/admin/http/token_api.hpp"

#include "actors/admin/http/admin_responses.hpp"
#include "actors/admin/http/nodes_api.hpp"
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

struct token_request {
  std::int64_t valid_seconds = 0;
  std::string authority;
  join_token token;
};

result<token_request> parse_token_request(const routed_request& call) {
  constexpr std::size_t body_bytes_max = 64u << 10;
  constexpr std::int64_t year_seconds = 366 * 86'400;
  const failure invalid{errc::invalid_input,
                        "the body must be a JSON object of at most 64 KiB with valid_seconds (1 to "
                        "31622400), uses (1 to 256), hosts (up to 16), replaces (a node's name, "
                        "with one use) and authority (PEM text), all optional"};
  const auto parsed = call.body<message::TokenRequest>();
  if (call.request.body.size() > body_bytes_max ||
      (parsed.hasReplaces() && parsed.getReplaces() == "") ||
      (parsed.hasAuthority() && parsed.getAuthority() == ""))
    return invalid;
  token_request request{parsed.getValidSeconds(),
                        parsed.getAuthority().cStr(),
                        {.secret_hash = {},
                         .replaces = parsed.getReplaces().cStr(),
                         .uses = parsed.getUses(),
                         .hosts = read_names(parsed.getHosts())}};
  const auto& token = request.token;
  const auto is_host = [](const std::string& host) {
    return parse_endpoint(host.find(':') == host.npos ? host + ":1" : "[" + host + "]:1");
  };
  if (request.valid_seconds < 1 || request.valid_seconds > year_seconds || token.uses < 1 ||
      token.uses > cluster_nodes_max || token.hosts.size() > 16 ||
      !std::ranges::all_of(token.hosts,
                           [&](const auto& each) { return static_cast<bool>(is_host(each)); }) ||
      !(token.replaces.empty() || (is_valid_node_name(token.replaces) && token.uses == 1)))
    return invalid;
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

http_response list_tokens(const node_context& node) {
  auto tokens = node.view()->tokens;
  std::erase_if(tokens, [now = node.cluster_time_ms()](const join_token& each) {
    return !each.is_usable(now);
  });
  return {200, make_json<message::TokenList>([&](message::TokenList::Builder out) {
            auto list = out.initTokens(static_cast<unsigned>(tokens.size()));
            for (unsigned i = 0; const auto& each : tokens) {
              auto to = list[i++];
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
  const auto secret = generate_secret();
  auto& token = wanted->token;
  token.secret_hash = hash_secret(secret);
  token.expires_at_ms = node.cluster_time_ms() + 1000 * wanted->valid_seconds;
  token.creator = call.access.user_name();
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
        if (!added)
          return reply.send(
              http_error(is_command_rejection(added.error()) ? 409 : 504, added.error().text));
        const auto view = decode_view(text_of(added->getView()));
        if (!view) return reply.send(http_error(500, view.error().text));
        const auto text =
            format_join_token({cluster, added->getText(), secret, revoked_suffixes_of(*view)});
        reply.send({200,
                    make_json<message::TokenReply>([&](auto out) { out.setToken(text); }),
                    "application/json",
                    {{"Cache-Control", "no-store"}}});
      });
}

void revoke_join_token(const routed_request& call) {
  if (!require_tokens(call)) return;
  const auto& id = call.names[0];
  respond_with_command(
      call, [&id](auto command) { command.setRevokeToken(id == "all" ? "" : id); }, true);
}

}  // namespace understudy
