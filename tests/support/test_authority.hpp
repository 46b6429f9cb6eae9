#pragma once
/// A certificate authority in a temporary directory, which issues node and user certificates for
/// one test. All functions throw std::runtime_error on failure.

#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "tests/support/temporary_directory.hpp"

#include <stdexcept>
#include <string>

namespace understudy::test {

/// Returns the value of `outcome`, or throws the error's text.
template <class T>
T value_or_throw(result<T> outcome) {
  if (!outcome) throw std::runtime_error{outcome.error().text};
  return std::move(*outcome);
}

class test_authority {
 public:
  explicit test_authority(std::string cluster = "test") : cluster_(std::move(cluster)) {
    value_or_throw(create_authority(directory_.path(), valid_for_days(3650)));
  }

  const std::string& directory() const { return directory_.path(); }
  std::string ca_file() const { return directory_ / "ca.crt"; }

  /// Issues a certificate into the subdirectory `name`, and returns the path of that directory.
  std::string issue(const std::string& name, const certificate_request& request) const {
    value_or_throw(issue_certificate(directory(), request, directory_ / name));
    return directory_ / name;
  }
  /// Issues a node's certificate that is also valid for 127.0.0.1 and localhost. Returns the value
  /// for the node's key `tls`.
  std::string issue_node(const std::string& node,
                         const validity_period& validity = valid_for_days(30)) const {
    return issue(node, {certificate_kind::node,
                        {node_certificate_name(cluster_, node), "127.0.0.1", "localhost"},
                        validity});
  }
  /// Issues a user's certificate, and returns the directory with the three files.
  std::string issue_user(const std::string& user,
                         const validity_period& validity = valid_for_days(30)) const {
    return issue(user, {certificate_kind::user, {user_certificate_name(cluster_, user)}, validity});
  }

  /// Returns the credentials of a client that trusts this authority and has no certificate.
  tls_credentials_ptr anonymous_credentials() const {
    return value_or_throw(tls_credentials::for_client({value_or_throw(read_pem_file(ca_file()))}));
  }

 private:
  std::string cluster_;
  temporary_directory directory_;
};

/// Loads the three files in `directory` without verifying the certificate, so that a test can also
/// present an invalid certificate.
inline tls_credentials_ptr credentials_in(const std::string& directory) {
  return value_or_throw(tls_credentials::for_client(value_or_throw(read_tls_files(directory))));
}

}  // namespace understudy::test
