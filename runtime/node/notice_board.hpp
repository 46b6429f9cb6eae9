#pragma once
/// Carries the conditions that only one actor knows of, such as a stuck move, into the node's
/// status, and from there into the cluster's verdict.

#include "runtime/ports/time.hpp"

#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace understudy {

/// The texts start in lowercase and have no final period.
struct notice {
  std::string reason;
  std::string next_step;
  bool is_warning = false;  ///< A warning leaves the cluster healthy.
  time_point expires_at = time_point::max();
  bool makes_unready = false;  ///< True if the node cannot serve, and /readyz must say so.
};

/// Thread-safe.
class notice_board {
 public:
  /// Replaces the notices of the actor `source`.
  void replace(const std::string& source, std::vector<notice> notices) {
    const std::lock_guard lock{mutex_};
    by_source_[source] = std::move(notices);
  }

  /// Returns the notices that have not expired at `now`.
  std::vector<notice> all(time_point now) const {
    const std::lock_guard lock{mutex_};
    std::vector<notice> found;
    for (const auto& [source, notices] : by_source_)
      found.insert(found.end(), notices.begin(), notices.end());
    std::erase_if(found, [now](const notice& each) { return each.expires_at <= now; });
    return found;
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::string, std::vector<notice>> by_source_;
};

}  // namespace understudy
