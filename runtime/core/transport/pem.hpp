#pragma once
/// Helpers that the sources of this folder share: ownership of OpenSSL objects, PEM files, and the
/// texts for certificate errors. Only the sources include OpenSSL's headers.

#include <understudy/error.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

struct evp_pkey_st;
struct x509_st;
struct x509_store_ctx_st;

namespace understudy {

/// Owns an OpenSSL object. The deleter is the object's `_free` function.
template <class T>
using openssl_ptr = std::unique_ptr<T, void (*)(T*)>;
using certificate_ptr = openssl_ptr<x509_st>;
using private_key_ptr = openssl_ptr<evp_pkey_st>;

/// The path and the contents of a PEM file.
struct pem_file {
  std::string path;
  std::string text;

  friend bool operator==(const pem_file&, const pem_file&) = default;
};

/// Reads a file of at most 1 MiB. The error names the file.
result<pem_file> read_pem_file(const std::string& path);
/// Returns all certificates of `file`. Fails if there is none, or if one is malformed.
result<std::vector<certificate_ptr>> parse_certificates(const pem_file& file);
/// Returns the first private key of `file`. Fails if the key has a passphrase.
result<private_key_ptr> parse_private_key(const pem_file& file);

/// Returns the DNS names and IP addresses among the subject alternative names of `certificate`.
/// Characters that are not printable are replaced by '?'.
std::vector<std::string> alternative_names(const x509_st* certificate);

/// The name that marks the cluster's intermediate authority, and the certificates that it issues.
/// The cluster view pins the key of such a certificate, so nodes ignore the certificate's dates.
inline constexpr const char* pinned_key_marker = "pinned-key.understudy.invalid";
/// Returns true if `names` contains `pinned_key_marker`.
bool has_pinned_key(const std::vector<std::string>& names);
/// Returns the SHA-256 hash of a certificate as 64 hexadecimal digits.
std::string certificate_hash(const x509_st* certificate);
/// Returns the SHA-256 hash of the public part of `key` as 64 hexadecimal digits.
std::string public_key_hash(const evp_pkey_st* key);

/// The validity period of a certificate, in seconds since the Unix epoch.
struct validity_period {
  std::int64_t not_before = 0;
  std::int64_t not_after = 0;
};
validity_period validity_of(const x509_st* certificate);
/// Records the current time in the subject of a new certificate, because its validity period begins
/// an hour earlier. Returns false if OpenSSL fails.
bool add_issue_time(x509_st* certificate);
/// Returns the time from add_issue_time(), or else the start of the validity period. The unit is
/// milliseconds since the Unix epoch, and the result is at least 1.
std::int64_t issue_time_ms(const x509_st* certificate);

/// Formats seconds since the Unix epoch as in "2031-05-04T12:00:00Z".
std::string utc_text(std::int64_t seconds);

/// Explains why the verification in `context` has failed, and what to do. The text continues a
/// sentence that begins with "the certificate".
std::string describe_verify_error(x509_store_ctx_st* context);
/// Returns the reason of this thread's latest OpenSSL error, and clears the error queue.
std::string take_openssl_error();

}  // namespace understudy
