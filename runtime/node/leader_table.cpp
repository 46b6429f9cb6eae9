#include "runtime/node/leader_table.hpp"

#include "runtime/caf/post.hpp"

#include <algorithm>

namespace understudy {

partition_leader leader_table::find(actor_key replica) const {
  const std::lock_guard lock{mutex_};
  const auto found = entries_.find(replica);
  if (found == entries_.end()) return {replica};
  return {replica, found->second.leader, found->second.epoch};
}

void leader_table::subscribe(actor_key replica, const caf::actor& subscriber) {
  {
    const std::lock_guard lock{mutex_};
    auto& subscribers = entries_[replica].subscribers;
    auto added = caf::actor_cast<caf::weak_actor_ptr>(subscriber);
    // Drop an earlier subscription of the same actor, and those of actors that have ended.
    std::erase_if(subscribers, [&](const auto& each) { return each == added || !each.lock(); });
    subscribers.push_back(std::move(added));
  }
  post(subscriber, find(replica));
}

void leader_table::update(const partition_leader& next) {
  // The messages are sent from a copy of the list, so that the mutex is not held meanwhile.
  std::vector<caf::weak_actor_ptr> subscribers;
  {
    const std::lock_guard lock{mutex_};
    auto& current = entries_[next.replica];
    if (current.leader == next.leader && current.epoch == next.epoch) return;
    current.leader = next.leader;
    current.epoch = next.epoch;
    subscribers = current.subscribers;
  }
  for (const auto& each : subscribers) post(caf::actor_cast<caf::actor>(each), next);
}

}  // namespace understudy
