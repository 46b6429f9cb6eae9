#pragma once
/// The nodes that keep one set of virtual addresses, as each of them sees it. Immutable.

#include "messages/ids.hpp"
#include "runtime/cluster/node_status.hpp"
#include "runtime/config/group_config.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <caf/actor.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace understudy::active_passive {

enum class safety : unsigned char {
  heartbeat,  ///< two nodes suffice; on two sides of a partition there may be two actives
  lease,      ///< active only with the lease of a majority of the group's nodes
};

struct group_timing {
  duration heartbeat = std::chrono::milliseconds{20};
  unsigned missed_heartbeats = 3;  ///< intervals without a beat: the active is taken for gone
  duration lease = std::chrono::milliseconds{100};
  std::int64_t drift_ppm = 10'000;  ///< no clock runs faster or slower than that
  duration preempt_delay = std::chrono::seconds{1};
  duration announce_interval = std::chrono::seconds{60};
  duration flap_window = std::chrono::seconds{60};
  unsigned flap_max = 5;

  duration heartbeat_timeout() const { return heartbeat * missed_heartbeats; }
};

/// "Make sure that the former active is off." Called before an address is assumed from an active
/// that did not let go by itself.
struct fence_request {
  std::string group;
  std::string victim;       ///< a node's name
  understudy::epoch epoch;  ///< of the one that takes over
  std::string reason;
};
using fence_callback = std::function<void(bool succeeded, const std::string& reason)>;
using fence_function =
    std::function<void(const fence_request&, caf::actor receiver, fence_callback callback)>;

/// The newest active that is known of.
struct previous_active {
  node_id node;  ///< none: nobody knows of one
  understudy::epoch epoch;
  bool graceful = false;  ///< it let go on purpose, and nothing had failed

  /// Keeps the newer of the two.
  void merge(const previous_active& other);
};

/// What an active begins with.
struct activation {
  understudy::epoch epoch;
  previous_active previous;
};

struct group {
  std::string name;
  active_passive::safety safety = safety::heartbeat;
  group_timing timing;
  unsigned priority = 100;  ///< this node's, 1 to 254
  bool preempt = false;     ///< a node of higher priority asks the active to hand over
  bool witness = false;     ///< grants leases, never stands
  /// The name of what decides whether this node is to be active, such as "the leader of kv". It
  /// tells the seat by choice_changed; until then the node is not active. Empty: the group chooses
  /// by priority.
  std::string selector_name;
  /// Hands over only once the addresses are off, with heartbeats too: nobody holds them meanwhile.
  bool release_before_handover = false;
  std::shared_ptr<vip_manager> vip;  ///< null: witness
  fence_function fence;              ///< null: none
  /// Called by an active before it assumes the addresses; may be null.
  std::function<void(const activation&)> on_activation;
  std::shared_ptr<node_status_table> node_table;  ///< gets who is heard; may be null
  caf::actor listener;                            ///< hears duty_changed; may be null
  std::string directory;                          ///< of its promises, on the node's disk
  actor_key supervisor_key;
};
using group_ptr = std::shared_ptr<const group>;

/// With the safety and the times that its table of the configuration file says.
inline group make_group(std::string name, const group_config& config) {
  group result;
  result.name = std::move(name);
  result.safety = config.uses_lease ? safety::lease : safety::heartbeat;
  result.timing.heartbeat = config.heartbeat;
  result.timing.missed_heartbeats = config.missed_heartbeats;
  result.timing.lease = config.lease_duration;
  result.timing.drift_ppm = config.drift_ppm;
  return result;
}

}  // namespace understudy::active_passive
