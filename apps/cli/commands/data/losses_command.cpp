#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/data/loss_list.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/message.h>
#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

std::string format_time(std::int64_t wall_ms) {
  const auto seconds = static_cast<std::time_t>(wall_ms / 1000);
  return fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(seconds));
}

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
    print_line("{}  {}  {}  {}  epoch {} entry {}  from {} at {}{}  {}  keys {}  ({})",
               format_time(lost.lost_at_ms), group_name(lost.service, lost.partition),
               to_string(lost.kind), to_string(entry.state), lost.key.epoch.value,
               lost.key.index.value, lost.origin_node, lost.node, entry.is_copy() ? " (copy)" : "",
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

}  // namespace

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

}  // namespace understudy
