#pragma once
/// The TLS settings and the login of a program that calls the HTTP API of a cluster.
///
/// The credentials come from the environment and from files, never from command-line arguments,
/// which other users of the machine can read.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include <kj/memory.h>

#include <functional>
#include <memory>
#include <string>

namespace kj {
class AsyncIoStream;
template <class T>
class Promise;
}  // namespace kj

namespace understudy {

class tls_credentials;

/// An immutable set of credentials. A default-constructed set uses cleartext and no login.
class client_credentials {
 public:
  /// Reads the credentials for `cluster` from these variables. An empty variable counts as absent.
  /// - UNDERSTUDY_SECRET_FILE: a file whose last line is the user's secret.
  /// - UNDERSTUDY_SECRET: the secret itself, as an alternative to the file.
  /// - UNDERSTUDY_TLS: a directory with ca.crt, and for a login by certificate also with tls.crt
  ///   and tls.key. The default is only the ca.crt of the first readable `tls` directory of a node.
  ///
  /// The connections use TLS if the nodes have the key `tls`, or if UNDERSTUDY_TLS is set.
  /// A non-empty `secret` or `tls_directory` replaces the corresponding variables.
  /// @returns the credentials, or one line that names the variable or file and the next step.
  static result<client_credentials> from_environment(const cluster_config& cluster,
                                                     const std::string& secret = {},
                                                     const std::string& tls_directory = {});

  /// Performs the TLS handshake on the connected `stream`, and resolves to the encrypting stream.
  /// Resolves to `stream` itself if the credentials do not use TLS. The server's certificate must
  /// contain `server_name`, which is node_certificate_name() for a node. The description of an
  /// exception satisfies is_tls_exception() if TLS has failed. The caller sets the timeout.
  kj::Promise<kj::Own<kj::AsyncIoStream>> secure(kj::Own<kj::AsyncIoStream> stream,
                                                 std::string server_name) const;

  /// Returns the value for the Authorization header, or an empty string if there is no secret.
  const std::string& authorization() const { return authorization_; }

  /// Fails if the server with the key `key_hash` must not be trusted.
  /// `is_from_cluster` is true if the cluster's own authority has issued the certificate.
  using server_check = std::function<status(const std::string& key_hash, bool is_from_cluster)>;
  /// Returns a copy whose secure() fails for a server that `check` distrusts.
  client_credentials with_check(server_check check) const;
  /// Returns a copy that sends no secret.
  client_credentials without_secret() const;

 private:
  server_check check_;
  std::shared_ptr<const tls_credentials> tls_;
  std::string authorization_;
};

}  // namespace understudy
