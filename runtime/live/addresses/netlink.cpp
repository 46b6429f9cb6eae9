#include "runtime/live/addresses/netlink.hpp"

#include <netlink/addr.h>
#include <netlink/cache.h>
#include <netlink/errno.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>
#include <netlink/route/link.h>
#include <netlink/socket.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <linux/capability.h>
#include <linux/if.h>
#include <linux/if_addr.h>
#include <linux/rtnetlink.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace understudy {

namespace {

constexpr std::uint32_t infinite_lifetime = 0xffffffff;
constexpr std::uint32_t lowest_priority_metric = 1u << 30;

/// Releases a libnl object with the function `Release`.
template <auto Release>
struct libnl_deleter {
  void operator()(auto* object) const { Release(object); }
};
using socket_ptr = std::unique_ptr<nl_sock, libnl_deleter<nl_socket_free>>;
using address_ptr = std::unique_ptr<rtnl_addr, libnl_deleter<rtnl_addr_put>>;
using link_ptr = std::unique_ptr<rtnl_link, libnl_deleter<rtnl_link_put>>;

/// Describes a negative error code of libnl, and says how to get a missing capability.
failure netlink_failure(const std::string& action, int error) {
  std::string reason = nl_geterror(error);
  if (error == -NLE_PERM)
    reason +=
        "; the operation needs CAP_NET_ADMIN: run the program as root, or set AmbientCapabilities "
        "in its systemd unit";
  return {errc::io_failed, action + ": " + reason};
}

result<socket_ptr> connect_netlink() {
  socket_ptr s{nl_socket_alloc()};
  if (!s) return failure{errc::io_failed, "cannot open netlink: out of memory"};
  if (const auto error = nl_connect(s.get(), NETLINK_ROUTE); error < 0)
    return netlink_failure("cannot open netlink", error);
  return s;
}

int family_of(const ip_prefix& address) {
  return address.v6 ? AF_INET6 : AF_INET;
}

int bytes_of(const ip_prefix& address) {
  return address.v6 ? 16 : 4;
}

/// Describes `address` as a deprecated host address. netlink.hpp gives the reasons.
address_ptr make_address(int interface, const ip_prefix& address, unsigned lifetime_s) {
  address_ptr entry{rtnl_addr_alloc()};
  std::unique_ptr<nl_addr, libnl_deleter<nl_addr_put>> bytes{
      nl_addr_build(family_of(address), address.bytes.data(), bytes_of(address))};
  rtnl_addr_set_ifindex(entry.get(), interface);
  rtnl_addr_set_family(entry.get(), family_of(address));
  rtnl_addr_set_local(entry.get(), bytes.get());
  rtnl_addr_set_prefixlen(entry.get(), 8 * bytes_of(address));
  // Disable the kernel's duplicate address detection, which would keep the address unusable for a
  // while. The VIP manager probes for duplicates instead.
  if (address.v6) rtnl_addr_set_flags(entry.get(), IFA_F_NODAD | IFA_F_NOPREFIXROUTE);
  // A preferred lifetime of 0 marks the address as deprecated.
  rtnl_addr_set_preferred_lifetime(entry.get(), 0);
  rtnl_addr_set_valid_lifetime(entry.get(), lifetime_s != 0 ? lifetime_s : infinite_lifetime);
  return entry;
}

/// Adds or deletes the route to the subnet of `address` on the interface. If the interface has
/// another address in the subnet, that address's route has a lower metric and takes precedence.
int change_route(nl_sock* socket, int type, int interface, const ip_prefix& address,
                 unsigned lifetime_s) {
  // Clear the host bits, because the kernel refuses a destination that has any.
  auto subnet = address.bytes;
  for (unsigned bit = address.length; bit < 8 * subnet.size(); ++bit)
    subnet[bit / 8] = static_cast<unsigned char>(subnet[bit / 8] & ~(0x80u >> bit % 8));

  auto* message = nlmsg_alloc_simple(type, NLM_F_CREATE | NLM_F_REPLACE);
  rtmsg head{};
  head.rtm_family = static_cast<unsigned char>(family_of(address));
  head.rtm_dst_len = static_cast<unsigned char>(address.length);
  head.rtm_table = RT_TABLE_MAIN;
  head.rtm_protocol = RTPROT_STATIC;
  head.rtm_scope = RT_SCOPE_LINK;
  head.rtm_type = RTN_UNICAST;
  nlmsg_append(message, &head, sizeof head, NLMSG_ALIGNTO);
  nla_put(message, RTA_DST, bytes_of(address), subnet.data());
  nla_put_u32(message, RTA_OIF, static_cast<std::uint32_t>(interface));
  nla_put_u32(message, RTA_PRIORITY, lowest_priority_metric);

  // The kernel removes an IPv4 route together with the route's source address, and an IPv6 route
  // when the route expires.
  if (!address.v6) nla_put(message, RTA_PREFSRC, bytes_of(address), address.bytes.data());
  if (address.v6 && lifetime_s != 0) nla_put_u32(message, RTA_EXPIRES, lifetime_s);

  return nl_send_sync(socket, message);
}

/// Returns false for a host address (/32 or /128), which needs no subnet route.
bool has_subnet(const ip_prefix& address) {
  return address.length < 8u * static_cast<unsigned>(bytes_of(address));
}

/// Returns true if an interface with `flags` is administratively up and has a carrier.
bool is_up(unsigned flags) {
  return (flags & IFF_UP) != 0 && (flags & IFF_LOWER_UP) != 0;
}

/// Returns true if `entry` is `address` on the interface, with any prefix length.
bool is_entry_for(rtnl_addr* entry, int interface, const ip_prefix& address) {
  if (rtnl_addr_get_ifindex(entry) != interface) return false;
  if (rtnl_addr_get_family(entry) != family_of(address)) return false;
  auto* local = rtnl_addr_get_local(entry);
  return local != nullptr && std::memcmp(nl_addr_get_binary_addr(local), address.bytes.data(),
                                         static_cast<std::size_t>(bytes_of(address))) == 0;
}

}  // namespace

