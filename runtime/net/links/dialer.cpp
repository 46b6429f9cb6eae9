#include "runtime/net/links/dialer.hpp"

#include "runtime/config/node_endpoints.hpp"
#include "runtime/posix/posix_error.hpp"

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

connect_result connect_one(const resolved_address& candidate, int stop) {
  owned_socket s{
      ::socket(candidate.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!s) return {owned_socket{}, errno};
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

}  // namespace

dial_outcome connect_to(const endpoint& address, int cancel) {
  const auto candidates = resolve_host(address, cancel);
  if (!candidates)
    return {owned_socket{}, false,
            to_string(address) + ": the name does not resolve (" + candidates.error().text + ")"};
  dial_outcome last;
  last.refused = true;
  for (const auto& candidate : *candidates) {
    auto connection = connect_one(candidate, cancel);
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

dialer::dialer() : stop_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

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
