#pragma once
/// Validates the `[[node]]` tables of a configuration against each other. No two nodes may share a
/// name, a listening endpoint, a data directory or a certificate name, and either all nodes use
/// TLS or no node does. All functions throw config_error on failure.

#include <understudy/config.hpp>

#include "messages/ids.hpp"
#include "runtime/core/config/toml_reader.hpp"

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

/// The smallest memory limit of a process. Below it, the headroom leaves no room for records.
inline constexpr std::uint64_t memory_max_bytes_min = 128u << 20;

/// Returns true if `name` has 1 to 63 characters from a-z, 0-9 and '-'.
bool is_valid_node_name(std::string_view name);

class node_validator {
 public:
  /// Creates a validator. `public_keys` lists the configuration keys of the listening endpoints
  /// that are meant for external clients. These endpoints may be non-loopback addresses even
  /// without TLS and without the cluster setting `insecure`.
  node_validator(bool insecure, std::vector<std::string> public_keys)
      : insecure_(insecure), public_keys_(std::move(public_keys)) {}
  /// Checks `node`, which was read from the table `from`, against all nodes added earlier.
  void add(const toml_reader& from, const node_config& node);

 private:
  struct listener {
    std::string node;
    std::string key;
    endpoint address;
    std::string machine;
  };
  void add_certificate(const toml_reader& from, const node_config& node);
  void add_listener(const toml_reader& from, const node_config& node, const std::string& key,
                    const endpoint& address);
  void add_data_directory(const toml_reader& from, const node_config& node);

  bool insecure_;
  std::vector<std::string> public_keys_;
  std::map<node_id, std::string> names_;
  std::optional<node_config> first_;
  /// Maps each `certificate_name` to the name of its node.
  std::map<std::string, std::string> certificate_names_;
  std::vector<listener> listeners_;
  /// Maps (host, directory) to the name of the node that uses the directory.
  std::map<std::pair<std::string, std::string>, std::string> data_directories_;
};

}  // namespace understudy
