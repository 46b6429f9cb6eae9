#include "runtime/live/probes/probe_job.hpp"

#include <netdb.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <poll.h>
#include <string>
#include <sys/socket.h>
#include <system_error>

namespace understudy {

namespace {

std::string error_text(int error) {
  auto text = std::generic_category().message(error);
  if (!text.empty()) text[0] = static_cast<char>(std::tolower(static_cast<unsigned char>(text[0])));
  return text;
}

probe_result unhealthy(std::string reason) {
  return {false, std::move(reason)};
}

/// A TCP or HTTP probe. The job connects, and for HTTP also sends a GET request and reads the
/// status line.
class socket_job final : public probe_job {
 public:
  socket_job(owned_socket s, const probe_request& probe) : socket_(std::move(s)), probe_(probe) {
    if (probe.kind != probe_kind::http) return;
    request_ = "GET " + probe.path + " HTTP/1.1\r\nHost: " +
               (probe.host.empty() ? to_string(probe.address) : probe.host) +
               "\r\nUser-Agent: understudy\r\nConnection: close\r\n\r\n";
  }

  int descriptor() const override { return socket_.get(); }
  short events() const override { return connected_ && request_.empty() ? POLLIN : POLLOUT; }

  std::optional<probe_result> on_ready() override {
    if (!connected_) return on_connected();
    return request_.empty() ? read() : write();
  }

 private:
  std::optional<probe_result> on_connected() {
    int error = 0;
    socklen_t size = sizeof error;
    (void)::getsockopt(socket_.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    if (error == 0 && is_connected_to_itself(socket_.get())) error = ECONNREFUSED;
    if (error != 0) return unhealthy(error_text(error));
    connected_ = true;
    if (probe_.kind == probe_kind::tcp) return probe_result{true, {}};
    return write();
  }

  std::optional<probe_result> write() {
    const auto count = ::send(socket_.get(), request_.data(), request_.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN && errno != EINTR) return unhealthy(error_text(errno));
    if (count > 0) request_.erase(0, static_cast<std::size_t>(count));
    return std::nullopt;
  }

  std::optional<probe_result> read() {
    std::array<char, 64> buffer;
    const auto count = ::recv(socket_.get(), buffer.data(), buffer.size(), 0);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return std::nullopt;
    if (count < 0) return unhealthy(error_text(errno));
    if (count == 0) return unhealthy("connection closed before the HTTP status line");
    response_.append(buffer.data(), static_cast<std::size_t>(count));
    // The status line starts like "HTTP/1.1 200".
    constexpr std::size_t status_offset = 9;
    if (response_.size() < status_offset + 3) return std::nullopt;
    const auto digits = response_.substr(status_offset, 3);
    if (!response_.starts_with("HTTP/1.") ||
        !std::all_of(digits.begin(), digits.end(), [](char c) { return c >= '0' && c <= '9'; }))
      return unhealthy("invalid HTTP response");
    const auto status = std::stoi(digits);
    const bool healthy = status >= probe_.status_min && status <= probe_.status_max;
    return probe_result{healthy, healthy ? "" : "status " + digits};
  }

  owned_socket socket_;
  probe_request probe_;
  bool connected_ = false;
  std::string request_;
  std::string response_;
};

started_probe start_connection(const probe_request& probe) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;  // Numeric lookups never block.
  addrinfo* found = nullptr;
  const auto error = ::getaddrinfo(probe.address.host.c_str(),
                                   std::to_string(probe.address.port).c_str(), &hints, &found);
  if (error != 0) return {nullptr, unhealthy(probe.address.host + " is not an IP address")};
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> address{found, ::freeaddrinfo};
  owned_socket s{::socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!s) return {nullptr, unhealthy(error_text(errno))};
  // Close with a reset to skip TIME_WAIT. Otherwise thousands of probes would fill the kernel's
  // connection table.
  const linger no_linger{1, 0};
  (void)::setsockopt(s.get(), SOL_SOCKET, SO_LINGER, &no_linger, sizeof no_linger);
  if (::connect(s.get(), found->ai_addr, found->ai_addrlen) != 0 && errno != EINPROGRESS)
    return {nullptr, unhealthy(error_text(errno))};
  return {std::make_unique<socket_job>(std::move(s), probe), {}};
}

}  // namespace

started_probe start_probe(const probe_request& probe) {
  return probe.kind == probe_kind::command ? start_command(probe) : start_connection(probe);
}

}  // namespace understudy
