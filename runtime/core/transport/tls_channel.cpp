// OpenSSL does its I/O through a BIO. transport() defines one that reads from `input_` and appends
// to `*output_`, so each public function points these at its arguments before it calls OpenSSL.
//
// receive() passes the input to advance(), which continues the handshake and then decrypts. During
// these calls, OpenSSL calls back the static on_*() functions, which find the channel through the
// connection's application data.
//
// A key is *pinned* if its certificate comes from the cluster's own authority. The cluster view
// then lists the key's hash, and decides whether the key is valid.

#include "runtime/core/transport/tls_channel.hpp"

#include "runtime/core/ensure.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>

namespace understudy {

namespace {

/// The size of a full TLS record.
constexpr std::size_t tls_record_bytes = 16u << 10;
constexpr std::size_t tls_handshake_bytes_max = 64u << 10;
/// OpenSSL allocates for the announced size of a chain. This size fits into its initial buffer.
constexpr long tls_client_chain_bytes_max = 16 << 10;
/// A cleartext record with the fatal alert illegal_parameter, as OpenSSL sends for a large message.
constexpr std::string_view tls_illegal_parameter_alert{"\x15\x03\x03\x00\x02\x02\x2f", 7};
/// One AES-GCM key may protect about 2^24 records (RFC 8446, section 5.5). A link outlives that
/// limit, and OpenSSL does not change the key by itself.
constexpr std::uint64_t tls_records_per_key = 1u << 18;
/// A KeyUpdate message has 27 bytes and costs a key derivation. The allowance grows with the amount
/// of data, because a peer could otherwise hide a flood between single bytes of data.
constexpr std::uint64_t tls_free_key_updates = 8;
constexpr std::uint64_t tls_data_bytes_per_key_update = 1024;
/// The ALPN list of a joining node, which is one name after its length (RFC 7301).
constexpr std::string_view tls_join_protocols = "\017understudy-join";

/// Explains the OpenSSL error `reason`. Returns null if there is no specific advice.
const char* advice_for(int reason) {
  switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return "the peer sent no certificate; only nodes may connect to this port";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
      return "the peer requires a certificate; check that the port is meant for clients";
    case SSL_R_EXCESSIVE_MESSAGE_SIZE:
      return "a message of the peer's TLS handshake is too large; shorten the peer's certificate "
             "chain to 16 KiB";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
      return "the peer does not support TLS 1.3; enable TLS 1.3 on the peer";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
      return "the peer does not trust the authority of this side's certificate; add the authority "
             "to the peer's ca.crt";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
      return "the peer considers this side's certificate expired; renew the certificate, or "
             "correct the peer's clock";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
      return "the peer rejected this side's certificate; check the certificate's names and the "
             "peer's clock, and see the peer's log";
    default: return nullptr;
  }
}

}  // namespace

tls_channel::tls_channel(tls_credentials_ptr credentials, client_certificate demand)
    : credentials_(std::move(credentials)),
      demand_(demand),
      purpose_(demand == client_certificate::required_unless_joining ? tls_purpose::link
                                                                     : tls_purpose::request),
      connection_(nullptr, SSL_free),
      is_server_(true) {}

tls_channel::tls_channel(tls_credentials_ptr credentials, std::string server_name,
                         std::string& outgoing, tls_purpose purpose)
    : credentials_(std::move(credentials)),
      purpose_(purpose),
      server_name_(std::move(server_name)),
      connection_(nullptr, SSL_free) {
  ensure(!server_name_.empty() || purpose != tls_purpose::request,
         "a TLS client verifies the server's name");
  create_connection();
  auto* ssl = connection_.get();
  SSL_set_connect_state(ssl);

  // A joining node announces itself by ALPN, so that the server demands no certificate.
  if (purpose == tls_purpose::join)
    SSL_set_alpn_protos(ssl, reinterpret_cast<const unsigned char*>(tls_join_protocols.data()),
                        static_cast<unsigned>(tls_join_protocols.size()));

  // Try the name as an IP address first, and then as a DNS name.
  if (!server_name_.empty()) {
    auto* checks = SSL_get0_param(ssl);
    const bool is_set =
        X509_VERIFY_PARAM_set1_ip_asc(checks, server_name_.c_str()) == 1 ||
        X509_VERIFY_PARAM_set1_host(checks, server_name_.data(), server_name_.size()) == 1;
    if (!is_set) {
      fail("the server's name is neither a DNS name nor an IP address; check the address");
      return;
    }
  }

  // The first step writes the ClientHello, and yields no plaintext.
  std::string none;
  output_ = &outgoing;
  advance(none);
}

