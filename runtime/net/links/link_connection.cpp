#include "runtime/net/links/link_connection.hpp"

#include "runtime/net/socket.hpp"

namespace understudy {

bool link_connection::send_handshake_frame(const frame& handshake) {
  std::vector<char> bytes;
  append_frame(bytes, handshake);
  const std::string_view plaintext{bytes.data(), bytes.size()};
  if (!tls || tls->peer_sent_cleartext()) return send_without_waiting(descriptor, plaintext);
  std::string sealed;
  tls->seal(plaintext, sealed);
  return send_without_waiting(descriptor, sealed);
}

}  // namespace understudy
