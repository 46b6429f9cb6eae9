#include "runtime/live/net/tls/certificate_store.hpp"

#include <ctime>

namespace understudy {

result<std::shared_ptr<certificate_store>> certificate_store::open(std::string directory,
                                                                   std::string name) {
  std::shared_ptr<certificate_store> store{
      new certificate_store{std::move(directory), std::move(name)}};
  if (const auto loaded = store->reload(); !loaded) return loaded.error();
  return store;
}

tls_credentials_ptr certificate_store::current() const {
  std::lock_guard lock{mutex_};
  return current_;
}

result<bool> certificate_store::reload() {
  auto outcome = load_if_changed();
  std::lock_guard lock{mutex_};
  reload_error_ = outcome ? "" : outcome.error().text;
  return outcome;
}

result<bool> certificate_store::load_if_changed() {
  auto files = read_tls_files(directory_);
  if (!files) return files.error();
  if (*files == loaded_) return false;

  // Once the certificate has expired, no new connection works, so no files can make things worse.
  // The node must still accept the next ca.crt, which is the first step of a rotation.
  const bool has_expired = current() && current()->validity().not_after <= std::time(nullptr);
  const bool is_same_certificate = files->certificate == loaded_.certificate;
  auto credentials = tls_credentials::for_node(*files, name_, has_expired && is_same_certificate);
  if (!credentials) return credentials.error();

  // The peers would reject a certificate from an authority that nobody has announced in ca.crt.
  // The cluster, which writes the files of a pinned key, has checked the authority already.
  const bool replaces_valid_certificate = current() && !has_expired && !is_same_certificate;
  const bool needs_known_authority =
      replaces_valid_certificate && !has_pinned_key((*credentials)->names());
  if (needs_known_authority &&
      !tls_credentials::for_node({loaded_.authorities, files->certificate, files->key}, name_))
    return failure{errc::invalid_input,
                   files->certificate.path +
                       " does not come from an authority in the previous ca.crt; rotate the "
                       "authority in three steps, starting with both authorities in ca.crt and the "
                       "previous certificate, or restart the node to accept these files"};

  loaded_ = std::move(*files);
  std::lock_guard lock{mutex_};
  current_ = std::move(*credentials);
  return true;
}

std::string certificate_store::expiry_warning(std::int64_t now) const {
  const auto [not_before, not_after] = current()->validity();
  const auto lifetime = not_after - not_before;
  const auto remaining = not_after - now;
  if (3 * remaining > lifetime) return {};
  return directory_ + "/tls.crt or its issuer " + (now < not_after ? "expires" : "expired") +
         " at " + utc_text(not_after) + "; renew the certificate, because new connections fail " +
         "after that time";
}

std::string certificate_store::reload_error() const {
  std::lock_guard lock{mutex_};
  return reload_error_;
}

}  // namespace understudy
