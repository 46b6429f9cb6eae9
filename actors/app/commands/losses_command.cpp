#include "actors/app/admin/json.hpp"
#include "actors/app/commands/commands.hpp"
#include "actors/app/commands/loss_list.hpp"

#include <capnp/message.h>
#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <utility>

namespace us {

namespace {

std::string time_text(std::int64_t wall_ms) {
  const auto seconds = static_cast<std::time_t>(wall_ms / 1000);
  return fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(seconds));
}

std::string request_name(const listed_loss& from) {
  if (from.type != nullptr) return from.type->request.getShortDisplayName().cStr();
  return from.what.type == 0 ? "-" : fmt::format("@{:#x}", from.what.type);
}

std::string json_of(const listed_loss& from) {
  capnp::MallocMessageBuilder memory;
  auto shown = memory.initRoot<message::Loss>();
  fill(shown, from.what);
  shown.disownBody();
  const auto body = request_json(from);
  return fmt::format(
      "{{\"state\":{},\"copy\":{},\"request\":{{\"type\":{},\"body\":{}}},\"loss\":{}}}",
      to_json(to_string(from.state)), from.copy(), to_json(request_name(from)),
      body.empty() ? "null" : body, to_json(capnp::DynamicStruct::Reader{shown.asReader()}));
}

void print_json(const loss_list& list) {
  fmt::print("{{\"losses\":[");
  for (std::size_t i = 0; i < list.losses.size(); ++i)
    fmt::print("{}{}", i == 0 ? "\n" : ",\n", json_of(list.losses[i]));
  fmt::print("],\"written_at_once\":[");
  bool first = true;
  for (const auto& [service, conflicts] : list.written_at_once)
    for (const auto& each : conflicts.records)
      fmt::print("{}{{\"service\":{},\"key\":{},\"conflicts\":{},\"contested\":{}}}",
                 std::exchange(first, false) ? "\n" : ",\n", to_json(service),
                 to_json(printable(each.key)), each.conflicts, each.unresolved);
  fmt::print("],\"dropped\":{},\"unreadable_bytes\":{}}}\n", list.dropped, list.unreadable);
}

void print_conflicts(const loss_list::conflicts& of) {
  if (of.list.unresolved_count > 0)
    fmt::print("{} contested in {}: whose writes are lost is decided once all nodes are there\n",
               of.list.unresolved_count == 1 ? "1 record" : fmt::format("{} records", of.list.unresolved_count),
               of.service);
  constexpr std::size_t shown = 10;
  std::string records;
  for (std::size_t i = 0; i < std::min(of.list.records.size(), shown); ++i) {
    const auto& each = of.list.records[i];
    records += fmt::format("{}{} {} times{}", i == 0 ? "" : ", ", printable(each.key),
                           each.conflicts, each.unresolved ? " (contested)" : "");
  }
  if (!records.empty())
    fmt::print("written at several nodes at once, since this one was started: {}\n", records);
}

void print_table(const loss_list& list) {
  std::size_t acknowledged = 0;
  std::size_t others = 0;
  std::size_t uncertain = 0;
  for (const auto& one : list.losses) {
    const auto& what = one.what;
    fmt::print("{}  {}  {}  {}  epoch {} entry {}  from {} at {}{}  {}  keys {}  ({})\n",
               time_text(what.lost_at_ms), group_name(what.service, what.partition),
               to_string(what.kind), to_string(one.state), what.key.epoch.value,
               what.key.index.value, what.origin_node, what.node, one.copy() ? " (copy)" : "",
               request_name(one), keys_text(what), what.reason);
    if (is_lost(one.state)) ++(what.kind == loss_kind::ACKNOWLEDGED ? acknowledged : others);
    if (one.state == loss_state::UNCERTAIN && what.kind == loss_kind::ACKNOWLEDGED) ++uncertain;
  }
  fmt::print("{} acknowledged and lost, {} unacknowledged and lost, {} dropped by the bound\n",
             acknowledged, others, list.dropped);
  if (uncertain > 0)
    fmt::print(
        "{} acknowledged and uncertain: lost, or executed again meanwhile; --replay submits them "
        "with --uncertain only\n",
        uncertain);
  for (const auto& each : list.written_at_once) print_conflicts(each);
  if (list.unreadable > 0)
    fmt::print("{} bytes cannot be read: damaged, or left by a crash\n", list.unreadable);
}

}  // namespace

int list_losses(const app& application, const losses_choice& choice) {
  loss_list list;
  for (const auto& data : choice.data)
    if (auto added = add_losses(list, application, data); !added)
      return failed(added.error().text,
                    added.error().code == errc::not_found ? exit_usage : exit_failed);
  if (choice.json)
    print_json(list);
  else
    print_table(list);
  return exit_ok;
}

}  // namespace us
