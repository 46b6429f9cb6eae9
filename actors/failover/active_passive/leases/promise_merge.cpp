#include "actors/failover/active_passive/leases/promise_merge.hpp"

#include <algorithm>

namespace understudy::active_passive::rules {

namespace {

/// Returns true if `count` of the `granters` intersect every majority of the granters.
bool intersects_majorities(std::ptrdiff_t count, const std::vector<node_id>& granters) {
  return 2 * count >= std::ssize(granters);
}

}  // namespace

std::vector<node_id> promise_merge::sources() const {
  std::set<node_id> all;
  for (const auto& granters : sources_) all.insert(granters.begin(), granters.end());
  return {all.begin(), all.end()};
}

std::vector<node_id> promise_merge::silent_sources(time_point now) const {
  auto silent = sources();
  std::erase_if(silent, [&](node_id each) { return reply_since(each, now - hold_time_); });
  return silent;
}

void promise_merge::record(node_id from, const reply& received, time_point now) {
  if (std::ranges::count(sources(), from) == 0 || received.asked_at > now) return;

  // Keep only the reply to the latest query, because replies can be reordered.
  if (reply_since(from, received.asked_at) == nullptr) replies_[from] = received;

  // With a quorum, no lease of the old assignment can be renewed, so all end within one duration.
  if (!wait_ends_at_ && has_quorum_since(now - hold_time_)) wait_ends_at_ = now + lease_;
}

std::optional<lease_grant> promise_merge::agreed_promise(time_point now) const {
  // Collect the recent promises of the previous granters that have finished their own merge.
  std::vector<lease_grant> promises;
  for (const auto each : sources_.front())
    if (const auto* found = reply_since(each, now - hold_time_); found && found->counts)
      promises.push_back(found->promise);

  // Look for one that half of them share.
  for (const auto& each : promises)
    if (intersects_majorities(std::ranges::count(promises, each), sources_.front())) return each;
  return std::nullopt;
}

std::optional<lease_grant> promise_merge::highest_promise(const lease_grant& own,
                                                          time_point now) const {
  // The sources must reply again after the wait. Suppose that b grants epoch 8 to a candidate,
  // loses its disk, and begins to merge. Both a and c report epoch 7, and only then does the
  // candidate's request reach c. The candidate now has a majority, and only the second reply from c
  // tells b about epoch 8.
  if (!wait_ends_at_ || !has_quorum_since(std::max(*wait_ends_at_, now - hold_time_)))
    return std::nullopt;

  // Take the highest epoch. If it was promised to several nodes, the result must favor none of
  // them.
  auto highest = own;
  for (const auto& [node, each] : replies_) {
    if (each.promise.epoch > highest.epoch) highest = each.promise;
    if (each.promise.epoch == highest.epoch && each.promise != highest) highest.holder = {};
  }
  return highest;
}

/// Returns the reply of `from` if its query was sent at `earliest` or later, and otherwise null.
const promise_merge::reply* promise_merge::reply_since(node_id from, time_point earliest) const {
  const auto found = replies_.find(from);
  return found == replies_.end() || found->second.asked_at < earliest ? nullptr : &found->second;
}

/// Returns true if each set of sources has enough replies to queries from `earliest` on.
bool promise_merge::has_quorum_since(time_point earliest) const {
  return std::ranges::all_of(sources_, [&](const std::vector<node_id>& granters) {
    std::ptrdiff_t replied = 0;
    std::ptrdiff_t counting = 0;
    for (const auto each : granters)
      if (const auto* found = reply_since(each, earliest)) {
        ++replied;
        if (found->counts) ++counting;
      }

    // In a new group, no granter counts yet, so the replies of all granters must be enough too.
    return replied == std::ssize(granters) || intersects_majorities(counting, granters);
  });
}

}  // namespace understudy::active_passive::rules
