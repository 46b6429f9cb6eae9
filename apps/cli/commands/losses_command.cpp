#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/loss_list.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/json/json.hpp"

#include <capnp/message.h>
#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <utility>

namespace understudy {

namespace {

std::string format_time(std::int64_t wall_ms) {
  const auto seconds = static_cast<std::time_t>(wall_ms / 1000);
  return fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(seconds));
}

std::string json_of(const listed_loss& entry) {
  capnp::MallocMessageBuilder arena;
  auto encoded = arena.initRoot<message::Loss>();
  fill(encoded, entry.record);
  encoded.disownBody();
  const auto body = decode_request(entry).json;
  std::string keys;
  for (const auto& key : entry.display_keys)
    keys.append(keys.empty() ? "" : ",").append(to_json(key));
  return fmt::format(
      "{{\"state\":{},\"copy\":{},\"request\":{{\"type\":{},\"body\":{}}},\"keys\":[{}],\"loss\":{}"
      "}}",
      to_json(to_string(entry.state)), entry.is_copy(), to_json(decode_request(entry).name),
      body.empty() ? "null" : body, keys,
      to_json(capnp::DynamicStruct::Reader{encoded.asReader()}));
}

void print_json(const loss_list& list) {
  fmt::print("{{\"losses\":[");
  for (std::size_t i = 0; i < list.losses.size(); ++i)
    fmt::print("{}{}", i == 0 ? "\n" : ",\n", json_of(list.losses[i]));
  fmt::print("],\"write_conflicts\":[");
  bool first = true;
  for (const auto& [service, conflicts] : list.write_conflicts)
    for (const auto& each : conflicts.records)
      fmt::print("{}{{\"service\":{},\"key\":{},\"conflicts\":{},\"unresolved\":{}}}",
                 std::exchange(first, false) ? "\n" : ",\n", to_json(service), to_json(each.key),
                 each.conflicts, each.unresolved);
  fmt::print("],\"dropped\":{},\"unreadable_bytes\":{}}}\n", list.dropped, list.unreadable_bytes);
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
  fmt::print(
      "{} acknowledged and lost, {} unacknowledged and lost, {} dropped by the journal size "
      "limit\n",
      acknowledged, unacknowledged, list.dropped);
  if (uncertain > 0)
    fmt::print(
        "{} acknowledged and uncertain: lost, or executed again meanwhile; --replay submits them "
        "with --uncertain only\n",
        uncertain);
  for (const auto& each : list.write_conflicts) print_conflicts(each);
  if (list.unreadable_bytes > 0)
    fmt::print("{} bytes cannot be read: damaged, or left by a crash\n", list.unreadable_bytes);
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
