#pragma once
/// A small certificate authority in a directory, for the `certs` commands and for tests.
///
/// The directory holds ca.crt and ca.key. Each issued certificate gets a directory with ca.crt,
/// tls.crt and tls.key, the layout that cert-manager uses. All keys are ECDSA P-256 keys, and their
/// files have the mode 0600. Each file is replaced atomically.

#include "runtime/net/tls/pem.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Returns a period that ends in `days` days. The period begins one hour ago, so that a machine
/// with a slow clock accepts a new certificate.
validity_period valid_for_days(int days);

/// Creates an authority in `directory`, and creates the directory if necessary. Fails if the
/// directory already holds an authority.
status create_authority(const std::string& directory, const validity_period& validity);

/// A node's certificate is valid for servers and clients, and a user's only for clients.
enum class certificate_kind { node, user };

struct certificate_request {
  certificate_kind kind = certificate_kind::node;
  /// The DNS names and IP addresses of the certificate. The first name is the holder's identity.
  std::vector<std::string> names;
  validity_period validity;
};

/// Creates a key and a certificate with the authority in `authority_directory`, and writes the
/// three files to `directory`. Replaces an earlier certificate in `directory`.
status issue_certificate(const std::string& authority_directory, const certificate_request& request,
                         const std::string& directory);

}  // namespace understudy
