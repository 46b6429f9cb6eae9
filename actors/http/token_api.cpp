#include "actors/http/token_api.hpp"

#include "actors/http/admin_responses.hpp"
#include "actors/http/nodes_api.hpp"
#include "messages/text.hpp"
#include "runtime/cluster/join_token.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/config/node_validator.hpp"
#include "runtime/json/json.hpp"
#include "runtime/net/tls/certificate_authority.hpp"
#include "runtime/net/tls/certificate_store.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/users/user_table.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "actors/http/api.capnp.h"

namespace understudy {

namespace {

struct token_request {
  std::int64_t valid_seconds = 0;
  std::string authority;
  join_token token;
};

result<token_request> parse_token_request(const std::string& body) {
  constexpr std::size_t body_bytes_max = 64u << 10;
  constexpr std::int64_t year_seconds = 366 * 86'400;
  const failure invalid{errc::invalid_input,
                        "the body must be a JSON object of at most 64 KiB with valid_seconds (1 to "
                        "31622400), uses (1 to 256), hosts (up to 16), replaces (a node's name, "
                        "with one use) and authority (PEM text), all optional"};
  capnp::MallocMessageBuilder arena;
  auto parsed = arena.initRoot<message::TokenRequest>();
  if (body.size() > body_bytes_max || !from_json(body.empty() ? "{}" : body, parsed))
    return invalid;
  token_request request{parsed.getValidSeconds(),
                        parsed.getAuthority().cStr(),
                        {.secret_hash = {},
                         .replaces = parsed.getReplaces().cStr(),
                         .uses = parsed.getUses(),
                         .hosts = read_names(parsed.asReader().getHosts())}};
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
  if (node.certificates->current()->trusts(*hash)) return done{};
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

void create_token(const node_context& node, const http_request& request, const http_access& access,
                  const http_reply& reply) {
  auto wanted = parse_token_request(request.body);
  if (!wanted) return reply.send(http_error(400, wanted.error().text));
  if (!wanted->authority.empty())
    if (const auto trusted = check_trusted_authority(node, wanted->authority); !trusted)
      return reply.send(http_error(400, trusted.error().text));
  const auto secret = generate_secret();
  auto& token = wanted->token;
  token.secret_hash = hash_secret(secret);
  token.expires_at_ms = node.cluster_time_ms() + 1000 * wanted->valid_seconds;
  token.creator = access.user_name();
  access.audit(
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
          return reply.send(http_error(added.error().code == errc::invalid_config ? 409 : 504,
                                       added.error().text));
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

}  // namespace

void handle_token_request(const node_context& node, const http_request& request,
                          const http_access& access, const http_reply& reply) {
  if (!access.allows(user_role::operate)) return reply.send(access.refuse("the role operate"));
  if (!node.certificates || !node.settings)
    return reply.send(http_error(409, token_needs_tls_text));
  const auto rest = request.path.substr(tokens_path.size());
  if (rest.empty() && request.method == "POST") return create_token(node, request, access, reply);
  if (rest.empty()) {
    access.audit("GET " + request.path, reply);
    return reply.send(list_tokens(node));
  }
  const auto id = rest.substr(1, rest.find('/', 1) - 1);
  if (request.method != "POST" || id.empty() || rest != "/" + id + "/revoke")
    return reply.send(
        http_error(404, "revoke with POST /api/v1/tokens/ID/revoke or /api/v1/tokens/all/revoke"));
  if (const auto refusal = access.check_by_default(request, reply)) return reply.send(*refusal);
  respond_with_command(
      node, [&id](auto command) { command.setRevokeToken(id == "all" ? "" : id); }, true, reply);
}

}  // namespace understudy
