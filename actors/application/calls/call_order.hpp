#pragma once
/// Makes one instance of a plain actor start the calls of each actor in the order of sending.
///
/// The caller does not wait for replies (go-back-N). Its attempts have increasing numbers, and each
/// names the attempt of the previous call that has no outcome yet. The instance starts an attempt
/// only if it has started that one, and no later one. Otherwise the attempt is undelivered.
///
/// Suppose that an actor on node a sends the calls 1, 2 and 3 to a singleton on node b, and that 2
/// is lost. Call 3 names 2, so b returns it, and a sends both again. If the singleton has moved to
/// node c meanwhile, c has started nothing, and accepts only a call that names no other. Calls 2
/// and 3 thus wait until call 1 has an outcome, and are rejected if that is unknown.

#include "actors/application/calls/actor_request.hpp"

#include <algorithm>
#include <map>

namespace understudy {

class call_order {
 public:
  /// Returns true if it is the turn of `request`, which then counts as started.
  bool take_turn(const actor_request& request, time_point now) {
    const auto& attempt = request.attempt();
    if (attempt.order == 0) return true;
    if (callers_.size() > 2 * kept_count_) {  // Forgets the callers that no longer wait.
      std::erase_if(callers_, [now](const auto& each) { return each.second.deadline <= now; });
      kept_count_ = callers_.size();
    }
    auto& last = callers_[attempt.start + attempt.order];
    if (last.number < attempt.previous || last.number >= attempt.number) return false;
    last = {attempt.number, std::max(last.deadline, request.deadline())};
    return true;
  }

 private:
  struct started {
    std::uint64_t number = 0;
    time_point deadline = {};
  };
  std::map<std::uint64_t, started> callers_;
  std::size_t kept_count_ = 0;
};

}  // namespace understudy
