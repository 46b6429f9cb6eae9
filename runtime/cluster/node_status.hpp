#pragma once
/// What the heartbeat monitor says about the members of the cluster, and how to hear it.
///
/// Subscribe:   post(monitor, watch_members{self})       -> member_changed for each other member
///              at once, then on every change.
/// Look:        member_table, shared between the monitor (writes) and, say, the status page.
/// Versions grow with every change of any member on this node; they order what one monitor
/// says and mean nothing to another node.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <caf/actor.hpp>

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

enum class node_state : unsigned char {
  unknown,    ///< never heard since this node started; or alive, and doubted (watch_members::early)
  alive,      ///< its heartbeats come
  suspected,  ///< its heartbeats stopped, its process is gone, or it said goodbye
};
std::string to_string(node_state state);

/// From the monitor to those who watch.
struct node_status_changed {
  node_id node;
  node_state state = node_state::unknown;
  std::uint64_t version = 0;
  std::string reason;          ///< plain words to follow its name: "was not heard for 412 ms"
  bool process_ended = false;  ///< the process that was heard before has died, as it seems
};

/// To the monitor: tell me. The watcher is dropped when it ends.
struct watch_nodes {
  caf::actor watcher;
  /// Is told `unknown` of a member as soon as its connection is closed, and of a silent one after
  /// half of the usual time; more often wrongly, for watchers that lose little by that.
  bool early = false;
};

/// To the monitor, from the links: the connection to `node` is closed.
struct link_down {
  node_id node;
  bool refused = false;  ///< and the machine refuses a new one: no process listens there
};

/// To the monitor: a connection to `node` stands.
struct link_up {
  node_id node;
};

/// The monitor listens under this key on every node.
actor_key monitor_key();

struct node_status {
  node_id node;
  std::string name;
  node_state state = node_state::unknown;
  std::uint64_t version = 0;
  std::string reason;
  std::optional<time_point> last_contact;  ///< on this node's clock
};

/// The current state of every other member. Thread-safe.
class node_status_table {
 public:
  std::vector<node_status> snapshot() const;  ///< in the order they were put
  void put(const node_status& info);          ///< replaces what is there for info.node
  void record_contact(node_id node, time_point time);

 private:
  mutable std::mutex mutex_;
  std::vector<node_status> nodes_;
};

}  // namespace understudy
