#pragma once
/// One TLS 1.3 connection without a socket, on top of OpenSSL. The owner passes received
/// bytes in and sends the bytes that come out, so every server keeps its own event loop.
///
/// Each function appends the bytes for the socket to `outgoing`. The owner must send these bytes
/// in the order of the calls, also after a failure, because they then hold the alert for the peer.
/// The channel decrypts every complete record at once, so no plaintext waits inside OpenSSL.
///
/// In TLS 1.3, a client finishes its handshake before the server has judged the client's
/// certificate. A client's channel can therefore be open, and fail with the next received bytes.
///
/// Bounds: a handshake may receive 64 KiB. A server accepts a ClientHello of 8 KiB and a
/// certificate chain of 16 KiB, and allocates OpenSSL's state only when the first bytes arrive. The
/// peer may send 8 KeyUpdate messages, and one more for each KiB of data in either direction. The
/// owner limits the duration and the number of handshakes. Not thread-safe.

#include "runtime/core/transport/client_hello_limit.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/core/users/user_table.hpp"

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

struct bio_method_st;
struct ssl_st;

namespace understudy {

/// States whether a server demands a certificate from its clients. A certificate that a client
/// does send must be valid in both cases.
enum class client_certificate {
  optional,  ///< A client may connect without a certificate.
  required,  ///< The handshake of a client without a certificate fails.
  /// Like `required`, except for a client that announces a join. For the links between nodes.
  required_unless_joining,
};

/// The reason for which a client connects.
enum class tls_purpose {
  request,  ///< The client calls a service or an API.
  link,     ///< The client is a node. The dates of a certificate with a pinned key are ignored.
  join,     ///< Like `link`, and the client may lack a certificate.
};

/// The phase of a TLS connection.
enum class tls_state {
  handshaking,  ///< The channel carries no data yet.
  open,         ///< Both sides can send.
  closed,       ///< The peer has sent close_notify. This side can still send.
  failed,       ///< See tls_channel::error(). The owner sends `outgoing` and closes the socket.
};

/// A secret that both ends of one TLS connection derive.
using exported_key = std::array<unsigned char, 32>;

/// Encrypts and decrypts the bytes of one connection.
class tls_channel {
 public:
  /// The most memory that a server's channel holds during the handshake, with an incomplete record.
  static constexpr std::size_t handshake_memory_bytes = 96u << 10;

  /// Creates the server side of a connection.
  tls_channel(tls_credentials_ptr credentials, client_certificate demand);
  /// Creates the client side, and appends the first handshake message to `outgoing`. The server's
  /// certificate must contain `server_name`, which is a DNS name or an IP address. Unless
  /// `purpose` is `request`, the name may be empty. The caller must then check peer_names().
  tls_channel(tls_credentials_ptr credentials, std::string server_name, std::string& outgoing,
              tls_purpose purpose = tls_purpose::request);
  tls_channel(const tls_channel&) = delete;
  tls_channel& operator=(const tls_channel&) = delete;

  /// Processes bytes from the socket, and appends the decrypted data to `plaintext`. Ignores the
  /// bytes if the channel is closed or has failed. Returns the new state.
  tls_state receive(std::string_view bytes, std::string& plaintext, std::string& outgoing);
  /// Encrypts `plaintext`. Appends nothing unless the state is `open` or `closed`.
  void seal(std::string_view plaintext, std::string& outgoing);
  /// Appends close_notify, if the handshake has succeeded. The channel can still receive.
  void close(std::string& outgoing);

  /// Returns the phase of the connection.
  tls_state state() const { return state_; }
  /// Returns one line with the cause of the failure and the next step. The line calls the other
  /// side "the peer" and contains no received data except names from a verified certificate.
  const std::string& error() const { return error_; }
  /// Returns true if the channel has failed because the peer does not speak TLS. A server may then
  /// reply in cleartext.
  bool peer_sent_cleartext() const { return peer_sent_cleartext_; }

  /// Returns true if the handshake has succeeded and the peer has sent a certificate.
  bool peer_has_certificate() const { return peer_has_certificate_; }
  /// Returns the DNS names, in lower case, and the IP addresses of the peer's verified certificate.
  /// The list is empty unless peer_has_certificate() is true. It contains `pinned_key_marker` if
  /// any certificate of the chain does.
  const std::vector<std::string>& peer_names() const { return peer_names_; }
  /// Returns true if peer_names() contains `name`, which must be in lower case.
  bool peer_has_name(std::string_view name) const;
  /// Returns the public_key_hash() of the peer's certificate. Empty unless the peer is a node.
  const std::string& peer_key_hash() const { return peer_key_hash_; }
  /// Returns the issue_time_ms() of the peer's certificate, or 0 without a certificate.
  std::int64_t peer_issued_ms() const { return peer_issued_ms_; }
  /// Returns the login of USER if the peer's certificate contains the name "USER.user.CLUSTER" and
  /// does not come from the cluster's own authority. Otherwise returns nullopt.
  std::optional<login> peer_user(std::string_view cluster) const;

  /// Derives a key for `purpose` from the connection's secret (RFC 8446, section 7.5). Every
  /// handshake gives new keys. Requires that the handshake has succeeded.
  exported_key export_key(std::string_view purpose) const;

 private:
  friend class tls_credentials;  // Installs on_protocols_offered().

  void create_connection();
  bool admits_handshake_bytes(std::string_view bytes);
  void record_peer_certificate();
  void advance(std::string& plaintext);
  void on_interrupted(int outcome);
  void fail(std::string reason);
  static const bio_method_st* transport();
  static int on_certificate_checked(int is_valid, x509_store_ctx_st* context);
  static int on_protocols_offered(ssl_st* ssl, const unsigned char** chosen,
                                  unsigned char* chosen_size, const unsigned char* offered,
                                  unsigned offered_size, void* argument);
  static void on_message(int is_sent, int version, int content_type, const void* bytes,
                         std::size_t size, ssl_st* ssl, void* argument);

  tls_credentials_ptr credentials_;
  client_certificate demand_ = client_certificate::required;
  tls_purpose purpose_ = tls_purpose::request;
  std::string server_name_;  ///< Empty on the server side.
  openssl_ptr<ssl_st> connection_;
  /// The bytes that OpenSSL reads, and the buffer to which OpenSSL writes. Valid during one call.
  std::string_view input_;
  std::string* output_ = nullptr;
  tls_state state_ = tls_state::handshaking;
  client_hello_limit hello_limit_;
  bool is_server_ = false;
  std::size_t handshake_bytes_ = 0;
  std::uint64_t sealed_records_ = 0;
  std::uint64_t data_bytes_ = 0;  ///< The plaintext of both directions.
  std::uint64_t received_key_updates_ = 0;
  bool peer_sent_cleartext_ = false;
  bool peer_has_certificate_ = false;
  std::string error_;
  std::vector<std::string> peer_names_;
  std::string peer_key_hash_;
  std::int64_t peer_issued_ms_ = 0;
};

}  // namespace understudy
