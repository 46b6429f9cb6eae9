#include "actors/entity/flows/flow_tally.hpp"

#include "actors/entity/flows/flow_record.hpp"

namespace understudy::entities {

void flow_tally::put(std::string_view owner, const detail::receiver_info& entity,
                     message::Flow::Reader flow) {
  entity_step step{entity.name, shown_step_name(entity, current_step_of(flow).getName().cStr())};
  auto& count = counts_[{std::move(step), find_unknown_step(entity, flow)}];
  ++count;

  // If the entity had a flow, take it out of the count that has included it.
  const auto found = flows_.lower_bound(owner);
  if (found != flows_.end() && found->first == owner) {
    --*found->second;
    found->second = &count;
  } else {
    flows_.emplace_hint(found, owner, &count);
  }
}

void flow_tally::erase(std::string_view owner) {
  const auto found = flows_.find(owner);
  if (found == flows_.end()) return;
  --*found->second;
  flows_.erase(found);
}

void flow_tally::add_to(flow_totals& sums) const {
  for (const auto& [steps, count] : counts_) {
    if (count == 0) continue;
    const auto& [current, missing] = steps;
    sums.by_current_step[current] += count;
    if (!missing.empty()) sums.by_missing_step[{current.first, missing}] += count;
  }
}

std::vector<std::string> flow_tally::owners(std::string_view prefix, std::string_view after,
                                            std::size_t count_max) const {
  std::vector<std::string> names;
  // Start at the prefix, or behind `after` if that comes later.
  auto each = after < prefix ? flows_.lower_bound(prefix) : flows_.upper_bound(after);
  for (; each != flows_.end() && names.size() < count_max; ++each) {
    if (!each->first.starts_with(prefix)) break;
    names.push_back(each->first);
  }
  return names;
}

}  // namespace understudy::entities
