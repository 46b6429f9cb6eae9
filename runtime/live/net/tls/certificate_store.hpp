#pragma once
/// Holds a node's current TLS credentials, and replaces the credentials when the files change.
///
/// New connections use current(). Established connections keep the credentials of their handshake.
/// The store compares the contents of the files, not their modification times, so the store also
/// notices a swapped directory link, as Kubernetes uses for secrets. Invalid files leave the
/// previous credentials in use, and so does a certificate that the previous authorities have not
/// issued, unless the current certificate has expired. Thread-safe.

#include "runtime/core/transport/tls_credentials.hpp"

#include <mutex>
#include <string>

namespace understudy {

class certificate_store {
 public:
  /// Loads ca.crt, tls.crt and tls.key from `directory`. The certificate must contain the DNS name
  /// `name`. Fails like tls_credentials::for_node().
  static result<std::shared_ptr<certificate_store>> open(std::string directory, std::string name);

  /// Returns the latest valid credentials, which are never null.
  tls_credentials_ptr current() const;

  /// Reads the files again. Blocks on the disk. Only one thread may call this function.
  /// @returns true if the credentials were replaced, false if the files are unchanged, or the
  ///   reason why the files were rejected.
  result<bool> reload();

  /// Returns a line for the operator if less than a third of the certificate's lifetime remains at
  /// `now`, in seconds since the Unix epoch. Otherwise returns an empty string.
  std::string expiry_warning(std::int64_t now) const;
  /// Returns the error of the last reload(), or an empty string if that call succeeded.
  std::string reload_error() const;

 private:
  certificate_store(std::string directory, std::string name)
      : directory_(std::move(directory)), name_(std::move(name)) {}
  result<bool> load_if_changed();

  const std::string directory_;
  const std::string name_;
  tls_files loaded_;  ///< The files of `current_`. Used only by reload().
  mutable std::mutex mutex_;
  tls_credentials_ptr current_;
  std::string reload_error_;
};

}  // namespace understudy
