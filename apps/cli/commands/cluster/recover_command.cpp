#include "actors/admin/http/nodes_api.hpp"
#include "actors/cluster/metadata/recovery_plan.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/message.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iostream>
#include <thread>
#include <unistd.h>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

struct recover_options {
  std::vector<std::string> lost = {};  ///< The nodes or hosts whose disks will not return.
  bool yes = false;                    ///< Skips the confirmation.
};

constexpr std::chrono::milliseconds survey_interval{500};
/// How many surveys wait for survivors that have just started, and for the end of the recovery.
constexpr unsigned loading_surveys_max = 20;
constexpr unsigned pending_surveys_max = 120;

/// The newest view and the status of all nodes that respond, at one moment.
class cluster_survey {
 public:
  cluster_survey(const cluster_config& known, const config_schema& schema)
      : found_(discover_cluster(known, schema)) {
    collect_cluster_status(found_, arena_.initRoot<message::ClusterStatus>());
    for (const auto each : arena_.getRoot<message::ClusterStatus>().asReader().getNodes())
      if (each.getReachable()) statuses_[each.getNode()] = each.getStatus();
  }

  /// Fails with the verdict of `status` if that is "unavailable".
  status check_availability() {
    const auto verdict = arena_.getRoot<message::ClusterStatus>().asReader().getVerdict();
    if (verdict.getLevel() != "unavailable") return done{};
    return failure{errc::unreachable,
                   fmt::format("the cluster is still unavailable: {}; {}",
                               verdict.getReason().cStr(), verdict.getNextStep().cStr())};
  }

  result<metadata::recovery_plan> plan(const std::vector<std::string>& lost) {
    if (!statuses_.empty()) return metadata::plan_recovery(*found_.view, lost, statuses_);
    return failure{errc::invalid_input,
                   "nothing was changed: no node responds (" +
                       total_failure_of(arena_.getRoot<message::ClusterStatus>()).value_or("") +
                       ")"};
  }

  bool is_pending() const {
    return statuses_.empty() || metadata::is_recovery_pending(*found_.view, statuses_);
  }

 private:
  discovered_cluster found_;
  capnp::MallocMessageBuilder arena_;
  metadata::node_statuses statuses_;
};

result<metadata::recovery_plan> make_recovery_plan(const cluster_config& config,
                                                   const config_schema& schema,
                                                   const std::vector<std::string>& lost) {
  for (unsigned i = 1;; ++i, std::this_thread::sleep_for(survey_interval)) {
    auto plan = cluster_survey{config, schema}.plan(lost);
    if (plan || plan.error().code != errc::unreachable || i == loading_surveys_max) return plan;
  }
}

status confirm_recovery() {
  if (::isatty(STDIN_FILENO) == 0)
    return failure{errc::invalid_input,
                   "nothing was changed: there is no terminal to confirm the recovery; pass --yes"};
  print_text(stdout, "This cannot be undone. Type yes to continue: ", "");
  std::fflush(stdout);
  std::string answer;
  std::getline(std::cin, answer);
  if (answer == "yes") return done{};
  return failure{errc::invalid_input, "nothing was changed: the answer was not yes"};
}

/// Returns one sentence for each service that `plan` leaves without a majority.
std::string describe_postponed(const metadata::recovery_plan& plan) {
  std::vector<std::string> sentences;
  for (const auto& [service, node] : plan.postponed)
    sentences.push_back(
        fmt::format("{0} stays without a majority, because the program of {1} lacks this service; "
                    "repeat the command once all nodes run {0}.",
                    service, node));
  return fmt::format("{}", fmt::join(sentences, " "));
}

void print_recovery_plan(const cluster_config& config, const metadata::recovery_plan& plan,
                         bool has_entities) {
  print_line("The cluster {} will continue {}.", config.name,
             plan.order.lost.empty() ? "with the nodes that are running"
                                     : fmt::format("without {}", fmt::join(plan.order.lost, ", ")));
  for (const auto& each : plan.description) print_line("{}", each);
  if (!plan.postponed.empty()) print_line("{}", describe_postponed(plan));
  print_line("Any other partition has a majority, and is not changed.");
  if (plan.order.includes_metadata_group())
    print_line(
        "A removed user or a revoked key may become valid again. Afterwards, check `users list` "
        "and "
        "`nodes token --list`, and repeat all recent removals and revocations.");
  if (has_entities)
    print_line(
        "The partitions may have lost different periods of time. A message between entities may "
        "therefore be lost, a timer may fire again, and an effect may run again.");
  std::fflush(stdout);
}

