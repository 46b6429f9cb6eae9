#include "actors/admin/http/leaders_api.hpp"

#include "actors/admin/status/admin_actor.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/core/json/json.hpp"

#include <algorithm>
#include <memory>

#include "messages/http.capnp.h"

namespace understudy {

namespace {

/// Returns the outcome of a group that has not reported one.
transfer_outcome no_reply_outcome() {
  return {
      transfer_outcome::kind::unknown,
      "the node stopped or did not respond in time; the request may or may not have been executed"};
}

http_response transfer_response(transfer_outcome::kind kind, const std::string& text) {
  switch (kind) {
    case transfer_outcome::kind::rejected: return conflict_response(text);
    case transfer_outcome::kind::unknown: return unknown_response(text);
    case transfer_outcome::kind::done: break;
  }
  return {200, make_json<message::HttpOutcome>([&](auto out) {
            out.setOutcome("done");
            out.setText(text);
          })};
}

/// Combines the outcomes of `groups`, which are in the same order, into one response.
http_response summarize_outcomes(const std::string& service,
                                 const std::vector<partition_id>& groups,
                                 const std::vector<transfer_outcome>& outcomes) {
  if (outcomes.size() == 1)
    return transfer_response(outcomes.front().status, outcomes.front().text);

  // The kinds of outcomes are ordered from best to worst, so if the worst is `done`, all are.
  const auto worst = std::ranges::max_element(outcomes, {}, &transfer_outcome::status);
  const auto done =
      std::ranges::count(outcomes, transfer_outcome::kind::done, &transfer_outcome::status);
  const auto progress =
      std::to_string(done) + " of " + std::to_string(outcomes.size()) + " partitions";
  if (worst->status == transfer_outcome::kind::done)
    return transfer_response(worst->status,
                             "done in " + progress + " of " + service + ": " + worst->text);

  // Name one group that has not succeeded.
  const auto& worst_group = groups[static_cast<std::size_t>(worst - outcomes.begin())];
  // Report `rejected` only if the transfer definitely took effect in no group.
  const auto kind = done > 0 ? transfer_outcome::kind::unknown : worst->status;
  return transfer_response(kind, group_name(service, worst_group) + ": " + worst->text +
                                     "; done in " + progress + ": retry the request");
}

/// Collects the outcome of each group. Every pending callback shares ownership of the collector,
/// and the destructor sends the HTTP response.
struct outcome_collector {
  outcome_collector(std::string service_name, std::vector<partition_id> partitions, http_reply to)
      : service(std::move(service_name)),
        groups(std::move(partitions)),
        outcomes(groups.size(), no_reply_outcome()),
        reply(std::move(to)) {}
  outcome_collector(const outcome_collector&) = delete;
  outcome_collector& operator=(const outcome_collector&) = delete;
  ~outcome_collector() { reply.send(summarize_outcomes(service, groups, outcomes)); }

  std::string service;
  std::vector<partition_id> groups;
  std::vector<transfer_outcome> outcomes;
  http_reply reply;
};

}  // namespace

void transfer_group_leaders(const node_context& node, const std::string& service, node_id target,
                            const std::vector<partition_id>& groups, const http_reply& reply) {
  const auto admin = node.registry->find(admin_key());
  if (!admin)
    return reply.send(http_failure(503, "rejected", "stopping", "the node is not serving"));
  reply.set_fallback(node.timing.request_timeout + event_loop_grace,
                     unknown_response(no_reply_outcome().text));

  // The response is sent when the last callback has run or has been dropped.
  const auto collector = std::make_shared<outcome_collector>(service, groups, reply);
  for (std::size_t i = 0; i < groups.size(); ++i)
    post(admin, leader_transfer_command{service, groups[i], target, node.timing.request_timeout,
                                        [collector, i](const transfer_outcome& outcome) {
                                          collector->outcomes[i] = outcome;
                                        }});
}

}  // namespace understudy
