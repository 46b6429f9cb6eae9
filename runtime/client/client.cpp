#include <understudy/client.hpp>

#include "runtime/client/client_thread.hpp"
#include "runtime/core/config/file_paths.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/transport/tls_credentials.hpp"

#include <algorithm>
#include <cstdio>
#include <random>
#include <stdexcept>

namespace understudy {

namespace {

template <class T>
T value_or_throw(result<T> checked) {
  if (!checked) throw std::invalid_argument{checked.error().text};
  return std::move(*checked);
}

endpoint endpoint_at(const toml_reader& node, const char* key) {
  const auto parsed = parse_endpoint(node.string(key));
  if (!parsed) node.fail(key, parsed.error().text);
  return *parsed;
}

/// Reads only the keys that a client needs, and omits the nodes without an admin address. Other
/// keys are ignored, because only the cluster's own program can validate those keys.
cluster_config read_client_keys(const toml_reader& root, const std::string& file) {
  cluster_config config;
  config.file = file;
  const auto cluster = root.table("cluster");
  if (!cluster) root.fail("cluster", "missing; a configuration begins with [cluster]");
  config.name = cluster->string("name");

  // The client's default timeout is that of the nodes.
  config.timing = timing::profile(cluster->string_or("profile", config.profile)).value_or(timing{});
  auto& timeout = config.timing.request_timeout;
  if (const auto table = root.table("timing"))
    timeout = std::chrono::milliseconds{
        table->integer_or("request_timeout_ms", 1, hour_ms, timeout.count())};

  // A node's `http` address is meant for clients, so it is preferred to `admin`.
  for (const auto& from : root.elements_of("node")) {
    const auto* key = from.has(http_key) ? http_key : "admin";
    if (!from.has(key)) continue;
    auto& node = config.nodes.emplace_back();
    node.name = from.string("name");
    node.admin = endpoint_at(from, key);
    // A wildcard names no host, so admin_endpoint() takes the host from the node's address.
    if (is_wildcard(node.admin)) node.address = endpoint_at(from, "address");
    node.tls = path_from_file(file, from.tolerating_unset_variables("tls").string_or("tls", ""));
    node.certificate_name = from.string_or("certificate_name", "");
  }
  if (config.nodes.empty())
    root.fail("node", "no node has the key http or admin, which a client needs");
  return config;
}

void print_client_error(const std::string& error) {
  std::fprintf(stderr, "understudy::client: %s\n", error.c_str());
}

/// Validates `options`, and completes them with the defaults of `config`.
outside::cluster_access make_access(const cluster_config& config,
                                    std::vector<outside::node_address> nodes,
                                    client_options options) {
  using std::chrono::milliseconds;
  const auto timeout = options.timeout.value_or(config.timing.request_timeout);
  // By default, a call has time for three attempts.
  const auto attempt_timeout =
      options.attempt_timeout.value_or(std::max(timeout / 3, milliseconds{1}));
  for (const auto each : {timeout, attempt_timeout})
    if (each.count() < 1 || each.count() > hour_ms)
      throw std::invalid_argument{"timeout and attempt_timeout must be between 1 ms and one hour"};

  // Errors are reported on the client's thread, which an exception would end.
  auto report_error = [on_error = std::move(options.on_error)](const std::string& error) {
    try {
      if (on_error)
        on_error(error);
      else
        print_client_error(error);
    } catch (...) {
      print_client_error("on_error threw an exception for this error: " + error);
    }
  };
  return {std::move(nodes),
          value_or_throw(
              client_credentials::from_environment(config, options.secret, options.tls_directory)),
          timeout, attempt_timeout, std::move(report_error)};
}

outside::cluster_access access_from_file(const std::string& file, client_options options) {
  const auto config = value_or_throw(toml_document{file}.read(
      [&](const toml_reader& root) { return read_client_keys(root.with_variables(), file); }));
  std::vector<outside::node_address> nodes;
  for (const auto& node : config.nodes)
    nodes.push_back(
        {admin_endpoint(node), node_certificate_name(config, node), config.name + "/" + node.name});
  // All programs read the same file, and would otherwise all have its first node as their home.
  std::ranges::shuffle(nodes, std::random_device{});
  return make_access(config, std::move(nodes), std::move(options));
}

}  // namespace

client::client(const std::string& config_file, client_options options)
    : client(access_from_file(config_file, std::move(options))) {}

client client::from_addresses(const std::vector<std::string>& addresses, client_options options) {
  if (addresses.empty()) throw std::invalid_argument{"a client needs at least one admin address"};
  std::vector<outside::node_address> nodes;
  for (const auto& each : addresses) {
    const auto admin = value_or_throw(parse_endpoint(each));
    nodes.push_back({admin, admin.host});
  }
  return client{make_access({}, std::move(nodes), std::move(options))};
}

client::client(outside::cluster_access access)
    : thread_(std::make_shared<outside::client_thread>(std::move(access))) {
  thread_->start();
}

client::~client() {
  thread_->stop();
}

detail::call_transport& client::transport() {
  return *thread_;
}

}  // namespace understudy
