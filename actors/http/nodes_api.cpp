#include "actors/http/nodes_api.hpp"

#include "actors/http/admin_responses.hpp"
#include "actors/status/cluster_health.hpp"
#include "messages/text.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/json/json.hpp"

#include <capnp/serialize.h>

#include "actors/http/api.capnp.h"

namespace understudy {

namespace {

void send_command_reply(const http_reply& reply, std::uint64_t view_version,
                        const std::vector<std::string>& behind = {}) {
  reply.send({200, make_json<message::NodeCommandReply>([&](auto out) {
                out.setOutcome("done");
                out.setText("");
                out.setViewVersion(view_version);
                write_names(behind, out.initBehind(static_cast<unsigned>(behind.size())));
              })});
}

void handle_recovery(const node_context& node, const http_request& request,
                     const http_reply& reply) {
  capnp::MallocMessageBuilder arena;
  auto order = arena.initRoot<message::ClusterCommand::Recovery>();
  if (auto parsed = from_json(request.body, order); !parsed)
    return reply.send(http_error(400, parsed.error().text));
  respond_with_command(
      node, [&](auto command) { command.setRecover(order.asReader()); }, true, reply);
}

}  // namespace

void respond_with_command(const node_context& node,
                          const std::function<void(message::ClusterCommand::Builder)>& fill,
                          bool awaits_nodes, const http_reply& reply) {
  reply.set_fallback(node.timing.request_timeout + 3 * event_loop_grace,
                     unknown_response("the node does not respond; repeat the command"));
  const auto on_committed = [registry = node.registry, awaits_nodes,
                             reply](const std::string& view) {
    const auto committed = decode_view(view);
    const auto version = committed ? (*committed).version : 0;
    if (!awaits_nodes) return send_command_reply(reply, version);
    post(registry->find(view_agent_key()),
         await_view{version, [reply, version](const auto& behind) {
                      send_command_reply(reply, version, behind);
                    }});
  };
  send_cluster_command(
      node, fill,
      [reply, on_committed](const result<message::ClusterCommandReply::Reader>& answer) {
        if (!answer && answer.error().code == errc::invalid_config)
          return reply.send(http_failure(409, "rejected", "rejected", answer.error().text));
        if (!answer) return reply.send(unknown_response(answer.error().text));
        reply.run_on_worker([on_committed, view = std::string{text_of((*answer).getView())}] {
          on_committed(view);
        });
      });
}

http_response describe_node_keys(const node_context& node) {
  const auto view = node.view();
  if (view->generation() == 0) return http_error(503, "the node has no cluster view yet");
  const auto& revoked = view->revoked_keys;
  std::vector<std::string> pinned;
  for (const auto& each : view->nodes)
    if (!each.key_hash.empty()) pinned.push_back(each.key_hash);
  return {200, make_json<message::NodeKeys>([&](auto out) {
            write_names(revoked, out.initRevoked(static_cast<unsigned>(revoked.size())));
            write_names(pinned, out.initPinned(static_cast<unsigned>(pinned.size())));
          })};
}

http_response describe_view(const node_context& node) {
  auto view = *node.view();
  view.tokens.clear();
  view.users = {};
  const auto encoded = encode_view(view);
  capnp::MallocMessageBuilder arena;
  auto out = arena.initRoot<message::ViewDescription>();
  out.setCluster(node.cluster);
  out.setClusterId(node.identity->id().value);
  out.setNode(node.name);
  out.setView(kj::arrayPtr(encoded.data(), encoded.size()).asBytes());
  const auto words = capnp::messageToFlatArray(arena);
  return {200, {words.asChars().begin(), words.asChars().size()}, capnp_content_type};
}

void handle_node_command(const node_context& node, const http_request& request,
                         const http_reply& reply) {
  if (!is_elastic(*node.view()))
    return reply.send(
        http_failure(409, "rejected", "rejected",
                     "the nodes of this program are fixed; change the configuration file instead"));
  const auto target = request.path.substr(std::min(request.path.size(), nodes_path.size() + 1));
  if (target == "recover") return handle_recovery(node, request, reply);
  if (target == "pause" || target == "resume" || target == "cancel")
    return respond_with_command(
        node,
        [&](message::ClusterCommand::Builder command) {
          target == "pause"    ? command.setPauseMoves()
          : target == "resume" ? command.setResumeMoves()
                               : command.setCancelMoves();
        },
        true, reply);
  const auto slash = target.find('/');
  const auto name = target.substr(0, slash);
  const auto action = slash == std::string::npos ? "" : target.substr(slash + 1);
  if (name.empty() ||
      (action != "drain" && action != "undrain" && action != "remove" && action != "revoke"))
    return reply.send(http_error(404,
                                 "the path is /api/v1/nodes/NAME/drain, undrain, remove or revoke, "
                                 "or /api/v1/nodes/pause, resume or cancel"));
  if (action == "revoke" && !node.certificates)
    return reply.send(http_failure(409, "rejected", "rejected",
                                   "without TLS, nodes have no keys; use `nodes remove`"));
  if (!request.query.empty()) return reply.send(http_error(400, "this path has no parameters"));
  const auto fill = [&](message::ClusterCommand::Builder command) {
    if (action == "revoke") return command.setRevokeNode(name);
    if (action == "drain") return command.setDrain(name);
    return action == "undrain" ? command.setUndrain(name) : command.setRemove(name);
  };
  const bool revokes_keys = node.certificates && (action == "revoke" || action == "remove");
  respond_with_command(node, fill, revokes_keys, reply);
}

}  // namespace understudy
