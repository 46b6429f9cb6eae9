#pragma once
/// What a node knows of the instances of the actors that run on each node. The actor proxy writes
/// the table, and the status reads it on any thread.

#include "messages/ids.hpp"
#include "runtime/core/time.hpp"

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace understudy {

/// The state of one node's instance of an actor.
enum class instance_state : unsigned char {
  unreachable,  ///< The node is suspected of failure, or does not hear the local node.
  down,         ///< No instance is known, because it has stopped, has failed, or is yet to come.
  starting,     ///< The instance still waits for the watches and reads of its start().
  running,
};

/// Counts the events of the last 10 to 20 s.
class recent_count {
 public:
  /// Counts one event.
  void add(time_point now) {
    const auto period = period_of(now);
    if (period != period_) {
      previous_ = period == period_ + 1 ? current_ : 0;
      current_ = 0;
      period_ = period;
    }
    ++current_;
  }
  /// Returns the number of events in the period of `now` and in the period before it.
  std::uint64_t value(time_point now) const {
    const auto age = period_of(now) - period_;
    if (age > 1) return 0;
    return age == 1 ? current_ : current_ + previous_;
  }

 private:
  static std::int64_t period_of(time_point now) {
    return now.time_since_epoch() / std::chrono::seconds{10};
  }

  std::int64_t period_ = 0;
  std::uint64_t current_ = 0;
  std::uint64_t previous_ = 0;
};

/// One instance, as the local node sees it.
struct observed_instance {
  node_id node;
  instance_state state = instance_state::down;
  time_point ejected_until = {};  ///< The local node avoids the instance until then.
  recent_count calls = {};        ///< The local node's calls to any instance that it has handled.
};

/// The instances of each actor. Thread-safe.
class instance_table {
 public:
  /// Replaces the instances of `actor`.
  void publish(const std::string& actor, std::vector<observed_instance> instances) {
    const std::lock_guard lock{mutex_};
    by_actor_[actor] = std::move(instances);
  }
  /// Returns a copy of all instances, by the name of their actor.
  std::map<std::string, std::vector<observed_instance>> snapshot() const {
    const std::lock_guard lock{mutex_};
    return by_actor_;
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::string, std::vector<observed_instance>> by_actor_;
};

}  // namespace understudy
