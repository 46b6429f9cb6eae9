// The subcommand `pending`: lists, parks and retries pending messages, timers and effects.

#include "actors/admin/status/key_option.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/data/operator_client.hpp"
#include "apps/cli/commands/table.hpp"

namespace understudy {

namespace {

struct pending_options {
  std::string action = "list";
  std::vector<std::string> words;  ///< [SERVICE] RECEIVER [TYPE]
  std::string key;
  bool discard = false;
  bool all_types = false;
  bool all_keys = false;
  bool json = false;
};

void print_summary(const nlohmann::json& summary) {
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

void list_work(const operator_client& client, const std::string& path,
               const query_parameters& query, bool as_json) {
  nlohmann::json all{{"pending", nlohmann::json::array()}};
  client.for_each_page("GET", path, query, [&](const nlohmann::json& page) {
    all["pending"].insert(all["pending"].end(), page["pending"].begin(), page["pending"].end());
    all["time_ms"] = page["time_ms"];
    all["has_more"] = page.contains("cursor");
    return all["pending"].size() < 1000;
  });
  if (as_json) return print_document(all.dump());
  if (all["pending"].empty())
    print_line("no such work is pending");
  else
    print_work(all["pending"], all["time_ms"]);
  if (all["has_more"] == true) print_line("more work may follow; select it by TYPE or --key");
}

void retry_effects(const operator_client& client, const std::string& path,
                   const query_parameters& query) {
  std::size_t count = 0;
  client.for_each_page("POST", path + "/retry", query, [&](const nlohmann::json& page) {
    count += page["pending"].size();
    return true;
  });
  if (count == 0)
    print_line("no such effect waits for a retry; `pending list` shows the pending work");
  else
    print_line("the next attempt of {} {} is due now", count, count == 1 ? "effect" : "effects");
}

void run_pending_action(const operator_client& client, pending_options& options) {
  if (options.action == "list" && options.words.empty()) {
    const auto summary = client.send("GET", "pending");
    if (options.json) return print_document(summary.dump());
    return print_summary(summary);
  }
  const auto path =
      "pending/" +
      client.take_receiver(options.words, 0, 1, "pending " + options.action + " RECEIVER [TYPE]");
  query_parameters query{{"type", options.words.empty() ? "" : options.words[0]},
                         {"key", options.key}};
  if (options.action == "list") return list_work(client, path, query, options.json);
  if (options.action == "retry") return retry_effects(client, path, query);
  if (options.words.empty() != options.all_types)
    throw command_failure{"select the work with exactly one of TYPE and --all-types"};
  if (options.all_types) query.emplace("all_types", "true");
  if (options.all_keys) query.emplace("all_keys", "true");
  if (options.discard) query.emplace("discard", "true");
  if (client.send("POST", path + "/" + options.action, query).value("existed", true) == false)
    throw command_failure{"there is no such rule; `pending list` shows the rules"};
  if (options.action == "unpark")
    return print_line(
        "unparked: new work runs again; `dead-letters` lists any parked work that can be "
        "replayed");
  print_line(
      "parked until `pending unpark`: matching work ends now, or a timer when it is due; a "
      "waiting sender gets an answer, and other work {}",
      options.discard ? "IS DISCARDED" : "becomes a dead letter");
}

}  // namespace

void define_pending_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<pending_options>();
  auto* command = parser.add_command_with_actions(
      "pending", "List, park or retry pending messages, timers and effects", options->action);
  auto* list = parser.add_action(command, "list",
                                 "List the work of a receiver, or the totals and the rules");
  list->add_flag("--json", options->json, "Print JSON, including the messages");
  auto* park = parser.add_action(command, "park", "End the matching work, until `pending unpark`");
  park->add_flag("--discard", options->discard, "Leave no dead letters");
  park->footer("Parked work becomes a dead letter, or a failed answer if its sender awaits one.");
  auto* unpark = parser.add_action(command, "unpark", "Remove a rule of `pending park`");
  auto* retry =
      parser.add_action(command, "retry", "Make the next attempt of failed effects due now");
  for (auto* each : {list, park, unpark, retry}) {
    parser.add_words(
        each, options->words,
        each == retry ? "[SERVICE] EFFECT [TYPE]"
                      : "[SERVICE] RECEIVER [TYPE], where RECEIVER is an entity type or an effect",
        each == list ? 0 : 1, 3);
    each->add_option("--key", options->key,
                     "Only work for this entity, or the effects that it has sent")
        ->needs("WORDS");
  }
  for (auto* each : {park, unpark}) {
    each->add_flag("--all-types", options->all_types, "In place of TYPE: work of any type");
    auto* all_keys = each->add_flag("--all-keys", options->all_keys, "Work for any entity");
    parser.require(each, "select the entities with exactly one of --key and --all-keys",
                   [key = each->get_option("--key"), all_keys] {
                     return key->count() + all_keys->count() == 1;
                   });
  }
  set_operator_action(context, command, [options](const operator_client& client) {
    run_pending_action(client, *options);
  });
}

}  // namespace understudy
