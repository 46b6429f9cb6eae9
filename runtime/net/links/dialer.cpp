#include "runtime/net/links/dialer.hpp"

#include "runtime/live/posix_error.hpp"

#include <netdb.h>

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

connect_result connect_to(const addrinfo& candidate, int stop) {
  owned_socket s{::socket(candidate.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!s) return {owned_socket{}, errno};
  if (::connect(s.get(), candidate.ai_addr, candidate.ai_addrlen) == 0) return {std::move(s), 0};
  // After EINTR, the connect continues asynchronously, as after EINPROGRESS.
  if (errno != EINPROGRESS && errno != EINTR) return {owned_socket{}, errno};
  auto error = await_connected(s.get(), stop);
  if (error != 0) return {owned_socket{}, error};
  return {std::move(s), 0};
}

}  // namespace

dialer::dialer(endpoint address)
    : address_(std::move(address)),
      stop_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      thread_([this] { run(); }) {}

dialer::~dialer() {
  {
    std::lock_guard lock{mutex_};
    stopping_ = true;
  }
  (void)::eventfd_write(stop_.get(), 1);
  changed_.notify_one();
}

void dialer::dial(std::function<void(dial_outcome)> on_done) {
  {
    std::lock_guard lock{mutex_};
    pending_callback_ = std::move(on_done);
  }
  changed_.notify_one();
}

void dialer::run() {
  for (;;) {
    std::function<void(dial_outcome)> on_done;
    {
      std::unique_lock lock{mutex_};
      changed_.wait(lock, [this] { return pending_callback_ || stopping_; });
      if (stopping_) return;
      on_done = std::exchange(pending_callback_, nullptr);
    }
    on_done(attempt());
  }
}

dial_outcome dialer::attempt() {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  auto error =
      ::getaddrinfo(address_.host.c_str(), std::to_string(address_.port).c_str(), &hints, &found);
  if (error != 0) return {owned_socket{}, false, ::gai_strerror(error)};
  std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> addresses{found, ::freeaddrinfo};
  dial_outcome last;
  last.refused = true;
  for (auto* candidate = addresses.get(); candidate != nullptr; candidate = candidate->ai_next) {
    auto connection = connect_to(*candidate, stop_.get());
    if (connection.socket) return {std::move(connection.socket), false, {}};
    last.refused = last.refused && connection.error == ECONNREFUSED;
    last.error = std::generic_category().message(connection.error);
    if (connection.error == ECANCELED) break;
  }
  return last;
}

}  // namespace understudy
