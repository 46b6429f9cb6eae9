#include "actors/entity/work/work_tally.hpp"

#include "actors/entity/work/stored_work.hpp"

#include <algorithm>
#include <array>

namespace understudy::entities {

const char* name_of(work_kind kind) {
  switch (kind) {
    case work_kind::message: return "message";
    case work_kind::answer: return "answer";
    case work_kind::timer: return "timer";
    case work_kind::effect: return "effect";
    case work_kind::request: return "request";
    case work_kind::cancellation: return "cancellation";
    case work_kind::continuation: return "continuation";
    case work_kind::fan_out: return "fan-out";
  }
  return "";
}

work_type work_type::of(work_kind kind, message::StoredMessage::Reader work) {
  using purpose = message::StoredMessage::Purpose;
  if (is_cancellation(work) || is_abandonment(work)) kind = work_kind::cancellation;
  if (is_continuation(work)) kind = work_kind::continuation;
  if (work.getPurpose() == purpose::END_OF_FAN_OUT) kind = work_kind::fan_out;
  return {kind, work.getReceiver().getService(), work.getReceiver().getName(), work.getType()};
}

void work_tally::put(unsigned section, std::string_view name, message::StoredMessage::Reader work,
                     std::size_t bytes) {
  erase(section, name);

  // Counting by the second of creation keeps the age of the oldest record known after any erasure.
  const item added{types_.try_emplace(work_type::of(kind_of(work), work)).first,
                   work.getCreatedMillis() / 1000, bytes};
  auto& total = added.type->second;
  ++total.count;
  total.bytes += bytes;
  ++total.by_second[added.second];
  items_.emplace(hash_(name) + section, added);
}

void work_tally::erase(unsigned section, std::string_view name) {
  const auto found = items_.find(hash_(name) + section);
  if (found == items_.end()) return;
  const auto [type, second, bytes] = found->second;
  items_.erase(found);

  // Empty counts are removed, so that `by_second` starts with the oldest record.
  auto& total = type->second;
  auto& in_second = total.by_second[second];
  total.bytes -= bytes;
  --total.count;
  --in_second;
  if (in_second == 0) total.by_second.erase(second);
  if (total.count == 0) types_.erase(type);
}

void work_tally::counts::add_to(work_total& sum) const {
  sum.count += count;
  sum.bytes += bytes;
  sum.oldest_ms = std::min(sum.oldest_ms, by_second.begin()->first * 1000);
}

void work_tally::add_to(std::map<work_type, work_total>& sums) const {
  for (const auto& [type, total] : types_) total.add_to(sums[type]);
}

work_total work_tally::sum_of_types() const {
  work_total sum;
  for (const auto& [type, total] : types_) total.add_to(sum);
  return sum;
}

std::uint64_t work_tally::count(work_kind kind) const {
  std::uint64_t sum = 0;
  for (const auto& [type, total] : types_)
    if (type.kind == kind) sum += total.count;
  return sum;
}

}  // namespace understudy::entities
