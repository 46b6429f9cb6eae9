#include "actors/replication/replica/supervised_role.hpp"

#include <algorithm>

namespace understudy {

void deferred_messages::push(local_message msg) {
  messages_.push_back(std::move(msg));
  if (messages_.size() <= size_max) return;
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

caf::behavior supervised_role::ending_behavior() {
  return {[this](const task& completion) {
            if (phase_ != phase::handed_over) intercept([&] { completion(); });
          },
          [this](const frame& f) { on_late_message(local_message{f}); },
          [this](const local_message& msg) {
            const auto* permit = msg.get<exit_permitted>();
            if (permit == nullptr) return on_late_message(msg);
            *permit->deferred = std::move(deferred_);
            quit();
          }};
}

}  // namespace understudy
