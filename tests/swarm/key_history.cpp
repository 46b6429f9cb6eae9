#include "tests/swarm/key_history.hpp"

#include <fmt/format.h>

#include <sstream>

namespace understudy::swarm {
namespace {

/// The last three digits of a number count the increments.
constexpr std::uint64_t token_unit = 1000;

std::uint64_t leading_number(const std::string& text) {
  return std::strtoull(text.c_str(), nullptr, 10);
}

/// Returns the tokens in a value, oldest first.
std::vector<std::uint64_t> tokens_in(const key_state& state) {
  std::vector<std::uint64_t> tokens;
  std::istringstream items{state.value.value_or("")};
  for (std::string each; std::getline(items, each, ',');)
    tokens.push_back(leading_number(each) / token_unit);
  return tokens;
}

bool is_any_of(key_effect effect, std::initializer_list<key_effect> effects) {
  return std::ranges::count(effects, effect) > 0;
}

bool stores_value(const key_write& write) {
  using enum key_effect;
  return write.outcome != outcome_kind::rejected &&
         is_any_of(write.effect, {set, set_expiring, move_in, append, increment});
}

}  // namespace

std::string key_history::number_with(std::uint64_t token) {
  return std::to_string(token * token_unit);
}

std::string key_history::item_with(std::uint64_t token) {
  return number_with(token) + ",";
}

bool key_history::has_ended_before(const key_write& first, const key_write& second) const {
  if (first.outcome != outcome_kind::done) return false;
  if (first.pipeline != second.pipeline) return first.span.until < second.span.from;
  for (const auto& each : writes_)
    if (&each == &first || &each == &second) return &each != &second;
  return false;
}

/// Returns true if the replica that has executed `second` certainly had `first`.
bool key_history::was_seen(const key_write& first, const key_write& second,
                           const key_promises& promised) const {
  return has_ended_before(first, second) &&
         (promised.has_leader ||
          promised.excused.had_replicated(first.span.group, first.span.until, second.span.from,
                                          second.span.until));
}

/// Follows the table of concurrent writes in docs/reference/replication.md.
bool key_history::may_undo(const key_write& other, const key_write& write,
                           const key_promises& promised) const {
  using enum key_effect;
  if (&other == &write || other.outcome == outcome_kind::rejected) return false;
  const bool may_expire = is_any_of(other.effect, {set_expiring, move_in, expire});
  if (write.effect == increment && may_expire) return true;
  if (was_seen(other, write, promised)) return false;
  const bool may_follow = !has_ended_before(other, write);
  const bool hides_conflicts =
      !promised.has_leader && (promised.keeps_siblings || promised.has_dropped_losses ||
                               promised.excused.may_omit(write.span));
  switch (write.effect) {
    case set:
    case append:
      return (may_follow && (may_expire || is_any_of(other.effect, {set, erase}))) ||
             (hides_conflicts && stores_value(other));
    case increment: return is_any_of(other.effect, {set, erase});
    case set_expiring:
    case move_in:
    case erase: return other.effect == increment;
    case expire: return true;
    case renew:
      // A renewal has seen some value. If the key has had only one, that value is no rival.
      return other.effect == erase ||
             (may_expire && std::ranges::count_if(writes_, stores_value) > 1) ||
             (other.effect == expire && may_follow);
  }
  return false;
}

bool key_history::is_overwritten(const key_write& write, const key_promises& promised) const {
  return std::ranges::any_of(writes_,
                             [&](const auto& other) { return may_undo(other, write, promised); });
}

bool key_history::is_present(const key_write& write, const key_state& last,
                             const key_promises& promised) const {
  const auto tokens = tokens_in(last);
  switch (write.effect) {
    case key_effect::set:
    case key_effect::append: return std::ranges::count(tokens, write.token) > 0;
    case key_effect::increment:
      return last.value &&
             leading_number(*last.value) % token_unit >=
                 static_cast<std::uint64_t>(std::ranges::count_if(writes_, [&](const auto& each) {
                   return each.effect == key_effect::increment &&
                          each.outcome == outcome_kind::done && !is_overwritten(each, promised) &&
                          !promised.excused.may_lose(each.span) && !promised.is_journaled(each);
                 }));
    case key_effect::expire: return !last.value || last.expires;
    case key_effect::renew: return last.value.has_value();
    default:  // The value may be gone, but no value that the write has replaced may be back.
      return tokens.empty() || std::ranges::none_of(writes_, [&](const auto& each) {
               return each.token == tokens.back() && stores_value(each) && each.token != 0 &&
                      was_seen(each, write, promised);
             });
  }
}

write_fate key_history::fate_of(const key_write& write, const key_state& last,
                                const key_promises& promised) const {
  const bool needs_journal = promised.has_leader && write.span.level == acknowledgement::async;
  if (promised.excused.may_lose(write.span) || (needs_journal && promised.has_dropped_losses))
    return write_fate::excused;
  if (is_present(write, last, promised)) return write_fate::present;
  if ((needs_journal || !promised.has_leader) && promised.is_journaled(write))
    return write_fate::journaled;
  return is_overwritten(write, promised) ? write_fate::overwritten : write_fate::lost;
}

std::string key_history::describe(const key_state& last) const {
  using namespace std::chrono_literals;
  std::string text;
  for (const auto& each : writes_)
    if (each.outcome != outcome_kind::rejected)
      text += fmt::format("\n  {:.40} at {} ({}) from {:.6f} to {}", each.request, each.span.node,
                          name_of(each.span.level), each.span.from / 1.0s,
                          each.outcome == outcome_kind::done
                              ? fmt::format("{:.6f}", each.span.until / 1.0s)
                              : "an unknown outcome");
  return text + fmt::format("\n  at the end: {:.200}{}", last.value.value_or("no value"),
                            last.expires ? ", which expires" : "");
}

}  // namespace understudy::swarm
