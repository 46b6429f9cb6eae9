#pragma once
/// Carries the conditions that only one actor knows of, such as a stuck move, into the node's
/// status, and from there into the cluster's verdict.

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
};

/// Thread-safe.
class notice_board {
 public:
  /// Replaces the notices of the actor `source`.
  void replace(const std::string& source, std::vector<notice> notices) {
    const std::lock_guard lock{mutex_};
    by_source_[source] = std::move(notices);
  }

  std::vector<notice> all() const {
    const std::lock_guard lock{mutex_};
    std::vector<notice> found;
    for (const auto& [source, notices] : by_source_)
      found.insert(found.end(), notices.begin(), notices.end());
    return found;
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::string, std::vector<notice>> by_source_;
};

}  // namespace understudy
