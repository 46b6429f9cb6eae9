// for_node() verifies the node's own certificate as a peer would. A mistake in the files thus shows
// when they are loaded, and not as a failed handshake on another node.

#include "runtime/core/transport/tls_credentials.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/core/transport/tls_channel.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>

namespace understudy {

namespace {

/// Verifies a server's chain against the certificate in that chain whose hash is `authority_hash`.
/// Ignores the dates, because the token's expiry is judged by the cluster's clock.
int verify_with_pinned_authority(X509_STORE_CTX* context, void* authority_hash) {
  const auto* chain = X509_STORE_CTX_get0_untrusted(context);
  const openssl_ptr<STACK_OF(X509)> trusted{sk_X509_new_null(),
                                            [](STACK_OF(X509) * stack) { sk_X509_free(stack); }};

  // Trust the matching certificate alone. If there is none, the verification fails.
  const auto& expected_hash = *static_cast<const std::string*>(authority_hash);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    auto* each = sk_X509_value(chain, i);
    if (certificate_hash(each) == expected_hash) sk_X509_push(trusted.get(), each);
  }
  X509_STORE_CTX_set0_trusted_stack(context, trusted.get());
  X509_STORE_CTX_set_flags(context, X509_V_FLAG_NO_CHECK_TIME);
  return X509_verify_cert(context) == 1 ? 1 : 0;
}

}  // namespace

std::string node_certificate_name(std::string_view cluster, std::string_view node) {
  return std::string{node} + ".node." + std::string{cluster};
}

std::string node_certificate_name(const cluster_config& cluster, const node_config& node) {
  return node.certificate_name.empty() ? node_certificate_name(cluster.name, node.name)
                                       : node.certificate_name;
}

std::vector<std::string> node_certificate_names(const cluster_config& cluster,
                                                const node_config& node,
                                                const std::vector<std::string>& extra_hosts) {
  std::vector<std::string> names{node_certificate_name(cluster, node)};
  const auto add = [&names](const std::string& given) {
    const auto host = without_final_dot(given);
    if (std::ranges::find(names, host) == names.end()) names.push_back(host);
  };

  // The node's own ports. A wildcard is no name for a client, but includes the loopback host.
  std::vector<endpoint> listeners{node.address};
  if (node.admin.port != 0) listeners.push_back(node.admin);
  for (const auto& [key, address] : node.frontends) listeners.push_back(address);
  for (const auto& each : listeners) {
    const bool is_any = is_wildcard(each);
    if (!is_any) add(each.host);
    if (is_any || each.is_loopback())
      for (const auto* local : {"localhost", "127.0.0.1", "::1"}) add(local);
  }

  // Clients also arrive through virtual addresses, and through the names of load balancers.
  for (const auto& service : cluster.services)
    if (service.addresses)
      for (const auto& each : service.addresses->addresses) add(address_text(each));
  for (const auto& each : cluster.http_hosts) add(each);
  for (const auto& each : extra_hosts) add(each);
  return names;
}

std::string user_certificate_name(std::string_view cluster, std::string_view user) {
  return std::string{user} + ".user." + std::string{cluster};
}

result<tls_files> read_tls_files(const std::string& directory) {
  tls_files files;
  for (const auto& [name, to] :
       {std::pair{"/ca.crt", &files.authorities}, std::pair{"/tls.crt", &files.certificate},
        std::pair{"/tls.key", &files.key}}) {
    auto read = read_pem_file(directory + name);
    if (!read) {
      const auto& error = read.error();
      const char* advice = error.code == errc::not_found
                               ? "; create the certificate with the certs command"
                               : "; check the file and its permissions";
      return failure{error.code, error.text + advice};
    }
    *to = std::move(*read);
  }
  return files;
}

tls_credentials::tls_credentials() : context_(SSL_CTX_new(TLS_method()), SSL_CTX_free) {
  auto* context = context_.get();
  ensure(context != nullptr, "OpenSSL provides TLS");

  SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION);

  // Without resumption, every handshake verifies the peer's current certificate.
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_options(context, SSL_OP_NO_TICKET);

  // An idle connection keeps no buffers, and the chain is sent exactly as tls.crt has it.
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);

  // The system's configuration may prefer P-384, which makes a handshake ten times as expensive.
  // A system without X25519 keeps its own list.
  SSL_CTX_set1_groups_list(context, "X25519:P-256");

  // By default, OpenSSL also accepts a wildcard, or the name in the subject's common name.
  auto* checks = SSL_CTX_get0_param(context);
  X509_VERIFY_PARAM_set_hostflags(
      checks, X509_CHECK_FLAG_NO_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
  // An intermediate authority in ca.crt is trusted without its root.
  X509_VERIFY_PARAM_set_flags(checks, X509_V_FLAG_PARTIAL_CHAIN);

  SSL_CTX_set_alpn_select_cb(context, tls_channel::on_protocols_offered, nullptr);
  ERR_clear_error();
}

