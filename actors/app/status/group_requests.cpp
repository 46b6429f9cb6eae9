#include "actors/app/status/group_requests.hpp"

#include "actors/app/admin/admin_actor.hpp"
#include "actors/app/admin/admin_responses.hpp"
#include "actors/app/admin/json.hpp"

#include <algorithm>
#include <memory>

namespace us {

namespace {

change_outcome silent() {
  return {change_outcome::kind::unknown,
          "the node ended or was silent; it may or may not have happened"};
}

http_response change_response(change_outcome::kind what, const std::string& text) {
  switch (what) {
    case change_outcome::kind::rejected: return not_done(409, "rejected", "refused", text);
    case change_outcome::kind::unknown: return unknown_response(text);
    case change_outcome::kind::done: break;
  }
  return {200, "{\"outcome\":\"done\",\"text\":" + to_json(text) + "}"};
}

http_response summed_up(const std::string& service, const std::vector<partition_id>& groups,
                        const std::vector<change_outcome>& all) {
  if (all.size() == 1) return change_response(all.front().status, all.front().text);
  const auto worst = std::ranges::max_element(all, {}, &change_outcome::status);
  const auto done = std::ranges::count(all, change_outcome::kind::done, &change_outcome::status);
  const auto share = std::to_string(done) + " of " + std::to_string(all.size()) + " partitions";
  if (worst->status == change_outcome::kind::done)
    return change_response(worst->status, "done in " + share + " of " + service + ": " + worst->text);
  const auto& which = groups[static_cast<std::size_t>(worst - all.begin())];
  // Refused is what was certainly done in none.
  const auto what = done > 0 ? change_outcome::kind::unknown : worst->status;
  return change_response(what, group_name(service, which) + ": " + worst->text + "; done in " + share +
                          ": ask for the same again");
}

/// What the groups have said. Everyone who may still add something holds it: when the last lets go,
/// the answer is given.
struct outcome_collector {
  outcome_collector(std::string of, std::vector<partition_id> which, http_reply to)
      : service(std::move(of)),
        groups(std::move(which)),
        all(groups.size(), silent()),
        reply(std::move(to)) {}
  outcome_collector(const outcome_collector&) = delete;
  outcome_collector& operator=(const outcome_collector&) = delete;
  ~outcome_collector() { reply.give(summed_up(service, groups, all)); }

  std::string service;
  std::vector<partition_id> groups;
  std::vector<change_outcome> all;
  http_reply reply;
};

/// `ask(group, into)` has an actor call `into` with the outcome.
template <class Ask>
void ask_all(const node_context& node, const std::string& service,
             const std::vector<partition_id>& groups, const http_reply& reply, Ask ask) {
  reply.otherwise(node.timing.request_timeout + event_loop_grace, unknown_response(silent().text));
  const auto outcomes = std::make_shared<outcome_collector>(service, groups, reply);
  for (std::size_t i = 0; i < groups.size(); ++i)
    ask(groups[i], [outcomes, i](const change_outcome& outcome) { outcomes->all[i] = outcome; });
}

http_response stopping() {
  return not_done(503, "rejected", "stopping", "the node is not serving");
}

}  // namespace

void change_group_members(const node_context& node, const members_client::change_request& what,
                       const std::vector<partition_id>& groups, const http_reply& reply) {
  const auto admin = node.directory->find(admin_key());
  if (!admin) return reply.give(stopping());
  ask_all(node, what.service, groups, reply, [&](const partition_id& group, auto into) {
    auto its = what;
    its.partition = group;
    post(admin, members_change_command{its, node.timing.request_timeout, std::move(into)});
  });
}

void change_leaders_of(const node_context& node, const std::string& service, const peer& to,
                       const std::vector<partition_id>& groups, const http_reply& reply) {
  const auto admin = node.directory->find(admin_key());
  if (!admin) return reply.give(stopping());
  ask_all(node, service, groups, reply, [&](const partition_id& group, auto into) {
    post(admin, ask_leader{service, group, to, node.timing.request_timeout, std::move(into)});
  });
}

}  // namespace us
