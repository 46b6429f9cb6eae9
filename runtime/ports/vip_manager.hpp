#pragma once
/// Holds a group's virtual addresses on one interface of this node, or none of them. Live: netlink
/// and raw packets, in a thread of its own. Simulation: a board that knows who holds what in
/// virtual time.
///
/// Nothing blocks the caller. Answers come in the context of `receiver`, or never when it is gone
/// by then; a null receiver wants none. The addresses are held only until a time by this node's
/// clock, which is renewed by hold_until(): when it passes, the owner lets go by itself, whatever
/// the actors do meanwhile (a dead man's switch), and tells its watcher. What a former process left
/// on the interface is removed when the owner is made; destruction releases. An address that
/// somebody else has set on the interface is neither taken nor removed. Errors: io_failed, with
/// what to do.

#include <understudy/error.hpp>

#include "runtime/config/ip_prefix.hpp"
#include "runtime/ports/clock.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <string>
#include <vector>

namespace understudy {

enum class vip_event_kind : unsigned char {
  expired,    ///< not renewed in time: released
  removed,    ///< somebody else removed an address from the interface
  duplicate,  ///< another machine, `who`, says that it has an address
  link_down,  ///< the interface has no carrier, is down or gone
  link_up,
  mac_changed,  ///< the interface has another hardware address, which the neighbours do not know
};

struct vip_event {
  vip_event_kind kind;
  std::string reason;  ///< plain words
  hardware_address claimed_by{};
};

class vip_manager {
 public:
  using status_callback = std::function<void(const status&)>;
  using event_callback = std::function<void(const vip_event&)>;
  using probe_callback = std::function<void(const std::vector<hardware_address>&)>;

  virtual ~vip_manager() = default;

  /// Tells one watcher what happens unasked; replaces the former one.
  virtual void watch(caf::actor watcher, event_callback f) = 0;
  /// Adds the addresses and announces them once. On failure none is held.
  virtual void acquire(time_point until, caf::actor receiver, status_callback on_done) = 0;
  /// Held until then at the latest; may only be moved on. No effect when they are not held.
  virtual void hold_until(time_point until) = 0;
  virtual void release(caf::actor receiver, status_callback on_done) = 0;
  /// Tells the neighbours where the addresses are: gratuitous ARP, unsolicited neighbour
  /// advertisements. No effect when they are not held.
  virtual void announce() = 0;
  /// Asks the network who has the addresses; answers after `wait` with those that said so, and with
  /// hardware() when somebody else has set one on this interface. Only while they are not held.
  virtual void probe(duration wait, caf::actor receiver, probe_callback on_done) = 0;

  virtual const std::vector<ip_prefix>& addresses() const = 0;
  virtual hardware_address mac_address() const = 0;
  virtual bool is_link_up() const = 0;
};

}  // namespace understudy
