#pragma once
/// Replays or discards a dead letter for an operator, during one request. The caller erases the
/// letter's record in the same request.

#include "actors/entity/dispatcher.hpp"

namespace understudy::entities {

class dead_letter_resolver {
 public:
  explicit dead_letter_resolver(dispatcher& handlers)
      : handlers_(handlers), outbox_(handlers.hidden_records()) {}

  /// Handles a dead letter again, or repeats its effect or its undo. Throws `rejected` if the
  /// handler throws.
  void replay(message::StoredMessage::Reader letter);
  /// Lets the sender or the steps that wait for a dead letter continue without it. Runs no code
  /// of the program, and so always succeeds.
  void discard(message::StoredMessage::Reader letter);

 private:
  /// Repeats the effect `letter`, or the send whose answer `letter` is.
  void send_again(message::StoredMessage::Reader letter);

  dispatcher& handlers_;
  outbox& outbox_;
};

}  // namespace understudy::entities
