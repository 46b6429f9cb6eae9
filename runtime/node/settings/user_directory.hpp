#pragma once
/// Holds the current users of one node, and reports the clients that the node has refused.
///
/// The users come from the cluster view (node_settings.hpp), or in `guard` from a file
/// (users_file.hpp). A login therefore needs no other node.

#include <understudy/config.hpp>

#include "runtime/core/users/user_table.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/log_sink.hpp"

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

/// The reason why a request ends when user_directory::withdrawal_count() has changed.
inline constexpr char rights_withdrawn_text[] =
    "access rights were withdrawn while the request was waiting; repeat the request";

/// The users of one node. Thread-safe.
class user_directory {
 public:
  /// Creates a directory that gives every client all rights, and reports nothing.
  user_directory() = default;
  /// Creates a directory that gives every client all rights.
  user_directory(std::shared_ptr<const clock> time, std::shared_ptr<log_sink> log,
                 std::shared_ptr<metrics> registry)
      : clock_(std::move(time)), log_(std::move(log)), registry_(std::move(registry)) {}

  /// Returns the current users, or null if every client has all rights. Once the function has
  /// returned a table, it never returns null again.
  std::shared_ptr<const user_table> current() const;
  /// Returns how many changes have taken a right from any client. A request that was authorized at
  /// a lower count may no longer be permitted.
  std::uint64_t withdrawal_count() const { return withdrawal_count_; }

  /// Makes `next` the current users.
  void replace(user_table next);
  /// Like replace(), for the users of a committed view.
  void adopt_from_cluster(user_table next);
  /// Accepts no login until adopt_from_cluster(). Does nothing after that call.
  void await_cluster(user_role anonymous);

  /// Counts a refused request of the client at the address `peer`, and logs at most ten refusals
  /// per second. `protocol` is a metric label, such as "http". `user` must be empty unless the
  /// client has logged in, because a wrong name may be a misplaced secret.
  void report(denial reason, const char* protocol, const std::string& peer,
              const std::string& user = {}) const;
  /// Logs that app::authenticate has thrown an exception with `text`, within the same limit.
  void report_failed_hook(const std::string& peer, const std::string& text) const;

 private:
  /// The caller must hold the mutex.
  void set_table(user_table next);
  bool may_log_denial() const;

  std::shared_ptr<const clock> clock_;
  std::shared_ptr<log_sink> log_;
  std::shared_ptr<metrics> registry_;
  std::atomic<std::uint64_t> withdrawal_count_ = 0;
  mutable std::mutex mutex_;  ///< Guards the members below.
  std::shared_ptr<const user_table> table_;
  bool has_cluster_users_ = false;
  mutable time_point denials_reset_at_{};
  mutable unsigned recent_denials_ = 0;
};

}  // namespace understudy
