#pragma once
/// A raw TCP socket that sends arbitrary bytes to a node, to imitate a hostile or broken peer.

#include "messages/wire.hpp"

#include <optional>
#include <span>
#include <string>
#include <vector>

namespace understudy::test {

class raw_peer {
 public:
  /// Connects to 127.0.0.1:port. Retries until the connection succeeds.
  explicit raw_peer(std::uint16_t port);
  /// Listens on `port` and accepts one connection. Throws if no connection arrives within 30 s.
  static raw_peer accept_on(std::uint16_t port);
  ~raw_peer();
  raw_peer(raw_peer&& other) noexcept;
  raw_peer(const raw_peer&) = delete;

  void send(std::span<const std::byte> bytes);
  void send(const frame& f);
  /// Returns the next frame, or nullopt if the stream ends or is malformed.
  std::optional<frame> receive();
  /// Returns the next bytes, or an empty string if the stream has ended.
  std::string receive_bytes();
  /// Reads and discards data until the node closes the connection.
  void await_close();
  bool closed();

 private:
  explicit raw_peer(int descriptor, int) : descriptor_(descriptor) {}
  bool read_exactly(std::span<std::byte> into);

  int descriptor_;
  wire_reader reader_;
};

/// The fields of a Hello (handshake) message.
struct hello_parameters {
  std::string cluster = "demo";
  std::string node = {};
  std::string expects = {};
  std::uint32_t version = 1;
  std::uint64_t incarnation = 77;
  std::uint64_t cluster_id = 0;
  std::string address = "127.0.0.1:1";
};
frame make_hello(const hello_parameters& fields);

}  // namespace understudy::test
