#include "actors/cluster/backup/hold_rules.hpp"

#include "messages/text.hpp"

#include <algorithm>

namespace understudy::backup {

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
      hold.is_copy = true;
      hold.epoch_min = std::max(hold.epoch_min, request.getEpochMin());
      break;
    }
    case step::RELEASE: hold.work.clear(); break;
    case step::FREEZE_WORK:
      hold.is_frozen = true;
      if (hold.since_ms == 0) hold.since_ms = now_ms;
      break;
    case step::UNFREEZE_WORK:
      // A copy of the frozen cluster may have run, from unused_epoch() on.
      if (hold.is_frozen) hold.epoch_min = unused_epoch(view) + epoch_jump;
      hold.is_frozen = false;
      break;
    default: break;
  }

  if (!hold.holds_work()) hold.since_ms = 0;
  if (view.hold.holds_work() && !hold.holds_work())
    hold.epoch_min = std::max(hold.epoch_min, static_cast<std::uint64_t>(now_ms) * 1000);
  return hold;
}

}  // namespace understudy::backup