/// Returns the BIO type that connects OpenSSL to `input_` and `output_`. OpenSSL's memory BIOs
/// would copy every byte, and never shrink, so that each connection would keep another 44 KiB.
const BIO_METHOD* tls_channel::transport() {
  static const BIO_METHOD* const method = [] {
    auto* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "tls_channel");
    ensure(made != nullptr, "OpenSSL allocates a BIO type");

    // Without input, ask OpenSSL to retry, as a non-blocking socket would.
    BIO_meth_set_read(made, [](BIO* bio, char* into, int size) {
      auto& input = static_cast<tls_channel*>(BIO_get_data(bio))->input_;
      const auto count = input.copy(into, static_cast<std::size_t>(size));
      input.remove_prefix(count);
      BIO_clear_retry_flags(bio);
      if (count > 0) return static_cast<int>(count);
      BIO_set_retry_read(bio);
      return -1;
    });

    BIO_meth_set_write(made, [](BIO* bio, const char* bytes, int size) {
      auto& self = *static_cast<tls_channel*>(BIO_get_data(bio));
      self.output_->append(bytes, static_cast<std::size_t>(size));
      return size;
    });

    // OpenSSL flushes after a handshake message, and needs that to succeed.
    BIO_meth_set_ctrl(
        made, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return made;
  }();
  return method;
}

void tls_channel::create_connection() {
  connection_.reset(SSL_new(credentials_->context()));
  auto* ssl = connection_.get();
  auto* bio = BIO_new(transport());
  ensure(ssl != nullptr && bio != nullptr, "OpenSSL allocates a connection");
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl, bio, bio);

  // The callbacks find this object through the connection's application data.
  SSL_set_app_data(ssl, this);
  SSL_set_msg_callback(ssl, on_message);

  int verify_mode = SSL_VERIFY_PEER;
  if (demand_ != client_certificate::optional) verify_mode |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_set_verify(ssl, verify_mode, on_certificate_checked);
  if (is_server_) SSL_set_max_cert_list(ssl, tls_client_chain_bytes_max);

  // The client's constructor switches the role afterwards.
  SSL_set_accept_state(ssl);
}

/// Receives OpenSSL's verdict on each certificate of the chain. Returns 1 to go on, and 0 to fail.
int tls_channel::on_certificate_checked(int is_valid, X509_STORE_CTX* context) {
  if (is_valid != 0) return is_valid;
  const auto* ssl =
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx()));
  auto& self = *static_cast<tls_channel*>(SSL_get_app_data(ssl));

  // Between nodes, the cluster view vouches for a pinned key, so the dates do not matter.
  const auto code = X509_STORE_CTX_get_error(context);
  const bool is_date_error =
      code == X509_V_ERR_CERT_HAS_EXPIRED || code == X509_V_ERR_CERT_NOT_YET_VALID;
  const bool is_between_nodes = self.purpose_ != tls_purpose::request;
  if (is_date_error && is_between_nodes &&
      has_pinned_key(alternative_names(X509_STORE_CTX_get0_cert(context)))) {
    X509_STORE_CTX_set_error(context, X509_V_OK);
    return 1;
  }

  // Only this callback sees the details, so record the reason here.
  self.fail("the peer's certificate " +
            (self.server_name_.empty() ? "" : "for " + self.server_name_ + " ") +
            describe_verify_error(context));
  return 0;
}

/// Lets a joining node connect without a certificate, and adds the authority to the server's chain,
/// because the node knows only the authority's hash.
int tls_channel::on_protocols_offered(SSL* ssl, const unsigned char** chosen,
                                      unsigned char* chosen_size, const unsigned char* offered,
                                      unsigned offered_size, void*) {
  const auto* self = static_cast<tls_channel*>(SSL_get_app_data(ssl));
  const bool admits_joins =
      self != nullptr && self->demand_ == client_certificate::required_unless_joining;
  const std::string_view protocols{reinterpret_cast<const char*>(offered), offered_size};
  if (!admits_joins || protocols != tls_join_protocols) return SSL_TLSEXT_ERR_NOACK;

  SSL_set_verify(ssl, SSL_VERIFY_PEER, on_certificate_checked);
  SSL_clear_mode(ssl, SSL_MODE_NO_AUTO_CHAIN);

  // Choose the only protocol of the list, whose name follows its length byte.
  *chosen = offered + 1;
  *chosen_size = *offered;
  return SSL_TLSEXT_ERR_OK;
}

