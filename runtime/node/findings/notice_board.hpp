#pragma once
/// Carries the findings that only one actor knows of, such as a stuck move, into the node's status,
/// and from there into the cluster's verdict. Such a finding is called a notice.

#include "runtime/core/time.hpp"
#include "runtime/node/findings/finding.hpp"

#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace understudy {

/// Thread-safe.
class notice_board {
 public:
  /// Replaces the notices of the actor `source`.
  void replace(const std::string& source, std::vector<finding> notices,
               time_point expires_at = time_point::max()) {
    const std::lock_guard lock{mutex_};
    by_source_[source] = {std::move(notices), expires_at};
  }

  /// Returns the notices that have not expired at `now`.
  std::vector<finding> all(time_point now) const {
    const std::lock_guard lock{mutex_};
    std::vector<finding> found;
    for (const auto& [source, each] : by_source_)
      if (now < each.expires_at)
        found.insert(found.end(), each.notices.begin(), each.notices.end());
    return found;
  }

 private:
  struct posting {
    std::vector<finding> notices;
    time_point expires_at;
  };

  mutable std::mutex mutex_;
  std::map<std::string, posting> by_source_;
};

}  // namespace understudy
