#include "runtime/live/net/datagrams/address_cache.hpp"

#include "runtime/core/config/node_endpoints.hpp"

namespace understudy {

status address_cache::add(const endpoint& address) {
  auto resolved = resolve_host(address);
  if (!resolved) return unresolved_address(address, "address", resolved.error());

  std::lock_guard lock{mutex_};
  const bool is_new = addresses_.try_emplace({address.host, address.port}, *resolved).second;

  // Only a host name can change its addresses, and one refresh for each endpoint suffices.
  if (!is_new || !has_host_name(address)) return done{};
  if (!thread_) thread_.emplace();
  thread_->start([this, address](io_loop& io) { return keep_fresh(io, address); });
  return done{};
}

std::vector<resolved_address> address_cache::find(const endpoint& address) const {
  std::lock_guard lock{mutex_};
  return addresses_.at({address.host, address.port});
}

/// Looks `address` up once per second, for ever. The work item of the I/O thread owns `address`.
kj::Promise<void> address_cache::keep_fresh(io_loop& io, const endpoint& address) {
  auto lookup = io.after(std::chrono::seconds{1}).then([&] { return look_up(address); });
  return lookup.then([&](resolution found) {
    std::lock_guard lock{mutex_};
    if (found) addresses_[{address.host, address.port}] = std::move(*found);
    return keep_fresh(io, address);
  });
}

}  // namespace understudy
