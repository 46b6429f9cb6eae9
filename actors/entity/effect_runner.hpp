#pragma once
/// Runs the pending effects of one service. Lives inside the relay actor.
///
/// For each effect, the runner fetches the committed record, runs the handler on a thread of its
/// own, and then erases the record with a `finishEffect` request. A crash between these steps
/// repeats the effect under the same id. Effects use no ordered channel, and each effect class has
/// its own limit of running attempts, so a system that does not respond delays only its own
/// effects.

#include "actors/entity/outbox_client.hpp"

#include <map>
#include <set>
#include <string>
#include <vector>

namespace understudy::entities {

class effect_runner {
 public:
  /// `wake` is called when a slot becomes free, so that the relay calls start_due() again.
  effect_runner(node_actor& relay, const hosted_service& owner, outbox_client& client,
                std::function<void()> wake)
      : relay_(relay), owner_(owner), client_(client), wake_(std::move(wake)) {}

  /// Starts the effects of `partition` that are due, within the limits.
  /// @returns the time at which the next effect that has a free slot is due, or nullopt.
  std::optional<time_point> start_due(std::uint32_t partition);
  /// Forgets the failure counts of effects that are no longer pending.
  void prune();

 private:
  /// Identifies a pending effect by its partition and the name of its record.
  using effect_id = std::pair<std::uint32_t, std::string>;
  struct attempt;

  const detail::receiver_info* find_effect(const std::string& destination) const;
  void fetch(std::uint32_t partition, const std::vector<std::string>& names);
  void run(const effect_id& id, std::string record);
  void on_attempt(const effect_id& id, const std::shared_ptr<attempt>& ended);
  /// Erases the effect's record, and retries until that has succeeded.
  void finish(const effect_id& id, const std::shared_ptr<attempt>& ended);
  /// Frees the effect's slot. The effect becomes due again after `delay`, if it is still pending.
  void release(const effect_id& id, duration delay);
  bool is_pending(const effect_id& id) const;

  node_actor& relay_;
  const hosted_service& owner_;
  outbox_client& client_;
  std::function<void()> wake_;
  std::set<effect_id> active_;  ///< The effects between their fetch and their release.
  std::map<std::string, unsigned, std::less<>> active_counts_;  ///< By `SERVICE/EFFECT`.
  std::map<effect_id, unsigned> failures_;
};

}  // namespace understudy::entities
