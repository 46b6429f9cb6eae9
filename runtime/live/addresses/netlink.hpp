#pragma once
/// Interfaces and their addresses, over rtnetlink. Calls block for the kernel's answer (tens of
/// microseconds), so they are made from the address owner's thread.
///
/// An address is added for itself alone (/32, /128), whatever its prefix. With the prefix it could
/// become the first IPv4 address of its subnet on the interface, and with the first the kernel
/// removes all others there: the machine's own. The prefix becomes a route behind all others, for
/// an interface that has no other address there.
/// An address is added as deprecated: the machine's own connections do not begin at one that moves,
/// and by that a later process knows what was added here.
///
/// Errors: one line for a person; what needs a capability says which.

#include <understudy/error.hpp>

#include "runtime/config/ip_prefix.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <functional>
#include <memory>
#include <string>

namespace understudy {

/// Whether this process may do what the owner does: CAP_NET_ADMIN and CAP_NET_RAW.
status check_network_capabilities();

struct interface_state {
  int index = 0;  ///< 0: it is not there
  hardware_address hardware{};
  bool up = false;  ///< administratively up, with carrier
};

/// Who has set an address on an interface.
struct address_origin {
  bool ours = false;     ///< add(), of this process or a former one
  bool foreign = false;  ///< somebody else, perhaps beside it
};

class netlink {
 public:
  static result<std::unique_ptr<netlink>> open();
  ~netlink();
  netlink(const netlink&) = delete;
  netlink& operator=(const netlink&) = delete;

  /// not_found: there is none of that name.
  result<interface_state> interface(const std::string& name);
  result<address_origin> origin(int interface, const ip_prefix& address);
  /// Adds it, or renews it when it is there. `lifetime_s`: the kernel removes it by itself when it
  /// is not renewed for so long; 0: never.
  status add(int interface, const ip_prefix& address, unsigned lifetime_s);
  /// not_found: it is not there.
  status remove(int interface, const ip_prefix& address);

 private:
  struct impl;
  explicit netlink(std::unique_ptr<impl> state);
  std::unique_ptr<impl> impl_;
};

/// Hears of changes of interfaces and addresses from the kernel.
class netlink_monitor {
 public:
  struct listener {
    /// An interface as it is now; without an index when it has gone, which `index` was.
    std::function<void(const std::string& name, int index, const interface_state& current)> on_link;
    std::function<void(int index, const ip_prefix&)> on_removed;  ///< an address, by whomever
  };

  static result<std::unique_ptr<netlink_monitor>> open(listener callbacks);
  ~netlink_monitor();
  netlink_monitor(const netlink_monitor&) = delete;
  netlink_monitor& operator=(const netlink_monitor&) = delete;

  int descriptor() const;
  /// Call when the descriptor is readable. False: messages were lost; look at the interface anew.
  bool read();

 private:
  struct impl;
  explicit netlink_monitor(std::unique_ptr<impl> state);
  std::unique_ptr<impl> impl_;
};

}  // namespace understudy
