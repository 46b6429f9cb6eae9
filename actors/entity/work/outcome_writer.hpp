#pragma once
/// Concludes the messages, timers and effects of one request: by an answer if the sender awaits
/// one, and after a failure otherwise by a dead letter. Also tracks whether the request has only
/// freed space, and so may use the reserves of memory and disk.

#include "actors/entity/handler_runner.hpp"
#include "actors/entity/operations/park_rules.hpp"

namespace understudy::entities {

/// The failure text of a dead letter that was parked after two crashes.
inline constexpr std::string_view crashed_twice_text = "the handler crashed its node twice";

/// How work ends without success.
enum class failure_kind {
  rejected,        ///< The receiver has refused the work, which has changed nothing.
  internal_error,  ///< The handler has a bug.
  abandoned,       ///< An effect has ended without a result, and may have acted.
  parked,          ///< An operator has ended the work.
};

class outcome_writer {
 public:
  outcome_writer(dispatch_environment& environment, outbox& records, handler_runner& runner)
      : environment_(environment), records_(records), runner_(runner) {}

  /// Answers `pending` with `reply`, a serialized struct of the type `type`.
  void succeed(message::StoredMessage::Reader pending, std::uint64_t type, std::string_view reply);
  /// Concludes `pending` without success. See rejected::code() for `code`.
  void fail(work_id work, message::StoredMessage::Reader pending, failure_kind kind,
            std::string_view reason, const std::string& code = {});
  /// Stores `pending` as a dead letter, even if its sender awaits an answer.
  void park_after_crashes(work_id work, message::StoredMessage::Reader pending) {
    runner_.add_dead_letter(work, pending, crashed_twice_text, /*has_crashed=*/true);
  }

  /// Returns the operator's rule that selects `work`, or nullopt.
  std::optional<message::ParkRule::Reader> find_park_rule(message::StoredMessage::Reader work);
  void park(work_id work, message::StoredMessage::Reader pending, message::ParkRule::Reader rule);

  /// Records that the request has freed memory, or has replaced a message by a dead letter.
  void note_reclaiming() { is_reclaiming_ = true; }
  /// Records that the request may add data.
  void note_growth() { may_grow_ = true; }
  bool has_only_reclaimed() const { return is_reclaiming_ && !may_grow_; }

 private:
  dispatch_environment& environment_;
  outbox& records_;
  handler_runner& runner_;
  std::optional<stored_park_rules> park_rules_;
  bool is_reclaiming_ = false;
  bool may_grow_ = false;
};

}  // namespace understudy::entities
