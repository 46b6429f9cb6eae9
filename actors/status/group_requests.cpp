#include "actors/status/group_requests.hpp"

#include "actors/http/admin_responses.hpp"
#include "actors/status/admin_actor.hpp"
#include "runtime/json/json.hpp"
#include "runtime/node/controller_client.hpp"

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

void submit_to_groups(const node_context& node, const members_client::change_request& change,
                      const std::vector<partition_id>& groups, const http_reply& reply) {
  request_all(node, change.service, groups, reply, [&](const partition_id& group, auto callback) {
    auto group_change = change;
    group_change.partition = group;
    return members_change_command{group_change, node.timing.request_timeout, std::move(callback)};
  });
}

std::string placed_by_planner_text(const std::string& service) {
  return "the cluster chooses the members of " + service +
         ", because the service has the key `replicas`: add a node with `run --join`, and remove a "
         "node with `nodes drain` or `nodes remove` (docs/operate/scaling.md)";
}

/// Returns true if `change` adds a node that `view` does not list for the service yet, or lists
/// with another address.
bool needs_registration(const cluster_view& view, const members_client::change_request& change) {
  const auto placement = view.placements.find(change.service);
  if (change.action != message::ConfChangeAction::ADD ||
      !view.placements.contains(metadata_group_name) || placement == view.placements.end() ||
      placement->second.kind != group_kind::raft)
    return false;
  const auto* known = view.find(node_id_of(change.node));
  if (known == nullptr) return !change.address.empty();  // Otherwise the leader asks for it.
  const auto lists_node = [&](const assignment& row) { return row.involves(known->id); };
  return view.is_provisional || !std::ranges::all_of(placement->second.partitions, lists_node) ||
         (!change.address.empty() && change.address != known->address);
}

void register_and_submit(const node_ptr& node, const members_client::change_request& change,
                         const std::vector<partition_id>& groups, const http_reply& reply) {
  const auto fill = [&](message::ClusterCommand::Builder command) {
    auto join = command.initJoin();
    join.setIsManual(true);
    auto added = join.initNode();
    added.setName(change.node);
    added.setAddress(change.address);
  };
  send_cluster_command(*node, fill, [node, change, groups, reply](const auto& outcome) {
    if (outcome) return submit_to_groups(*node, change, groups, reply);
    if (outcome.error().code != errc::unreachable)
      return reply.send(change_response(change_outcome::kind::rejected, outcome.error().text));
    reply.send(failure_response(
        503, "rejected", "unreachable",
        "the members are unchanged, because the cluster must register " + change.node +
            " first, and the metadata group has no leader: start the nodes that are down, and "
            "retry the request"));
  });
}

}  // namespace

void change_group_members(const node_ptr& node, const members_client::change_request& change,
                          const std::vector<partition_id>& groups, const http_reply& reply) {
  const auto view = node->view();
  const auto placement = view->placements.find(change.service);
  if (placement != view->placements.end() && placement->second.kind == group_kind::raft &&
      placement->second.replication_factor != 0)
    return reply.send(
        change_response(change_outcome::kind::rejected, placed_by_planner_text(change.service)));
  if (needs_registration(*view, change)) return register_and_submit(node, change, groups, reply);
  submit_to_groups(*node, change, groups, reply);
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
