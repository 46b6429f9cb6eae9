#include "runtime/entity/operations/park_rules.hpp"

#include "runtime/entity/operations/procedures.hpp"
#include "runtime/entity/work/stored_work.hpp"

namespace understudy::entities {

namespace {

constexpr std::size_t park_rules_max = 100;

/// Stores the rules other than `changed`, followed by `changed` if `keeps_it`.
/// @returns true if a rule for the same work has existed.
bool replace_park_rule(outbox& records, message::ParkRule::Reader changed, bool keeps_it) {
  const stored_park_rules stored{records.get(section::park, "")};
  std::vector<message::ParkRule::Reader> kept;
  for (const auto each : stored->getRules())
    if (each.getService() != changed.getService() || each.getReceiver() != changed.getReceiver() ||
        each.getType() != changed.getType() || text_of(each.getKey()) != text_of(changed.getKey()))
      kept.push_back(each);
  const bool has_existed = kept.size() < stored->getRules().size();
  if (keeps_it) kept.push_back(changed);
  if (kept.size() > park_rules_max)
    throw rejected{"there are " + std::to_string(park_rules_max) +
                   " rules already; remove one with `pending unpark`, or park a whole type"};
  if (kept.empty())
    records.erase(section::park, "");
  else
    records.put(section::park, "", serialize<message::ParkRules>([&](auto out) {
                  auto list = out.initRules(static_cast<unsigned>(kept.size()));
                  for (unsigned i = 0; i < list.size(); ++i) list.setWithCaveats(i, kept[i]);
                }));
  return has_existed;
}

}  // namespace

bool matches(message::ParkRule::Reader rule, message::StoredMessage::Reader work) {
  const auto to = work.getReceiver();
  const auto key = text_of(deciding_entity(work).getKey());
  return rule.getService() == to.getService() && rule.getReceiver() == to.getName() &&
         (rule.getType() == 0 || rule.getType() == work.getType()) &&
         (rule.getKey().size() == 0 || text_of(rule.getKey()) == key);
}

std::optional<message::ParkRule::Reader> find_rule(message::ParkRules::Reader rules,
                                                   message::StoredMessage::Reader work) {
  for (const auto each : rules.getRules())
    if (matches(each, work)) return each;
  return std::nullopt;
}

void set_park_rule(outbox& records, message::ParkRule::Reader rule) {
  replace_park_rule(records, rule, /*keeps_it=*/true);
  start_parking_effects(records);
}

bool remove_park_rule(outbox& records, message::ParkRule::Reader rule) {
  return replace_park_rule(records, rule, /*keeps_it=*/false);
}

}  // namespace understudy::entities
