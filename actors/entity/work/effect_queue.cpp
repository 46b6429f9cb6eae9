#include "actors/entity/work/effect_queue.hpp"

#include "messages/text.hpp"
#include "runtime/service/hidden_keys.hpp"

#include <algorithm>

namespace understudy::entities {

/// Adds `effect` to the totals. If it is its turn, files it in its line or among the absent ones.
void effect_queue::link(std::string_view name, const item& effect) {
  if (effect.failed_attempts > 0) ++failed_count_;
  bytes_ += effect.bytes;
  if (effect.awaits_turn) return;

  if (effect.returns_at)
    absent_.emplace(*effect.returns_at, name);
  else
    lines_[effect.line_index()].emplace(effect.due_ms, name);
  if (effect.line == effect_line::first_attempts) ++first_attempt_count_;
}

void effect_queue::unlink(std::string_view name, const item& effect) {
  if (effect.failed_attempts > 0) --failed_count_;
  bytes_ -= effect.bytes;
  if (effect.awaits_turn) return;

  if (effect.returns_at)
    absent_.erase({*effect.returns_at, name});
  else
    lines_[effect.line_index()].erase({effect.due_ms, name});
  if (effect.line == effect_line::first_attempts) --first_attempt_count_;
}

template <class Edit>
void effect_queue::change(std::string_view name, Edit edit) {
  const auto found = items_.find(name);
  if (found == items_.end()) return;
  auto& effect = found->second;
  unlink(found->first, effect);
  edit(effect);

  // A backoff ends early if the record shows a later failure, or an operator's `pending retry`.
  // That is checked at every change, because the two can come in either order: `pending retry` may
  // be committed before the relay calls back_off(). The relay must not start a delay of a day then.
  const bool has_later_failure = effect.failed_attempts > effect.backoff_number;
  const bool is_cut_short =
      effect.failed_attempts == effect.backoff_number && effect.is_brought_forward;
  const bool is_backoff_over = has_later_failure || is_cut_short;
  if (effect.backoff_number != 0 && is_backoff_over) {
    effect.backoff_number = 0;
    effect.returns_at.reset();
    effect.rank = unranked;
  }
  link(found->first, effect);
}

void effect_queue::put(std::string_view name, message::StoredMessage::Reader effect,
                       std::size_t bytes, std::int64_t arrival) {
  if (!items_.contains(name)) {
    const auto added = items_.emplace(name, item{.created_ms = effect.getCreatedMillis(),
                                                 .due_ms = effect.getCreatedMillis(),
                                                 .rank = arrival,
                                                 .bytes = static_cast<std::uint32_t>(bytes)});
    link(added.first->first, added.first->second);
    if (effect.getSequenceNumber() != 0) add_to_sender(added.first->first, effect.getSender());
  }

  // A record with failures belongs to the retries.
  if (effect.getAttempts() == 0) return;
  change(name, [&](item& failed) {
    // This node has not timed the delay of a failure that another node has committed.
    if (effect.getAttempts() > std::max(failed.failed_attempts, failed.backoff_number))
      failed.rank = unranked;
    failed.line = effect_line::retries;
    failed.due_ms = effect.getRetryAtMillis();
    failed.failed_attempts = effect.getAttempts();
    failed.is_brought_forward = effect.getIsBroughtForward();
    failed.has_thrown = effect.getHasThrown();
  });
}

void effect_queue::erase(std::string_view name) {
  const auto found = items_.find(name);
  if (found == items_.end()) return;
  unlink(found->first, found->second);
  if (auto* sender = found->second.sender) remove_from_sender(name, *sender);
  items_.erase(found);
}

/// A scan finds the records in any order, so the new effect may also be its sender's oldest.
void effect_queue::add_to_sender(std::string_view name, message::EntityAddress::Reader from) {
  auto& sender =
      *senders_.try_emplace(owner_name(from.getName().cStr(), text_of(from.getKey()))).first;
  auto& names = sender.second;
  const bool is_oldest = names.empty() || by_send_time{}(name, *names.begin());
  if (is_oldest && !names.empty())
    change(*names.begin(), [](item& later) { later.awaits_turn = true; });

  names.insert(name);
  change(name, [&](item& added) {
    added.sender = &sender;
    added.awaits_turn = !is_oldest;
  });
}

void effect_queue::remove_from_sender(std::string_view name, sender_map::value_type& sender) {
  auto& names = sender.second;
  names.erase(name);
  if (names.empty())
    senders_.erase(senders_.find(sender.first));
  else
    change(*names.begin(), [](item& oldest) { oldest.awaits_turn = false; });
}

bool effect_queue::awaits_turn(std::string_view name) const {
  const auto found = items_.find(name);
  return found != items_.end() && found->second.awaits_turn;
}

std::optional<std::string> effect_queue::successor_of(std::string_view name) const {
  const auto found = items_.find(name);
  if (found == items_.end()) return std::nullopt;
  const auto* sender = found->second.sender;
  if (sender == nullptr || found->second.awaits_turn || sender->second.size() == 1)
    return std::nullopt;

  const auto& [next_name, next] = *items_.find(*std::next(sender->second.begin()));
  if (next.returns_at || next.line != effect_line::first_attempts) return std::nullopt;
  return next_name;
}

void effect_queue::hold(std::string_view name, time_point until) {
  change(name, [&](item& effect) {
    effect.returns_at = until;
    effect.backoff_number = 0;
  });
}

void effect_queue::defer(std::string_view name, std::int64_t due_ms, time_point until) {
  back_off(name, /*number=*/0, due_ms, until);
}

void effect_queue::back_off(std::string_view name, std::uint32_t number, std::int64_t due_ms,
                            time_point until) {
  change(name, [&](item& effect) {
    effect.line = effect_line::retries;
    // The record has the exact time of a committed failure, or the time of `pending retry`.
    if (number == 0 || number > effect.failed_attempts) effect.due_ms = due_ms;
    effect.rank = until.time_since_epoch().count();
    effect.returns_at = until;
    effect.backoff_number = number;
  });
}

void effect_queue::rank_retries(std::int64_t now_ms, time_point now) {
  // Translate each due time from the partition's clock to this node's clock.
  for (auto& [name, effect] : items_) {
    if (effect.rank != unranked) continue;
    const auto due_at = now + std::chrono::milliseconds{effect.due_ms - now_ms};
    effect.rank = due_at.time_since_epoch().count();
  }
}

void effect_queue::wake(time_point now) {
  while (next_wake() <= now)
    change(absent_.begin()->second, [](item& effect) {
      effect.returns_at.reset();
      effect.backoff_number = 0;
    });
}

time_point effect_queue::next_wake() const {
  return absent_.empty() ? time_point::max() : absent_.begin()->first;
}

std::optional<effect_queue::head> effect_queue::front(effect_line line) const {
  const auto& waiting = lines_[static_cast<std::size_t>(line)];
  if (waiting.empty()) return std::nullopt;
  const auto& [name, effect] = *items_.find(waiting.begin()->second);
  return head{effect.rank, name};
}

}  // namespace understudy::entities
