#include "actors/cluster/backup/hold_rules.hpp"

#include "messages/text.hpp"

#include <algorithm>

namespace understudy::backup {

std::string describe_work(const entities::entity_host& program,
                          const std::vector<std::string>& singletons) {
  bool has_effects = false;
  bool has_sends = false;
  bool has_timers = false;
  for (const auto& owner : program.services())
    for (const auto& each : owner.definition.receivers()) {
      has_effects |= each.kind == detail::receiver_kind::effect;
      if (each.usage == nullptr) continue;
      has_sends |= !each.usage->actor_messages.empty();
      has_timers |= !each.usage->timers.empty() || !each.steps.empty();  // A step may have a limit.
    }

  std::vector<std::string> parts;
  if (has_effects) parts.emplace_back("effects");
  if (has_sends) parts.emplace_back("sends to actors");
  if (has_timers) parts.emplace_back("timers");
  for (const auto& name : singletons) parts.push_back("singleton " + name);

  std::string text;
  for (const auto& part : parts) {
    if (text.empty())
      text = "its ";
    else
      text += &part == &parts.back() ? " and " : ", ";
    text += part;
  }
  return text;
}

std::uint64_t unused_epoch(const cluster_view& view) {
  std::uint32_t recoveries = 0;
  for (const auto& [name, group] : view.placements)
    for (const auto& row : group.partitions) recoveries = std::max(recoveries, row.recoveries);
  return view.hold.epoch_min + (recoveries + 1) * epoch_jump;
}

work_hold next_hold(const cluster_view& view, message::BackupRequest::Reader request,
                    std::int64_t now_ms) {
  using step = message::BackupRequest::Step;
  auto hold = view.hold;
  ++hold.version;
  switch (request.getStep()) {
    case step::HOLD: {
      // The backup of a cluster on hold has been held for longer.
      const auto since_ms = request.getSinceMillis();
      hold.since_ms = since_ms == 0 ? now_ms : std::min(since_ms, now_ms);
      hold.work = text_of(request.getBytes());
      hold.epoch_min = std::max(hold.epoch_min, request.getEpochMin());
      break;
    }
    case step::RELEASE:
      hold.work.clear();
      hold.since_ms = 0;
      break;
    case step::STOP_SINGLETONS: hold.is_frozen = true; break;
    case step::START_SINGLETONS:
      // A copy of the frozen cluster may have run, from unused_epoch() on.
      if (hold.is_frozen) hold.epoch_min = unused_epoch(view) + epoch_jump;
      hold.is_frozen = false;
      break;
    default: break;
  }

  if (view.hold.stops_singletons() && !hold.stops_singletons())
    hold.epoch_min = std::max(hold.epoch_min, static_cast<std::uint64_t>(now_ms) * 1000);
  return hold;
}

}  // namespace understudy::backup
