#pragma once
/// The texts from which a configuration was read. A cluster_config carries them along, but hides
/// them from programs.

#include "runtime/config_file/shared_settings.hpp"

namespace understudy {

struct detail::config_origin {
  /// All tables of the configuration apart from the nodes. Empty if the configuration was not read
  /// from a file or a view.
  shared_settings settings = {};
  shared_settings file_settings = {};  ///< See cluster_config::file_settings().
  /// The users in the file `users`, as TOML text. Empty if the file has not been read.
  std::string file_users = {};
  bool is_received = false;  ///< See cluster_config::is_received().
  /// Further addresses at which the local node looks for the cluster (the option `--join`).
  std::vector<endpoint> seeds = {};
};

/// Returns an empty origin for a configuration that a program has filled in.
inline const detail::config_origin& origin_of(const cluster_config& config) {
  static const auto& none = *new detail::config_origin{};
  return config.origin ? *config.origin : none;
}

/// Returns the origin of `config` for a change that no copy of `config` sees. The reference is
/// valid until the next call.
inline detail::config_origin& edit_origin(cluster_config& config) {
  const auto own = std::make_shared<detail::config_origin>(origin_of(config));
  config.origin = own;
  return *own;
}

}  // namespace understudy
