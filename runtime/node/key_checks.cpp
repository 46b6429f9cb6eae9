#include "runtime/node/key_checks.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

void key_checks::add(const std::string& service, key_judge judge, suspicion when) {
  judges_[service] = std::move(judge);
  const auto first = when == suspicion::always ? key_standing::in_doubt : key_standing::trusted;
  unsettled_[service] = {.when = when, .standing = first};
}

const key_checks::key_judge* key_checks::judge_of(const std::string& service) const {
  const auto found = judges_.find(service);
  return found != judges_.end() ? &found->second : nullptr;
}

key_standing key_checks::standing_of(const std::string& service) const {
  auto strictest = key_standing::trusted;
  for (const auto& [name, each] : unsettled_)
    if (name == service || senders_.contains(service))
      strictest = std::max(strictest, each.standing);
  return strictest;
}

void key_checks::on_sample_passed(const std::string& service, std::uint32_t partition,
                                  const cluster_view& view) {
  if (const auto found = unsettled_.find(service); found != unsettled_.end())
    found->second.passed.insert(partition);
  follow(view);
}

void key_checks::on_heartbeat(node_id from, std::uint64_t build, bool is_settled,
                              const cluster_view& view) {
  if (are_settled()) return;
  if (build == build_ && is_settled) return unsettled_.clear();
  const auto [known, is_new] = builds_.try_emplace(from, build);
  if (is_new || std::exchange(known->second, build) != build) follow(view);
}

void key_checks::follow(const cluster_view& view) {
  bool is_only_build = true;
  bool has_other_function = false;
  for (const auto& each : view.nodes) {
    const auto known = builds_.find(each.id);
    const bool is_heard = known != builds_.end();
    if (each.id == own_ || (is_heard && known->second == build_)) continue;
    is_only_build = false;
    if (is_heard && known->second != without_function) has_other_function = true;
  }
  // A provisional view may lack nodes.
  if (is_only_build && !view.is_provisional) return unsettled_.clear();

  // A witness passes without any keys, and so must not tell the others that it has no doubts.
  const auto* self = view.find(own_);
  const bool is_witness = self != nullptr && self->is_witness;
  for (auto next = unsettled_.begin(); next != unsettled_.end();) {
    const auto current = next++;
    auto& [service, own] = *current;
    const auto placed = view.placements.find(service);
    if (placed == view.placements.end()) continue;
    const auto& partitions = placed->second.partitions;
    const auto by_samples = standing_by_samples(own, partitions);
    const bool is_suspect =
        own.when == suspicion::always || (own.when != suspicion::never && has_other_function);
    own.standing = is_suspect && !is_only_build ? by_samples : key_standing::trusted;

    // A joining node gets its partitions a few at a time. Once it has them, no later move renews
    // the doubt.
    const bool has_its_partitions =
        !own.passed.empty() && std::ranges::none_of(partitions, &assignment::is_moving);
    if (by_samples == key_standing::trusted && has_its_partitions && !is_witness)
      unsettled_.erase(current);
  }
}

key_standing key_checks::standing_by_samples(const progress& own,
                                             const std::vector<assignment>& all) const {
  auto standing = key_standing::trusted;
  for (std::uint32_t i = 0; i < all.size(); ++i) {
    if (own.passed.contains(i) || !all[i].involves(own_)) continue;
    // A Raft group lists a joining node as a replica from the start of the move.
    const bool is_joining = std::ranges::count(all[i].joining, own_) > 0;
    if (all[i].has_replica(own_) && !is_joining) return key_standing::in_doubt;
    // The partitions that have arrived may have no other replica, and must not wait for the move.
    standing = key_standing::last_resort;
  }
  return standing;
}

}  // namespace understudy
