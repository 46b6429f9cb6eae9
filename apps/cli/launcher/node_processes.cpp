#include "apps/cli/launcher/node_processes.hpp"

#include "actors/cluster/settings/received_config.hpp"
#include "apps/cli/launcher/launcher.hpp"

#include <fmt/format.h>

#include <filesystem>
#include <utility>

namespace understudy {

namespace {

/// Returns the path of the directory next to `directory` whose name ends with `suffix`.
std::string sibling_directory(std::string directory, const std::string& suffix) {
  if (directory.ends_with('.')) directory = std::filesystem::absolute(directory).lexically_normal();
  while (directory.ends_with('/')) directory.pop_back();
  return directory + suffix;
}

bool has_files(const std::string& directory) {
  std::error_code error;
  return !std::filesystem::is_empty(directory, error) && !error;
}

/// Adds `offset` to each port of `node`, and stores the endpoints in `keys`.
status shift_ports(const node_config& node, unsigned offset,
                   std::map<std::string, std::string>& keys) {
  auto endpoints = node.frontends;
  endpoints.insert({{"address", node.address}, {"listen", node.listen}, {"admin", node.admin}});
  for (auto& [key, address] : endpoints) {
    if (address.port == 0) continue;
    const auto port = address.port + offset;
    if (port > UINT16_MAX)
      return failure{errc::invalid_config,
                     fmt::format("--processes: {} would need the port {}; use a lower port or "
                                 "fewer processes",
                                 key, port)};
    address.port = static_cast<std::uint16_t>(port);
    keys[key] = to_string(address);
  }
  return done{};
}

}  // namespace

result<process_settings> further_process(const process_settings& first, unsigned index,
                                         const config_schema& schema) {
  auto own = own_settings_of(first.name, first.join, schema);
  auto node = own ? read_own_node(*own, schema) : own.error();
  if (!node) return node.error();
  const auto suffix = "-" + std::to_string(index);
  process_settings further{first.name + suffix, first.join};
  auto& join = further.join;
  join.settings_file = std::exchange(join.file, {});
  join.cluster = own->cluster;
  auto& keys = join.node_keys = own->keys;
  if (const auto shifted = shift_ports(*node, index, keys); !shifted) return shifted.error();
  keys["data"] = sibling_directory(node->data, suffix);
  keys.try_emplace("host", first.name);
  keys.erase("certificate_name");
  keys.erase("tls");  // Without a directory of its own, the process needs a join token.
  if (const auto tls = sibling_directory(node->tls, suffix); !node->tls.empty() && has_files(tls))
    keys["tls"] = tls;
  if (join.seeds.empty()) {
    // Like a node of a configuration file, the process waits for the first start of the cluster,
    // and recovers from a lost disk without further options.
    join.timeout_seconds = 86'400;
    join.replaces = true;
  }
  join.seeds.insert(join.seeds.begin(), to_string(node->address));
  return further;
}

int run_processes(const process_settings& first, const run_options& options,
                  const config_schema& schema, const std::vector<std::string>& arguments) {
  auto own = own_settings_of(first.name, first.join, schema);
  auto node = own ? read_own_node(*own, schema) : own.error();
  if (!node) return usage_error(node.error().text);
  launch_plan plan{.nodes = {{first.name, arguments, node->data}},
                   .prefixes_output = !options.log.json,
                   .stop_wait = std::chrono::seconds{options.stop_wait_seconds}};
  for (unsigned index = 1; index < options.processes; ++index) {
    auto further = further_process(first, index, schema);
    if (!further) return usage_error(further.error().text);
    const auto& keys = further->join.node_keys;
    // A new process must not join the cluster if process 0 cannot start.
    plan.nodes.push_back({further->name, arguments, keys.at("data"), !has_files(keys.at("data"))});
    plan.banner.push_back(fmt::format("{} also runs on this machine: address {}, data in {}",
                                      further->name, keys.at("address"), keys.at("data")));
  }
  for (std::size_t index = 0; index < plan.nodes.size(); ++index)
    plan.nodes[index].arguments.push_back("--process=" + std::to_string(index));
  return launch(plan);
}

}  // namespace understudy
