#pragma once
/// Compares the nodes of a configuration: no two may share a name, a listener or a data directory.
/// Used only inside runtime/config; throws config_error.

#include <understudy/config.hpp>

#include "messages/ids.hpp"
#include "runtime/config/toml_reader.hpp"

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

/// Names of clusters and nodes are 1 to 63 of a-z, 0-9 and '-': fit for DNS labels.
void check_name(const config_location& place, const std::string& name);
endpoint read_endpoint(const config_location& place, const std::string& text);

class node_validator {
 public:
  /// `open_keys`: what strangers are meant to reach.
  node_validator(bool insecure, std::vector<std::string> public_keys)
      : insecure_(insecure), public_keys_(std::move(public_keys)) {}
  void add(const toml_reader& from, const node_config& node);

 private:
  struct listener {
    std::string node;
    std::string key;
    endpoint address;
  };
  void add_listener(const toml_reader& from, const node_config& node, const std::string& key,
                    const endpoint& address);
  void add_data_directory(const toml_reader& from, const node_config& node);

  bool insecure_;
  std::vector<std::string> public_keys_;
  std::map<node_id, std::string> names_;
  std::vector<listener> listeners_;
  std::map<std::pair<std::string, std::string>, std::string>
      data_directories_;  ///< (host, directory): node
};

}  // namespace understudy