/// Sees each TLS message, and limits the peer's key updates.
void tls_channel::on_message(int is_sent, int, int content_type, const void* bytes,
                             std::size_t size, SSL* ssl, void*) {
  const bool is_received_handshake = is_sent == 0 && content_type == SSL3_RT_HANDSHAKE && size > 0;
  if (!is_received_handshake) return;
  if (*static_cast<const unsigned char*>(bytes) != SSL3_MT_KEY_UPDATE) return;

  auto& self = *static_cast<tls_channel*>(SSL_get_app_data(ssl));
  ++self.received_key_updates_;
  const auto allowance = tls_free_key_updates + self.data_bytes_ / tls_data_bytes_per_key_update;
  if (self.received_key_updates_ <= allowance) return;

  self.fail("the peer sent too many TLS key updates; look for a flood");
  // SSL_read() would otherwise process all remaining records before returning.
  self.input_ = {};
}

tls_state tls_channel::receive(std::string_view bytes, std::string& plaintext,
                               std::string& outgoing) {
  output_ = &outgoing;
  while (!bytes.empty() && (state_ == tls_state::handshaking || state_ == tls_state::open)) {
    // Work in pieces, so that the limits on a handshake apply before OpenSSL has seen much more.
    const auto piece = bytes.substr(0, tls_record_bytes);
    bytes.remove_prefix(piece.size());
    if (state_ == tls_state::handshaking && !admits_handshake_bytes(piece)) break;

    // A server allocates OpenSSL's state only for bytes that look like TLS.
    if (!connection_) create_connection();
    input_ = piece;
    advance(plaintext);
    input_ = {};
    if (state_ == tls_state::handshaking && handshake_bytes_ > tls_handshake_bytes_max)
      fail("the peer's TLS handshake exceeds 64 KiB; shorten the peer's certificate chain");
  }
  return state_;
}

/// Applies the checks that must precede OpenSSL's allocations. Returns false after a failure.
bool tls_channel::admits_handshake_bytes(std::string_view bytes) {
  // The first byte of a connection is the type of a record.
  const bool is_record_type = bytes.front() == SSL3_RT_HANDSHAKE || bytes.front() == SSL3_RT_ALERT;
  peer_sent_cleartext_ = handshake_bytes_ == 0 && !is_record_type;
  handshake_bytes_ += bytes.size();

  if (peer_sent_cleartext_) {
    fail("the peer sent cleartext, but this side uses TLS; enable TLS on the peer");
  } else if (is_server_ && !hello_limit_.admits(bytes)) {
    fail("the peer's ClientHello exceeds 8 KiB; check what connects to this port");
    // OpenSSL never sees the message, so send its alert by hand.
    output_->append(tls_illegal_parameter_alert);
  }
  return state_ != tls_state::failed;
}

/// Lets OpenSSL consume all received bytes.
void tls_channel::advance(std::string& plaintext) {
  auto* ssl = connection_.get();

  // SSL_get_error() is reliable only if the thread's error queue was empty before the call.
  ERR_clear_error();
  if (state_ == tls_state::handshaking) {
    if (const int outcome = SSL_do_handshake(ssl); outcome != 1) {
      on_interrupted(outcome);
      return;
    }
    state_ = tls_state::open;
    record_peer_certificate();
  }

  // Each call returns one whole record, and OpenSSL does not read ahead.
  std::array<char, tls_record_bytes> record;
  while (!input_.empty()) {
    const int size = SSL_read(ssl, record.data(), static_cast<int>(record.size()));
    if (size <= 0) {
      on_interrupted(size);
      return;
    }
    plaintext.append(record.data(), static_cast<std::size_t>(size));
    data_bytes_ += static_cast<std::size_t>(size);
  }
}

