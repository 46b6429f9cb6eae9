#include "runtime/net/http/client_credentials.hpp"

#include "runtime/net/http/tls_stream.hpp"

#include <algorithm>
#include <cstdlib>
#include <unistd.h>

namespace understudy {

namespace {

std::string environment_value(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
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
      return failure{errc::invalid_config, file.error().text + "; check UNDERSTUDY_SECRET_FILE"};
    secret = (*file).text;
  }
  secret.erase(secret.find_last_not_of(" \r\n") + 1);
  secret.erase(0, secret.rfind('\n') + 1);
  if (!secret.empty() && std::ranges::all_of(secret, [](char c) { return c > ' ' && c <= '~'; }))
    return secret;
  return failure{errc::invalid_config, (path.empty() ? "UNDERSTUDY_SECRET" : path) +
                                           ": the last line is not a secret; store the output of "
                                           "`users add` there"};
}

result<tls_files> client_tls_files(const cluster_config& cluster, const std::string& directory) {
  if (!directory.empty()) {
    if (::access((directory + "/tls.crt").c_str(), F_OK) == 0) return read_tls_files(directory);
    const auto authorities = read_pem_file(directory + "/ca.crt");
    if (authorities) return tls_files{*authorities};
    return failure{errc::invalid_config, authorities.error().text + "; check UNDERSTUDY_TLS"};
  }
  for (const auto& node : cluster.nodes)
    if (const auto authorities = read_pem_file(node.tls + "/ca.crt"))
      return tls_files{*authorities};
  return failure{errc::invalid_config,
                 cluster.file +
                     ": no node's tls directory has a readable ca.crt on this machine; "
                     "set UNDERSTUDY_TLS to a directory with the cluster's ca.crt"};
}

}  // namespace

result<client_credentials> client_credentials::from_environment(const cluster_config& cluster) {
  client_credentials credentials;
  const auto secret = secret_from_environment();
  if (!secret) return secret.error();
  if (!(*secret).empty()) credentials.authorization_ = "Bearer " + *secret;
  const auto directory = environment_value("UNDERSTUDY_TLS");
  if (directory.empty() && !cluster.uses_tls()) return credentials;
  const auto files = client_tls_files(cluster, directory);
  const auto tls = files ? tls_credentials::for_client(*files) : files.error();
  if (!tls) return tls.error();
  credentials.tls_ = *tls;
  return credentials;
}

kj::Promise<kj::Own<kj::AsyncIoStream>> client_credentials::secure(
    kj::Own<kj::AsyncIoStream> stream, std::string server_name) const {
  if (!tls_) return stream;
  std::string hello;
  auto channel = std::make_unique<tls_channel>(tls_, std::move(server_name), hello);
  auto secured = kj::heap<tls_stream>(kj::mv(stream), std::move(channel), "", std::move(hello));
  auto finished = secured->finish_handshake();
  return finished.then([opened = kj::mv(secured)]() mutable -> kj::Own<kj::AsyncIoStream> {
    return kj::mv(opened);
  });
}

}  // namespace understudy
