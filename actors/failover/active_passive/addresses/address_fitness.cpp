#include "actors/failover/active_passive/addresses/address_fitness.hpp"

#include "runtime/core/backoff.hpp"

#include <algorithm>
#include <utility>

namespace understudy::active_passive {

void fitness_judge::set_obstacle(std::string obstacle, time_point now) {
  // A node whose obstacle has just gone is not trusted at once, because a link may flap.
  if (obstacle.empty() && !obstacle_.empty()) recovering_until_ = now + first_hold_;
  obstacle_ = std::move(obstacle);
}

void fitness_judge::record_failure(std::string error, time_point now) {
  constexpr int growth_max = 64;
  // Double the hold-down time only if the previous one has ended. A failure within that time comes
  // from a leader that retries for lack of a better successor, and has moved no leadership.
  if (now >= unfit_until_) hold_ = backoff{first_hold_, growth_max * first_hold_}.next(hold_);
  unfit_until_ = now + hold_;
  error_ = std::move(error);
}

void fitness_judge::record_success() {
  *this = fitness_judge{first_hold_};
}

address_report fitness_judge::report(time_point now) const {
  // A present obstacle counts more than a past failure, and that more than a past obstacle.
  if (!obstacle_.empty()) return {address_fitness::unfit, obstacle_};
  if (!error_.empty())
    return {now < unfit_until_ ? address_fitness::unfit : address_fitness::doubtful, error_};
  return {now < recovering_until_ ? address_fitness::recovering : address_fitness::fit};
}

}  // namespace understudy::active_passive
