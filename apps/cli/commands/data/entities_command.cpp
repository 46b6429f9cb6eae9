// The subcommands `entities` and `pending`, which are clients of
// actors/admin/http/operator_api.hpp.

#include "actors/admin/status/key_option.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"

#include <fmt/chrono.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include <algorithm>
#include <charconv>
#include <random>
#include <set>
#include <thread>

namespace understudy {

namespace {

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
  rows.size() > 1 ? print(rows) : print_line("no work is pending");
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
    options_.json ? print_json(report) : print_entity(report);
  }

  void run_pending() {
    if (options_.action == "list" && words_.empty()) {
      const auto summary = send("GET", "pending");
      return options_.json ? print_json(summary) : print_summary(summary);
    }
    const auto path = "pending/" + take_receiver(1);
    expect_words(0, 1, "pending " + options_.action + " RECEIVER [TYPE]");
    query_parameters query{{"type", words_.empty() ? "" : words_[0]}, {"key", options_.key}};
    if (options_.action == "list") return list_pending(path, query);
    if (options_.action == "retry") return retry_effects(path, query);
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
      for (const auto& each : service.receivers()) all.emplace(service.name(), each.name);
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
      for (const auto& key : page["keys"])
        if (!is_search || printed.insert(key.get<std::string>()).second)
          options_.json ? print_json(key) : print_line("{}", key.get<std::string>());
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
    all["pending"].empty() ? print_line("no such work is pending")
                           : print_work(all["pending"], all["time_ms"]);
    if (all["has_more"] == true) print_line("more work may follow; select it by TYPE or --key");
  }

  void retry_effects(const std::string& path, const query_parameters& query) const {
    std::size_t count = 0;
    const auto add = [&](const json& page) {
      count += page["pending"].size();
      return true;
    };
    for_each_page(path + "/retry", query, add, "POST");
    count == 0
        ? print_line("no such effect waits for a retry; `pending list` shows the pending work")
        : print_line("the next attempt of {} {} is due now", count,
                     count == 1 ? "effect" : "effects");
  }

  void send_message(const std::string& path) const {
    expect_words(1, 2, "entities send ENTITY MESSAGE [JSON] --key KEY | --prefix P | --all");
    const auto id =
        options_.id.empty() ? fmt::format("{:08x}", std::random_device{}()) : options_.id;
    const bool is_broadcast = options_.key.empty();
    query_parameters query{{"id", id}, {"key", options_.key}, {"prefix", options_.prefix}};
    if (is_broadcast) query.emplace("rate", std::to_string(options_.rate));
    is_broadcast ? print_line(
                       "broadcast {0}: repeat this command with --id {0} to follow it, or run "
                       "`entities cancel {0}`",
                       id)
                 : print_line("message {0}: if this command fails, repeat it with --id {0}", id);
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
      if (++round % 8 == 0) print_line("{} sent", sent);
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

}  // namespace

int run_entities_command(const app& application, const cluster_config& config,
                         const entities_options& options, bool is_pending) try {
  entities_client client{application, config, options};
  is_pending ? client.run_pending() : client.run_entities();
  return exit_ok;
} catch (const command_failure& e) {
  return report_failure(e.what(), e.code);
}

}  // namespace understudy
