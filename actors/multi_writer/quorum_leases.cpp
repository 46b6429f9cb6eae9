#include "actors/multi_writer/quorum_leases.hpp"

#include "runtime/mutants.hpp"

#include <algorithm>

namespace understudy::multi_writer {

/// Who has wanted one so long ago may still execute requests.
constexpr int wanted_for_lengths = 4;

bool quorum_leases::is_contended(node_id for_whom, time_point now) const {
  return std::ranges::any_of(wanted_, [&](const auto& each) {
    return each.first != for_whom && now - each.second < wanted_for_lengths * length_;
  });
}

bool quorum_leases::grant(node_id by, time_point now) {
  wanted_[by] = now;
  const auto other = holder(now);
  if (is_contended(by, now) || (!other.is_none() && other != by)) return false;
  holder_ = by;
  granted_until_ = now + length_;
  return true;
}

void quorum_leases::request(std::uint64_t round, time_point now) {
  wanted_[self_] = now;
  while (!requests_.empty() && now - requests_.front().at > length_) requests_.pop_front();
  requests_.push_back({round, now});
}

time_point quorum_leases::expiry(std::uint64_t round, duration granted) const {
  const auto at = std::ranges::find(requests_, round, &lease_request::round);
  if (at == requests_.end() || granted <= duration{0}) return {};
  return at->at +
         (mutant(bug::quorum_lease_outlives_grant) ? 100 * granted : granted - granted / 10);
}

}  // namespace understudy::multi_writer
