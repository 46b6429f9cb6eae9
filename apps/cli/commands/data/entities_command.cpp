// The subcommand `entities`: lists, inspects and fails entities, and sends messages to them.

#include "apps/cli/admin_client.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/data/operator_client.hpp"
#include "apps/cli/output.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>
#include <random>
#include <set>
#include <thread>

namespace understudy {

namespace {

struct entities_options {
  std::string action = {};
  std::vector<std::string> words = {};  ///< [SERVICE] ENTITY, and the further arguments.
  std::string prefix = {};
  std::string stuck = {};  ///< A time such as "5m", or empty.
  std::string step = {};
  std::string needed_step = {};
  std::string reason = {};
  std::string key = {};
  std::string id = {};  ///< Of a broadcast. Empty selects a random id.
  std::uint32_t rate = 1000;
  bool unfinished = false;
  bool abandon = false;
  bool json = false;
};

using nlohmann::json;

std::uint64_t parse_seconds(std::string_view text) {
  const auto number = take_number<std::uint32_t>(text);
  const std::map<std::string_view, std::uint64_t> units{
      {"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86400}};
  if (!number || !units.contains(text))
    throw command_failure{"--stuck: write a time such as 30s, 5m, 2h or 1d"};
  return *number * units.at(text);
}

/// Describes the start and the duration of a step or its undo. actors/admin/dashboard/web/tools.js
/// has the same text.
std::string period_text(const json& period) {
  const std::int64_t start_ms = period["start_ms"];
  const std::int64_t ms = period["duration_ms"];
  const auto length = ms < 1000      ? fmt::format("{} ms", ms)
                      : ms < 120'000 ? fmt::format("{}.{} s", ms / 1000, ms % 1000 / 100)
                                     : span_text(ms);
  return fmt::format("started {}, {}", time_text(start_ms),
                     period["ended"] == true ? "took " + length : length + " so far");
}

void print_entity(const json& report) {
  print_line("{}: {}", field(report, "entity"),
             report["exists"] == true ? field(report, "state") : "no state");
  if (const auto flow = report.find("flow"); flow != report.end()) {
    print_line("flow: {}{}", field(*flow, "phase"),
               flow->contains("reason")
                   ? " after " + field(*flow, "failed_step") + " failed: " + field(*flow, "reason")
                   : "");
    for (const auto& step : (*flow)["steps"])
      print_line("  {}: {}{}{}{}", field(step, "name"), field(step, "status"),
                 step.contains("run") ? ", " + period_text(step["run"]) : "",
                 step.contains("undo") ? "; undo " + period_text(step["undo"]) : "",
                 step["awaited"] == 0 ? "" : ", awaited answers: " + field(step, "awaited"));
    if (flow->contains("step"))
      print_line("at step {} for {}", field(*flow, "step"),
                 span_text(report["time_ms"].get<std::int64_t>() -
                           (*flow)["since_ms"].get<std::int64_t>()));
    for (const auto& each : flow->value("awaits", json::array()))
      print_line("awaits {}", each.get<std::string>());
    if (flow->contains("trace_id")) print_line("trace: {}", field(*flow, "trace_id"));
  }
  for (const auto& table : report.value("tables", json::array())) {
    print_line("table {}: {} rows", field(table, "name"), field(table, "size"));
    for (const auto& row : table["rows"])
      print_line("  {}: {}", field(row, "key"), field(row, "value"));
  }
  for (const auto* list : {"pending", "dead_letters"}) {
    print_line("{}: {}", list == std::string_view{"pending"} ? "pending work" : "dead letters",
               report[list].size());
    if (!report[list].empty()) print_work(report[list], report["time_ms"]);
  }
  if (const auto awaited = report.value("awaited", json::array()); !awaited.empty()) {
    print_line("sends that await an answer: {}", awaited.size());
    print_work(awaited, report["time_ms"]);
  }
  for (const auto& each : report["incomplete"]) print_line("{}", each.get<std::string>());
}

bool has_step(const app& application, const std::string& path, const std::string& name) {
  for (const auto& service : application.services)
    for (const auto& entity : service.receivers()) {
      if (fmt::format("{}/{}", service.name(), entity.name) != path) continue;
      for (const auto& step : entity.steps)
        if (step.name == name || step.stored_name == name) return true;
    }
  return false;
}

void list_keys(const operator_client& client, entities_options& options) {
  const auto path = client.take_receiver(
      options.words, 0, 0,
      "entities list ENTITY [--prefix P] [--stuck 5m | --unfinished | --step NAME]");
  const bool only_stuck = !options.stuck.empty();
  const auto& step = options.step.empty() ? options.needed_step : options.step;
  const bool is_search = only_stuck || options.unfinished || !step.empty();
  query_parameters query{
      {"prefix", options.prefix}, {"step", options.step}, {"needs_step", options.needed_step}};
  if (options.unfinished) query.emplace("unfinished", "true");
  if (only_stuck) query.emplace("stuck_seconds", std::to_string(parse_seconds(options.stuck)));
  std::set<std::string> printed;  // An entity can have stuck work on several pages.
  const auto route = (is_search ? "entities/" : "services/") + path;
  client.for_each_page("GET", route, query, [&](const json& page) {
    for (const auto& key : page["keys"]) {
      const auto text = key.get<std::string>();
      const bool is_new = !is_search || printed.insert(text).second;
      if (!is_new) continue;
      if (options.json)
        print_document(key.dump());
      else
        print_line("{}", text);
    }
    return true;
  });
  // A misspelled name must not suggest that the step can be removed.
  if (printed.empty() && !step.empty() && !has_step(client.application, path, step))
    print_line(stderr, "warning: {} has no step {} in this program", path, step);
}

void inspect_key(const operator_client& client, entities_options& options) {
  const auto path = client.take_receiver(options.words, 1, 1, "entities inspect ENTITY KEY");
  const auto report = client.send("GET", "entities/" + path, {{"key", options.words[0]}});
  if (options.json) return print_document(report.dump());
  print_entity(report);
}

/// Does not use send(), because a repeated request with --abandon would give up a further step.
void fail_entity(const operator_client& client, entities_options& options) {
  const auto path = client.take_receiver(options.words, 1, 1,
                                         "entities fail ENTITY KEY --reason TEXT [--abandon]");
  http_request request{"POST",
                       "/api/v1/entities/" + path + "/fail",
                       "",
                       {{"key", options.words[0]}, {"reason", options.reason}}};
  if (options.abandon) request.query.emplace("abandon", "true");
  // call_first_reachable() would try the next node after the timeout page of a proxy.
  const auto& config = client.config;
  const auto nodes = admin_nodes(config);
  std::string error;
  const auto alive = std::ranges::find_if(nodes, [&](const node_config* node) {
    auto probe = call_node(config, *node, {"GET", "/healthz", ""}, call_timeout(config));
    if (probe && probe->status == 200) return true;
    if (error.empty()) error = ": " + (probe ? explanation_in(*probe) : probe.error().text);
    return false;
  });
  if (alive == nodes.end()) throw command_failure{"no node responds" + error, exit_failed};
  auto response = call_node(config, **alive, request, 2 * call_timeout(config));
  if (response && response->status == 200)
    return print_line(
        "accepted: any undos run in the background{}; `entities inspect` shows the outcome",
        options.abandon ? ""
                        : ", unless a child flow refuses because its final step has started, in "
                          "which case this flow may still succeed");
  auto text = response ? explanation_in(*response) : response.error().text;
  if (!response || response->status == 504)
    text += "; the outcome is unknown, so run `entities inspect` before you repeat the command";
  throw command_failure{text, exit_failed};
}

/// Returns true if a rule discards the message `type` for any of the selected entities.
bool is_discarded(const operator_client& client, const entities_options& options,
                  const std::string& entity, const std::string& type) {
  const auto rules = client.send("GET", "pending")["rules"];
  return std::any_of(rules.begin(), rules.end(), [&](const json& rule) {
    const auto key = field(rule, "key");
    return rule["discards"] == true && rule["receiver"] == entity &&
           (field(rule, "type").empty() || rule["type"] == type) &&
           (key.empty() ||
            (options.key.empty() ? key.starts_with(options.prefix) : key == options.key));
  });
}

/// Calls `is_done` with each complete summary of the pending work, until it returns true.
void poll_summary(const operator_client& client, const std::function<bool(const json&)>& is_done) {
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds{250})) {
    std::fflush(stdout);
    if (const auto summary = client.send("GET", "pending");
        !summary.contains("incomplete") && is_done(summary))
      return;
  }
}

/// Waits until the broadcast has sent all its messages, and returns their number.
std::string await_broadcast(const operator_client& client, const std::string& id) {
  std::string sent;
  unsigned round = 0;
  poll_summary(client, [&](const json& summary) {
    const auto& all = summary["broadcasts"];
    const auto own =
        std::find_if(all.begin(), all.end(), [&](const json& each) { return each["id"] == id; });
    if (own == all.end() || (*own)["started"] != (*own)["partitions"])
      throw command_failure{"the broadcast was cancelled", exit_failed};
    sent = field(*own, "sent");
    ++round;
    if (round % 8 == 0) print_line("{} sent", sent);
    return (*own)["finished"] == (*own)["partitions"];
  });
  return sent;
}

/// Waits until no pending message of `type` is older than this call.
void await_delivery(const operator_client& client, const std::string& entity,
                    const std::string& type) {
  const auto start = std::chrono::steady_clock::now();
  auto asked_at = start;  // At most the time of the summary.
  poll_summary(client, [&](const json& summary) {
    const auto age = std::exchange(asked_at, std::chrono::steady_clock::now()) - start;
    return std::none_of(summary["types"].begin(), summary["types"].end(), [&](const json& each) {
      return each["kind"] == "message" && each["receiver"] == entity && each["type"] == type &&
             std::chrono::milliseconds{each["oldest_ms"].get<std::int64_t>()} >= age;
    });
  });
}

void send_message(const operator_client& client, entities_options& options) {
  auto& words = options.words;
  const auto path = client.take_receiver(
      words, 1, 2, "entities send ENTITY MESSAGE [JSON] --key KEY | --prefix P | --all");
  const auto id = options.id.empty() ? fmt::format("{:08x}", std::random_device{}()) : options.id;
  const bool is_broadcast = options.key.empty();
  query_parameters query{{"id", id}, {"key", options.key}, {"prefix", options.prefix}};
  if (is_broadcast) query.emplace("rate", std::to_string(options.rate));
  if (is_broadcast && options.prefix.empty()) query.emplace("all", "true");
  if (is_broadcast)
    print_line(
        "broadcast {0}: repeat this command with --id {0} to follow it, or run "
        "`entities cancel {0}`",
        id);
  else
    print_line("message {0}: if this command fails, repeat it with --id {0}", id);
  std::fflush(stdout);
  client.send("POST", "entities/" + path + "/" + words[0], query, words.size() > 1 ? words[1] : "");
  const auto count = is_broadcast ? await_broadcast(client, id) : "1";
  const auto entity = path.substr(path.find('/') + 1);
  await_delivery(client, entity, words[0]);
  if (is_discarded(client, options, entity, words[0]))
    throw command_failure{count +
                              " sent, but a rule of `pending park --discard` drops such "
                              "messages; see `pending list`",
                          exit_failed};
  print_line("delivered to {} {}; `dead-letters` lists the messages that have failed", count,
             count == "1" ? "entity" : "entities");
}

}  // namespace

void define_entities_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<entities_options>();
  auto* command = parser.add_command_with_actions(
      "entities", "List, inspect or fail entities, or send them a message", options->action);
  auto* list = parser.add_action(command, "list", "List the keys of an entity type");
  parser.add_words(list, options->words, "[SERVICE] ENTITY", 1, 2);
  list->add_option("--prefix", options->prefix, "Only the keys with this prefix");
  auto* stuck =
      list->add_option("--stuck", options->stuck,
                       "Only entities with pending work or a step of this age, such as 5m");
  auto* unfinished =
      list->add_flag("--unfinished", options->unfinished, "Only unfinished flows")->excludes(stuck);
  auto* step = list->add_option("--step", options->step, "Only flows that are at this step")
                   ->excludes(stuck, unfinished);
  list->add_option("--needs-step", options->needed_step,
                   "Only flows that could not continue without this step in the plan")
      ->excludes(stuck, unfinished, step);
  auto* inspect =
      parser.add_action(command, "inspect", "Show the state, steps and pending work of an entity");
  parser.add_words(inspect, options->words, "[SERVICE] ENTITY KEY", 2, 3);
  for (auto* each : {list, inspect}) each->add_flag("--json", options->json, "Print JSON");