/// Copies what the owner may ask about the peer's verified certificate, if the peer has sent one.
void tls_channel::record_peer_certificate() {
  const auto* certificate = SSL_get0_peer_certificate(connection_.get());
  if (certificate == nullptr) return;
  peer_has_certificate_ = true;
  peer_names_ = alternative_names(certificate);
  peer_issued_ms_ = issue_time_ms(certificate);

  // Whoever has the key of the cluster's authority could omit the marker in a certificate, so look
  // for it in the issuers too.
  const auto* chain = SSL_get0_verified_chain(connection_.get());
  for (int i = 1; i < sk_X509_num(chain) && !has_pinned_key(peer_names_); ++i)
    if (has_pinned_key(alternative_names(sk_X509_value(chain, i))))
      peer_names_.emplace_back(pinned_key_marker);

  // Only the keys of nodes are pinned, so a client's handshake saves the hash.
  const bool is_peer_a_client = is_server_ && purpose_ == tls_purpose::request;
  if (!is_peer_a_client) peer_key_hash_ = public_key_hash(X509_get0_pubkey(certificate));
}

/// Finds out why a call of OpenSSL has returned `outcome`: it needs more input, the peer has sent
/// close_notify, or the connection has failed.
void tls_channel::on_interrupted(int outcome) {
  const int cause = SSL_get_error(connection_.get(), outcome);
  if (cause == SSL_ERROR_WANT_READ) return;
  if (cause == SSL_ERROR_ZERO_RETURN && state_ == tls_state::open) {
    state_ = tls_state::closed;
    return;
  }

  const auto* advice = advice_for(ERR_GET_REASON(ERR_peek_last_error()));
  const auto reason = take_openssl_error();
  fail(advice != nullptr ? advice
                         : "TLS failed (" + reason + "); check the peer's TLS settings and log");
}

/// Keeps the first reason, which is the most specific reason.
void tls_channel::fail(std::string reason) {
  if (state_ == tls_state::failed) return;
  state_ = tls_state::failed;
  error_ = std::move(reason);
}

void tls_channel::seal(std::string_view plaintext, std::string& outgoing) {
  output_ = &outgoing;
  while (!plaintext.empty() && (state_ == tls_state::open || state_ == tls_state::closed)) {
    const auto piece = plaintext.substr(0, tls_record_bytes);
    plaintext.remove_prefix(piece.size());
    data_bytes_ += piece.size();
    ERR_clear_error();

    // Change the key long before it is worn out.
    ++sealed_records_;
    if (sealed_records_ % tls_records_per_key == 0)
      SSL_key_update(connection_.get(), SSL_KEY_UPDATE_NOT_REQUESTED);
    if (SSL_write(connection_.get(), piece.data(), static_cast<int>(piece.size())) <= 0)
      fail("cannot encrypt (" + take_openssl_error() + "); connect again");
  }
}

void tls_channel::close(std::string& outgoing) {
  if (state_ != tls_state::open && state_ != tls_state::closed) return;
  // A second call would wait for the peer's close_notify.
  if ((SSL_get_shutdown(connection_.get()) & SSL_SENT_SHUTDOWN) != 0) return;
  ERR_clear_error();
  output_ = &outgoing;
  SSL_shutdown(connection_.get());
}

bool tls_channel::peer_has_name(std::string_view name) const {
  return std::ranges::find(peer_names_, name) != peer_names_.end();
}

std::optional<login> tls_channel::peer_user(std::string_view cluster) const {
  // The cluster's own authority vouches only for nodes, so its certificates log no user in.
  if (has_pinned_key(peer_names_)) return std::nullopt;
  const auto suffix = user_certificate_name(cluster, "");
  for (const auto& name : peer_names_) {
    const bool names_user = name.size() > suffix.size() && name.ends_with(suffix);
    const bool is_wildcard_name = name.starts_with('*');
    if (names_user && !is_wildcard_name)
      return login{name.substr(0, name.size() - suffix.size()), {}, peer_issued_ms_};
  }
  return std::nullopt;
}

exported_key tls_channel::export_key(std::string_view purpose) const {
  // A label with this prefix needs no registration (RFC 5705, section 4).
  const auto label = "EXPERIMENTAL understudy " + std::string{purpose};
  exported_key key{};
  const int outcome = SSL_export_keying_material(connection_.get(), key.data(), key.size(),
                                                 label.data(), label.size(), nullptr, 0, 0);
  ensure(outcome == 1, "keys are exported only after a successful handshake");
  return key;
}

}  // namespace understudy