status check_network_capabilities() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct data[2]{};
  // If the query fails, a missing capability causes an error in a later operation.
  if (::syscall(SYS_capget, &header, data) != 0) return done{};

  std::string missing;
  if ((data[0].effective & (1u << CAP_NET_ADMIN)) == 0) missing = "CAP_NET_ADMIN";
  if ((data[0].effective & (1u << CAP_NET_RAW)) == 0)
    missing += missing.empty() ? "CAP_NET_RAW" : " and CAP_NET_RAW";
  if (missing.empty()) return done{};
  return failure{errc::io_failed,
                 "a virtual address needs " + missing +
                     ": run the program as root, or set AmbientCapabilities in its systemd unit"};
}

result<std::unique_ptr<netlink>> netlink::open() {
  auto s = connect_netlink();
  if (!s) return s.error();
  return std::unique_ptr<netlink>{new netlink{std::move(*s)}};
}

result<interface_state> netlink::interface(const std::string& name) {
  rtnl_link* found = nullptr;
  const auto error = rtnl_link_get_kernel(socket_.get(), 0, name.c_str(), &found);
  if (error == -NLE_NODEV || error == -NLE_OBJ_NOTFOUND)
    return failure{errc::not_found, "there is no interface " + name + " (" + nl_geterror(error) +
                                        "); `ip link` lists the available interfaces"};
  if (error < 0) return netlink_failure("cannot query interface " + name, error);

  link_ptr link{found};
  interface_state state;
  state.index = rtnl_link_get_ifindex(link.get());
  state.up = is_up(rtnl_link_get_flags(link.get()));
  // Some interfaces, such as tunnels, have no Ethernet address.
  if (auto* hardware = rtnl_link_get_addr(link.get());
      hardware != nullptr && nl_addr_get_len(hardware) == state.hardware.size())
    std::memcpy(state.hardware.data(), nl_addr_get_binary_addr(hardware), state.hardware.size());
  return state;
}

result<address_origin> netlink::origin(int interface, const ip_prefix& address) {
  nl_cache* raw_cache = nullptr;
  if (const auto error = rtnl_addr_alloc_cache(socket_.get(), &raw_cache); error < 0)
    return netlink_failure("cannot list addresses", error);
  const std::unique_ptr<nl_cache, libnl_deleter<nl_cache_free>> cache{raw_cache};

  // The interface may have the address several times, with different prefix lengths.
  address_origin found;
  for (auto* each = nl_cache_get_first(raw_cache); each != nullptr;
       each = nl_cache_get_next(each)) {
    auto* entry = reinterpret_cast<rtnl_addr*>(each);
    if (!is_entry_for(entry, interface, address)) continue;

    // add() marks its addresses by making them deprecated host addresses.
    const bool is_ours = rtnl_addr_get_prefixlen(entry) == 8 * bytes_of(address) &&
                         (rtnl_addr_get_flags(entry) & IFA_F_DEPRECATED) != 0;
    if (is_ours)
      found.ours = true;
    else
      found.foreign = true;
  }
  return found;
}

status netlink::add(int interface, const ip_prefix& address, unsigned lifetime_s) {
  const auto entry = make_address(interface, address, lifetime_s);
  auto* socket = socket_.get();
  auto error = rtnl_addr_add(socket, entry.get(), NLM_F_CREATE | NLM_F_REPLACE);
  if (error < 0) return netlink_failure("cannot add " + to_string(address), error);

  // A host address brings no route to its subnet, so add one.
  if (!has_subnet(address)) return done{};
  error = change_route(socket, RTM_NEWROUTE, interface, address, lifetime_s);
  if (error < 0) return netlink_failure("cannot add a route for " + to_string(address), error);
  return done{};
}

