#include "runtime/live/net/links/link_connection.hpp"

#include "runtime/core/transport/socket.hpp"

namespace understudy {

std::string link_connection::encode(const frame& handshake) {
  std::vector<char> bytes;
  append_frame(bytes, handshake);

  // A peer without TLS must be able to read why it is rejected.
  if (!tls || tls->peer_sent_cleartext()) return {bytes.begin(), bytes.end()};
  std::string sealed;
  tls->seal({bytes.data(), bytes.size()}, sealed);
  return sealed;
}

bool link_connection::send_handshake_frame(const frame& handshake) {
  return send_without_waiting(descriptor, encode(handshake));
}

}  // namespace understudy
