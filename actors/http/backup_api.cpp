#include "actors/http/backup_api.hpp"

#include <understudy/record.hpp>

#include "actors/backup/backup_agent.hpp"
#include "actors/http/admin_client.hpp"
#include "actors/http/admin_responses.hpp"

#include <capnp/serialize.h>

namespace understudy::backup {

namespace {

/// The longest time for a step. A step waits for at most one gateway and one request.
std::chrono::milliseconds step_timeout(const timing& settings) {
  return 2 * settings.request_timeout + std::chrono::seconds{5};
}

/// Returns the action to audit: only the steps that grant access to the records are logged.
const char* audited_action(const std::string& body) {
  capnp::FlatArrayMessageReader reader{as_words(body)};
  const auto action = reader.getRoot<message::BackupRequest>().getStep();
  return action == step::PIN ? "backup" : action == step::BEGIN ? "restore" : nullptr;
}

}  // namespace

void handle_http_request(const node_context& node, http_request request, const http_access& access,
                         const http_reply& reply) try {
  if (!access.allows(user_role::operate)) return reply.send(access.refuse("the role operate"));
  if (request.method != "POST")
    return reply.send(error_response(405, "use the commands `backup` and `restore`"));
  if (const auto* action = audited_action(request.body))
    node.ports.log->write(severity::event, audit_event(request.client, request.peer, action));
  reply.set_fallback(step_timeout(node.timing), error_response(503, "the node is not serving"));
  post(node.registry->find(agent_key()),
       backup_call{std::move(request.body), [reply](std::string body) {
                     reply.send({200, std::move(body), capnp_content_type});
                   }});
} catch (const kj::Exception&) {
  reply.send(error_response(400, "the body is malformed; use the commands `backup` and `restore`"));
}

result<std::string> call_over_http(const cluster_config& config, const std::string& node,
                                   std::string request, bool is_probe) {
  auto response = call_node(
      config, *config.find_node(node), {"POST", std::string{api_path}, std::move(request)},
      is_probe ? config.timing.request_timeout : step_timeout(config.timing) + event_loop_grace);
  if (!response) return response.error();
  if (response->status == 200) return std::move(response->body);
  const bool is_refused = response->status == 401 || response->status == 403;
  return failure{is_refused ? errc::invalid_config : errc::unreachable, response->body};
}

}  // namespace understudy::backup
