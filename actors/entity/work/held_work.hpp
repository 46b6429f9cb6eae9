#pragma once
/// The stored work that a restored cluster holds (actors/cluster/backup/hold.hpp).

#include "actors/entity/work/outbox.hpp"

namespace understudy::entities {

class entity_host;

/// Names the work of `program` that acts on the world or by the clock, as in "its effects and
/// timers". Returns an empty string if the program has none.
std::string describe_work_to_hold(const entity_host& program);

/// Returns true if `scheduled`, a result of scheduled_name(), is a timer or an effect's deadline.
bool is_held_by_restore(std::string_view scheduled);

/// Extends the next time limits of steps and effects by the time for which they have been held
/// since `since_ms`. A repetition adds only the time that has passed meanwhile.
/// @param cursor is empty at first.
/// @returns the cursor for the next call, which is empty at the end.
std::string extend_limits(outbox& records, std::int64_t since_ms, std::string_view cursor);

}  // namespace understudy::entities
