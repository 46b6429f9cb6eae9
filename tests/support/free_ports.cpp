#include "tests/support/free_ports.hpp"

#include "runtime/core/transport/socket.hpp"

#include <deque>
#include <mutex>
#include <netinet/in.h>
#include <stdexcept>
#include <string>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

namespace understudy {

namespace {

constexpr unsigned first_free_port = 12'000;
constexpr unsigned free_port_count = 20'000;
constexpr std::size_t port_claims_max = 128;

/// Returns a socket that is bound to `address`, or an invalid socket.
template <class Address>
owned_socket try_bind(int family, int type, const Address& address) {
  owned_socket bound{::socket(family, type | SOCK_CLOEXEC, 0)};
  if (::bind(bound.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return {};
  return bound;
}

/// Claims `port` by binding a name in the abstract socket namespace, which the kernel releases when
/// the process exits. Returns an invalid socket if the port is claimed or in use.
owned_socket claim_port(std::uint16_t port) {
  sockaddr_un name{.sun_family = AF_UNIX, .sun_path = {}};
  ("understudy-port-" + std::to_string(port)).copy(name.sun_path + 1, sizeof name.sun_path - 1);
  auto claim = try_bind(AF_UNIX, SOCK_STREAM, name);
  const sockaddr_in address{.sin_family = AF_INET,
                            .sin_port = htons(port),
                            .sin_addr = {htonl(INADDR_LOOPBACK)},
                            .sin_zero = {}};
  // Only the owner of the claim may probe the port, because a probe would disturb a starting
  // server.
  if (claim.get() < 0 || try_bind(AF_INET, SOCK_STREAM, address).get() < 0 ||
      try_bind(AF_INET, SOCK_DGRAM, address).get() < 0)
    return {};
  return claim;
}

}  // namespace

std::vector<std::uint16_t> free_ports(std::size_t count) {
  static std::mutex mutex;
  static auto& claims = *new std::deque<owned_socket>{};
  static unsigned next = static_cast<unsigned>(::getpid()) * 997;
  const std::lock_guard lock{mutex};
  std::vector<std::uint16_t> ports;
  for (unsigned tried = 0; ports.size() < count; ++tried) {
    if (tried == free_port_count) throw std::runtime_error{"too few free ports on loopback"};
    const auto port = static_cast<std::uint16_t>(first_free_port + next++ % free_port_count);
    auto claim = claim_port(port);
    if (claim.get() < 0) continue;
    claims.push_back(std::move(claim));
    ports.push_back(port);
  }
  while (claims.size() > count + port_claims_max) claims.pop_front();
  return ports;
}

}  // namespace understudy
