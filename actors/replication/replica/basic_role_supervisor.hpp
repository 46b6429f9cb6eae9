#pragma once
/// The base class of the role supervisors. A role supervisor is a long-lived actor with a stable
/// address that runs one role actor (supervised_role.hpp) at a time.
///
/// The supervisor forwards each frame and local message that it does not handle to the current
/// role. While no role runs, the supervisor holds the messages in a bounded queue. The supervisor
/// validates each role change, and starts the next role only after the previous role actor has
/// exited, so that two roles never use the replica's state or send frames at the same time.
///
/// If a role crashes, the supervisor exits with an error, and the parent supervisor restarts the
/// replica. If the supervisor exits, the role actor is killed.

#include "actors/replication/replica/supervised_role.hpp"
#include "runtime/caf/version.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/supervision/child_registry.hpp"

#include <caf/send.hpp>

#include <optional>
#include <string>

namespace understudy {

/// `RoleEnded` is the message that a role passes to supervised_role::hand_over(). The type of its
/// member `next` enumerates the roles, and has the functions to_string() and is_valid_transition().
template <class RoleEnded>
class basic_role_supervisor : public node_actor, public parent_actor {
 public:
  using role_type = decltype(RoleEnded::next);

  /// `group` names the replica's group in the diagnostic log. current_role() returns `initial`
  /// until the first role starts.
  basic_role_supervisor(caf::actor_config& config, node_ptr node, log_field group,
                        role_type initial)
      : node_actor(config, std::move(node)), group_field_(std::move(group)), role_(initial) {
    set_down_handler([this](const caf::down_msg& down) { on_role_down(down); });
  }

  void on_exit() override {
    node_actor::on_exit();
    if (actor_) caf::anon_send_exit(actor_, caf::exit_reason::kill);
    actor_ = nullptr;  // Break the reference cycle: the role references the supervisor.
    ended_.reset();
    waiting_ = {};
  }

 protected:
  /// Spawns the actor for the role `previous.next` on the state that `previous` carries.
  virtual caf::actor spawn_role(RoleEnded previous) = 0;
  /// Calls start_role(), or ends the supervisor, after the actor of current_role() has exited.
  virtual void on_role_exited(RoleEnded ended) = 0;

  /// Returns the supervisor's behavior, like serve(). Forwards the frames that are not in `table`
  /// and the local messages that are not in `handlers`.
  caf::behavior supervise(dispatch_table table, local_handlers handlers) {
    return serve(std::move(table),
                 {[this](const RoleEnded& ended) { on_role_ended(ended); },
                  [this, handlers = std::move(handlers)](const local_message& msg) {
                    if (!handlers.dispatch(msg)) forward(msg);
                  }},
                 [this](const frame& f) { forward(local_message{f}); });
  }

  /// Starts the role `previous.next` and delivers the waiting messages to the role.
  void start_role(RoleEnded previous) {
    role_ = previous.next;
    log_role(severity::info, "role_started", previous.reason);
    actor_ = spawn_role(std::move(previous));
    monitor(actor_);
    registry_->show_only(to_string(role_));
    for (auto* queue : {returned_.get(), &waiting_})
      for (auto& msg : queue->take()) forward(std::move(msg));
  }

  /// Sends `msg`, which may wrap a frame, to the current role, or holds `msg` for the next role.
  void forward(local_message msg) {
    if (!actor_ || ended_) return waiting_.push(std::move(msg));
    if (const auto* f = msg.get<frame>()) return post(actor_, *f);
    post(actor_, std::move(msg));
  }

  /// Returns the role that runs or, between two roles, the role that ran last.
  role_type current_role() const { return role_; }
  /// Returns the actor of the current role, or null if no role runs.
  const caf::actor& current_actor() const { return actor_; }

 private:
  void on_role_ended(const RoleEnded& ended) {
    // During a shutdown, a role may end without a valid successor.
    if (!is_stopping() && !is_valid_transition(role_, ended.next))
      return fail("no transition from " + to_string(role_) + " to " + to_string(ended.next));
    ended_ = ended;
    post(actor_, exit_permitted{returned_});
  }

  void on_role_down(const caf::down_msg& down) {
    if (!actor_ || down.source != actor_.address()) return;
    actor_ = nullptr;
    registry_->show_only({});
    if (ended_) {
      auto ended = std::move(*ended_);
      ended_.reset();
      return on_role_exited(std::move(ended));
    }

    // A role that exits without a hand-over has crashed, unless the node is stopping.
    if (is_stopping()) return quit();
    const auto reason = exit_reason_text(system(), down.reason);
    log_role(severity::error, "role_crashed", reason);
    fail(to_string(role_) + " crashed: " + reason);
  }

  void log_role(severity level, std::string_view event, const std::string& reason) {
    node().ports.log->write(level, event,
                            {group_field_, {"role", to_string(role_)}, {"reason", reason}});
  }

  log_field group_field_;
  role_type role_;
  caf::actor actor_;
  std::optional<RoleEnded> ended_;  ///< Set from the role's hand_over() until the role has exited.
  /// The messages that the previous role deferred, which are older than the messages in `waiting_`.
  std::shared_ptr<deferred_messages> returned_ = std::make_shared<deferred_messages>();
  deferred_messages waiting_;
};

}  // namespace understudy
