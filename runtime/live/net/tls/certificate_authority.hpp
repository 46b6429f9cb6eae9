#pragma once
/// A small certificate authority. The `certs` commands keep the root authority in a directory.
/// The controller keeps an intermediate authority as PEM text, and signs the requests of joining
/// nodes. The root's key never reaches a node.
///
/// The directory holds ca.crt and ca.key. Each issued certificate gets a directory with ca.crt,
/// tls.crt and tls.key, the layout that cert-manager uses. All keys are ECDSA P-256 keys, and their
/// files have the mode 0600. Each file is replaced atomically.

#include "runtime/core/transport/pem.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Returns a period that ends in `days` days. The period begins one hour ago, so that a machine
/// with a slow clock accepts a new certificate.
validity_period valid_for_days(int days);

/// Creates an authority in `directory`, and creates the directory if necessary. Fails if the
/// directory already holds an authority. Unless `permitted` is empty, the authority can sign only
/// these DNS names with their subdomains, these networks ("10.0.0.0/8"), and the loopback host.
status create_authority(const std::string& directory, const validity_period& validity,
                        std::vector<std::string> permitted = {});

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

/// Creates an intermediate authority for the cluster below the root in `directory`. Its certificate
/// has the name `pinned_key_marker`, so that nodes accept nothing from it but pinned node keys.
/// @returns one PEM text: the new key and certificate, the root, and the rest of ca.crt.
result<std::string> create_cluster_authority(const std::string& directory,
                                             const validity_period& validity);

/// Returns the certificate_hash() of the root of `authority`. Fails unless `authority` has the form
/// that create_cluster_authority() returns.
result<std::string> root_hash(const std::string& authority);

/// Returns a new private key as PEM text.
result<std::string> generate_private_key();
/// Returns a certificate signing request for `key` as PEM text.
result<std::string> make_signing_request(const pem_file& key);
/// Returns the public_key_hash() of the key that has signed `signing_request`.
result<std::string> requested_key_hash(const std::string& signing_request);
/// Issues a certificate for the key of `signing_request`, and ignores the request's other content.
/// @returns the new certificate, followed by the certificates of `authority`, as PEM text.
result<std::string> sign_request(const std::string& authority, const std::string& signing_request,
                                 const certificate_request& request);

/// Writes the result of sign_request() and the key to the three files in `directory`.
status install_certificate(const std::string& directory, const std::string& certificates,
                           const std::string& key);
/// Replaces ca.crt and tls.crt in `directory` with the result of sign_request().
status install_renewed_certificate(const std::string& directory, const std::string& certificates);

}  // namespace understudy
