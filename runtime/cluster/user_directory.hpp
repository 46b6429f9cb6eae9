#pragma once
/// Holds the current users of one node, and follows the changes of their source.
///
/// The source is the node's own users file. A node that has joined without a users file uses the
/// users in its stored cluster view. In both cases, a login needs no other node. An invalid or
/// missing file leaves the previous users in effect.

#include <understudy/config.hpp>

#include "runtime/cluster/cluster_view.hpp"
#include "runtime/metrics.hpp"
#include "runtime/ports/log_sink.hpp"
#include "runtime/users/user_table.hpp"

#include <atomic>
#include <memory>
#include <mutex>
#include <string>

namespace understudy {

/// Why a server has refused a client's request.
enum class denial : unsigned char {
  login_required,  ///< The client has not logged in.
  login_failed,    ///< The client's secret is wrong or has been removed.
  not_permitted,   ///< The user's role or prefixes do not cover the request.
};

/// The users of one node. The const functions are thread-safe.
class user_directory {
 public:
  /// Reads the users file of `cluster`, or the users of `views`. `log` and `registry` receive the
  /// directory's reports.
  /// @returns null if the configuration gives every client all rights, and `errc::invalid_config`
  ///   if the file is unreadable or invalid.
  static result<std::shared_ptr<user_directory>> open(const cluster_config& cluster,
                                                      std::shared_ptr<const view_cell> views,
                                                      std::shared_ptr<log_sink> log,
                                                      std::shared_ptr<metrics> registry);

  /// Returns the current users. Never returns null.
  std::shared_ptr<const user_table> current() const;

  /// Returns the users of the node's own file, with the time of the file's last change by the local
  /// clock. The text is empty if the node has no users file.
  published_users own_file() const;

  /// Reads the source again, and blocks meanwhile. Call once per second, from one thread. A file's
  /// new contents take effect only when two consecutive calls have read the same contents, because
  /// a half-written file would disconnect the users that are missing.
  void reload();

  /// Counts a refused request of the client at the address `peer`, and logs at most ten refusals
  /// between two calls of reload(). `protocol` is a metric label, such as "http". `user` must be
  /// empty unless the client has logged in, because a wrong name may be a misplaced secret.
  void report(denial reason, const char* protocol, const std::string& peer,
              const std::string& user = {}) const;

 private:
  user_directory() = default;
  result<std::string> read_source() const;
  status adopt(const result<std::string>& contents);

  std::string file_;                        ///< Empty if the node has no users file.
  std::shared_ptr<const view_cell> views_;  ///< Null unless the view is the source.
  std::string source_name_;
  user_role anonymous_ = user_role::none;
  std::shared_ptr<log_sink> log_;
  std::shared_ptr<metrics> registry_;
  metrics::gauge is_rejected_;
  /// The source's contents, or the read error, at the last reload() and at the last adopt().
  std::string last_read_, last_adopted_;
  mutable std::atomic<std::uint64_t> recent_denials_{0};
  bool is_adopted_ = false;   ///< True if the last adopt() has succeeded.
  mutable std::mutex mutex_;  ///< Guards `table_` and `own_file_`.
  std::shared_ptr<const user_table> table_;
  published_users own_file_;
};

}  // namespace understudy
