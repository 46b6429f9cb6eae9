#include "runtime/node/key_checks.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

void key_checks::add(const std::string& service, key_judge judge, bool is_in_doubt) {
  judges_[service] = std::move(judge);
  if (is_in_doubt) doubts_[service] = {};
}

const key_checks::key_judge* key_checks::judge_of(const std::string& service) const {
  const auto found = judges_.find(service);
  return found != judges_.end() ? &found->second : nullptr;
}

bool key_checks::is_in_doubt(const std::string& service) const {
  const auto found = doubts_.find(service);
  return found != doubts_.end() && found->second.is_open;
}

void key_checks::on_sample_passed(const std::string& service, std::uint32_t partition,
                                  const cluster_view& view) {
  if (const auto found = doubts_.find(service); found != doubts_.end())
    found->second.passed.insert(partition);
  follow(view);
}

void key_checks::on_heartbeat(node_id from, std::uint64_t build, bool is_settled,
                              const cluster_view& view) {
  if (are_settled()) return;
  if (build == build_ && is_settled) return doubts_.clear();
  const bool was_same = with_this_build_.contains(from);
  if (build == build_)
    with_this_build_.insert(from);
  else
    with_this_build_.erase(from);
  if (was_same != (build == build_)) follow(view);
}

void key_checks::follow(const cluster_view& view) {
  const bool is_only_build = std::ranges::all_of(view.nodes, [this](const peer& each) {
    return each.id == own_ || with_this_build_.contains(each.id);
  });
  // A provisional view may lack nodes.
  if (is_only_build && !view.is_provisional) return doubts_.clear();

  // A witness passes without any keys, and so must not tell the others that it has no doubts.
  const auto* self = view.find(own_);
  const bool is_witness = self != nullptr && self->is_witness;
  for (auto next = doubts_.begin(); next != doubts_.end();) {
    const auto current = next++;
    auto& [service, own] = *current;
    const auto placed = view.placements.find(service);
    if (placed == view.placements.end()) continue;
    const auto& partitions = placed->second.partitions;
    bool has_passed_all = true;
    for (std::uint32_t i = 0; i < partitions.size(); ++i)
      if (partitions[i].involves(own_) && !own.passed.contains(i)) has_passed_all = false;
    own.is_open = !has_passed_all && !is_only_build;

    // A joining node gets its partitions a few at a time. Once it has them, no later move renews
    // the doubt.
    const bool has_its_partitions =
        !own.passed.empty() && std::ranges::none_of(partitions, &assignment::is_moving);
    if (has_passed_all && has_its_partitions && !is_witness) doubts_.erase(current);
  }
}

}  // namespace understudy