/// Asks a survivor to carry out `plan`. The survivor makes its own plan, which differs while the
/// reports of other nodes are late or a link is cut, so a refusal is retried on the next survivor.
status send_plan(const cluster_config& config, const metadata::recovery_plan& plan) {
  const auto& lost = plan.order.lost;
  auto nodes = admin_nodes(config);
  std::erase_if(nodes,
                [&](const node_config* each) { return std::ranges::count(lost, each->name) > 0; });
  const http_request request{"POST", std::string{nodes_path} + "/recover",
                             make_json<message::RecoveryRequest>([&](auto out) {
                               write_names(lost, out.initLost(static_cast<unsigned>(lost.size())));
                               out.setPlan(plan.id());
                             })};
  for (unsigned i = 1;; ++i, std::this_thread::sleep_for(survey_interval)) {
    const auto response = call_first_reachable(config, nodes, request, 2 * call_timeout(config));
    if (!response)
      return failure{response.error().code,
                     response.error().text + "; repeat the command, which is safe"};
    if ((*response).status == 200) return done{};
    if ((*response).status != 409 || i == loading_surveys_max)
      return failure{errc::invalid_input, explanation_in(*response)};
    std::rotate(nodes.begin(), nodes.begin() + 1, nodes.end());
  }
}

bool await_recovery(const cluster_config& config, const config_schema& schema) {
  for (unsigned i = 0; i < pending_surveys_max; ++i, std::this_thread::sleep_for(survey_interval))
    if (!cluster_survey{config, schema}.is_pending()) return true;
  return false;
}

/// Waits for the verdict, because a majority need not serve: its replicas may be damaged.
status await_availability(const cluster_config& config, const config_schema& schema,
                          unsigned surveys_max) {
  for (unsigned i = 1;; ++i, std::this_thread::sleep_for(survey_interval)) {
    auto available = cluster_survey{config, schema}.check_availability();
    if (available || i == surveys_max) return available;
  }
}

/// Asks the operator, and starts the recovery unless `plan` is empty.
status start_recovery(const app& application, const cluster_config& config,
                      const recover_options& options, const metadata::recovery_plan& plan) {
  const auto& order = plan.order;
  if (order.groups.empty() && (order.lost.empty() || !plan.postponed.empty())) return done{};
  if (order.groups.empty()) return failure{errc::invalid_input, metadata::no_recovery_text};
  print_recovery_plan(config, plan,
                      std::ranges::any_of(application.services, [](const service& each) {
                        return !each.receivers().empty();
                      }));
  if (!options.yes)
    if (const auto confirmed = confirm_recovery(); !confirmed) return confirmed;
  return send_plan(config, plan);
}

/// Gives the groups that have lost their majority to the running nodes (docs/operate/recovery.md).
int run_recover_command(const app& application, const cluster_config& config,
                        const config_schema& schema, const recover_options& options) {
  const auto plan = make_recovery_plan(config, schema, options.lost);
  if (!plan) return report_failure(plan.error().text);
  if (const auto started = start_recovery(application, config, options, *plan); !started)
    return report_failure(started.error().text);
  if (!await_recovery(config, schema))
    return report_failure("the recovery has not finished; run `status`, and follow its advice");
  if (!(*plan).postponed.empty()) return report_failure(describe_postponed(*plan));
  const auto surveys_max = (*plan).order.groups.empty() ? loading_surveys_max : pending_surveys_max;
  if (const auto available = await_availability(config, schema, surveys_max); !available)
    return report_failure(available.error().text);
  print_line(
      "Every partition has a majority. The cluster rebuilds any missing replicas by itself, unless "
      "the moves are paused. If too few nodes remain for that, add nodes with `run --join`.");
  return exit_ok;
}

}  // namespace

void define_recover_command(const cli_context& context) {
  const auto options = std::make_shared<recover_options>();
  auto* command = context.parser.add_command(
      "recover", "Continue with the surviving nodes after the loss of a majority");
  command->add_option("--lost", options->lost, "The machines that will not return, such as b,c")
      ->delimiter(',');
  command->add_flag("--yes", options->yes, "Do not ask for confirmation");
  command->footer(
      "All other nodes must be running. The command prints what will be lost, and asks. Omit "
      "--lost\n"
      "if the nodes that have lost their disks run again. The command is safe to repeat.");
  set_cluster_action(context, command, [&context, options](const discovered_cluster& found) {
    const auto& application = context.application;
    return run_recover_command(application, found.config, command_language_of(application),
                               *options);
  });
}

}  // namespace understudy
