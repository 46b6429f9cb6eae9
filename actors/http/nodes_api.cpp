#include "actors/http/nodes_api.hpp"

#include "actors/http/admin_responses.hpp"
#include "actors/status/cluster_health.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/json/json.hpp"
#include "runtime/node/controller_client.hpp"

#include <capnp/serialize.h>

#include "actors/http/api.capnp.h"

namespace understudy {

namespace {

http_response node_command_response(const std::string& text, const std::string& encoded_view) {
  const auto committed = decode_view(encoded_view);
  return {200, make_json<message::NodeCommandReply>([&](auto out) {
            out.setOutcome("done");
            out.setText(text);
            out.setViewVersion(committed ? (*committed).version : 0);
          })};
}

/// Returns the callback that turns the controller's reply into the HTTP response.
command_callback respond_to_node_command(const http_reply& reply) {
  return [reply](const result<message::ClusterCommandReply::Reader>& answer) {
    if (!answer && answer.error().code == errc::invalid_config)
      return reply.send(http_failure(409, "rejected", "rejected", answer.error().text));
    if (!answer) return reply.send(unknown_response(answer.error().text));
    const auto bytes = (*answer).getView().asChars();
    reply.run_on_worker([reply, text = std::string{(*answer).getText()},
                         encoded = std::string{bytes.begin(), bytes.size()}] {
      reply.send(node_command_response(text, encoded));
    });
  };
}

}  // namespace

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
  const auto slash = target.find('/');
  const auto name = target.substr(0, slash);
  const auto action = slash == std::string::npos ? "" : target.substr(slash + 1);
  if (name.empty() || (action != "drain" && action != "undrain" && action != "remove"))
    return reply.send(http_error(404, "the path is /api/v1/nodes/NAME/drain, undrain or remove"));
  if (!request.query.empty()) return reply.send(http_error(400, "this path has no parameters"));
  reply.set_fallback(node.timing.request_timeout + event_loop_grace,
                     unknown_response("the node does not respond; repeat the command"));
  const auto fill = [&](message::ClusterCommand::Builder command) {
    if (action == "drain") return command.setDrain(name);
    return action == "undrain" ? command.setUndrain(name) : command.setRemove(name);
  };
  send_cluster_command(node, fill, respond_to_node_command(reply));
}

}  // namespace understudy
