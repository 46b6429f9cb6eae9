#include "runtime/live/net/join/frame_stream.hpp"

#include "runtime/core/net/posix_error.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <algorithm>
#include <array>
#include <poll.h>

namespace understudy {

frame_stream::frame_stream(owned_socket socket, std::chrono::milliseconds timeout, int cancel)
    : socket_(std::move(socket)),
      deadline_(std::chrono::steady_clock::now() + timeout),
      cancel_(cancel) {}

status frame_stream::secure_as_client(tls_credentials_ptr credentials, tls_purpose purpose) {
  std::string client_hello;
  tls_ = std::make_unique<tls_channel>(std::move(credentials), "", client_hello, purpose);
  if (auto sent = write_bytes(client_hello); !sent) return sent;
  return finish_handshake();
}

status frame_stream::secure_as_server(tls_credentials_ptr credentials) {
  tls_ = std::make_unique<tls_channel>(std::move(credentials),
                                       client_certificate::required_unless_joining);
  return finish_handshake();
}

status frame_stream::finish_handshake() {
  while (tls_->state() == tls_state::handshaking)
    if (auto received = read_bytes(); !received) return received;
  return done{};
}

status frame_stream::send(const frame& f) {
  std::vector<char> bytes;
  append_frame(bytes, f);
  if (!tls_) return write_bytes({bytes.data(), bytes.size()});
  std::string sealed;
  tls_->seal({bytes.data(), bytes.size()}, sealed);
  return write_bytes(sealed);
}

result<frame> frame_stream::receive(std::size_t bytes_max) {
  wire_reader reader{{.bytes_max = bytes_max}};
  frame first;
  bool is_malformed = false;
  for (;;) {
    const auto error = reader.consume(
        std::as_bytes(std::span{plaintext_}),
        [&](frame f) {
          if (first.empty()) first = std::move(f);
        },
        [&](frame_error) { is_malformed = true; });
    plaintext_.clear();
    if (!first.empty()) return first;
    if (is_malformed || error != frame_error::none)
      return failure{errc::unreachable, "the peer does not speak the protocol between nodes"};
    if (const auto received = read_bytes(); !received) return received.error();
  }
}

status frame_stream::wait_for(short events) const {
  const auto remaining =
      std::chrono::ceil<std::chrono::milliseconds>(deadline_ - std::chrono::steady_clock::now());
  pollfd watched[2] = {{socket_.get(), events, 0}, {cancel_, POLLIN, 0}};
  if (remaining.count() > 0)
    (void)retry_interrupted(
        [&] { return ::poll(watched, 2, static_cast<int>(remaining.count())); });
  if (watched[0].revents != 0 && watched[1].revents == 0) return done{};
  return failure{errc::unreachable, "the peer did not reply in time"};
}

status frame_stream::write_bytes(std::string_view bytes) {
  while (!bytes.empty()) {
    if (auto ready = wait_for(POLLOUT); !ready) return ready;
    const auto sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN && errno != EINTR)
      return failure{errc::unreachable, "the peer closed the connection"};
    bytes.remove_prefix(sent < 0 ? 0 : static_cast<std::size_t>(sent));
  }
  return done{};
}

/// Reads once from the socket, and appends the data to `plaintext_`.
status frame_stream::read_bytes() {
  if (auto ready = wait_for(POLLIN); !ready) return ready;
  std::array<char, 16u << 10> block;
  const auto size = ::recv(socket_.get(), block.data(), block.size(), 0);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return done{};
  if (size <= 0) return failure{errc::unreachable, "the peer closed the connection"};
  const std::string_view bytes{block.data(), static_cast<std::size_t>(size)};
  if (!tls_) {
    plaintext_ += bytes;
    return done{};
  }
  std::string reply;
  const auto state = tls_->receive(bytes, plaintext_, reply);
  auto sent = write_bytes(reply);
  if (state == tls_state::failed) return failure{errc::invalid_config, tls_->error()};
  return sent;
}

owned_socket accept_within(const std::vector<owned_socket>& listeners,
                           std::chrono::milliseconds timeout, int cancel) {
  std::vector<pollfd> watched;
  for (const auto& each : listeners) watched.push_back({each.get(), POLLIN, 0});
  watched.push_back({cancel, POLLIN, 0});
  (void)::poll(watched.data(), watched.size(), static_cast<int>(timeout.count()));
  for (std::size_t i = 0; i < listeners.size(); ++i)
    if (watched[i].revents != 0)
      return owned_socket{::accept4(watched[i].fd, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
  return {};
}

bool is_cancelled(int cancel, std::chrono::milliseconds timeout) {
  pollfd watched{cancel, POLLIN, 0};
  return ::poll(&watched, 1, static_cast<int>(timeout.count())) > 0;
}

bool is_accepted_by(const cluster_view& view, const tls_channel& tls) {
  return view.accepts_key(tls.peer_key_hash(), has_pinned_key(tls.peer_names())) &&
         !view.has_revoked_name(tls.peer_names(), tls.peer_key_hash(), tls.peer_issued_ms());
}

bool is_node_of_cluster(const tls_channel& tls, const std::string& cluster) {
  const auto suffix = node_certificate_name(cluster, "");
  return std::ranges::any_of(tls.peer_names(),
                             [&](const std::string& name) { return name.ends_with(suffix); });
}

}  // namespace understudy
