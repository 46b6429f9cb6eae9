#pragma once
/// Decides which work is parked after its handler has crashed a node, and for how long. Pure
/// functions, so all nodes of one release derive the same pauses from the same crashes.
///
/// A pause is as narrow as the evidence allows. Suppose that ann's request for the key x crashes
/// node a. That may be chance, so only x is parked. If her request for y then crashes node b, the
/// cause is probably in what she sends, so the handler is parked for her. Only if bob's request for
/// z crashes a node as well is it parked for everybody. Another crash with x is no new evidence
/// about the other keys, whoever has sent it, and so parks only x.
///
/// Background work is one caller. A bug that hits all timers of a type therefore costs two crashes,
/// however many timers are due.
///
/// The handlers of a *class*, such as an entity, share helpers and data. They therefore climb this
/// ladder together, and a key is parked for all of them. A wider pause applies only to those that
/// have crashed, so a bug in a helper costs one more process for each handler that reaches it.

#include "runtime/node/crashes/crash_record.hpp"

#include <optional>
#include <span>

namespace understudy {

/// A crash after a pause doubles the next pause of its class, from the first length to the last.
inline constexpr duration pause_length_min = std::chrono::minutes{1};
inline constexpr duration pause_length_max = std::chrono::minutes{15};
/// For how long after its pause a crash still widens and lengthens the next pause.
inline constexpr duration crash_memory_length = std::chrono::minutes{10};
/// No pause depends on the crashes of a class once the latest of them has this age.
inline constexpr duration crash_age_max = 2 * pause_length_max + crash_memory_length;
/// The pause of a message that holds up its channel. See queue_position::holds_up_others.
inline constexpr duration second_attempt_delay = pause_length_min / 12;

enum class pause_scope : std::uint8_t { nothing, key, caller, handler };

/// The pause that one crash has started.
struct crash_pause {
  /// Returns the end for the caller or for everybody, in the first of the `handlers`.
  time_point end() const { return crash.at + length; }
  bool is_forgotten(time_point now) const { return now >= key_end + crash_memory_length; }

  crash_record crash;
  pause_scope scope = pause_scope::nothing;
  /// The handlers to which `scope` applies, in the order of their retries. The crash's own is last.
  std::vector<std::string> handlers = {crash.handler};
  /// False if the crash is of another release, or was resumed. It then affects no other pause.
  bool is_evidence = false;
  bool is_repeat = false;  ///< True if the key had crashed a node before.
  duration length = pause_length_min;
  time_point key_end;  ///< The end for the crash's own key, which is never before end().
};

/// Returns the pause of each of `crashes` on a node that runs `own`. Both lists are oldest first.
std::vector<crash_pause> derive_pauses(std::span<const crash_record> crashes, release_id own);

/// A node's place in the order in which the nodes try again after a pause. If all tried at once,
/// each retry of a commit hook would end all of them.
struct retry_turn {
  /// Returns by how much `pause` ends later on this node: less than a sixth of its length.
  duration delay_after(const crash_pause& pause) const;

  std::size_t position = 0;
  std::size_t node_count = 1;
};

enum class queue_position : std::uint8_t {
  waits_alone,
  /// The work is a message that cannot be set aside, so no other key behind it could be tried
  /// first. Its own crash parks it only for the `second_attempt_delay`.
  holds_up_others,
};

/// A pause that applies now. Points into the pauses in which it was found.
struct active_pause {
  const crash_pause* cause = nullptr;
  pause_scope scope = pause_scope::key;  ///< Narrows to the key when the wider pause has ended.
  time_point until;
};

/// Returns what `pause` still parks at `now` on the node with `turn`, or nullopt. `handler` is one
/// of the pause's handlers.
std::optional<active_pause> state_of(const crash_pause& pause, std::string_view handler,
                                     time_point now, retry_turn turn);

/// Returns the pause that parks `work` for the longest time, or nullopt if `work` may run.
std::optional<active_pause> find_pause(std::span<const crash_pause> pauses,
                                       const running_work& work, time_point now, retry_turn turn,
                                       queue_position position = queue_position::waits_alone);

/// Returns true if `crash` has happened in the handler with the label `handler`.
bool is_crash_of(const crash_record& crash, std::string_view handler);

/// Returns the class of the handler with the label `handler`: its entity, effect or actor, or the
/// service of a record-level handler. The result points into the label.
std::string_view class_of_handler(std::string_view handler);
/// Returns true if `crash` has happened in a handler of the same class as `handler`.
bool is_crash_in_class_of(const crash_record& crash, std::string_view handler);

/// Returns the work to which `pause` applies, as in "for that key".
const char* describe_scope(const active_pause& pause);

}  // namespace understudy
