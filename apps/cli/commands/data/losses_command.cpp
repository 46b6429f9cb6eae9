#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/data/loss_list.hpp"
#include "apps/cli/commands/data/replay_command.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/transport/pem.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

void write_loss(message::LossList::Entry::Builder out, const listed_loss& entry) {
  out.setState(std::string{to_string(entry.state)});
  out.setCopy(entry.is_copy());
  const auto request = decode_request(entry);
  out.getRequest().setType(request.name);
  out.getRequest().setBody(request.json.empty() ? "null" : request.json);
  write_names(entry.display_keys, out.initKeys(static_cast<unsigned>(entry.display_keys.size())));
  fill(out.initLoss(), entry.record);
  out.getLoss().disownBody();
}

void write_loss_list(message::LossList::Builder out, const loss_list& list) {
  for (unsigned i = 0; auto each : out.initLosses(static_cast<unsigned>(list.losses.size())))
    write_loss(each, list.losses[i++]);
  std::size_t count = 0;
  for (const auto& each : list.write_conflicts) count += each.list.records.size();
  auto listed = out.initWriteConflicts(static_cast<unsigned>(count));
  for (unsigned i = 0; const auto& [service, conflicts] : list.write_conflicts)
    for (const auto& each : conflicts.records) {
      auto conflict = listed[i++];
      conflict.setService(service);
      conflict.setKey(each.key);
      conflict.setConflicts(each.conflicts);
      conflict.setUnresolved(each.unresolved);
    }
  out.setDropped(list.dropped);
  out.setUnreadableBytes(list.unreadable_bytes);
}

void print_json(const loss_list& list) {
  print_document(make_json<message::LossList>([&](auto out) { write_loss_list(out, list); }));
}

void print_conflicts(const loss_list::service_conflicts& entry) {
  if (entry.list.unresolved_count > 0)
    print_line(
        "{} with unresolved conflicts in {}: the lost writes are determined once all nodes are "
        "reachable",
        entry.list.unresolved_count == 1 ? "1 record"
                                         : fmt::format("{} records", entry.list.unresolved_count),
        entry.service);
  constexpr std::size_t records_max = 10;
  std::string records;
  for (std::size_t i = 0; i < std::min(entry.list.records.size(), records_max); ++i) {
    const auto& each = entry.list.records[i];
    records += fmt::format("{}{} {} times{}", i == 0 ? "" : ", ", each.key, each.conflicts,
                           each.unresolved ? " (unresolved)" : "");
  }
  if (!records.empty()) print_line("write conflicts since this node started: {}", records);
}

void print_table(const loss_list& list) {
  std::size_t acknowledged = 0;
  std::size_t unacknowledged = 0;
  std::size_t uncertain = 0;
  for (const auto& entry : list.losses) {
    const auto& lost = entry.record;
    const auto state = to_string(entry.state) + (lost.is_partial ? " in part" : "");
    print_line("{}  {}  {}  {}  epoch {} entry {}  from {} at {}{}  {}  keys {}  ({})",
               utc_text(lost.lost_at_ms / 1000), group_name(lost.service, lost.partition),
               to_string(lost.kind), state, lost.key.epoch.value, lost.key.index.value,
               lost.origin_node, lost.node, entry.is_copy() ? " (copy)" : "",
               decode_request(entry).name, format_keys(entry), lost.reason);
    if (is_lost(entry.state))
      ++(lost.kind == loss_kind::ACKNOWLEDGED ? acknowledged : unacknowledged);
    if (entry.state == loss_state::UNCERTAIN && lost.kind == loss_kind::ACKNOWLEDGED) ++uncertain;
  }
  print_line(
      "{} acknowledged and lost, {} unacknowledged and lost, {} dropped by the journal size "
      "limit",
      acknowledged, unacknowledged, list.dropped);
  if (uncertain > 0)
    print_line(
        "{} acknowledged and uncertain: they may be lost, or may have taken effect; --replay skips "
        "them without --uncertain",
        uncertain);
  for (const auto& each : list.write_conflicts) print_conflicts(each);
  if (list.unreadable_bytes > 0)
    print_line("{} bytes cannot be read: damaged, or left by a crash", list.unreadable_bytes);
}

/// Lists the lost writes in the loss journals of the data directories. Safe to call while the nodes
/// are running.
int list_losses(const app& application, const losses_options& options) {
  loss_list list;
  for (const auto& data : options.data_directories)
    if (auto added = load_losses(list, application, data); !added)
      return report_failure(added.error().text,
                            added.error().code == errc::not_found ? exit_usage : exit_failed);
  if (options.json)
    print_json(list);
  else
    print_table(list);
  return exit_ok;
}

}  // namespace

void define_losses_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<losses_options>();
  auto* command = parser.add_command(
      "losses", "List or replay the lost writes in the loss journals of data directories");
  command->add_option("--data", options->data_directories, "A node's data directory")->required();
  command->add_flag("--json", options->json, "Print JSON, including the requests");
  auto* replay =
      command
          ->add_flag("--replay", options->replay, "Resubmit the lost writes that were acknowledged")
          ->excludes("--json");
  const auto add_replay_flag = [&](const char* name, bool& value, const char* text) {
    command->add_flag(name, value, text)->needs(replay);
  };
  add_replay_flag(
      "--copies", options->include_copies,
      "Also replay writes that another node executed (use if that node's journal is lost)");
  command
      ->add_option(
          "--entry", options->entries,
          "Replay only this entry, given as [SERVICE[/PARTITION]:]EPOCH/ENTRY from the listing")
      ->needs(replay);
  add_replay_flag("--uncertain", options->include_uncertain,
                  "Also replay requests that may already have been executed again");
  add_replay_flag("--overwrite", options->overwrite,
                  "Also replay requests whose records may have been modified after the loss");
  command->footer(
      "A replayed request is executed on the current records. With --overwrite a SET or "
      "DEL\n"
      "overwrites newer writes, and an increment is added to the current value.\n"
      "The exit code is 1 if a request was skipped or could not be replayed, otherwise 0.");
  const auto target = std::make_shared<cluster_target>(context, command);
  command->get_option("--admin")->needs("--replay");
  parser.set_handler(command, [&context, options, target] {
    if (!options->replay) return list_losses(context.application, *options);
    return target->with_cluster([&](const discovered_cluster& found) {
      return replay_losses(context.application, found.config, *options);
    });
  });
}

}  // namespace understudy
