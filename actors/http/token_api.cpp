#include "actors/http/token_api.hpp"

#include "actors/http/admin_responses.hpp"
#include "messages/text.hpp"
#include "runtime/cluster/join_token.hpp"
#include "runtime/config/node_validator.hpp"
#include "runtime/json/json.hpp"
#include "runtime/net/tls/certificate_authority.hpp"
#include "runtime/net/tls/certificate_store.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/users/user_table.hpp"

#include "actors/http/api.capnp.h"

namespace understudy {

namespace {

struct token_request {
  std::int64_t valid_seconds = 0;
  std::string replaces = {};
  std::string authority = {};
};

result<token_request> parse_token_request(const std::string& body) {
  constexpr std::size_t body_bytes_max = 64u << 10;
  constexpr std::int64_t year_seconds = 366 * 86'400;
  const failure invalid{
      errc::invalid_input,
      "the body must be a JSON object of at most 64 KiB with valid_seconds (1 to "
      "31622400), replaces (a node's name) and authority (PEM text), all optional"};
  capnp::MallocMessageBuilder arena;
  auto parsed = arena.initRoot<message::TokenRequest>();
  if (body.size() > body_bytes_max || !from_json(body.empty() ? "{}" : body, parsed))
    return invalid;
  token_request request{parsed.getValidSeconds(), parsed.getReplaces().cStr(),
                        parsed.getAuthority().cStr()};
  if (request.valid_seconds < 1 || request.valid_seconds > year_seconds ||
      !(request.replaces.empty() || is_valid_node_name(request.replaces)))
    return invalid;
  return request;
}

/// Checks that this node would accept a certificate from `authority`.
status check_trusted_authority(const node_context& node, const std::string& authority) {
  const auto hash = authority_hash(authority);
  if (!hash) return hash.error();
  if (node.certificates->current()->trusts(*hash)) return done{};
  return failure{errc::invalid_input,
                 "node " + node.name +
                     " does not trust this authority; pass the directory that has issued the "
                     "nodes' certificates, or add the authority to the ca.crt of every node"};
}

}  // namespace

void handle_token_request(const node_context& node, const http_request& request,
                          const http_access& access, const http_reply& reply) {
  if (!access.allows(user_role::operate)) return reply.send(access.refuse("the role operate"));
  if (request.method != "POST") return reply.send(http_error(405, "create a token with POST"));
  if (!node.certificates) return reply.send(http_error(409, token_needs_tls_text));
  auto wanted = parse_token_request(request.body);
  if (!wanted) return reply.send(http_error(400, wanted.error().text));
  if (!wanted->authority.empty())
    if (const auto trusted = check_trusted_authority(node, wanted->authority); !trusted)
      return reply.send(http_error(400, trusted.error().text));
  node.ports.log->write(
      severity::event,
      audit_event(request.client, request.peer,
                  "POST " + std::string{tokens_path} +
                      (wanted->replaces.empty() ? "" : " to replace " + wanted->replaces) +
                      (wanted->authority.empty() ? "" : " with an authority")));
  const auto secret = generate_secret();
  const auto fill = [&](message::ClusterCommand::Builder command) {
    auto added = command.initAddToken();
    added.setAuthority(wanted->authority);
    auto token = added.initToken();
    token.setSecretHash(data_of(hash_secret(secret)));
    token.setExpiresAtMillis(node.cluster_time_ms() + 1000 * wanted->valid_seconds);
    token.setReplaces(wanted->replaces);
  };
  send_cluster_command(
      node, fill,
      [reply, secret, cluster = node.cluster](result<message::ClusterCommandReply::Reader> added) {
        if (!added)
          return reply.send(http_error(added.error().code == errc::invalid_config ? 409 : 503,
                                       added.error().text));
        const auto token = format_join_token({cluster, added->getText(), secret});
        reply.send({200,
                    make_json<message::TokenReply>([&](auto out) { out.setToken(token); }),
                    "application/json",
                    {{"Cache-Control", "no-store"}}});
      });
}

}  // namespace understudy
