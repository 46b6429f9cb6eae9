#pragma once
/// The disk reserve's rule for a handler's changes, for all replication patterns (disk_limit.hpp).
/// At the reserve, deletes go on. Background work and changes that add no data get a small part of
/// the reserve, because they often lead to deletes, or to a compaction that frees space.

#include "runtime/node/context.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/service/execute.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <optional>
#include <span>

#include "messages/entity.capnp.h"

namespace understudy {

/// Returns the rejection for the changes in `view` if no majority of `replicas` has room for them,
/// or nullopt. `request_type` is the type id of the request, or 0 for a periodic task.
template <class View>
std::optional<rejection> check_disks(const node_context& node, const View& view,
                                     std::uint64_t request_type,
                                     std::span<const node_id> replicas) {
  if (!view.has_changes() || view.counts_as_delete()) return std::nullopt;
  const auto is_majority_left = [&](const std::vector<node_id>& lacking) {
    return lacking.empty() || 2 * lacking.size() < replicas.size();
  };
  const auto lacking = node.disk_space->find_shortage(replicas, view.bytes(), false);
  if (is_majority_left(lacking)) return std::nullopt;
  const bool may_use_reserve = request_type == 0 ||
                               request_type == capnp::typeId<message::OutboxRequest>() ||
                               !view.adds_data();
  if (may_use_reserve &&
      is_majority_left(node.disk_space->find_shortage(replicas, view.bytes(), true)))
    return std::nullopt;
  std::vector<std::string> names;
  for (const auto each : lacking) names.push_back(node.name_of(each));
  return rejection{message::Reason::DISK_FULL,
                   fmt::format("no space left on the disks of {}, apart from the reserve; free "
                               "some space, or add nodes: reads and deletes still work",
                               fmt::join(names, ", "))};
}

}  // namespace understudy
