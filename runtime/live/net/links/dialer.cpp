#include "runtime/live/net/links/dialer.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/net/posix_error.hpp"

#include <future>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <system_error>
#include <unistd.h>

namespace understudy {

namespace {

constexpr int attempt_ms_max = 1000;

struct connect_result {
  owned_socket socket;
  int error = 0;
};

// Waits until the connect succeeds, fails or times out, or until `stop` is readable. Returns 0 or
// an errno value. A signal restarts the timeout, which is acceptable because the limit need not be
// exact.
int await_connected(int descriptor, int stop) {
  pollfd poll_set[2] = {{descriptor, POLLOUT, 0}, {stop, POLLIN, 0}};
  auto ready = retry_interrupted([&] { return ::poll(poll_set, 2, attempt_ms_max); });
  if (ready < 0) return errno;
  if (ready == 0) return ETIMEDOUT;
  if (poll_set[1].revents != 0) return ECANCELED;
  int error = 0;
  socklen_t size = sizeof error;
  if (::getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &size) != 0) return errno;
  return error;
}

connect_result connect_one(const resolved_address& candidate, int stop,
                           const dial_options& options) {
  owned_socket s{
      ::socket(candidate.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!s) return {owned_socket{}, errno};
  if (const auto error = bind_source(s.get(), options.local, candidate); error != 0)
    return {owned_socket{}, error};
  // After EINTR, the connect continues asynchronously, as after EINPROGRESS.
  if (::connect(s.get(), candidate.get(), candidate.size) != 0 && errno != EINPROGRESS &&
      errno != EINTR)
    return {owned_socket{}, errno};
  if (const auto error = await_connected(s.get(), stop); error != 0) return {owned_socket{}, error};
  if (!is_connected_to_itself(s.get())) return {std::move(s), 0};
  // Close with a reset, because a socket in TIME_WAIT would keep the peer from using its port.
  const linger no_linger{1, 0};
  (void)::setsockopt(s.get(), SOL_SOCKET, SO_LINGER, &no_linger, sizeof no_linger);
  return {owned_socket{}, ECONNREFUSED};
}

dial_outcome connect_to_any(const endpoint& address,
                            const result<std::vector<resolved_address>>& candidates, int cancel,
                            const dial_options& options) {
  if (!candidates)
    return {owned_socket{}, false,
            to_string(address) + ": the name does not resolve (" + candidates.error().text + ")"};
  dial_outcome last;
  last.refused = true;
  for (const auto& candidate : *candidates) {
    auto connection = connect_one(candidate, cancel, options);
    if (connection.socket) return {std::move(connection.socket), false, {}};
    const bool cancelled = connection.error == ECANCELED;
    last.refused = last.refused && connection.error == ECONNREFUSED;
    last.error = to_string(address) +
                 (has_host_name(address) ? " (" + address_text(candidate.storage) + "): " : ": ") +
                 std::generic_category().message(cancelled ? ETIMEDOUT : connection.error);
    if (cancelled) break;
  }
  return last;
}

endpoint endpoint_of(const resolved_address& address) {
  const auto parsed = parse_endpoint(address_text(address.storage));
  return parsed ? *parsed : endpoint{};
}

}  // namespace

/// A name server that is down lets a lookup wait for many seconds. The last known address is
/// therefore dialed once per second while the lookup goes on.
dial_outcome connect_to(const endpoint& address, int cancel, const dial_options& options) {
  if (!options.last_known || !has_host_name(address))
    return connect_to_any(address, resolve_host(address, cancel), cancel, options);
  const owned_socket abandoned{::eventfd(0, EFD_CLOEXEC)};
  std::packaged_task job{[&] { return resolve_host(address, abandoned.get()); }};
  auto lookup = job.get_future();
  std::jthread resolver;
  try {
    resolver = std::jthread{[&job] { job(); }};
  } catch (const std::system_error& error) {
    return {owned_socket{}, false, to_string(address) + ": cannot start a thread: " + error.what()};
  }
  for (pollfd cancelled{cancel, POLLIN, 0};;) {
    std::optional<result<std::vector<resolved_address>>> candidates;
    if (lookup.wait_for(std::chrono::milliseconds{attempt_ms_max}) != std::future_status::timeout)
      candidates = lookup.get();
    if (!candidates || !*candidates) {
      auto connection = connect_one(*options.last_known, cancel, options);
      if (connection.socket || ::poll(&cancelled, 1, 0) > 0)
        (void)::eventfd_write(abandoned.get(), 1);
      if (connection.socket) return {std::move(connection.socket), false, {}};
    }
    if (candidates) return connect_to_any(address, *candidates, cancel, options);
  }
}

std::vector<resolved_address> local_addresses_of(const std::vector<owned_socket>& listeners) {
  std::vector<resolved_address> local;
  for (const auto& each : listeners)
    if (resolved_address bound; ::getsockname(each.get(), bound.get(), &bound.size) == 0)
      local.push_back(bound);
  return local;
}

int bind_source(int descriptor, const std::vector<resolved_address>& local,
                const resolved_address& to) {
  auto sources = local;
  // A node behind a local proxy listens on loopback, from where no other machine can be reached.
  std::erase_if(sources, [&](const resolved_address& each) {
    return each.storage.ss_family != to.storage.ss_family ||
           endpoint_of(each).is_loopback() != endpoint_of(to).is_loopback();
  });
  if (sources.size() != 1) return 0;
  auto& source = sources.front();
  if (source.storage.ss_family == AF_INET6)
    reinterpret_cast<sockaddr_in6&>(source.storage).sin6_port = 0;
  else
    reinterpret_cast<sockaddr_in&>(source.storage).sin_port = 0;
  // Lets connect() choose the port, which connections to other peers can then share.
  const int on = 1;
  (void)::setsockopt(descriptor, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
  return ::bind(descriptor, source.get(), source.size) == 0 ? 0 : errno;
}

dialer::dialer(std::vector<resolved_address> local)
    : local_(std::move(local)), stop_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

dialer::~dialer() {
  (void)::eventfd_write(stop_.get(), 1);
}

bool dialer::run(std::function<void(int cancel)> job) {
  workers_.remove_if([](const worker& each) { return each.is_finished.load(); });
  auto& started = workers_.emplace_back();
  try {
    started.thread = std::jthread{[&started, own = std::move(job), cancel = stop_.get()] {
      own(cancel);
      started.is_finished = true;
    }};
    return true;
  } catch (const std::system_error&) {
    workers_.pop_back();
    return false;
  }
}

}  // namespace understudy
