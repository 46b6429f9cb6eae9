#include "actors/multi_writer/leases.hpp"

#include "runtime/mutants.hpp"

#include <algorithm>

namespace us::multi_writer {

/// Who has wanted one so long ago may still execute requests.
constexpr int wanted_for_lengths = 4;

bool leases::contested(node_id for_whom, time_point now) const {
  return std::ranges::any_of(wanted_, [&](const auto& each) {
    return each.first != for_whom && now - each.second < wanted_for_lengths * length_;
  });
}

bool leases::grant(node_id by, time_point now) {
  wanted_[by] = now;
  const auto other = holder(now);
  if (contested(by, now) || (!other.none() && other != by)) return false;
  holder_ = by;
  granted_until_ = now + length_;
  return true;
}

void leases::ask(std::uint64_t question, time_point now) {
  wanted_[self_] = now;
  while (!asked_.empty() && now - asked_.front().at > length_) asked_.pop_front();
  asked_.push_back({question, now});
}

time_point leases::end(std::uint64_t question, duration granted) const {
  const auto at = std::ranges::find(asked_, question, &asked::question);
  if (at == asked_.end() || granted <= duration{0}) return {};
  return at->at + (mutant(bug::quorum_lease_outlives_grant) ? 100 * granted : granted - granted / 10);
}

}  // namespace us::multi_writer
