#include "actors/admin/http/dead_letter_api.hpp"

#include "actors/client/gateway.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/status/entity_reports.hpp"
#include "actors/entity/work/outbox.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/json/json.hpp"

#include <fmt/format.h>

#include "messages/http.capnp.h"

namespace understudy {

namespace {

/// Returns the error response for `result`, or nullopt if the request has succeeded.
std::optional<http_response> failure_of(const call_outcome& result) {
  if (result.kind == outcome_kind::done) return std::nullopt;
  return result.kind == outcome_kind::rejected ? rejected_response(result.reason, result.text)
                                               : unknown_response(result.text, result.reason);
}

/// Returns the part of a dead letter's id after the partition. All partitions list their dead
/// letters in this order, so one such value is the cursor of the whole service.
std::string_view position_of(capnp::Text::Reader id) {
  const std::string_view text = id.cStr();
  return text.substr(text.find('-') + 1);
}

/// Merges the pages of all partitions into one page. Fails if any partition has failed.
http_response dead_letter_list(const entities::entity_host& host,
                               const std::vector<call_outcome>& partitions) {
  // The page ends at the lowest position at which a partition has stopped.
  std::optional<std::string> cursor;
  for (const auto& each : partitions) {
    if (auto failed = failure_of(each)) return *failed;
    const entities::outbox_reply listed{each.reply};
    if (!listed->hasResumeAfter()) continue;
    if (const auto end = position_of(listed->getResumeAfter()); !cursor || end < *cursor)
      cursor = end;
  }

  // Leave out the letters beyond that position. The next page lists them.
  std::uint64_t total = 0;
  std::vector<std::pair<std::string, std::string>> letters;  // The ids and the records.
  for (const auto& each : partitions) {
    const entities::outbox_reply listed{each.reply};
    total += listed->getTotal();
    const auto ids = listed->getIds();
    for (unsigned i = 0; i < ids.size() && (!cursor || position_of(ids[i]) <= *cursor); ++i)
      letters.emplace_back(ids[i].cStr(), text_of(listed->getRecords()[i]));
  }

  return {200, make_json<message::DeadLetterList>([&](message::DeadLetterList::Builder out) {
            out.setTotal(total);
            if (cursor) out.setCursor(*cursor);
            auto list = out.initDeadLetters(static_cast<unsigned>(letters.size()));
            for (unsigned i = 0; i < list.size(); ++i) {
              write_work_item(list[i], host, *entities::stored_message{letters[i].second});
              list[i].setId(letters[i].first);
            }
          })};
}

/// Returns a request for the outbox of `partition`. `fill` selects the operation.
template <class Fill>
execute_request outbox_request(std::uint32_t partition, Fill fill, outcome_handler callback) {
  auto body = std::make_shared<capnp::MallocMessageBuilder>(32);
  auto request = body->initRoot<message::OutboxRequest>();
  request.setPartition(partition);
  fill(request);
  return {capnp::typeId<message::OutboxRequest>(),
          std::move(body),
          std::move(callback),
          {.read_only = request.isListDeadLetters()}};
}

/// Returns a request for each partition's page of dead letters. The last outcome sends the
/// response.
execute_batch list_requests(const node_ptr& node, const entities::hosted_service& owner,
                            const std::string& cursor, const http_reply& reply) {
  execute_batch batch;
  const auto outcomes = std::make_shared<std::vector<call_outcome>>();
  for (std::uint32_t i = 0; i < owner.partitions; ++i)
    batch.requests.push_back(outbox_request(
        i, [&](auto request) { request.setListDeadLetters(fmt::format("{}-{}", i, cursor)); },
        [node, reply, outcomes, count = owner.partitions](call_outcome result) {
          outcomes->push_back(std::move(result));
          if (outcomes->size() == count)
            reply.run_on_worker([node, reply, outcomes] {
              reply.send(dead_letter_list(*node->entity_host, *outcomes));
            });
        }));
  return batch;
}

/// Calls `f` with the service that the path names and with its gateway, or responds with an error.
template <class F>
void with_entity_service(const routed_request& call, F f) {
  const auto& node = *call.node;
  const auto& name = call.names[0];
  const auto* owner = node.entity_host->find_service(name);
  if (owner == nullptr || !owner->has_entities())
    return call.reply.send(http_error(404, "there is no service " + name + " with entities"));
  const auto gateway = node.registry->find(gateway_key(name));
  if (!gateway)
    return call.reply.send(http_failure(503, "rejected", "stopping", "the node is not serving"));
  call.reply.set_fallback(node.timing.request_timeout + event_loop_grace,
                          unknown_response("the node stopped or did not respond in time"));
  f(*owner, gateway);
}

/// Sends the operation that `fill` writes to the partition of the dead letter that the path names.
void change_dead_letter(const routed_request& call,
                        const std::function<void(message::OutboxRequest::Builder)>& fill) {
  with_entity_service(call, [&](const entities::hosted_service& owner, const caf::actor& gateway) {
    const auto& id = call.names[1];
    const auto partition = entities::partition_of_dead_letter(id);
    if (!partition || *partition >= owner.partitions)
      return call.reply.send(
          http_error(404, "service " + owner.name() + " has no dead letter " + quote_key(id)));
    const auto respond = [reply = call.reply](const call_outcome& result) {
      reply.send(failure_of(result).value_or(http_response{200, "{}"}));
    };
    post(gateway, execute_batch{{outbox_request(*partition, fill, respond)}});
  });
}

}  // namespace

void list_dead_letters(const routed_request& call) {
  if (call.text("cursor").find_first_not_of("0123456789abcdef-") != std::string::npos)
    return call.reply.send(http_error(400, "cursor: must be the cursor of the previous page"));
  with_entity_service(call, [&](const entities::hosted_service& owner, const caf::actor& gateway) {
    post(gateway, list_requests(call.node, owner, call.text("cursor"), call.reply));
  });
}

void replay_dead_letter(const routed_request& call) {
  change_dead_letter(call, [&](auto step) { step.setReplayDeadLetter(call.names[1]); });
}

void discard_dead_letter(const routed_request& call) {
  change_dead_letter(call, [&](auto step) { step.setDiscardDeadLetter(call.names[1]); });
}

}  // namespace understudy
