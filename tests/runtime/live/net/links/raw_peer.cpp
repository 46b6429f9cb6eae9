#include "tests/runtime/live/net/links/raw_peer.hpp"

#include "messages/wire.hpp"
#include "runtime/core/transport/socket.hpp"

#include <arpa/inet.h>
#include <cstring>
#include <netinet/in.h>
#include <poll.h>
#include <stdexcept>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

#include "messages/link.capnp.h"

namespace understudy::test {

raw_peer::raw_peer(std::uint16_t port) : descriptor_(-1) {
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(port);
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  for (;;) {
    descriptor_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (::connect(descriptor_, reinterpret_cast<sockaddr*>(&to), sizeof to) == 0) return;
    ::close(descriptor_);
    std::this_thread::yield();
  }
}

raw_peer raw_peer::accept_on(std::uint16_t port) {
  const auto listener = std::move(listen_on_all({"127.0.0.1", port}, "test")->front());
  pollfd wait{listener.get(), POLLIN, 0};
  ::poll(&wait, 1, 30'000);
  auto descriptor = ::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC);
  if (descriptor < 0) throw std::runtime_error{"no connection arrived within 30 s"};
  return raw_peer{descriptor, 0};
}

raw_peer::~raw_peer() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

raw_peer::raw_peer(raw_peer&& other) noexcept : descriptor_(std::exchange(other.descriptor_, -1)) {}

void raw_peer::send(std::span<const std::byte> bytes) {
  while (!bytes.empty()) {
    auto sent = ::send(descriptor_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent <= 0) return;
    bytes = bytes.subspan(static_cast<std::size_t>(sent));
  }
}

void raw_peer::send(const frame& f) {
  send(wire_header(f));
  send(f.payload());
}

bool raw_peer::read_exactly(std::span<std::byte> into) {
  while (!into.empty()) {
    auto got = ::recv(descriptor_, into.data(), into.size(), 0);
    if (got <= 0) return false;
    into = into.subspan(static_cast<std::size_t>(got));
  }
  return true;
}

std::optional<frame> raw_peer::receive() {
  // Reads one frame or fragment per iteration, so that no byte of the next frame is consumed.
  std::optional<frame> received;
  bool malformed = false;
  while (!received) {
    std::vector<std::byte> bytes(wire_header_bytes);
    if (!read_exactly(bytes)) return std::nullopt;
    std::uint32_t size = 0;
    std::memcpy(&size, bytes.data(), sizeof size);
    bytes.resize(wire_header_bytes + (size & ~std::uint32_t{1}));  // bit 0 marks a fragment
    if (!read_exactly(std::span{bytes}.subspan(wire_header_bytes))) return std::nullopt;
    const auto error = reader_.consume(
        bytes, [&](frame f) { received = std::move(f); }, [&](frame_error) { malformed = true; });
    if (error != frame_error::none || malformed) return std::nullopt;
  }
  return received;
}

std::string raw_peer::receive_bytes() {
  std::string bytes(1u << 16, '\0');
  const auto got = ::recv(descriptor_, bytes.data(), bytes.size(), 0);
  bytes.resize(got > 0 ? static_cast<std::size_t>(got) : 0);
  return bytes;
}

void raw_peer::await_close() {
  std::byte sink[4096];
  while (::recv(descriptor_, sink, sizeof sink, 0) > 0) {
  }
}

bool raw_peer::closed() {
  std::byte one;
  auto got = ::recv(descriptor_, &one, 1, MSG_DONTWAIT | MSG_PEEK);
  return got == 0 || (got < 0 && errno != EAGAIN && errno != EWOULDBLOCK);
}

frame make_hello(const hello_parameters& fields) {
  return make_frame<message::Hello>({0, {node_id_of(fields.node), {}}, {}, {}},
                                    [&](message::Hello::Builder hello) {
                                      hello.setVersion(fields.version);
                                      hello.setCluster(fields.cluster);
                                      hello.setNode(fields.node);
                                      hello.setExpectedNode(fields.expects);
                                      hello.setIncarnation(fields.incarnation);
                                      hello.setClusterId(fields.cluster_id);
                                      hello.setAddress(fields.address);
                                    });
}

}  // namespace understudy::test