tls_credentials_ptr tls_credentials::for_token(std::string authority_hash) {
  std::shared_ptr<tls_credentials> made{new tls_credentials};
  made->authority_hash_ = std::move(authority_hash);
  SSL_CTX_set_cert_verify_callback(made->context(), verify_with_pinned_authority,
                                   &made->authority_hash_);
  return made;
}

result<tls_credentials_ptr> tls_credentials::for_node(const tls_files& files,
                                                      const std::string& name, bool ignores_dates) {
  std::shared_ptr<tls_credentials> made{new tls_credentials};
  if (auto trusted = made->trust(files.authorities); !trusted) return trusted.error();
  if (auto used = made->use_certificate(files); !used) return used.error();

  // A node both accepts and dials links, so its certificate must pass in both roles.
  for (const int purpose : {X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT})
    if (auto valid = made->verify_node_certificate(files, name, purpose, ignores_dates); !valid)
      return valid.error();
  return tls_credentials_ptr{std::move(made)};
}

result<tls_credentials_ptr> tls_credentials::for_client(const tls_files& files) {
  std::shared_ptr<tls_credentials> made{new tls_credentials};
  if (auto trusted = made->trust(files.authorities); !trusted) return trusted.error();
  if (files.certificate.path.empty()) return tls_credentials_ptr{std::move(made)};
  if (auto used = made->use_certificate(files); !used) return used.error();
  return tls_credentials_ptr{std::move(made)};
}

status tls_credentials::trust(const pem_file& authorities) {
  const auto parsed = parse_certificates(authorities);
  if (!parsed) return parsed.error();
  for (const auto& each : *parsed) {
    X509_STORE_add_cert(SSL_CTX_get_cert_store(context()), each.get());
    // Without the names of the authorities, a browser would offer any certificate that it has.
    SSL_CTX_add_client_CA(context(), each.get());
    trusted_hashes_.push_back(certificate_hash(each.get()));
  }
  return done{};
}

bool tls_credentials::trusts(const std::string& authority_hash) const {
  return std::ranges::count(trusted_hashes_, authority_hash) > 0;
}

status tls_credentials::use_certificate(const tls_files& files) {
  const auto chain = parse_certificates(files.certificate);
  if (!chain) return chain.error();
  const auto key = parse_private_key(files.key);
  if (!key) return key.error();

  // A key that does not match is the usual mistake, so it gets a message of its own.
  auto* own = (*chain).front().get();
  if (X509_check_private_key(own, (*key).get()) != 1) {
    ERR_clear_error();
    return failure{errc::invalid_input,
                   files.key.path + " is not the key of " + files.certificate.path +
                       "; install the key that was created with the certificate"};
  }

  // The further certificates of the file are the intermediate authorities.
  bool usable = SSL_CTX_use_certificate(context(), own) == 1 &&
                SSL_CTX_use_PrivateKey(context(), (*key).get()) == 1;
  for (std::size_t i = 1; usable && i < (*chain).size(); ++i)
    usable = SSL_CTX_add1_chain_cert(context(), (*chain)[i].get()) == 1;
  if (usable) return done{};
  return failure{errc::invalid_input, files.certificate.path + " is not usable (" +
                                          take_openssl_error() + "); issue a new certificate"};
}

/// Verifies the node's own certificate in the same way as the node's peers will.
status tls_credentials::verify_node_certificate(const tls_files& files, const std::string& name,
                                                int purpose, bool ignores_dates) {
  STACK_OF(X509)* intermediates = nullptr;
  SSL_CTX_get0_chain_certs(context(), &intermediates);
  const openssl_ptr<X509_STORE_CTX> check{X509_STORE_CTX_new(), X509_STORE_CTX_free};
  auto* own = SSL_CTX_get0_certificate(context());
  X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context()), own, intermediates);

  // Take the settings of a real handshake, and add the name and the role that a peer would demand.
  auto* checks = X509_STORE_CTX_get0_param(check.get());
  X509_VERIFY_PARAM_set1(checks, SSL_CTX_get0_param(context()));
  X509_VERIFY_PARAM_set_hostflags(checks,
                                  X509_VERIFY_PARAM_get_hostflags(SSL_CTX_get0_param(context())));
  X509_VERIFY_PARAM_set1_host(checks, name.data(), name.size());
  X509_VERIFY_PARAM_set_purpose(checks, purpose);

  names_ = alternative_names(own);
  key_hash_ = public_key_hash(X509_get0_pubkey(own));
  if (ignores_dates || has_pinned_key(names_))
    X509_VERIFY_PARAM_set_flags(checks, X509_V_FLAG_NO_CHECK_TIME);
  if (X509_verify_cert(check.get()) != 1) {
    ERR_clear_error();
    return failure{errc::invalid_input, files.certificate.path + ": the certificate for " + name +
                                            " " + describe_verify_error(check.get())};
  }

  // The chain stops working as soon as any of its certificates expires.
  validity_ = validity_of(own);
  const auto* chain = X509_STORE_CTX_get0_chain(check.get());
  for (int i = 1; i < sk_X509_num(chain); ++i) {
    const auto period = validity_of(sk_X509_value(chain, i));
    if (period.not_after < validity_.not_after) validity_ = period;
  }
  return done{};
}

}  // namespace understudy
