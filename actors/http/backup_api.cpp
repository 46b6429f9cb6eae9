#include "actors/http/backup_api.hpp"

#include <understudy/record.hpp>

#include "actors/backup/backup_agent.hpp"
#include "actors/http/admin_responses.hpp"

#include <capnp/serialize.h>

namespace understudy::backup {

namespace {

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
    return reply.send(http_error(405, "use the commands `backup` and `restore`"));
  if (const auto* action = audited_action(request.body)) access.audit(action, reply);
  reply.set_fallback(step_timeout(node.timing), http_error(503, "the node is not serving"));
  post(node.registry->find(agent_key()),
       backup_call{std::move(request.body), [reply](std::string body) {
                     reply.send({200, std::move(body), capnp_content_type});
                   }});
} catch (const kj::Exception&) {
  reply.send(http_error(400, "the body is malformed; use the commands `backup` and `restore`"));
}

}  // namespace understudy::backup
