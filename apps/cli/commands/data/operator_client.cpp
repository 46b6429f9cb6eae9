#include "apps/cli/commands/data/operator_client.hpp"

#include "actors/node/entity_setup.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/table.hpp"

#include <fmt/chrono.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <thread>

namespace understudy {

nlohmann::json operator_client::send(const char* method, const std::string& path,
                                     query_parameters query, std::string body) const {
  std::erase_if(query, [](const auto& each) { return each.second.empty(); });  // Absent options.
  const http_request request{method, "/api/v1/" + path, std::move(body), std::move(query)};
  const auto deadline = std::chrono::steady_clock::now() + config.timing.request_timeout;
  for (int attempt = 1;; ++attempt) {
    auto response =
        call_first_reachable(config, admin_nodes(config), request, 2 * call_timeout(config));
    if (response && response->status == 200) return nlohmann::json::parse(response->body);
    const bool is_final = response && response->status < 500;
    if (is_final || attempt == 3 || std::chrono::steady_clock::now() >= deadline)
      throw command_failure{response ? explanation_in(*response) : response.error().text,
                            is_final && response->status != 401 && response->status != 403
                                ? exit_usage
                                : exit_failed};
    std::this_thread::sleep_for(std::chrono::milliseconds{500});
  }
}

void operator_client::for_each_page(const char* method, const std::string& path,
                                    const query_parameters& query,
                                    const std::function<bool(const nlohmann::json&)>& f) const {
  for (std::string cursor;;) {
    auto with_cursor = query;
    with_cursor.insert({{"cursor", cursor}, {"limit", "1000"}});
    const auto page = send(method, path, with_cursor);
    cursor = field(page, "cursor");
    if (!f(page) || cursor.empty()) return;
  }
}

std::string operator_client::take_receiver(std::vector<std::string>& words, std::size_t min,
                                           std::size_t max, const std::string& usage) const {
  if (words.empty()) throw command_failure{"name an entity type; see --help"};
  std::set<std::pair<std::string, std::string>> all;
  for (const auto& service : application.services)
    for (const auto& each : service.receivers()) {
      all.emplace(service.name(), each.name);
      for (const auto* actor : actors_addressed_by(each, application))
        all.emplace(service.name(), actor->name);
    }
  const auto names = [&](const std::string& word) {
    return std::ranges::count(all, word, [](auto& each) { return each.second; });
  };
  if (names(words[0]) == 0 && (words.size() == 1 || !all.contains({words[0], words[1]}))) {
    const auto summary = send("GET", "pending");
    for (const auto* list : {"types", "rules"})
      for (const auto& each : summary[list])
        all.emplace(field(each, "service"), field(each, "receiver"));
  }
  const bool has_service = words.size() > 1 && all.contains({words[0], words[1]}) &&
                           (words.size() > max + 1 || names(words[0]) == 0);
  std::vector<std::string> choices;
  std::vector<std::string> found;
  for (const auto& [service, receiver] : all) {
    choices.push_back(receiver);
    if (has_service ? service == words[0] && receiver == words[1] : receiver == words[0])
      found.push_back(fmt::format("{}/{}", service, receiver));
  }
  if (found.empty())
    throw command_failure{fmt::format("there is no entity type or effect {}; choose one of: {}",
                                      words[0], fmt::join(choices, ", "))};
  if (found.size() > 1)
    throw command_failure{"several services have " + words[0] + "; name the service before it"};
  words.erase(words.begin(), words.begin() + (has_service ? 2 : 1));
  if (words.size() < min || words.size() > max) throw command_failure{"usage: " + usage};
  return found.front();
}

void set_operator_action(const cli_context& context, CLI::App* command,
                         const std::function<void(const operator_client&)>& action) {
  set_cluster_action(context, command, [&context, action](const discovered_cluster& found) {
    try {
      action({context.application, found.config});
      return exit_ok;
    } catch (const command_failure& e) {
      return report_failure(e.what(), e.code);
    }
  });
}

std::string field(const nlohmann::json& object, const char* name) {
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

void print_work(const nlohmann::json& items, std::int64_t now_ms) {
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
      details.emplace_back(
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

}  // namespace understudy
