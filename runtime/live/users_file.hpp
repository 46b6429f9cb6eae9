#pragma once
/// Follows the users file of a program without a metadata group, such as `guard`. An invalid or
/// missing file leaves the previous users in effect.

#include <understudy/config.hpp>

#include "runtime/core/users/user_table.hpp"
#include "runtime/node/context.hpp"

#include <string>

namespace understudy {

/// Not thread-safe. All functions block.
class users_file {
 public:
  /// `node.access.users` receives the users. `node` must outlive this object.
  users_file(const cluster_config& cluster, const node_context& node);

  /// Reads the file for the first time. Fails with `errc::invalid_config`.
  status load();
  /// Reads the file again. Call once per second. New contents take effect only when two consecutive
  /// calls have read them, because a half-written file would disconnect the users that are missing.
  void reload();

 private:
  status adopt(const result<std::string>& contents);

  const node_context& node_;
  std::string path_;
  user_role anonymous_;
  metrics::gauge is_rejected_;
  /// The file's contents, or the read error, at the last reload() and at the last adopt().
  std::string last_read_, last_adopted_;
};

}  // namespace understudy
