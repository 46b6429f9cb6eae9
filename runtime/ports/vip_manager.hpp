#pragma once
/// Acquires and releases the virtual IP addresses (VIPs) of an active-passive group on one network
/// interface. The node holds either all of the addresses or none. The live implementation uses
/// netlink and raw packets on a separate thread. The simulator records which node holds which
/// address in virtual time.
///
/// No function blocks. Callbacks run in the context of `receiver`, and are dropped if the receiver
/// is null or has terminated.
///
/// The addresses are held only until a deadline on this node's clock, which hold_until() extends.
/// When the deadline passes, the manager releases the addresses and notifies the actor registered
/// with watch(), even if the actors are stalled (a dead man's switch).
///
/// Creating a manager removes the addresses that a previous process left on the interface.
/// Destroying a manager releases the addresses. An address that another program configured on the
/// interface is never acquired or removed. Errors have the code io_failed and a message for the
/// operator.

#include <understudy/error.hpp>

#include "runtime/core/config/ip_prefix.hpp"
#include "runtime/ports/clock.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <string>
#include <vector>

namespace understudy {

/// The type of a vip_event.
enum class vip_event_kind : unsigned char {
  /// The deadline set by acquire() or hold_until() has passed, so the virtual IP addresses were
  /// removed from the network interface.
  expired,
  /// Another program removed a virtual IP address from the network interface, or extending the
  /// address's lifetime in the kernel failed.
  removed,
  duplicate,  ///< Another machine uses one of the virtual IP addresses (see vip_event::claimed_by).
  link_down,  ///< The interface has lost its carrier, is down or no longer exists.
  link_up,    ///< The interface is up and has a carrier again.
  /// The network interface has a new MAC address, so the ARP and neighbour caches of other hosts
  /// are stale.
  mac_changed,
};

/// An asynchronous notification about the virtual IP addresses or the interface.
struct vip_event {
  /// The type of the event.
  vip_event_kind kind;
  std::string reason;  ///< A human-readable description of the event.
  /// In a `duplicate` event, the MAC address of the other machine that uses a virtual IP address.
  /// All zeros in other events.
  hardware_address claimed_by{};
};

/// Acquires, announces and releases the virtual IP addresses of one group.
class vip_manager {
 public:
  /// Receives the outcome of acquire() or release().
  using status_callback = std::function<void(const status&)>;
  /// Receives the events that watch() subscribes to.
  using event_callback = std::function<void(const vip_event&)>;
  /// Receives the MAC addresses that probe() has found.
  using probe_callback = std::function<void(const std::vector<hardware_address>&)>;

  virtual ~vip_manager() = default;

  /// Subscribes `watcher` to events, replacing the previous watcher. `f` runs in the context of
  /// `watcher`.
  virtual void watch(caf::actor watcher, event_callback f) = 0;
  /// Adds the virtual IP addresses to the network interface and announces them once. The addresses
  /// are removed automatically at `until`, unless hold_until() extends that deadline. Fails with
  /// io_failed if `until` has passed, another program has configured one of the addresses, or the
  /// kernel rejects an address. After a failure, this node holds none of the addresses.
  virtual void acquire(time_point until, caf::actor receiver, status_callback on_done) = 0;
  /// Postpones the automatic release of the virtual IP addresses to `until`, which must not be
  /// earlier than the current release deadline. Has no effect while this node does not hold the
  /// addresses.
  virtual void hold_until(time_point until) = 0;
  /// Ends the connections of the virtual IP addresses, and removes the addresses from the network
  /// interface. Also succeeds if this node does not hold the addresses. Fails with io_failed if the
  /// kernel cannot remove an address.
  virtual void release(caf::actor receiver, status_callback on_done) = 0;
  /// Announces the addresses with gratuitous ARP and unsolicited neighbour advertisements. Has no
  /// effect while the addresses are not held.
  virtual void announce() = 0;
  /// Checks whether other machines use one of the virtual IP addresses (duplicate address
  /// detection). After `wait`, calls `on_done` with the MAC addresses of those machines. The result
  /// includes this interface's own MAC address if another local program has configured one of the
  /// virtual addresses. Call only while this node does not hold the virtual addresses.
  virtual void probe(duration wait, caf::actor receiver, probe_callback on_done) = 0;

  /// Returns the configured virtual IP addresses, whether or not this node currently holds them.
  virtual const std::vector<ip_prefix>& addresses() const = 0;
  /// Returns the current MAC address of the interface.
  virtual hardware_address mac_address() const = 0;
  /// Returns true if the interface exists, is up and has a carrier.
  virtual bool is_link_up() const = 0;
};

}  // namespace understudy
