#pragma once
/// Holds the current users of one node, and follows the changes of the users file.
///
/// Each node reads its own copy of the file, so a login needs no other node. An invalid or missing
/// file leaves the previous users in effect.

#include <understudy/config.hpp>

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
  /// Reads the users file of `cluster`. `log` and `registry` receive the directory's reports.
  /// @returns null if the configuration gives every client all rights, and `errc::invalid_config`
  ///   if the file is unreadable or invalid.
  static result<std::shared_ptr<user_directory>> open(const cluster_config& cluster,
                                                      std::shared_ptr<log_sink> log,
                                                      std::shared_ptr<metrics> registry);

  /// Returns the current users. Never returns null.
  std::shared_ptr<const user_table> current() const;

  /// Reads the file again, and blocks meanwhile. Call once per second, from one thread. New
  /// contents take effect only when two consecutive calls have read the same contents, because a
  /// half-written file would disconnect the users that are missing.
  void reload();

  /// Counts a refused request of the client at the address `peer`, and logs at most ten refusals
  /// between two calls of reload(). `protocol` is a metric label, such as "http". `user` must be
  /// empty unless the client has logged in, because a wrong name may be a misplaced secret.
  void report(denial reason, const char* protocol, const std::string& peer,
              const std::string& user = {}) const;

 private:
  user_directory() = default;
  status adopt(const result<std::string>& contents);

  std::string file_;
  user_role anonymous_ = user_role::none;
  std::shared_ptr<log_sink> log_;
  std::shared_ptr<metrics> registry_;
  metrics::gauge is_rejected_;
  /// The file's contents, or the read error, at the last reload() and at the last adopt().
  std::string last_read_, last_adopted_;
  mutable std::atomic<std::uint64_t> recent_denials_{0};
  mutable std::mutex mutex_;  ///< Guards `table_`.
  std::shared_ptr<const user_table> table_;
};

}  // namespace understudy
