#include "actors/admin/http/backup_api.hpp"

#include <understudy/record.hpp>

#include "actors/cluster/backup/backup_agent.hpp"
#include "actors/service_api/responses.hpp"
#include "messages/well_formed.hpp"
#include "runtime/node/telemetry/audit.hpp"

#include <capnp/serialize.h>

namespace understudy::backup {

namespace {

/// Returns the action to audit: only the steps that grant access to the records, or that stop or
/// start the services, are logged.
const char* audited_action(const std::string& body) {
  capnp::FlatArrayMessageReader reader{as_words(body)};
  switch (reader.getRoot<message::BackupRequest>().getStep()) {
    case step::PIN: return "backup";
    case step::BEGIN: return "restore";
    case step::FREEZE: return "freeze";
    case step::UNFREEZE: return "unfreeze";
    case step::RELEASE: return "resume";
    default: return nullptr;
  }
}

/// Returns the result in the BackupReply `body`, whose HTTP status is always 200. A partial success
/// is not `failed`, because the client has access to some partitions.
audit_record::outcome audited_outcome(const std::string& body) {
  using outcome = audit_record::outcome;
  capnp::FlatArrayMessageReader reader{as_words(body)};
  const auto reply = reader.getRoot<message::BackupReply>();

  // The reply has one result for each partition. A temporary error counts as neither outcome.
  unsigned succeeded = 0;
  unsigned refused = 0;
  for (const auto each : reply.getResults()) {
    if (!each.hasError())
      ++succeeded;
    else if (!each.getIsTemporary())
      ++refused;
  }

  if (reply.hasHold()) return outcome::ok;
  if (reply.hasError() || refused == reply.getResults().size()) return outcome::failed;
  return succeeded == reply.getResults().size() ? outcome::ok : outcome::unknown;
}

}  // namespace

void handle_http_request(routed_request& call) {
  const auto& node = *call.node;
  auto& request = call.request;
  const auto& reply = call.reply;

  // Validate the client's bytes once, so that the audit and the agent can read them safely.
  if (!is_well_formed(capnp::Schema::from<message::BackupRequest>(), as_words(request.body)))
    return reply.send(
        http_error(400, "the body is malformed; use the commands `backup` and `restore`"));

  // The audit line is written when the agent replies, because it includes the outcome.
  std::shared_ptr<audit_record> record;
  if (const auto* action = audited_action(request.body))
    record = std::make_shared<audit_record>(node, call.access.user_name(), request.peer, action);

  // The agent's reply is passed on unchanged. It carries its errors in the body.
  reply.set_fallback(step_timeout(node.timing), http_error(503, "the step has timed out"));
  post(node.registry->find(agent_key()),
       backup_call{std::move(request.body), [reply, record](std::string body) {
                     if (record) record->finish(audited_outcome(body));
                     reply.send({200, std::move(body), capnp_content_type});
                   }});
}

}  // namespace understudy::backup
