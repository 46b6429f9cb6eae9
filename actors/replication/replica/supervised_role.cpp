#include "actors/replication/replica/supervised_role.hpp"

#include <algorithm>

namespace understudy {

void deferred_messages::push(local_message msg) {
  messages_.push_back(std::move(msg));
  if (messages_.size() <= size_max) return;

  // The queue is over its limit, so drop the oldest frame, or else the oldest message.
  const auto oldest_frame = std::ranges::find_if(messages_, &local_message::get<frame>);
  messages_.erase(oldest_frame != messages_.end() ? oldest_frame : messages_.begin());
}

supervised_role::supervised_role(caf::actor_config& config, node_ptr node, caf::actor supervisor,
                                 actor_key supervisor_key)
    : node_actor(config, std::move(node)), supervisor_(std::move(supervisor)) {
  set_sender_key(supervisor_key);
}

void supervised_role::on_exit() {
  node_actor::on_exit();
  supervisor_ = nullptr;
  deferred_ = {};
}

caf::behavior supervised_role::make_behavior() {
  // A role may end while it starts. The behavior that it returns must then not take effect.
  auto initial = make_role_behavior();
  return is_ending() ? ending_behavior() : initial;
}

void supervised_role::begin_ending() {
  if (is_ending()) return;
  phase_ = phase::ending;
  become(ending_behavior());
}

void supervised_role::hand_over(local_message ended) {
  begin_ending();
  phase_ = phase::handed_over;
  post(supervisor_, std::move(ended));
}

/// Returns the handlers from begin_ending() until the actor quits.
caf::behavior supervised_role::ending_behavior() {
  const auto on_task = [this](const task& completion) {
    // After the hand-over, the state that a timer or a completion would touch is gone.
    if (phase_ != phase::handed_over) intercept([&] { completion(); });
  };
  const auto on_late_frame = [this](const frame& f) { on_late_message(local_message{f}); };
  const auto on_local_message = [this](const local_message& msg) {
    const auto* permit = msg.get<exit_permitted>();
    if (permit == nullptr) return on_late_message(msg);

    // The supervisor forwards nothing after its permit, so the queue is complete.
    *permit->deferred = std::move(deferred_);
    quit();
  };
  return {on_task, on_late_frame, on_local_message};
}

}  // namespace understudy
