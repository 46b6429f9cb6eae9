// The subcommand `dead-letters`: lists, replays and discards the messages that have failed.

#include "actors/entity/work/outbox.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "actors/entity/status/operator_api.capnp.h"

namespace understudy {

namespace {

struct dead_letters_options {
  std::string action = "list";  ///< One of list, replay, discard and resume.
  std::string service;          ///< Empty selects all services with entities.
  std::vector<std::string> ids;
  std::string cursor;  ///< Selects a page of the list. Empty selects the first page.
  bool all = false;
  bool json = false;
};

class dead_letter_client {
 public:
  dead_letter_client(const cluster_config& config, std::string service)
      : config_(config), service_(std::move(service)) {}

  int list(const std::string& cursor, bool as_json) const {
    const auto response = send("GET", "", cursor);
    if (!response) return report_failure(response.error().text);
    if (as_json || (*response).status != 200) return print_response(*response);
    capnp::MallocMessageBuilder arena;
    const auto listed = parse(*response, arena);
    text_table rows{{"ID", "KIND", "FROM", "TO", "TYPE", "FAILURE"}};
    for (const auto each : listed.getDeadLetters())
      rows.push_back({each.getId(), each.getKind(), each.getFrom(), each.getTo(), each.getType(),
                      each.getFailure()});
    if (rows.size() > 1) print(rows);
    auto summary = fmt::format("{} has {} dead letter{}", service_, listed.getTotal(),
                               listed.getTotal() == 1 ? "" : "s");
    if (listed.getTotal() >= rows.size())
      summary += fmt::format("; {} are listed", rows.size() - 1);
    if (listed.hasCursor())
      summary += fmt::format("; continue with --cursor {}", listed.getCursor().cStr());
    print_line("{}", summary);
    return exit_ok;
  }

  /// Applies `action`, which is "replay" or "discard", to one dead letter.
  int apply(const std::string& action, const std::string& id) const {
    const auto response = send("POST", "/" + id + "/" + action);
    if (!response) return report_failure(id + ": " + response.error().text);
    if ((*response).status != 200) return report_failure(id + ": " + explanation_in(*response));
    print_line("{}: {}ed", id, action);
    return exit_ok;
  }

  /// Applies `action` once to each dead letter, and prints the counts.
  int apply_to_all(const std::string& action) const {
    tally counts;
    const int code = apply_to_pages(action, counts);
    print_line("{}: {} {}ed, {} failed, {} skipped{}", service_, counts.succeeded, action,
               counts.failed, counts.crashed + counts.reports,
               code == exit_ok ? "" : "; the remaining dead letters were not tried");
    return counts.failed + counts.crashed > 0 ? exit_failed : code;
  }

 private:
  struct tally {
    std::uint64_t succeeded = 0;
    std::uint64_t failed = 0;
    std::uint64_t crashed = 0;  ///< Skipped, although their work is still to be done.
    std::uint64_t reports = 0;  ///< Skipped, because they have no work.
  };

  /// Returns exit_ok if all pages could be listed. The cursor only advances, so a dead letter that
  /// fails again is not tried twice.
  int apply_to_pages(const std::string& action, tally& counts) const {
    const auto apply_and_count = [&](const std::string& id) {
      ++(apply(action, id) == exit_ok ? counts.succeeded : counts.failed);
    };
    // The pages are in the order of the ids, so the sends in order wait until all are known.
    std::multimap<std::uint64_t, std::string> by_sequence_number;
    std::string cursor;
    do {
      const auto response = send("GET", "", cursor);
      if (!response) return report_failure(response.error().text);
      if ((*response).status != 200) return print_response(*response);
      capnp::MallocMessageBuilder arena;
      const auto page = parse(*response, arena);
      for (const auto each : page.getDeadLetters()) {
        const std::string id = each.getId();
        if (each.getCrashed() && action == "replay") {
          (void)report_failure(id +
                               ": skipped, because it has crashed two nodes; deploy the fix, "
                               "then replay it by its ID");
          ++counts.crashed;
        } else if (action == "replay" && each.getIsReport()) {
          print_line("{}: skipped, because it only reports an abandoned flow", id);
          ++counts.reports;
        } else if (each.getSequenceNumber() != 0) {
          by_sequence_number.emplace(each.getSequenceNumber(), id);
        } else {
          apply_and_count(id);
        }
      }
      cursor = page.getCursor();
    } while (!cursor.empty());

    for (const auto& [number, id] : by_sequence_number) apply_and_count(id);
    return exit_ok;
  }

  result<http_response> send(const char* method, const std::string& suffix,
                             const std::string& cursor = {}) const {
    http_request request{method, "/api/v1/dead-letters/" + service_ + suffix, ""};
    if (!cursor.empty()) request.query.emplace("cursor", cursor);
    return call_first_reachable(config_, admin_nodes(config_), request, call_timeout(config_));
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

int resume_parked(const cluster_config& config) {
  const auto response = call_first_reachable(
      config, admin_nodes(config), {"POST", "/api/v1/tasks/resume", ""}, call_timeout(config));
  if (!response) return report_failure(response.error().text);
  if ((*response).status != 202) return print_response(*response);
  print_line("the reachable nodes run their parked code again");
  return exit_ok;
}

/// Lists, replays or discards dead letters, or resumes the parked code. Returns
/// exit_failed if any of these steps has failed.
int run_dead_letters_command(const app& application, const cluster_config& config,
                             const dead_letters_options& options) {
  if (admin_nodes(config).empty())
    return usage_error(config.file + ": no node has an admin address");
  if (options.action == "resume") return resume_parked(config);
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
  if ((!options.ids.empty() || !options.cursor.empty()) && names.size() > 1)
    return usage_error("name the service with --service");
  for (const auto& id : options.ids)
    if (!entities::partition_of_dead_letter(id))
      return usage_error(id + " is not the id of a dead letter; `dead-letters list` shows the ids");
  int code = exit_ok;
  for (const auto& name : names) {
    const dead_letter_client client{config, name};
    if (is_list || options.all)
      code = std::max(code, is_list ? client.list(options.cursor, options.json)
                                    : client.apply_to_all(options.action));
    for (const auto& id : options.ids) code = std::max(code, client.apply(options.action, id));
  }
  return code;
}

}  // namespace

void define_dead_letters_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<dead_letters_options>();
  auto* command = parser.add_command_with_actions(
      "dead-letters", "List, replay or discard the messages that have failed", options->action);
  auto* list = parser.add_action(command, "list", "List the dead letters");
  list->add_option("--cursor", options->cursor, "Continue after the previous page");
  list->add_flag("--json", options->json, "Print JSON, including the messages");
  auto* replay =
      parser.add_action(command, "replay", "Run the handler again, on the entity's current state");
  replay->footer("If the handler fails again, the dead letter stays.");
  auto* discard = parser.add_action(command, "discard", "Delete dead letters");
  for (auto* each : {replay, discard}) {
    each->add_option("ID", options->ids, "The ids from `dead-letters list`");
    each->add_flag("--all", options->all, "Select all dead letters");
    parser.require(each, "name the dead letters: either ID..., or --all",
                   [options] { return options->ids.empty() == options->all; });
  }
  for (auto* each : {list, replay, discard})
    each->add_option("-s,--service", options->service, "The service (default: all with entities)");
  parser.add_action(command, "resume", "End all pauses of the code that was parked after crashes");
  set_cluster_action(context, command, [&context, options](const discovered_cluster& found) {
    return run_dead_letters_command(context.application, found.config, *options);
  });
}

}  // namespace understudy
