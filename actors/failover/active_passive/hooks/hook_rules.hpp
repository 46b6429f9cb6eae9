#pragma once
/// The rules that decide which of the operator's hooks is due on a node. The rules use no actors,
/// clocks or I/O.
///
/// A hook brings the machine in line with the node's role, so only the latest role matters. One
/// hook runs at a time, and is never interrupted. When it ends, the hook of the latest role is due,
/// and those of the roles in between are skipped. A failed hook is repeated with an exponential
/// backoff until it succeeds or the role changes, as in a reconciliation loop.

#include <understudy/error.hpp>

#include "actors/failover/active_passive/roles.hpp"

#include <optional>
#include <string>

namespace understudy::active_passive {

enum class hook_kind : unsigned char { active, passive, fault, fence };
/// Returns the hook's key in the configuration file.
std::string to_string(hook_kind kind);

/// One run of a hook.
struct hook_call {
  hook_kind kind = hook_kind::passive;
  understudy::epoch epoch = {};
  std::string reason = {};
  std::string victim = {};  ///< For `fence`, the name of the node to stop.
};

namespace rules {

class hook_schedule {
 public:
  /// A hook keeps failing after this many failures in a row.
  static constexpr unsigned failures_max = 3;

  /// The delay before a retry starts at `retry_min`, and doubles up to `retry_max`.
  hook_schedule(duration retry_min, duration retry_max)
      : retry_min_(retry_min), retry_max_(retry_max) {}

  void on_role_changed(const role_changed& change);
  /// Makes the hook `active` due again if the node is active. A run in progress does not count,
  /// because it may have had its effect already.
  void repeat_active(std::string reason);
  /// Returns the hook that is due at `now` and records its start, or returns nullopt.
  std::optional<hook_call> start_next(time_point now);
  /// Records the end of the running hook.
  void on_ended(const status& outcome, time_point now);

  /// Returns the hook of the latest role, whether or not it has run.
  const std::optional<hook_call>& wanted() const { return wanted_; }
  std::optional<hook_kind> running() const;
  /// Returns the time of the next retry, or nullopt if no retry is waiting.
  std::optional<time_point> retry_at() const;
  /// Returns the state of wanted(). It is `starting` until the first run has ended.
  workload_state state() const;
  /// Returns the error of the last run that has ended, if that was a failed run of the hook of
  /// wanted(). A run for an earlier role counts too, so that a flapping role cannot hide a failing
  /// hook.
  std::optional<std::string> last_error() const;

 private:
  /// A hook that is in progress.
  struct run {
    hook_kind kind;
    bool is_superseded = false;  ///< True if the role has changed since the start.
  };

  void want(hook_call call);

  duration retry_min_;
  duration retry_max_;
  std::optional<hook_call> wanted_;
  std::optional<run> running_;
  std::optional<time_point> due_at_;  ///< When `wanted_` must run next, if at all.
  /// The consecutive failures of `wanted_`, or nullopt if no run has ended yet.
  std::optional<unsigned> failures_;
  hook_kind last_kind_ = hook_kind::passive;  ///< Of the last run that has ended.
  std::optional<std::string> last_error_;
};

}  // namespace rules

}  // namespace understudy::active_passive
