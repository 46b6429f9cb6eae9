#include "actors/http/settings_api.hpp"

#include "actors/http/admin_responses.hpp"
#include "actors/http/nodes_api.hpp"
#include "runtime/cluster/node_settings.hpp"
#include "runtime/cluster/shared_changes.hpp"
#include "runtime/config/shared_settings.hpp"
#include "runtime/json/json.hpp"

#include "actors/http/api.capnp.h"

namespace understudy {

namespace {

status check_shared_text(bool is_users, const std::string& text) {
  if (is_users) {
    const auto users = user_table::parse(text, "the users");
    return users ? status{done{}} : users.error();
  }
  const auto settings = parse_shared_settings(text);
  return settings ? status{done{}} : settings.error();
}

void replace_shared_text(const node_context& node, const http_request& request,
                         const versioned_text& current, const http_access& access,
                         const http_reply& reply) {
  const bool is_users = request.path == users_path;
  capnp::MallocMessageBuilder arena;
  auto body = arena.initRoot<message::SharedText>();
  if (request.body.size() > (2u << 20) || !from_json(request.body, body) ||
      body.getText().size() == 0)
    return reply.send(http_error(
        400,
        "the body must be a JSON object of at most 2 MiB, with the text and version from a GET"));
  const versioned_text next{body.getText().cStr(), body.getVersion()};
  if (const auto valid = check_shared_text(is_users, next.text); !valid)
    return reply.send(http_error(400, valid.error().text));
  // The audit line must show the difference to the version that is replaced.
  if (next.version != current.version)
    return reply.send(
        http_failure(409, "rejected", "rejected", std::string{concurrent_change_text}));
  const auto describe = is_users ? describe_users_change : describe_settings_change;
  access.audit("POST " + request.path + " " + describe(current.text, next.text), reply);
  respond_with_command(
      node,
      [&](message::ClusterCommand::Builder command) {
        auto shared = command.initUpdateShared();
        write_text(next, is_users ? shared.initUsers() : shared.initSettings());
      },
      true, reply);
}

}  // namespace

void handle_shared_text(const node_ptr& node, http_request request, const http_access& access,
                        const http_reply& reply) {
  const bool is_users = request.path == users_path;
  const bool is_read = request.method == "GET";
  const auto needed = is_read && !is_users ? user_role::read : user_role::operate;
  if (!access.allows(needed))
    return reply.send(access.refuse(std::string{"the role "} + name_of(needed)));
  if (!node->settings)
    return reply.send(http_error(404, "this program reads its settings and users from files"));
  if (node->view()->generation() == 0)
    return reply.send(http_failure(
        503, "rejected", "stopping",
        "the node has not received the cluster's settings yet; start the other nodes"));
  reply.run_on_worker([node, is_users, is_read, access, reply, request = std::move(request)] {
    const auto shared = node->settings->current();
    const auto& current = is_users ? shared->users : shared->settings;
    if (!is_read) return replace_shared_text(*node, request, current, access, reply);
    if (is_users) access.audit("GET " + request.path, reply);
    reply.send({200,
                make_json<message::SharedText>([&](auto out) {
                  out.setText(current.text);
                  out.setVersion(current.version);
                }),
                "application/json",
                {{"Cache-Control", "no-store"}}});
  });
}

}  // namespace understudy
