// The subcommands `entities` and `pending`, which are clients of
// actors/admin/http/operator_api.hpp.

#include "actors/admin/status/key_option.hpp"
#include "actors/node/entity_setup.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"

#include <fmt/chrono.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include <algorithm>
#include <charconv>
#include <functional>
#include <random>
#include <set>
#include <thread>

namespace understudy {

namespace {

/// The options of `entities` and `pending`.
struct entities_options {
  std::string action = {};
  std::vector<std::string> words = {};  ///< [SERVICE] RECEIVER, and the further arguments.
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
  bool discard = false;
  bool all_types = false;
  bool all_keys = false;
  bool json = false;
};

using nlohmann::json;
using query_parameters = std::multimap<std::string, std::string>;

/// Ends the command with `code`, after printing the text.
struct command_failure : std::runtime_error {
  explicit command_failure(const std::string& text, int exit_code = exit_usage)
      : std::runtime_error(text), code(exit_code) {}
  int code;
};

/// Returns the member `name` of `object` as text, or an empty string if there is none.
std::string field(const json& object, const char* name) {
  const auto found = object.find(name);
  return found == object.end() ? ""
         : found->is_string()  ? found->get<std::string>()
                               : found->dump();
}

std::string span_text(std::int64_t ms) {
  const auto seconds = std::max<std::int64_t>(ms, 0) / 1000;
  return seconds < 120    ? fmt::format("{} s", seconds)
         : seconds < 7200 ? fmt::format("{} min", seconds / 60)
                          : fmt::format("{} h", seconds / 3600);
}

std::string time_text(std::int64_t ms) {
  return fmt::format("{:%FT%T}.{:03}Z", fmt::gmtime(std::time_t{ms / 1000}), ms % 1000);
}

std::uint64_t parse_seconds(const std::string& text) {
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const std::map<std::string, std::uint64_t> units{{"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86400}};
  if (error != std::errc{} || !units.contains(end))
    throw command_failure{"--stuck: write a time such as 30s, 5m, 2h or 1d"};
  return number * units.at(end);
}

void print_work(const json& items, std::int64_t now_ms) {
  text_table rows{{"KIND", "TYPE", "FROM", "TO", "AGE", "ID", "DETAILS"}};
  for (const auto& each : items) {
    std::vector<std::string> details;
    if (each.contains("name")) details.push_back("named " + field(each, "name"));
    const std::int64_t due = each["due_ms"];
    if (due != 0)
      details.push_back(due < now_ms ? "overdue by " + span_text(now_ms - due)
                                     : "due in " + span_text(due - now_ms));
    if (each["attempts"] != 0)
      details.push_back(field(each, "attempts") +
                        (each["attempts"] == 1 ? " failed attempt" : " failed attempts"));
    if (each.contains("failure")) details.push_back("last error: " + field(each, "failure"));
    if (const std::int64_t next = each["next_attempt_ms"]; due != 0 && next >= due)
      details.push_back(
          "ends when it is due, unless `pending retry` brings the next attempt forward");
    else if (next != 0)
      details.push_back(next > now_ms ? "next attempt in " + span_text(next - now_ms) + ", at " +
                                            time_text(next)
                                      : "next attempt due since " + time_text(next));
    if (each.contains("waits_for")) details.push_back(field(each, "waits_for"));
    rows.push_back({field(each, "kind"), field(each, "type"), field(each, "from"),
                    field(each, "to"), span_text(now_ms - each["created_ms"].get<std::int64_t>()),
                    field(each, "id"), fmt::format("{}", fmt::join(details, "; "))});
  }
  print(rows);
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

void print_summary(const json& summary) {
  text_table rows{{"RECEIVER", "TYPE", "KIND", "COUNT", "OLDEST", ""}};
  for (const auto& each : summary["types"])
    rows.push_back({field(each, "receiver"), field(each, "type"), field(each, "kind"),
                    field(each, "count"), span_text(each["oldest_ms"]),
                    each["unknown"] == true ? "this program has no handler" : ""});
  if (rows.size() > 1)
    print(rows);
  else
    print_line("no work is pending");
  for (const auto& rule : summary["rules"])
    print_line("parked: {} {}{}{}{}", field(rule, "receiver"),
               field(rule, "type").empty() ? "(all types)" : field(rule, "type"),
               key_option(field(rule, "key")), rule["discards"] == true ? " --discard" : "",
               rule["partial"] == true ? " (only in some partitions; repeat park or unpark)" : "");
  for (const auto& each : summary["broadcasts"])
    print_line("broadcast {}: {} to {}, {} sent, finished in {} of {} partitions",
               field(each, "id"), field(each, "type"), field(each, "entity"), field(each, "sent"),
               field(each, "finished"), field(each, "partitions"));
  if (summary.contains("incomplete")) print_line("{}", field(summary, "incomplete"));
}

class entities_client {
 public:
  entities_client(const app& application, const cluster_config& config, entities_options options)
      : application_(application),
        config_(config),
        options_(std::move(options)),
        words_(options_.words) {}

  void run_entities() {
    if (options_.action == "cancel") {
      if (send("POST", "broadcasts/" + options_.id + "/cancel")["existed"] == false)
        throw command_failure{"there is no broadcast " + options_.id};
      return print_line("cancelled; the messages that were sent are still delivered");
    }
    if (options_.action == "fail") return fail_entity(take_receiver(1));
    const auto path = take_receiver(options_.action == "list"      ? 0
                                    : options_.action == "inspect" ? 1
                                                                   : 2);
    if (options_.action == "list") return list_keys(path);
    if (options_.action == "send") return send_message(path);
    expect_words(1, 1, "entities inspect ENTITY KEY");
    const auto report = send("GET", "entities/" + path, {{"key", words_[0]}});
    if (options_.json)
      print_json(report);
    else
      print_entity(report);
  }

  void run_pending() {
    if (options_.action == "list" && words_.empty()) {
      const auto summary = send("GET", "pending");
      if (options_.json)
        print_json(summary);
      else
        print_summary(summary);
      return;
    }
    const auto path = "pending/" + take_receiver(1);
    expect_words(0, 1, "pending " + options_.action + " RECEIVER [TYPE]");
    query_parameters query{{"type", words_.empty() ? "" : words_[0]}, {"key", options_.key}};
    if (options_.action == "list") return list_pending(path, query);
    if (options_.action == "retry") return retry_effects(path, query);
    if (words_.empty() != options_.all_types)
      throw command_failure{"select the work with exactly one of TYPE and --all-types"};
    if (options_.all_types) query.emplace("all_types", "true");
    if (options_.all_keys) query.emplace("all_keys", "true");
    if (options_.discard) query.emplace("discard", "true");
    if (send("POST", path + "/" + options_.action, query).value("existed", true) == false)
      throw command_failure{"there is no such rule; `pending list` shows the rules"};
    if (options_.action == "unpark")
      return print_line(
          "unparked: new work runs again; `dead-letters` lists any parked work that can be "
          "replayed");
    print_line(
        "parked until `pending unpark`: matching work ends now, or a timer when it is due; a "
        "waiting sender gets an answer, and other work {}",
        options_.discard ? "IS DISCARDED" : "becomes a dead letter");
  }

 private:
  /// Sends a request that is safe to repeat, so a failover only delays the command. A node waits
  /// for a leader by itself, so a request that has used up the request timeout is not repeated.
  json send(const char* method, const std::string& path, query_parameters query = {},
            std::string body = {}) const {
    std::erase_if(query, [](const auto& each) { return each.second.empty(); });  // Absent options.
    const http_request request{method, "/api/v1/" + path, std::move(body), std::move(query)};
    const auto deadline = std::chrono::steady_clock::now() + config_.timing.request_timeout;
    for (int attempt = 1;; ++attempt) {
      auto response =
          call_first_reachable(config_, admin_nodes(config_), request, 2 * call_timeout(config_));
      if (response && response->status == 200) return json::parse(response->body);
      const bool is_final = response && response->status < 500;
      if (is_final || attempt == 3 || std::chrono::steady_clock::now() >= deadline)
        throw command_failure{response ? explanation_in(*response) : response.error().text,
                              is_final && response->status != 401 && response->status != 403
                                  ? exit_usage
                                  : exit_failed};
      std::this_thread::sleep_for(std::chrono::milliseconds{500});
    }
  }

  static void print_json(const json& document) { print_document(document.dump()); }

  void expect_words(std::size_t min, std::size_t max, const std::string& usage) const {
    if (words_.size() < min || words_.size() > max) throw command_failure{"usage: " + usage};
  }

  /// Removes `[SERVICE] RECEIVER` from the words, and returns SERVICE/RECEIVER. Up to `further`
  /// words may follow. A receiver that the program lacks counts if it has pending work or a rule.
  std::string take_receiver(std::size_t further) {
    if (words_.empty()) throw command_failure{"name an entity type; see --help"};
    std::set<std::pair<std::string, std::string>> all;
    for (const auto& service : application_.services)
      for (const auto& each : service.receivers()) {
        all.emplace(service.name(), each.name);
        for (const auto* actor : actors_addressed_by(each, application_))
          all.emplace(service.name(), actor->name);
      }
    const auto names = [&](const std::string& word) {
      return std::ranges::count(all, word, [](auto& each) { return each.second; });
    };
    if (names(words_[0]) == 0 && (words_.size() == 1 || !all.contains({words_[0], words_[1]}))) {
      const auto summary = send("GET", "pending");
      for (const auto* list : {"types", "rules"})
        for (const auto& each : summary[list])
          all.emplace(field(each, "service"), field(each, "receiver"));
    }
    const bool has_service = words_.size() > 1 && all.contains({words_[0], words_[1]}) &&
                             (words_.size() > further + 1 || names(words_[0]) == 0);
    std::vector<std::string> choices;
    std::vector<std::string> found;
    for (const auto& [service, receiver] : all) {
      choices.push_back(receiver);
      if (has_service ? service == words_[0] && receiver == words_[1] : receiver == words_[0])
        found.push_back(service + "/" + receiver);
    }
    if (found.empty())
      throw command_failure{fmt::format("there is no entity type or effect {}; choose one of: {}",
                                        words_[0], fmt::join(choices, ", "))};
    if (found.size() > 1)
      throw command_failure{"several services have " + words_[0] + "; name the service before it"};
    words_.erase(words_.begin(), words_.begin() + (has_service ? 2 : 1));
    return found.front();
  }

  /// Calls `f(page)` for each page, until `f` returns false.
  template <class F>
  void for_each_page(const std::string& path, const query_parameters& query, F f,
                     const char* method = "GET") const {
    for (std::string cursor;;) {
      auto with_cursor = query;
      with_cursor.insert({{"cursor", cursor}, {"limit", "1000"}});
      const auto page = send(method, path, with_cursor);
      if (!f(page) || (cursor = field(page, "cursor")).empty()) return;
    }
  }

  void list_keys(const std::string& path) const {
    expect_words(0, 0,
                 "entities list ENTITY [--prefix P] [--stuck 5m | --unfinished | --step NAME]");
    const bool only_stuck = !options_.stuck.empty();
    const auto& step = options_.step.empty() ? options_.needed_step : options_.step;
    const bool is_search = only_stuck || options_.unfinished || !step.empty();
    query_parameters query{
        {"prefix", options_.prefix}, {"step", options_.step}, {"needs_step", options_.needed_step}};
    if (options_.unfinished) query.emplace("unfinished", "true");
    if (only_stuck) query.emplace("stuck_seconds", std::to_string(parse_seconds(options_.stuck)));
    std::set<std::string> printed;  // An entity can have stuck work on several pages.
    for_each_page((is_search ? "entities/" : "services/") + path, query, [&](const json& page) {
      for (const auto& key : page["keys"]) {
        const auto text = key.get<std::string>();
        if (is_search) {
          const bool is_new = printed.insert(text).second;
          if (!is_new) continue;
        }
        if (options_.json)
          print_json(key);
        else
          print_line("{}", text);
      }
      return true;
    });
    // A misspelled name must not suggest that the step can be removed.
    if (printed.empty() && !step.empty() && !has_step(path, step))
      print_line(stderr, "warning: {} has no step {} in this program", path, step);
  }

  bool has_step(const std::string& path, const std::string& name) const {
    for (const auto& service : application_.services)
      for (const auto& entity : service.receivers())
        for (const auto& step : entity.steps)
          if (service.name() + "/" + entity.name == path &&
              (step.name == name || step.stored_name == name))
            return true;
    return false;
  }

  /// Does not use send(), because a repeated request with --abandon would give up a further step.
  void fail_entity(const std::string& path) const {
    expect_words(1, 1, "entities fail ENTITY KEY --reason TEXT [--abandon]");
    http_request request{"POST",
                         "/api/v1/entities/" + path + "/fail",
                         "",
                         {{"key", words_[0]}, {"reason", options_.reason}}};
    if (options_.abandon) request.query.emplace("abandon", "true");
    // call_first_reachable() would try the next node after the timeout page of a proxy.
    const auto nodes = admin_nodes(config_);
    std::string error;
    const auto alive = std::ranges::find_if(nodes, [&](const node_config* node) {
      auto probe = call_node(config_, *node, {"GET", "/healthz", ""}, call_timeout(config_));
      if (probe && probe->status == 200) return true;
      if (error.empty()) error = ": " + (probe ? explanation_in(*probe) : probe.error().text);
      return false;
    });
    if (alive == nodes.end()) throw command_failure{"no node responds" + error, exit_failed};
    auto response = call_node(config_, **alive, request, 2 * call_timeout(config_));
    if (response && response->status == 200)
      return print_line(
          "accepted: any undos run in the background{}; `entities inspect` shows the outcome",
          options_.abandon ? ""
                           : ", unless a child flow refuses because its final step has started, in "
                             "which case this flow may still succeed");
    auto text = response ? explanation_in(*response) : response.error().text;
    if (!response || response->status == 504)
      text += "; the outcome is unknown, so run `entities inspect` before you repeat the command";
    throw command_failure{text, exit_failed};
  }

  void list_pending(const std::string& path, const query_parameters& query) const {
    json all{{"pending", json::array()}};
    for_each_page(path, query, [&](const json& page) {
      all["pending"].insert(all["pending"].end(), page["pending"].begin(), page["pending"].end());
      all["time_ms"] = page["time_ms"];
      all["has_more"] = page.contains("cursor");
      return all["pending"].size() < 1000;
    });
    if (options_.json) return print_json(all);
    if (all["pending"].empty())
      print_line("no such work is pending");
    else
      print_work(all["pending"], all["time_ms"]);
    if (all["has_more"] == true) print_line("more work may follow; select it by TYPE or --key");
  }

  void retry_effects(const std::string& path, const query_parameters& query) const {
    std::size_t count = 0;
    const auto add = [&](const json& page) {
      count += page["pending"].size();
      return true;
    };
    for_each_page(path + "/retry", query, add, "POST");
    if (count == 0)
      print_line("no such effect waits for a retry; `pending list` shows the pending work");
    else
      print_line("the next attempt of {} {} is due now", count, count == 1 ? "effect" : "effects");
  }

  void send_message(const std::string& path) const {
    expect_words(1, 2, "entities send ENTITY MESSAGE [JSON] --key KEY | --prefix P | --all");
    const auto id =
        options_.id.empty() ? fmt::format("{:08x}", std::random_device{}()) : options_.id;
    const bool is_broadcast = options_.key.empty();
    query_parameters query{{"id", id}, {"key", options_.key}, {"prefix", options_.prefix}};
    if (is_broadcast) query.emplace("rate", std::to_string(options_.rate));
    if (is_broadcast && options_.prefix.empty()) query.emplace("all", "true");
    if (is_broadcast)
      print_line(
          "broadcast {0}: repeat this command with --id {0} to follow it, or run "
          "`entities cancel {0}`",
          id);
    else
      print_line("message {0}: if this command fails, repeat it with --id {0}", id);
    std::fflush(stdout);
    send("POST", "entities/" + path + "/" + words_[0], query, words_.size() > 1 ? words_[1] : "");
    const auto count = is_broadcast ? await_broadcast(id) : "1";
    await_delivery(path.substr(path.find('/') + 1), words_[0]);
    if (is_discarded(path.substr(path.find('/') + 1), words_[0]))
      throw command_failure{count +
                                " sent, but a rule of `pending park --discard` drops such "
                                "messages; see `pending list`",
                            exit_failed};
    print_line("delivered to {} {}; `dead-letters` lists the messages that have failed", count,
               count == "1" ? "entity" : "entities");
  }

  /// Returns true if a rule discards the message `type` for any of the selected entities.
  bool is_discarded(const std::string& entity, const std::string& type) const {
    const auto rules = send("GET", "pending")["rules"];
    return std::any_of(rules.begin(), rules.end(), [&](const json& rule) {
      const auto key = field(rule, "key");
      return rule["discards"] == true && rule["receiver"] == entity &&
             (field(rule, "type").empty() || rule["type"] == type) &&
             (key.empty() ||
              (options_.key.empty() ? key.starts_with(options_.prefix) : key == options_.key));
    });
  }

  /// Calls `is_done` with each complete summary of the pending work, until it returns true.
  void poll_summary(const std::function<bool(const json&)>& is_done) const {
    for (;; std::this_thread::sleep_for(std::chrono::milliseconds{250})) {
      std::fflush(stdout);
      if (const auto summary = send("GET", "pending");
          !summary.contains("incomplete") && is_done(summary))
        return;
    }
  }

  /// Waits until the broadcast has sent all its messages, and returns their number.
  std::string await_broadcast(const std::string& id) const {
    std::string sent;
    unsigned round = 0;
    poll_summary([&](const json& summary) {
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
  void await_delivery(const std::string& entity, const std::string& type) const {
    const auto start = std::chrono::steady_clock::now();
    auto asked_at = start;  // At most the time of the summary.
    poll_summary([&](const json& summary) {
      const auto age = std::exchange(asked_at, std::chrono::steady_clock::now()) - start;
      return std::none_of(summary["types"].begin(), summary["types"].end(), [&](const json& each) {
        return each["kind"] == "message" && each["receiver"] == entity && each["type"] == type &&
               std::chrono::milliseconds{each["oldest_ms"].get<std::int64_t>()} >= age;
      });
    });
  }

  const app& application_;
  const cluster_config& config_;
  const entities_options options_;
  std::vector<std::string> words_;  ///< The words that take_receiver() has left.
};

/// Calls `action` on a client for the cluster of `target`, and returns the exit code.
int run_entities_client(const cluster_target& target, const app& application,
                        const entities_options& options, void (entities_client::*action)()) {
  return target.with_cluster([&](const discovered_cluster& found) {
    try {
      entities_client client{application, found.config, options};
      std::invoke(action, client);
      return exit_ok;
    } catch (const command_failure& e) {
      return report_failure(e.what(), e.code);
    }
  });
}

class entities_command final : public cli_command {
 public:
  using cli_command::cli_command;

  CLI::App* add_to(command_parser& parser) override {
    auto* command = parser.add_command_with_actions(
        "entities", "List, inspect or fail entities, or send them a message", options_.action);
    auto* list = parser.add_action(command, "list", "List the keys of an entity type");
    parser.add_words(list, options_.words, "[SERVICE] ENTITY", 1, 2);
    list->add_option("--prefix", options_.prefix, "Only the keys with this prefix");
    auto* stuck =
        list->add_option("--stuck", options_.stuck,
                         "Only entities with pending work or a step of this age, such as 5m");
    auto* unfinished = list->add_flag("--unfinished", options_.unfinished, "Only unfinished flows")
                           ->excludes(stuck);
    auto* step = list->add_option("--step", options_.step, "Only flows that are at this step")
                     ->excludes(stuck, unfinished);
    list->add_option("--needs-step", options_.needed_step,
                     "Only flows that could not continue without this step in the plan")
        ->excludes(stuck, unfinished, step);
    auto* inspect = parser.add_action(command, "inspect",
                                      "Show the state, steps and pending work of an entity");
    parser.add_words(inspect, options_.words, "[SERVICE] ENTITY KEY", 2, 3);
    for (auto* each : {list, inspect}) each->add_flag("--json", options_.json, "Print JSON");

    auto* fail = parser.add_action(command, "fail",
                                   "Fail the running step of an entity, and end its open requests");
    parser.add_words(fail, options_.words, "[SERVICE] ENTITY KEY", 2, 3);
    fail->add_option("--reason", options_.reason, "The reason, which the flow and its client see")
        ->required();
    fail->add_flag("--abandon", options_.abandon,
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
    parser.add_words(send, options_.words, "[SERVICE] ENTITY MESSAGE [JSON]", 2, 4);
    auto* key =
        send->add_option("--key", options_.key, "To this entity, even if it does not exist yet");
    auto* prefix = send->add_option("--prefix", options_.prefix,
                                    "To the existing entities whose keys have this prefix");
    auto* all = send->add_flag("--all")->description("To all existing entities");
    parser.require(
        send, "select the receivers with exactly one of --key, --prefix and --all",
        [key, prefix, all] { return key->count() + prefix->count() + all->count() == 1; });
    send->add_option("--rate", options_.rate, "Messages per second")
        ->check(CLI::Range(1, 1'000'000))
        ->capture_default_str()
        ->excludes(key);
    send->add_option("--id", options_.id,
                     "A repeated command with the same id and receivers sends nothing again");
    send->footer("The cluster continues after a failover, and after the command has ended.");
    parser.add_action(command, "cancel", "End a broadcast of `entities send`")
        ->add_option("ID", options_.id, "The id of the broadcast")
        ->required();
    target_.add_option_to(command);
    return command;
  }

  int run() override {
    return run_entities_client(target_, context().application, options_,
                               &entities_client::run_entities);
  }

 private:
  entities_options options_;
  cluster_target target_{context()};
};

class pending_work_command final : public cli_command {
 public:
  using cli_command::cli_command;

  CLI::App* add_to(command_parser& parser) override {
    auto* command = parser.add_command_with_actions(
        "pending", "List, park or retry pending messages, timers and effects", options_.action);
    auto* list = parser.add_action(command, "list",
                                   "List the work of a receiver, or the totals and the rules");
    list->add_flag("--json", options_.json, "Print JSON, including the messages");
    auto* park =
        parser.add_action(command, "park", "End the matching work, until `pending unpark`");
    park->add_flag("--discard", options_.discard, "Leave no dead letters");
    park->footer("Parked work becomes a dead letter, or a failed answer if its sender awaits one.");
    auto* unpark = parser.add_action(command, "unpark", "Remove a rule of `pending park`");
    auto* retry =
        parser.add_action(command, "retry", "Make the next attempt of failed effects due now");
    for (auto* each : {list, park, unpark, retry}) {
      parser.add_words(
          each, options_.words,
          each == retry
              ? "[SERVICE] EFFECT [TYPE]"
              : "[SERVICE] RECEIVER [TYPE], where RECEIVER is an entity type or an effect",
          each == list ? 0 : 1, 3);
      each->add_option("--key", options_.key,
                       "Only work for this entity, or the effects that it has sent")
          ->needs("WORDS");
    }
    for (auto* each : {park, unpark}) {
      each->add_flag("--all-types", options_.all_types, "In place of TYPE: work of any type");
      auto* all_keys = each->add_flag("--all-keys", options_.all_keys, "Work for any entity");
      parser.require(each, "select the entities with exactly one of --key and --all-keys",
                     [key = each->get_option("--key"), all_keys] {
                       return key->count() + all_keys->count() == 1;
                     });
    }
    target_.add_option_to(command);
    return command;
  }

  int run() override {
    return run_entities_client(target_, context().application, options_,
                               &entities_client::run_pending);
  }

 private:
  entities_options options_{.action = "list"};
  cluster_target target_{context()};
};

}  // namespace

std::unique_ptr<cli_command> make_entities_command(const cli_context& context) {
  return std::make_unique<entities_command>(context);
}

std::unique_ptr<cli_command> make_pending_command(const cli_context& context) {
  return std::make_unique<pending_work_command>(context);
}

}  // namespace understudy
