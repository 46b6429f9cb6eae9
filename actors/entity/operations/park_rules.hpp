#pragma once
/// The standing rules with which an operator parks pending work. Every partition stores all rules.
///
/// A rule applies where the work's outcome is decided: to a message at its receiver, and to an
/// effect at its sender. The sender of a message cannot decide, because the message may already be
/// on its way. A timer is parked only when it is due, so that its replay is never early.

#include "actors/entity/work/outbox.hpp"

namespace understudy::entities {

using stored_park_rules = stored_record<message::ParkRules>;

/// Returns true if `rule` selects `work`, which is a message, an answer, a timer or an effect.
bool matches(message::ParkRule::Reader rule, message::StoredMessage::Reader work);
/// Returns the first of `rules` that selects `work`, or nullopt.
std::optional<message::ParkRule::Reader> find_rule(message::ParkRules::Reader rules,
                                                   message::StoredMessage::Reader work);

/// Adds `rule`, or replaces the rule that selects the same work. Starts the procedure that applies
/// the rules to the pending effects. Throws `rejected` if the partition has too many rules.
void set_park_rule(outbox& records, message::ParkRule::Reader rule);
/// Removes the rule that selects the same work as `rule`. Returns false if there is none.
bool remove_park_rule(outbox& records, message::ParkRule::Reader rule);

}  // namespace understudy::entities