  auto* fail = parser.add_action(command, "fail",
                                 "Fail the running step of an entity, and end its open requests");
  parser.add_words(fail, options->words, "[SERVICE] ENTITY KEY", 2, 3);
  fail->add_option("--reason", options->reason, "The reason, which the flow and its client see")
      ->required();
  fail->add_flag("--abandon", options->abandon,
                 "Give up a final step, or the undo that the flow waits for");
  fail->footer(
      "The undos run in the background. Without --abandon, a child flow refuses once its final "
      "step has started. Each use of --abandon can give up further steps, also in each child "
      "flow. "
      "Giving up a final step also gives up all earlier steps. `dead-letters` lists the "
      "abandoned "
      "flows.");

  auto* send =
      parser.add_action(command, "send", "Send a message to one, some or all entities of a type");
  parser.add_words(send, options->words, "[SERVICE] ENTITY MESSAGE [JSON]", 2, 4);
  auto* key =
      send->add_option("--key", options->key, "To this entity, even if it does not exist yet");
  auto* prefix = send->add_option("--prefix", options->prefix,
                                  "To the existing entities whose keys have this prefix");
  auto* all = send->add_flag("--all")->description("To all existing entities");
  parser.require(send, "select the receivers with exactly one of --key, --prefix and --all",
                 [key, prefix, all] { return key->count() + prefix->count() + all->count() == 1; });
  send->add_option("--rate", options->rate, "Messages per second")
      ->check(CLI::Range(1, 1'000'000))
      ->capture_default_str()
      ->excludes(key);
  send->add_option("--id", options->id,
                   "A repeated command with the same id and receivers sends nothing again");
  send->footer("The cluster continues after a failover, and after the command has ended.");
  parser.add_action(command, "cancel", "End a broadcast of `entities send`")
      ->add_option("ID", options->id, "The id of the broadcast")
      ->required();
  set_operator_action(context, command, [options](const operator_client& client) {
    if (options->action == "list") return list_keys(client, *options);
    if (options->action == "inspect") return inspect_key(client, *options);
    if (options->action == "fail") return fail_entity(client, *options);
    if (options->action == "send") return send_message(client, *options);
    if (client.send("POST", "broadcasts/" + options->id + "/cancel")["existed"] == false)
      throw command_failure{"there is no broadcast " + options->id};
    print_line("cancelled; the messages that were sent are still delivered");
  });
}

}  // namespace understudy
