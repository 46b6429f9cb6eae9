#include "actors/node/status/group_requests.hpp"

#include "actors/node/admin/admin_actor.hpp"
#include "actors/node/admin/admin_responses.hpp"
#include "runtime/json/json.hpp"

#include <algorithm>
#include <memory>

namespace understudy {

namespace {

change_outcome no_reply_outcome() {
  return {
      change_outcome::kind::unknown,
      "the node stopped or did not respond in time; the request may or may not have been executed"};
}

http_response change_response(change_outcome::kind kind, const std::string& text) {
  switch (kind) {
    case change_outcome::kind::rejected: return failure_response(409, "rejected", "rejected", text);
    case change_outcome::kind::unknown: return unknown_response(text);
    case change_outcome::kind::done: break;
  }
  return {200, "{\"outcome\":\"done\",\"text\":" + to_json(text) + "}"};
}

http_response summarize_outcomes(const std::string& service,
                                 const std::vector<partition_id>& groups,
                                 const std::vector<change_outcome>& outcomes) {
  if (outcomes.size() == 1) return change_response(outcomes.front().status, outcomes.front().text);
  const auto worst = std::ranges::max_element(outcomes, {}, &change_outcome::status);
  const auto done =
      std::ranges::count(outcomes, change_outcome::kind::done, &change_outcome::status);
  const auto progress =
      std::to_string(done) + " of " + std::to_string(outcomes.size()) + " partitions";
  if (worst->status == change_outcome::kind::done)
    return change_response(worst->status,
                           "done in " + progress + " of " + service + ": " + worst->text);
  const auto& worst_group = groups[static_cast<std::size_t>(worst - outcomes.begin())];
  // Report `rejected` only if the change definitely took effect in no group.
  const auto kind = done > 0 ? change_outcome::kind::unknown : worst->status;
  return change_response(kind, group_name(service, worst_group) + ": " + worst->text +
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
  std::vector<change_outcome> outcomes;
  http_reply reply;
};

/// Sends `make_command(group, callback)` to the admin actor for each group. The command must pass
/// the group's outcome to `callback`.
template <class MakeCommand>
void request_all(const node_context& node, const std::string& service,
                 const std::vector<partition_id>& groups, const http_reply& reply,
                 MakeCommand make_command) {
  const auto admin = node.registry->find(admin_key());
  if (!admin)
    return reply.send(failure_response(503, "rejected", "stopping", "the node is not serving"));
  reply.set_fallback(node.timing.request_timeout + event_loop_grace,
                     unknown_response(no_reply_outcome().text));
  const auto collector = std::make_shared<outcome_collector>(service, groups, reply);
  for (std::size_t i = 0; i < groups.size(); ++i)
    post(admin, make_command(groups[i], [collector, i](const change_outcome& outcome) {
           collector->outcomes[i] = outcome;
         }));
}

}  // namespace

void change_group_members(const node_context& node, const members_client::change_request& change,
                          const std::vector<partition_id>& groups, const http_reply& reply) {
  request_all(node, change.service, groups, reply, [&](const partition_id& group, auto callback) {
    auto group_change = change;
    group_change.partition = group;
    return members_change_command{group_change, node.timing.request_timeout, std::move(callback)};
  });
}

void transfer_group_leaders(const node_context& node, const std::string& service,
                            const peer& target, const std::vector<partition_id>& groups,
                            const http_reply& reply) {
  request_all(node, service, groups, reply, [&](const partition_id& group, auto callback) {
    return leader_transfer_command{service, group, target, node.timing.request_timeout,
                                   std::move(callback)};
  });
}

}  // namespace understudy
