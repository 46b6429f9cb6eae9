#include "actors/application/calls/execution_table.hpp"

#include <understudy/options.hpp>

#include "actors/replication/replica/requests/transfer_time.hpp"

#include <algorithm>

namespace understudy {

execution_table::attempt_state execution_table::admit(const attempt_id& attempt,
                                                      std::uint64_t start, time_point deadline) {
  // The table has an entry for each start of each peer, so peers that keep restarting would let it
  // grow without bound. At the limit, it forgets everything, and changes its own start. That is
  // safe, because a duplicate of a forgotten attempt names the old start, and is refused below.
  if (origins_.size() >= origins_max) {
    origins_.clear();
    memory_.set(0);
    ++start_;
  }
  if (start != start_) return attempt_state::forgotten;

  // Within a slot, the numbers only rise. A lower number is a late copy of an attempt that has
  // ended.
  auto& from = origin_of(attempt);
  if (attempt.number <= from.forgotten_until) return attempt_state::forgotten;
  auto& used = from.slots[attempt.slot];
  if (attempt.number < used.number) return attempt_state::forgotten;
  if (attempt.number == used.number) return used.state;

  // A higher number proves that the caller no longer waits for the slot's previous attempt.
  drop_reply(used);
  used = {attempt.number, attempt_state::running, deadline};
  return attempt_state::unseen;
}

/// Returns the slots of the proxy start that has sent `attempt`, and creates them if necessary.
execution_table::origin& execution_table::origin_of(const attempt_id& attempt) {
  const std::pair key{attempt.node, attempt.start};
  if (const auto known = origins_.find(key); known != origins_.end()) return known->second;

  // The node has restarted, so nobody waits for the replies to its other starts. One number for
  // each of them is enough to refuse late duplicates.
  for (auto& [other, ended] : origins_) {
    if (other.first != attempt.node) continue;
    for (auto& [index, each] : std::exchange(ended.slots, {})) {
      ended.forgotten_until = std::max(ended.forgotten_until, each.number);
      drop_reply(each);
    }
  }
  return origins_[key];
}

execution_table::slot* execution_table::find(const attempt_id& attempt) {
  const auto from = origins_.find({attempt.node, attempt.start});
  if (from == origins_.end()) return nullptr;
  auto& slots = from->second.slots;
  const auto used = slots.find(attempt.slot);
  return used != slots.end() && used->second.number == attempt.number ? &used->second : nullptr;
}

void execution_table::complete(const attempt_id& attempt, frame reply, time_point now) {
  auto* used = find(attempt);
  // The caller has given up, and has used the slot again.
  if (used == nullptr || used->state != attempt_state::running) return;

  // The stored replies leave half of the room to the replies of the services. A reply that does not
  // fit is still sent once, but a repetition of its request ends as unknown.
  const bool fits = memory_.bytes() + reply.size() <= memory_.limit() / 2;
  used->state = fits ? attempt_state::replied : attempt_state::forgotten;
  if (!fits) return;
  memory_.add(reply.size());
  used->reply = std::move(reply);
  used->sent_at = now;
  // The deadline of a send may be days away, and after a burst, no further call reuses its slot.
  used->deadline = std::min<time_point>(used->deadline, now + detail::call_timeout_max);
}

frame execution_table::repeat_reply(const attempt_id& attempt, time_point now) {
  auto& used = *find(attempt);
  // Copies of a large reply would pile up behind the first one on a slow link.
  if (now < used.sent_at + transfer_time(used.reply.size())) return {};
  used.sent_at = now;
  return used.reply;
}

void execution_table::expire(time_point now) {
  for (auto& [key, from] : origins_)
    for (auto& [index, each] : from.slots)
      if (now >= each.deadline) drop_reply(each);
}

void execution_table::drop_reply(slot& of) {
  if (of.state != attempt_state::replied) return;
  memory_.remove(of.reply.size());
  of.reply = {};
  of.state = attempt_state::forgotten;
}

}  // namespace understudy
