#pragma once
/// The base class of all role actors, and the role's side of a role change. The supervisor's side
/// is in basic_role_supervisor.hpp.
///
/// A role change has four steps, and loses no message that the role chooses to defer:
/// 1. The role calls begin_ending(), and from then on only finishes the operations in progress.
/// 2. The role calls hand_over() to send the supervisor the next role and the replica's state.
/// 3. The supervisor stops forwarding messages to the role, and replies with `exit_permitted`.
/// 4. The role returns the deferred messages and quits. The supervisor starts the next role.

#include "runtime/node/node_actor.hpp"

#include <deque>
#include <memory>
#include <utility>

namespace understudy {

/// A bounded queue of the frames and local messages that wait for the next role, in arrival order.
class deferred_messages {
 public:
  static constexpr std::size_t size_max = 1024;

  /// Appends `msg`, which may wrap a frame. A full queue drops the oldest frame, because the sender
  /// of a frame expects losses. A full queue without frames drops the oldest local message.
  void push(local_message msg);
  /// Removes and returns all messages.
  std::deque<local_message> take() { return std::exchange(messages_, {}); }

 private:
  std::deque<local_message> messages_;
};

/// The supervisor's last message to a role actor. The role moves its deferred messages into
/// `deferred` and quits. The supervisor reads `deferred` after the role has exited.
struct exit_permitted {
  std::shared_ptr<deferred_messages> deferred;
};

class supervised_role : public node_actor {
 public:
  /// The role sends frames under `supervisor_key`, so that all roles of a replica have one address.
  supervised_role(caf::actor_config& config, node_ptr node, caf::actor supervisor,
                  actor_key supervisor_key);
  /// Drops the references to the supervisor, which would form a reference cycle.
  void on_exit() override;

  /// Stops the role's message handlers. All further frames and local messages go to
  /// on_late_message(). Timers and completion callbacks still run until hand_over().
  void begin_ending();
  /// Returns true after begin_ending().
  bool is_ending() const { return phase_ != phase::running; }
  /// Queues `msg` for the next role, which receives the queue before any newer message.
  void defer_to_next_role(local_message msg) { deferred_.push(std::move(msg)); }

 protected:
  /// Starts the role and returns its behavior.
  virtual caf::behavior make_role_behavior() = 0;
  /// Defers or drops a message that arrives after begin_ending(). `msg` may wrap a frame.
  virtual void on_late_message(const local_message& msg) = 0;

  /// Sends the supervisor `ended`, the message that names the next role and carries the replica's
  /// state. No timer or completion callback runs afterwards.
  void hand_over(local_message ended);
  const caf::actor& supervisor() const { return supervisor_; }

 private:
  enum class phase : unsigned char { running, ending, handed_over };

  caf::behavior make_behavior() final;
  caf::behavior ending_behavior();

  caf::actor supervisor_;
  phase phase_ = phase::running;
  deferred_messages deferred_;
};

}  // namespace understudy
