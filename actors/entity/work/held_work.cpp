#include "actors/entity/work/held_work.hpp"

#include "actors/entity/dispatcher.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/work/stored_work.hpp"

#include <algorithm>

namespace understudy::entities {

namespace {

constexpr std::size_t limits_per_request_max = 4096;
/// A cursor is one of these letters, followed by the last visited name of that section.
constexpr char timers_cursor = 't';
constexpr char deadlines_cursor = 'd';

/// Extends the record `name`, if it is a time limit. Returns the number of bytes that it has read.
std::size_t extend_limit(outbox& records, section part, const std::string& name,
                         std::int64_t since_ms) {
  const stored_message limit{records.get(part, name)};
  if (!limit.exists()) return 0;
  auto read_bytes = limit.bytes().size();
  const auto now_ms = records.records().now_ms();
  const auto held_ms = now_ms - std::max(since_ms, limit->getCreatedMillis());
  const bool is_limit = part == section::procedure || is_time_limit(*limit);
  if (held_ms <= 0 || !is_limit) return read_bytes;

  // The new time of creation keeps a repeated request from adding the same time again.
  const auto due_ms = std::min(limit->getDueMillis(), INT64_MAX - held_ms) + held_ms;
  records.put(part, name, edited_copy(*limit, [&](auto copy) {
                copy.setCreatedMillis(now_ms);
                copy.setDueMillis(due_ms);
              }));
  if (part == section::timer) return read_bytes;

  // An effect has its deadline in its own record too.
  const auto effect_name = name.substr(deadline_procedure_name("").size());
  const stored_message effect{records.get(section::effect, effect_name)};
  if (!effect.exists()) return read_bytes;
  read_bytes += effect.bytes().size();
  records.put(section::effect, effect_name,
              edited_copy(*effect, [due_ms](auto copy) { copy.setDueMillis(due_ms); }));
  return read_bytes;
}

}  // namespace

std::string describe_work_to_hold(const entity_host& program) {
  bool has_effects = false;
  bool has_sends = false;
  bool has_timers = false;
  for (const auto& owner : program.services())
    for (const auto& each : owner.definition.receivers()) {
      has_effects |= each.kind == detail::receiver_kind::effect;
      if (each.usage == nullptr) continue;
      has_sends |= !each.usage->actor_messages.empty();
      has_timers |= !each.usage->timers.empty() || !each.steps.empty();  // A step may have a limit.
    }

  std::vector<std::string> parts;
  if (has_effects) parts.emplace_back("effects");
  if (has_sends) parts.emplace_back("sends to actors");
  if (has_timers) parts.emplace_back("timers");
  for (const auto& each : program.actors())
    if (each.is_singleton) parts.push_back("singleton " + each.name);

  std::string text;
  for (const auto& part : parts) {
    if (text.empty())
      text = "its ";
    else
      text += &part == &parts.back() ? " and " : ", ";
    text += part;
  }
  return text;
}

bool is_held_by_restore(std::string_view scheduled) {
  if (scheduled.starts_with(scheduled_name(section::procedure, deadline_procedure_name(""))))
    return true;
  return !scheduled.starts_with(scheduled_name(section::procedure, "")) &&
         !scheduled.starts_with(scheduled_name(section::reply, ""));
}

std::string extend_limits(outbox& records, std::int64_t since_ms, std::string_view cursor) {
  const bool is_at_deadlines = cursor.starts_with(deadlines_cursor);
  const auto part = is_at_deadlines ? section::procedure : section::timer;
  const auto names = records.names(part, is_at_deadlines ? deadline_procedure_name("") : "",
                                   cursor.substr(cursor.empty() ? 0 : 1), limits_per_request_max);
  if (names.empty()) return is_at_deadlines ? std::string{} : std::string{deadlines_cursor};

  // Timers and effects may be large, so the request also ends at the size of a batch.
  auto each = names.begin();
  for (std::size_t bytes = 0;
       each != names.end() && bytes < records.environment().limits().message_bytes; ++each)
    bytes += extend_limit(records, part, *each, since_ms);
  return (is_at_deadlines ? deadlines_cursor : timers_cursor) + *std::prev(each);
}

}  // namespace understudy::entities
