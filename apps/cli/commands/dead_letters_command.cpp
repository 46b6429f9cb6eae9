// The subcommand `dead-letters`: lists, replays and discards the messages that have failed.

#include "actors/node/admin/admin_client.hpp"
#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/json/json.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "actors/node/cluster_status.capnp.h"

namespace understudy {

namespace {

class dead_letter_client {
 public:
  dead_letter_client(const cluster_config& config, std::string service)
      : config_(config), service_(std::move(service)) {}

  int list(bool as_json) const {
    const auto response = send("GET", "");
    if (!response) return report_failure(response.error().text);
    if (as_json || (*response).status != 200) return print_response(*response);
    capnp::MallocMessageBuilder arena;
    const auto listed = parse(*response, arena);
    text_table rows{{"ID", "KIND", "FROM", "TO", "TYPE", "FAILURE"}};
    for (const auto each : listed.getDeadLetters())
      rows.push_back({each.getId(), each.getKind(), each.getFrom(), each.getTo(), each.getType(),
                      each.getFailure()});
    if (rows.size() > 1) print(rows);
    fmt::print("{} has {} dead letter{}", service_, listed.getTotal(),
               listed.getTotal() == 1 ? "" : "s");
    if (listed.getTotal() >= rows.size()) fmt::print("; {} are listed", rows.size() - 1);
    fmt::print("\n");
    return exit_ok;
  }

  /// Applies `action`, which is "replay" or "discard", to one dead letter.
  int apply(const std::string& action, const std::string& id) const {
    const auto response = send("POST", "/" + id + "/" + action);
    if (!response) return report_failure(id + ": " + response.error().text);
    if ((*response).status != 200) return report_failure(id + ": " + (*response).body);
    fmt::print("{}: {}ed\n", id, action);
    return exit_ok;
  }

  /// Applies `action` once to each dead letter. A node lists only a part of many dead letters, so
  /// the list is fetched again until it has no new element.
  int apply_to_all(const std::string& action) const {
    int code = exit_ok;
    std::set<std::string> tried;
    for (std::size_t before = 1; before != tried.size();) {
      before = tried.size();
      const auto response = send("GET", "");
      if (!response) return report_failure(response.error().text);
      if ((*response).status != 200) return print_response(*response);
      capnp::MallocMessageBuilder arena;
      for (const auto each : parse(*response, arena).getDeadLetters()) {
        const std::string id = each.getId();
        if (!tried.insert(id).second) continue;
        const bool is_dangerous = each.getCrashed() && action == "replay";
        code = std::max(
            code, is_dangerous ? report_failure(id + ": skipped, because it has crashed two nodes; "
                                                     "deploy the fix, then replay it by its ID")
                               : apply(action, id));
      }
    }
    return code;
  }

 private:
  result<http_response> send(const char* method, const std::string& suffix) const {
    return call_first_reachable(config_, admin_nodes(config_),
                                {method, "/api/v1/dead-letters/" + service_ + suffix, ""},
                                call_timeout(config_));
  }

  static message::DeadLetterList::Reader parse(const http_response& response,
                                               capnp::MessageBuilder& arena) {
    auto listed = arena.initRoot<message::DeadLetterList>();
    if (const auto parsed = from_json(response.body, listed, unknown_fields::skip); !parsed)
      throw std::runtime_error{"cannot read the node's list of dead letters: " +
                               parsed.error().text};
    return listed;
  }

  const cluster_config& config_;
  std::string service_;
};

int resume_tasks(const cluster_config& config) {
  const auto response = call_first_reachable(
      config, admin_nodes(config), {"POST", "/api/v1/tasks/resume", ""}, call_timeout(config));
  if (!response) return report_failure(response.error().text);
  if ((*response).status != 202) return print_response(*response);
  fmt::print("the reachable nodes run their parked periodic tasks again\n");
  return exit_ok;
}

}  // namespace

int run_dead_letters_command(const app& application, const cluster_config& config,
                             const dead_letters_options& options) {
  if (admin_nodes(config).empty())
    return usage_error(config.file + ": no node has an admin address");
  if (options.action == "resume") return resume_tasks(config);
  std::vector<std::string> names;
  for (const auto& each : application.services)
    if (options.service.empty()
            ? std::ranges::count(each.receivers(), detail::receiver_kind::entity,
                                 &detail::receiver_info::kind) > 0
            : each.name() == options.service)
      names.push_back(each.name());
  if (names.empty())
    return usage_error(options.service.empty() ? application.name + " has no entities"
                                               : "there is no service " + options.service);
  const bool is_list = options.action == "list";
  if (!is_list && options.ids.empty() == !options.all)
    return usage_error("name the dead letters: " + options.action + " ID..., or " + options.action +
                       " --all");
  if (!options.ids.empty() && names.size() > 1)
    return usage_error("name the service with --service");
  int code = exit_ok;
  for (const auto& name : names) {
    const dead_letter_client client{config, name};
    if (is_list || options.all)
      code =
          std::max(code, is_list ? client.list(options.json) : client.apply_to_all(options.action));
    if (!is_list)
      for (const auto& id : options.ids) code = std::max(code, client.apply(options.action, id));
  }
  return code;
}

}  // namespace understudy
