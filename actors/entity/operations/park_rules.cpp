#include "actors/entity/operations/park_rules.hpp"

#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/work/stored_work.hpp"

namespace understudy::entities {

namespace {

constexpr std::size_t park_rules_max = 100;

bool selects_same_work(message::ParkRule::Reader a, message::ParkRule::Reader b) {
  return a.getService() == b.getService() && a.getReceiver() == b.getReceiver() &&
         a.getType() == b.getType() && text_of(a.getKey()) == text_of(b.getKey());
}

/// Stores the rules other than `changed`, followed by `changed` if `keeps_it`.
/// @returns true if a rule for the same work has existed.
bool replace_park_rule(outbox& records, message::ParkRule::Reader changed, bool keeps_it) {
  const stored_park_rules stored{records.get(section::park, "")};
  std::vector<message::ParkRule::Reader> kept;
  for (const auto each : stored->getRules())
    if (!selects_same_work(each, changed)) kept.push_back(each);
  const bool has_existed = kept.size() < stored->getRules().size();
  if (keeps_it) kept.push_back(changed);
  if (kept.size() > park_rules_max)
    throw rejected{"there are " + std::to_string(park_rules_max) +
                   " rules already; remove one with `pending unpark`, or park a whole type"};

  // All rules share one record, which exists only while there are rules.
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
  const bool is_receiver =
      rule.getService() == to.getService() && rule.getReceiver() == to.getName();

  // A rule without a type or without a key selects all of them.
  const auto key = text_of(deciding_entity(work).getKey());
  const bool is_type = rule.getType() == 0 || rule.getType() == work.getType();
  const bool is_key = rule.getKey().size() == 0 || text_of(rule.getKey()) == key;
  return is_receiver && is_type && is_key;
}

std::optional<message::ParkRule::Reader> find_rule(message::ParkRules::Reader rules,
                                                   message::StoredMessage::Reader work) {
  for (const auto each : rules.getRules())
    if (matches(each, work)) return each;
  return std::nullopt;
}

void set_park_rule(outbox& records, message::ParkRule::Reader rule) {
  replace_park_rule(records, rule, /*keeps_it=*/true);
  // Messages and timers meet the rule at their turn, but pending effects must be searched.
  start_parking_effects(records);
}

bool remove_park_rule(outbox& records, message::ParkRule::Reader rule) {
  return replace_park_rule(records, rule, /*keeps_it=*/false);
}

}  // namespace understudy::entities
