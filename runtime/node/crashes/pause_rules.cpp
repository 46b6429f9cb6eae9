#include "runtime/node/crashes/pause_rules.hpp"

#include <algorithm>
#include <set>

namespace understudy {

namespace {

/// The earlier pauses of a class that are not forgotten at the time of its next crash.
using pause_history = std::vector<crash_pause*>;

/// From this many keys that keep crashing, their retries share one pause. See postpone_keys().
constexpr std::size_t failing_keys_to_share_pause = 3;

/// Returns true if `crash` has happened with the key of `subject`, which is work of `handler`. A
/// key without a text is the content of a request, and so means nothing to another handler.
bool is_crash_of_key(const crash_record& crash, std::string_view handler,
                     const work_subject& subject) {
  if (!subject.has_key() || crash.subject.key != subject.key) return false;
  return subject.key_size > 0 ? is_crash_in_class_of(crash, handler) : is_crash_of(crash, handler);
}

/// Returns true if `earlier` is evidence about the cause of `crash`. Code without a key has no
/// ladder to climb, and so stands alone.
bool shares_ladder(const crash_record& earlier, const crash_record& crash) {
  if (!earlier.subject.has_key() || !crash.subject.has_key())
    return is_crash_of(earlier, crash.handler);
  return is_crash_in_class_of(earlier, crash.handler);
}

duration next_pause_length(const pause_history& history, time_point crashed_at) {
  auto length = pause_length_min;
  for (const auto* each : history)
    length = std::max(length, crashed_at >= each->end() ? 2 * each->length : each->length);
  return std::min(length, pause_length_max);
}

/// Returns true if `next` is the third key that has crashed its handler within one pause. One
/// caller is parked after two, unless it has reached several nodes at once. The crashes that the
/// next caller would cause are then too many.
bool is_third_key_of_pause(const pause_history& history, const crash_pause& next) {
  std::set<std::uint64_t> keys{next.crash.subject.key};
  for (const auto* each : history) {
    if (!is_crash_of(each->crash, next.crash.handler)) continue;
    if (next.crash.at < each->end() && !each->is_repeat) keys.insert(each->crash.subject.key);
  }
  return keys.size() >= 3;
}

pause_scope next_pause_scope(const pause_history& history, const crash_pause& next) {
  const auto& subject = next.crash.subject;
  if (!subject.has_key()) return pause_scope::handler;

  // A first key may be chance, and a repeated one is no news. But the commits would end all nodes
  // again with a second key, and lose little by waiting.
  if (history.empty() || next.is_repeat)
    return subject.sender == sender_id::commits ? pause_scope::caller : pause_scope::key;

  // This is a further key. If parking another caller has not been enough, the code is faulty.
  const auto has_parked_other_caller = [&](const crash_pause* earlier) {
    return earlier->scope >= pause_scope::caller && earlier->crash.subject.sender != subject.sender;
  };
  if (std::ranges::any_of(history, has_parked_other_caller)) return pause_scope::handler;
  return is_third_key_of_pause(history, next) ? pause_scope::handler : pause_scope::caller;
}

/// Returns the handlers that are still parked at the time of `crash`, and then its own. A handler
/// thus leaves the list once it has had its retry without a crash.
std::vector<std::string> handlers_to_park(const pause_history& history, const crash_record& crash) {
  std::vector<std::string> handlers;
  const auto move_to_end = [&](const std::string& handler) {
    std::erase(handlers, handler);
    handlers.push_back(handler);
  };
  for (const auto* each : history)
    if (crash.at < each->key_end) std::ranges::for_each(each->handlers, move_to_end);
  move_to_end(crash.handler);
  return handlers;
}

/// Decides when the keys that have crashed are tried again.
void postpone_keys(const pause_history& history, crash_pause& next) {
  const auto postpone = [&](crash_pause& earlier) {
    earlier.key_end = std::max(earlier.key_end, next.key_end);
  };

  // These keys outlast a wider pause, so that the other keys are tried first. Otherwise two bad
  // items would crash the first attempt after each pause, and the good ones would never run.
  if (next.scope > pause_scope::key && next.crash.subject.has_key()) {
    next.key_end += next.length / 2;
    for (auto* each : history) {
      const bool is_covered = next.scope == pause_scope::handler ||
                              each->crash.subject.sender == next.crash.subject.sender;
      if (is_covered && next.crash.at < each->key_end) postpone(*each);
    }
  }

  // With a pause of its own, each key that clients keep sending would end four nodes per hour. Many
  // such keys therefore wait together, and one retry stands for all of them.
  if (!next.is_repeat) return;
  std::set<std::uint64_t> failing_keys{next.crash.subject.key};
  for (const auto* each : history)
    if (each->is_repeat) failing_keys.insert(each->crash.subject.key);
  if (failing_keys.size() < failing_keys_to_share_pause) return;
  for (auto* each : history)
    if (each->is_repeat) postpone(*each);
}

crash_pause pause_after(const crash_record& crash, const pause_history& history) {
  const auto has_same_key = [&](const crash_pause* earlier) {
    return is_crash_of_key(earlier->crash, crash.handler, crash.subject);
  };
  crash_pause next{.crash = crash, .is_evidence = true, .key_end = {}};
  next.is_repeat = std::ranges::any_of(history, has_same_key);
  next.scope = next_pause_scope(history, next);
  if (next.scope > pause_scope::key) next.handlers = handlers_to_park(history, crash);
  next.length = next_pause_length(history, crash.at);
  next.key_end = next.end();
  postpone_keys(history, next);
  return next;
}

/// Returns the pause of a crash that says nothing about this release. Its key is still parked for a
/// moment, because the client's retry would otherwise end one node of each release.
crash_pause pause_without_evidence(const crash_record& crash) {
  const bool parks_key = !crash.is_resumed && crash.subject.has_key();
  return {.crash = crash,
          .scope = parks_key ? pause_scope::key : pause_scope::nothing,
          .key_end = crash.at + pause_length_min};
}

}  // namespace

std::vector<crash_pause> derive_pauses(std::span<const crash_record> crashes, release_id own) {
  std::vector<crash_pause> pauses;
  for (const auto& crash : crashes) {
    if (crash.is_resumed || crash.release != own || own == release_id::unknown) {
      pauses.push_back(pause_without_evidence(crash));
      continue;
    }
    pause_history history;
    for (auto& each : pauses)
      if (each.is_evidence && shares_ladder(each.crash, crash) && !each.is_forgotten(crash.at))
        history.push_back(&each);
    pauses.push_back(pause_after(crash, history));
  }
  return pauses;
}

duration retry_turn::delay_after(const crash_pause& pause) const {
  if (!pause.is_evidence) return {};
  return pause.length / 6 * static_cast<int>(position) / static_cast<int>(node_count);
}

std::optional<active_pause> state_of(const crash_pause& pause, std::string_view handler,
                                     time_point now, retry_turn turn) {
  if (pause.scope == pause_scope::nothing) return std::nullopt;
  const auto delay = turn.delay_after(pause);
  // One handler is tried ahead of the others, and its crash parks them again. Otherwise each retry
  // would cost a process for each handler.
  const bool is_tried_first = handler == pause.handlers.front();
  const auto end = pause.end() + (is_tried_first ? duration{} : pause.length / 2) + delay;
  if (pause.scope > pause_scope::key && now < end) return active_pause{&pause, pause.scope, end};
  if (now < pause.key_end + delay)
    return active_pause{&pause, pause_scope::key, pause.key_end + delay};
  return std::nullopt;
}

std::optional<active_pause> find_pause(std::span<const crash_pause> pauses,
                                       const running_work& work, time_point now, retry_turn turn,
                                       queue_position position) {
  std::optional<active_pause> longest;
  const auto consider = [&](const active_pause& found) {
    if (now < found.until && (!longest || found.until >= longest->until)) longest = found;
  };
  const auto handler = std::string_view{work.handler}.substr(0, crash_label_bytes_max);
  for (const auto& each : pauses) {
    const auto state = state_of(each, handler, now, turn);
    if (!state) continue;
    const auto& crashed = each.crash.subject;

    const bool is_listed = std::ranges::find(each.handlers, handler) != each.handlers.end();
    const auto scope = is_listed ? state->scope : pause_scope::key;
    const bool parks_caller = scope == pause_scope::caller && crashed.sender == work.subject.sender;
    if (scope == pause_scope::handler || parks_caller) consider(*state);

    if (!is_crash_of_key(each.crash, handler, work.subject)) continue;
    const bool is_urgent =
        position == queue_position::holds_up_others && crashed.item == work.subject.item;
    const auto until =
        is_urgent ? each.crash.at + second_attempt_delay : each.key_end + turn.delay_after(each);
    consider({&each, scope, until});
  }
  return longest;
}

bool is_crash_of(const crash_record& crash, std::string_view handler) {
  return crash.handler == handler.substr(0, crash_label_bytes_max);
}

/// docs/reference/crashes.md lists the labels. The names in them contain no spaces.
std::string_view class_of_handler(std::string_view handler) {
  // The framework's own requests, such as "the request of an operator to house", stand alone.
  if (handler.starts_with("the ") || handler.starts_with("dead-letters ")) return handler;

  // "keys of Add of counter" belongs to the handler "Add of counter".
  constexpr std::string_view key_function = "keys of ";
  if (handler.starts_with(key_function)) handler.remove_prefix(key_function.size());

  // The class follows the message, as in "Bid to auction of house" and "Resize to thumbnailer", or
  // else the name of the code, as in "Add of counter" and "read of auction of house".
  for (const std::string_view word : {" to ", " of "})
    if (const auto found = handler.find(word); found != handler.npos)
      return handler.substr(found + word.size());
  return handler;
}

bool is_crash_in_class_of(const crash_record& crash, std::string_view handler) {
  return class_of_handler(crash.handler) ==
         class_of_handler(handler.substr(0, crash_label_bytes_max));
}

const char* describe_scope(const active_pause& pause) {
  const auto& crashed = pause.cause->crash.subject;
  if (!crashed.has_key()) return "as a whole";
  if (pause.scope == pause_scope::handler) return "for all callers";
  if (pause.scope == pause_scope::key)
    return crashed.key_size > 0 ? "for that key" : "for identical requests";
  if (crashed.sender == sender_id::commits)
    return "for the commit hook, and for the keys of its crashes";
  return crashed.sender == sender_id::program
             ? "for background work, and for the keys of its crashes"
             : "for one caller, and for the keys of its crashes";
}

}  // namespace understudy