status netlink::remove(int interface, const ip_prefix& address) {
  auto* socket = socket_.get();
  // The route may be gone already, and the address must be removed in any case.
  if (has_subnet(address)) (void)change_route(socket, RTM_DELROUTE, interface, address, 0);
  const auto entry = make_address(interface, address, 0);
  const auto error = rtnl_addr_delete(socket, entry.get(), 0);
  if (error == -NLE_NOADDR || error == -NLE_OBJ_NOTFOUND || error == -NLE_NODEV)
    return failure{errc::not_found, to_string(address) + " is not configured on the interface"};
  if (error < 0) return netlink_failure("cannot remove " + to_string(address), error);
  return done{};
}

namespace {

void on_link_message(nlmsghdr* header, const netlink_monitor::listener& callbacks) {
  const auto* info = static_cast<const ifinfomsg*>(nlmsg_data(header));
  // Ignore messages of other address families, which describe bridge ports, and wireless events,
  // which contain no MAC address.
  if (!nlmsg_valid_hdr(header, sizeof *info) || info->ifi_family != AF_UNSPEC) return;
  const auto* name = nlmsg_find_attr(header, sizeof *info, IFLA_IFNAME);
  if (name == nullptr || nlmsg_find_attr(header, sizeof *info, IFLA_WIRELESS) != nullptr) return;

  // A deleted interface keeps the index 0.
  interface_state current;
  if (header->nlmsg_type == RTM_NEWLINK) current.index = info->ifi_index;
  current.up = current.index != 0 && is_up(info->ifi_flags);
  if (const auto* hardware = nlmsg_find_attr(header, sizeof *info, IFLA_ADDRESS);
      hardware != nullptr && nla_len(hardware) == static_cast<int>(current.hardware.size()))
    std::memcpy(current.hardware.data(), nla_data(hardware), current.hardware.size());
  callbacks.on_link(nla_get_string(name), info->ifi_index, current);
}

void on_address_removed(nlmsghdr* header, const netlink_monitor::listener& callbacks) {
  const auto* info = static_cast<const ifaddrmsg*>(nlmsg_data(header));
  if (!nlmsg_valid_hdr(header, sizeof *info)) return;

  // IPv4 names the interface's own address in IFA_LOCAL, and IPv6 usually in IFA_ADDRESS.
  const auto* local = nlmsg_find_attr(header, sizeof *info, IFA_LOCAL);
  const auto* bytes = local != nullptr ? local : nlmsg_find_attr(header, sizeof *info, IFA_ADDRESS);
  ip_prefix address;
  address.v6 = info->ifa_family == AF_INET6;
  address.length = info->ifa_prefixlen;
  const std::size_t size = address.v6 ? 16 : 4;
  if (bytes == nullptr || nla_len(bytes) < static_cast<int>(size)) return;
  std::memcpy(address.bytes.data(), nla_data(bytes), size);
  callbacks.on_removed(static_cast<int>(info->ifa_index), address);
}

/// libnl's callback for each notification.
int on_notification(nl_msg* message, void* listener) {
  const auto& callbacks = *static_cast<const netlink_monitor::listener*>(listener);
  auto* header = nlmsg_hdr(message);
  if (header->nlmsg_type == RTM_NEWLINK || header->nlmsg_type == RTM_DELLINK)
    on_link_message(header, callbacks);
  if (header->nlmsg_type == RTM_DELADDR) on_address_removed(header, callbacks);
  return NL_OK;
}

}  // namespace

result<std::unique_ptr<netlink_monitor>> netlink_monitor::open(listener callbacks) {
  auto s = connect_netlink();
  if (!s) return s.error();
  std::unique_ptr<netlink_monitor> monitor{
      new netlink_monitor{std::move(*s), std::move(callbacks)}};

  // Notifications answer no request, so their sequence numbers follow no order.
  auto* raw = monitor->socket_.get();
  nl_socket_disable_seq_check(raw);
  nl_socket_modify_cb(raw, NL_CB_VALID, NL_CB_CUSTOM, &on_notification, &monitor->callbacks_);
  const auto error =
      nl_socket_add_memberships(raw, RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR, 0);
  if (error < 0) return netlink_failure("cannot subscribe to netlink notifications", error);
  nl_socket_set_nonblocking(raw);
  return monitor;
}

int netlink_monitor::descriptor() const {
  return nl_socket_get_fd(socket_.get());
}

bool netlink_monitor::read() {
  const auto error = nl_recvmsgs_default(socket_.get());
  return error >= 0 || error == -NLE_AGAIN;
}

}  // namespace understudy
