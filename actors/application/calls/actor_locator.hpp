#pragma once
/// The known instances of one plain actor, by their ActorLocation announcements. Has no clock.
///
/// A wrong location costs no safety, because the instance's node refuses what it cannot deliver.
/// But a call that is sent to a dead node ends as unknown, while an unsent call can wait for the
/// next instance. The locator therefore drops a location as soon as it is in doubt.

#include "messages/ids.hpp"
#include "runtime/core/time.hpp"

#include <map>

namespace understudy {

struct actor_location {
  node_id node;
  std::uint64_t start = 0;  ///< See execution_table::start().
  understudy::epoch epoch = {};
  time_point valid_until = time_point::max();
  bool is_starting = false;  ///< See instance_state::starting.
};

class actor_locator {
 public:
  /// Records a live instance. Returns false if that only extends the known location.
  bool add(const actor_location& instance, time_point now) {
    const auto* known = find(instance.node, now);
    const bool is_new = known == nullptr || known->start != instance.start ||
                        known->is_starting != instance.is_starting;
    instances_.insert_or_assign(instance.node, instance);
    return is_new;
  }
  /// Drops the location on `node`. Returns false if there was none.
  bool forget(node_id node) { return instances_.erase(node) > 0; }

  /// Returns the instance on `node`, or null. If `node` is none, as for a singleton, returns the
  /// instance with the highest epoch.
  const actor_location* find(node_id node, time_point now) const {
    if (!node.is_none()) {
      const auto found = instances_.find(node);
      return found != instances_.end() && now < found->second.valid_until ? &found->second
                                                                          : nullptr;
    }
    const actor_location* best = nullptr;
    for (const auto& [at, each] : instances_)
      if (now < each.valid_until && (best == nullptr || each.epoch > best->epoch)) best = &each;
    return best;
  }

 private:
  std::map<node_id, actor_location> instances_;
};

}  // namespace understudy
