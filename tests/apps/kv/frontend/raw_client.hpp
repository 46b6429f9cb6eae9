#pragma once
/// A blocking TCP client that sends and receives raw bytes. A read throws after 60 s without data.

#include <cstdint>
#include <string>
#include <string_view>

namespace kv::test {

class raw_client {
 public:
  explicit raw_client(std::uint16_t port, const std::string& host = "127.0.0.1");
  ~raw_client();
  raw_client(raw_client&& other) noexcept;
  raw_client(const raw_client&) = delete;

  int socket() const { return socket_; }
  /// Blocks until all of `bytes` is sent. Returns false if the peer has closed the connection.
  bool send(std::string_view bytes);
  /// Reads until the received data ends with `end`, or until the peer closes the connection.
  std::string read_until(std::string_view end);
  /// Reads exactly `bytes` bytes, or fewer if the peer closes the connection.
  std::string read(std::size_t bytes);
  /// Reads until the peer closes the connection.
  std::string read_to_end();
  /// Half-closes the connection, so that the peer reads end-of-file.
  void end_sending();

 private:
  bool read_some(std::size_t bytes_max);

  int socket_ = -1;
  std::string received_;
};

/// Sends `bytes` and reads until the received data ends with CRLF.
inline std::string round_trip(raw_client& client, std::string_view bytes) {
  client.send(bytes);
  return client.read_until("\r\n");
}

}  // namespace kv::test
