#pragma once
/// One validated, immutable set of TLS credentials: the trusted authorities, and optionally a
/// certificate with its private key. Any number of threads and channels may share a set.
///
/// The credentials also fix the protocol settings: TLS 1.3 only, without session tickets,
/// resumption or early data. The authorities of the operating system are never trusted.

#include <understudy/config.hpp>

#include "runtime/core/transport/pem.hpp"

#include <memory>
#include <string>
#include <string_view>

struct ssl_ctx_st;

namespace understudy {

/// Returns "NODE.node.CLUSTER", the DNS name that identifies a node by default.
std::string node_certificate_name(std::string_view cluster, std::string_view node);
/// Returns the DNS name that identifies `node`: its `certificate_name`, or else the default name.
std::string node_certificate_name(const cluster_config& cluster, const node_config& node);
/// Returns the names for a certificate of `node`: the node's identity, every host at which clients
/// can reach the node, and `extra_hosts`.
std::vector<std::string> node_certificate_names(const cluster_config& cluster,
                                                const node_config& node,
                                                const std::vector<std::string>& extra_hosts = {});
/// Returns "USER.user.CLUSTER", the DNS name that identifies a user.
std::string user_certificate_name(std::string_view cluster, std::string_view user);

/// The contents of ca.crt, tls.crt and tls.key.
struct tls_files {
  pem_file authorities;
  pem_file certificate = {};  ///< The certificate, followed by any intermediate authorities.
  pem_file key = {};

  friend bool operator==(const tls_files&, const tls_files&) = default;
};

/// Reads the three files in `directory`. The error names the file and the next step.
result<tls_files> read_tls_files(const std::string& directory);

class tls_credentials;
using tls_credentials_ptr = std::shared_ptr<const tls_credentials>;

class tls_credentials {
 public:
  /// Validates the files of a node. The certificate must match the key, come from one of the
  /// authorities, be valid now for servers and clients, and contain the DNS name `name`.
  /// @returns the credentials, or one line that names the file, the problem and the next step.
  static result<tls_credentials_ptr> for_node(const tls_files& files, const std::string& name,
                                              bool ignores_dates = false);
  /// Validates the files of a client. If the path of `files.certificate` is empty, the client has
  /// no certificate. Otherwise the certificate must match the key, and the server judges the rest.
  static result<tls_credentials_ptr> for_client(const tls_files& files);

  /// Returns the credentials of a node that joins with a token. The node has no certificate, and
  /// trusts the authority in the server's chain whose certificate_hash() is `authority_hash`.
  static tls_credentials_ptr for_token(std::string authority_hash);

  /// Returns true if ca.crt contains the authority whose certificate_hash() is `authority_hash`.
  bool trusts(const std::string& authority_hash) const;
  /// Returns the DNS names and IP addresses of a node's certificate.
  const std::vector<std::string>& names() const { return names_; }
  /// Returns the public_key_hash() of a node's certificate.
  const std::string& key_hash() const { return key_hash_; }
  /// Returns the validity period that ends first in the chain of a node's certificate.
  const validity_period& validity() const { return validity_; }
  /// Returns OpenSSL's context, from which tls_channel creates connections.
  ssl_ctx_st* context() const { return context_.get(); }

 private:
  tls_credentials();
  status trust(const pem_file& authorities);
  status use_certificate(const tls_files& files);
  status verify_node_certificate(const tls_files& files, const std::string& name, int purpose,
                                 bool ignores_dates);

  openssl_ptr<ssl_ctx_st> context_;
  validity_period validity_;
  std::vector<std::string> names_;
  std::string key_hash_;
  std::vector<std::string> trusted_hashes_;
  std::string authority_hash_;  ///< Set only by for_token().
};

}  // namespace understudy
