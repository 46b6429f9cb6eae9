#include "actors/replication/replica/key_samples.hpp"

#include <algorithm>
#include <vector>

namespace understudy {

namespace {

void update_key_progress(key_check::progress& samples, const std::vector<assignment>& partitions,
                         node_id node) {
  samples.is_complete = true;
  for (std::uint32_t i = 0; i < partitions.size(); ++i)
    if (partitions[i].involves(node) && !samples.passed.contains(i)) samples.is_complete = false;

  // A joining node gets its partitions a few at a time. Once it has them, the others count as
  // passed, so that no later move renews the doubt.
  const bool has_all_partitions =
      !samples.passed.empty() && std::ranges::none_of(partitions, &assignment::is_moving);
  if (!samples.is_complete || !has_all_partitions) return;
  for (std::uint32_t i = 0; i < partitions.size(); ++i) samples.passed.insert(i);
}

}  // namespace

bool awaits_key_samples(const node_context& node, const std::string& service) {
  const auto check = node.key_checks.find(service);
  return check != node.key_checks.end() && check->second.samples &&
         !check->second.samples->is_complete;
}

void update_key_samples(const node_context& node) {
  const auto view = node.view();
  for (const auto& [service, check] : node.key_checks) {
    const auto placed = view->placements.find(service);
    if (!check.samples || placed == view->placements.end()) continue;
    const auto& partitions = placed->second.partitions;
    const bool is_final =
        check.samples->is_complete && check.samples->passed.size() == partitions.size();
    if (!is_final) update_key_progress(*check.samples, partitions, node.id);
  }
}

}  // namespace understudy
