#include "actors/cluster/metadata/placement/move_watchdog.hpp"

#include "actors/cluster/metadata/placement/room_table.hpp"
#include "runtime/core/records/partition.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::metadata {

namespace {

/// The shortest time without progress after which a move counts as stuck.
constexpr std::chrono::seconds stuck_after_min{15};
/// The moves share one rate, so each may have to wait until all others have sent this much.
constexpr std::uint64_t budget_chunk_bytes = 256u << 10;
/// No report shows progress while a snapshot is written for the move, or is loaded. A move gets the
/// time that its partition takes at this rate.
constexpr std::int64_t snapshot_bytes_per_second_min = 16 << 20;

std::string describe_move(const cluster_view& view, const std::string& name,
                          const assignment& row) {
  if (row.step == move_phase::frozen) return "the recovery of " + name;
  const auto* to = row.joining.empty() ? nullptr : view.find(row.joining.front());
  return "the move of " + name + (to == nullptr ? "" : " to " + to->name);
}

}  // namespace

std::vector<stuck_move> move_watchdog::update(const cluster_view& view,
                                              const std::vector<move_report>& reports,
                                              const cluster_room& room,
                                              std::uint64_t bytes_per_second, time_point now) {
  // Watch the moves of this view. A new version of an assignment restarts its clock.
  auto previous = std::exchange(moves_, {});
  for (const auto& [name, group] : view.placements) {
    if (view.are_moves_paused || group.is_lease() || view.is_dropped(name)) continue;
    for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
      // A former replica may still hand over its entries after its move has ended. That is watched
      // too, but only while its node runs and reports.
      const auto is_hand_over = [&, &group_name = name](const move_report& each) {
        return each.partition == i && each.group == group_name;
      };
      const auto& row = group.partitions[i];
      const bool is_handing_over =
          !row.retiring.empty() && std::ranges::any_of(reports, is_hand_over);
      if (!row.is_moving() && !is_handing_over) continue;
      const auto& known = previous[{name, i}];
      const auto version = group.partitions[i].version;
      moves_[{name, i}] = known.version == version ? known : watched_move{version, now};
    }
  }
  if (moves_.empty()) return {};

  // Only a new maximum is progress, so that a copy that starts over does not count.
  for (const auto& each : reports) {
    const auto found = moves_.find({each.group, each.partition});
    if (found == moves_.end() || found->second.version != each.assignment_version) continue;
    auto& watched = found->second;
    if (each.progress > watched.progress || each.percent > watched.percent)
      watched.advanced_at = now;
    watched.progress = std::max(watched.progress, each.progress);
    watched.percent = std::max(watched.percent, each.percent);
    if (!each.detail.empty()) watched.detail = each.detail;
  }

  // A move is stuck if it has paused for longer than the rate limit and its size explain.
  const room_table sizes{view, room};
  const std::chrono::seconds budget_wait{moves_.size() * budget_chunk_bytes /
                                         std::max<std::uint64_t>(bytes_per_second, 1)};
  std::vector<stuck_move> stuck;
  for (const auto& [key, watched] : moves_) {
    const auto& [name, index] = key;
    const std::chrono::seconds snapshot_wait{sizes.size_of(name, index).data /
                                             snapshot_bytes_per_second_min};
    if (now - watched.advanced_at < stuck_after_min + budget_wait + snapshot_wait) continue;
    const auto& rows = view.placements.at(name).partitions;
    const partition_id partition{index, static_cast<std::uint32_t>(rows.size())};
    stuck.push_back({replica_key(name, partition),
                     fmt::format("{} makes no progress{}{}",
                                 describe_move(view, group_name(name, partition), rows[index]),
                                 watched.detail.empty() ? "" : ": ", watched.detail)});
  }
  return stuck;
}

}  // namespace understudy::metadata
