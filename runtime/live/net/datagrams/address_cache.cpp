#include "runtime/live/net/datagrams/address_cache.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/net/posix_error.hpp"

#include <poll.h>
#include <sys/eventfd.h>

namespace understudy {

address_cache::address_cache() : stop_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

address_cache::~address_cache() {
  (void)::eventfd_write(stop_.get(), 1);
}

status address_cache::add(const endpoint& address) {
  if (!stop_) return posix_failure("create", "an eventfd", EMFILE);
  auto resolved = resolve_addresses(address, "address");
  if (!resolved) return resolved.error();
  std::lock_guard lock{mutex_};
  addresses_[{address.host, address.port}] = std::move(*resolved);
  if (has_host_name(address) && !thread_.joinable())
    thread_ = std::jthread{[this] {
      constexpr int interval_ms = 1000;
      for (pollfd stop{stop_.get(), POLLIN, 0}; ::poll(&stop, 1, interval_ms) <= 0;) refresh();
    }};
  return done{};
}

std::vector<resolved_address> address_cache::find(const endpoint& address) const {
  std::lock_guard lock{mutex_};
  return addresses_.at({address.host, address.port});
}

void address_cache::refresh() {
  std::unique_lock lock{mutex_};
  for (auto& [key, current] : addresses_) {  // No entry is ever removed.
    lock.unlock();
    auto resolved = resolve_host({key.first, key.second}, stop_.get());
    lock.lock();
    if (resolved) current = std::move(*resolved);
  }
}

}  // namespace understudy
