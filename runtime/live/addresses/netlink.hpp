#pragma once
/// Queries network interfaces and manages their IP addresses through rtnetlink. Each call blocks
/// until the kernel replies (tens of microseconds), so the calls are made on the vip_worker thread.
///
/// An address is always added as a host address (/32 or /128). With its real prefix, the address
/// could become the primary IPv4 address of the subnet. Removing a primary address makes the kernel
/// remove all secondary addresses, including the machine's own address. The prefix is instead added
/// as a lowest-priority route, for interfaces that have no other address in the subnet.
///
/// Each added address is also marked as deprecated. The machine then does not use the address as
/// the source of outgoing connections, and a later process can recognize the addresses that this
/// module added.
///
/// Errors have a one-line message for the operator, which names any missing capability.

#include <understudy/error.hpp>

#include "runtime/core/config/ip_prefix.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <functional>
#include <memory>
#include <string>

struct nl_sock;

namespace understudy {

/// Returns an error unless this process has CAP_NET_ADMIN and CAP_NET_RAW, which virtual IP
/// addresses require.
status check_network_capabilities();

struct interface_state {
  int index = 0;  ///< The kernel's interface index, or 0 if the interface does not exist.
  hardware_address hardware{};
  bool up = false;  ///< True if the interface is administratively up and has a carrier.
};

/// Describes which program configured an address on an interface. Both flags can be true.
struct address_origin {
  /// True if netlink::add() added the IP address, in this process or a previous process.
  bool ours = false;
  bool foreign = false;  ///< True if another program added the IP address to the network interface.
};

class netlink {
 public:
  static result<std::unique_ptr<netlink>> open();

  /// Returns the state of the interface `name`, or not_found if the interface does not exist.
  result<interface_state> interface(const std::string& name);
  result<address_origin> origin(int interface, const ip_prefix& address);
  /// Adds `address` to the interface, or renews the address if already present. The kernel removes
  /// the address unless the address is renewed within `lifetime_s` seconds. A lifetime of 0 is
  /// unlimited.
  status add(int interface, const ip_prefix& address, unsigned lifetime_s);
  /// Removes `address` from the interface. Returns not_found if the address is not configured.
  status remove(int interface, const ip_prefix& address);

 private:
  explicit netlink(std::shared_ptr<nl_sock> socket) : socket_(std::move(socket)) {}
  std::shared_ptr<nl_sock> socket_;
};

/// Receives the kernel's notifications about changed interfaces and removed addresses.
class netlink_monitor {
 public:
  struct listener {
    /// Called with the current state of a changed interface. If the interface was deleted,
    /// `current.index` is 0 and `index` is the former index.
    std::function<void(const std::string& name, int index, const interface_state& current)> on_link;
    /// Called when an address is removed, by this process or by another program.
    std::function<void(int index, const ip_prefix&)> on_removed;
  };

  static result<std::unique_ptr<netlink_monitor>> open(listener callbacks);
  netlink_monitor(const netlink_monitor&) = delete;
  netlink_monitor& operator=(const netlink_monitor&) = delete;

  int descriptor() const;
  /// Processes pending notifications. Call when descriptor() is readable. Returns false if
  /// notifications were lost, in which case the caller should query the interface again.
  bool read();

 private:
  netlink_monitor(std::shared_ptr<nl_sock> socket, listener callbacks)
      : socket_(std::move(socket)), callbacks_(std::move(callbacks)) {}
  std::shared_ptr<nl_sock> socket_;
  listener callbacks_;
};

}  // namespace understudy
