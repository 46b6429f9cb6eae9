#include "apps/cli/launcher/service_notifier.hpp"

#include "apps/cli/output.hpp"
#include "runtime/core/transport/socket.hpp"

#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <sys/un.h>

namespace understudy {

service_notifier::service_notifier() {
  if (const char* value = std::getenv("NOTIFY_SOCKET")) address_ = value;
  (void)::unsetenv("NOTIFY_SOCKET");
  if (address_.starts_with('@')) address_.front() = '\0';
}

void service_notifier::send(const std::string& message) const {
  if (address_.empty()) return;
  sockaddr_un target{AF_UNIX, {}};
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) +
                                           address_.copy(target.sun_path, sizeof target.sun_path));
  const owned_socket socket{::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  const timeval timeout{2, 0};  // The manager's queue may be full.
  (void)::setsockopt(socket.get(), SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  if (::sendto(socket.get(), message.data(), message.size(), MSG_NOSIGNAL,
               reinterpret_cast<const sockaddr*>(&target), size) < 0)
    print_line(stderr, "cannot notify the service manager: {}; check NOTIFY_SOCKET",
               std::strerror(errno));
}

}  // namespace understudy
