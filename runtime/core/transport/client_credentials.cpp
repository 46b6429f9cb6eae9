#include "runtime/core/transport/client_credentials.hpp"

#include "runtime/core/transport/tls_stream.hpp"
#include "runtime/core/users/secret_mask.hpp"

#include <algorithm>
#include <cstdlib>
#include <unistd.h>

namespace understudy {

namespace {

std::string environment_value(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

/// Returns true if `text` is not empty and is safe to send in an HTTP header.
bool has_form_of_secret(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

/// Returns the secret, or an empty string if the environment names no secret.
result<std::string> secret_from_environment() {
  auto secret = environment_value("UNDERSTUDY_SECRET");
  const auto path = environment_value("UNDERSTUDY_SECRET_FILE");
  if (secret.empty() && path.empty()) return secret;
  if (!secret.empty() && !path.empty())
    return failure{errc::invalid_config,
                   "UNDERSTUDY_SECRET and UNDERSTUDY_SECRET_FILE are both set; unset one variable"};

  if (!path.empty()) {
    const auto file = read_pem_file(path);
    if (!file)
      return failure{
          errc::invalid_config,
          mask_secrets(file.error().text) + "; set UNDERSTUDY_SECRET_FILE to the path of a file"};
    secret = (*file).text;
  }

  // Keep only the last line, so that the whole output of `users add` works too.
  secret.erase(secret.find_last_not_of(" \r\n") + 1);
  secret.erase(0, secret.rfind('\n') + 1);
  if (has_form_of_secret(secret)) return secret;
  return failure{errc::invalid_config, (path.empty() ? "UNDERSTUDY_SECRET" : path) +
                                           ": the last line is not a secret; store the output of "
                                           "`users add` there"};
}

/// Reads the TLS files from `directory`, or else finds a ca.crt in the directory of a node.
/// `setting` names the source of `directory` for the error.
result<tls_files> client_tls_files(const cluster_config& cluster, const std::string& directory,
                                   const std::string& setting) {
  if (!directory.empty()) {
    // Without a certificate of its own, the client only verifies the server.
    if (::access((directory + "/tls.crt").c_str(), F_OK) == 0) return read_tls_files(directory);
    const auto authorities = read_pem_file(directory + "/ca.crt");
    if (authorities) return tls_files{*authorities};
    return failure{errc::invalid_config, authorities.error().text + "; check " + setting};
  }

  // Never take a node's certificate and key, which would make the client act as that node.
  for (const auto& node : cluster.nodes)
    if (const auto authorities = read_pem_file(node.tls + "/ca.crt"))
      return tls_files{*authorities};
  return failure{errc::invalid_config,
                 cluster.file +
                     ": no node's tls directory has a readable ca.crt on this machine; "
                     "set UNDERSTUDY_TLS to a directory with the cluster's ca.crt"};
}

}  // namespace

result<client_credentials> client_credentials::from_environment(const cluster_config& cluster,
                                                                const std::string& secret,
                                                                const std::string& tls_directory) {
  client_credentials credentials;

  // The secret. An argument takes precedence over the environment.
  if (!secret.empty() && !has_form_of_secret(secret))
    return failure{errc::invalid_config,
                   "the secret contains white space or other invalid characters; pass only the "
                   "last line that `users add` prints"};
  const auto chosen = secret.empty() ? secret_from_environment() : secret;
  if (!chosen) return chosen.error();
  if (!(*chosen).empty()) credentials.authorization_ = "Bearer " + *chosen;

  // The certificates, unless neither side uses TLS.
  const auto directory =
      tls_directory.empty() ? environment_value("UNDERSTUDY_TLS") : tls_directory;
  if (directory.empty() && !cluster.uses_tls()) return credentials;
  const auto files = client_tls_files(cluster, directory,
                                      tls_directory.empty() ? "UNDERSTUDY_TLS" : "tls_directory");
  if (!files) return files.error();
  const auto tls = tls_credentials::for_client(*files);
  if (!tls) return tls.error();
  credentials.tls_ = *tls;
  return credentials;
}

client_credentials client_credentials::with_check(server_check check) const {
  auto copy = *this;
  copy.check_ = std::move(check);
  return copy;
}

client_credentials client_credentials::without_secret() const {
  auto copy = *this;
  copy.authorization_.clear();
  return copy;
}

kj::Promise<kj::Own<kj::AsyncIoStream>> client_credentials::secure(
    kj::Own<kj::AsyncIoStream> stream, std::string server_name) const {
  if (!tls_) return stream;
  std::string hello;
  auto channel = std::make_unique<tls_channel>(tls_, std::move(server_name), hello);
  const auto* server = channel.get();
  auto secured = kj::heap<tls_stream>(kj::mv(stream), std::move(channel), std::move(hello));

  // Run the check before the caller gets the stream, so that no secret reaches a distrusted server.
  auto finished = secured->finish_handshake();
  return finished.then(
      [opened = kj::mv(secured), server, check = check_]() mutable -> kj::Own<kj::AsyncIoStream> {
        if (!check) return kj::mv(opened);
        const auto trusted = check(server->peer_key_hash(), has_pinned_key(server->peer_names()));
        if (!trusted)
          kj::throwFatalException(tls_exception(trusted.error().text, kj::Exception::Type::FAILED));
        return kj::mv(opened);
      });
}

}  // namespace understudy
