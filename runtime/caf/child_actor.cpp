#include "runtime/caf/child_actor.hpp"

#include "runtime/caf/post.hpp"

#include <caf/actor_cast.hpp>
#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>

#include <memory>
#include <stdexcept>

namespace understudy {

namespace {

class parent_stand_in final : public caf::event_based_actor {
 public:
  parent_stand_in(caf::actor_config& config, caf::actor_addr parent,
                  child_actor::callbacks run_in_parent)
      : caf::event_based_actor(config),
        parent_(std::move(parent)),
        callbacks_(std::make_shared<child_actor::callbacks>(std::move(run_in_parent))) {}

  caf::behavior make_behavior() override {
#if UNDERSTUDY_CAF_1
    set_default_handler([this](caf::scheduled_actor*, caf::message& content) {
      forward(content);
      return caf::skippable_result{caf::make_message()};
    });
#else
    set_default_handler([this](caf::scheduled_actor*, caf::message_view& content) {
      forward(content.move_content_to_message());
      return caf::result<caf::message>{caf::make_message()};
    });
#endif
    // The child has no handler for a message of the parent, or its handler has returned an error.
    set_error_handler([this](const caf::error& error) {
      if (error != caf::sec::request_receiver_down) end(error);
    });
    return {[this](const local_message& msg) {
      if (const auto* reason = msg.get<caf::error>()) end(*reason);
    }};
  }

  void on_exit() override {
    post(caf::actor_cast<caf::actor>(parent_),
         task{[callbacks = std::move(callbacks_), failure = failure_] {
           callbacks->on_end(failure);
         }});
  }

 private:
  void forward(caf::message content) {
    post(caf::actor_cast<caf::actor>(parent_),
         task{[callbacks = callbacks_, content = std::move(content)]() mutable {
           callbacks->on_message(content);
         }});
  }

  void end(const caf::error& reason) {
    if (reason && reason != caf::exit_reason::normal && reason != caf::exit_reason::user_shutdown)
      failure_ = exit_reason_text(system(), reason);
    quit();
  }

  caf::actor_addr parent_;
  std::shared_ptr<child_actor::callbacks> callbacks_;
  std::string failure_;
};

}  // namespace

child_actor::child_actor(const caf::actor& parent, const factory& spawn, callbacks run_in_parent) {
  auto& system = parent->home_system();
  stand_in_ = system.spawn<parent_stand_in>(parent.address(), std::move(run_in_parent));
  try {
    child_ = spawn(system, stand_in_);
    if (!child_) throw std::invalid_argument{"the function for spawn_child() returned no actor"};
  } catch (...) {
    kill();
    throw;
  }
  child_->attach_functor([stand_in = stand_in_.address()](const caf::error& reason) {
    post(caf::actor_cast<caf::actor>(stand_in), reason);
  });
}

// The stand-in ends first, so that it does not report the kill as a failure.
void child_actor::kill() const {
  kill_now(stand_in_);
  kill_now(child_);
}

void child_actor::send_message(caf::message content) const {
  if (!child_) return;
  auto sender = caf::actor_cast<caf::strong_actor_ptr>(stand_in_);
#if UNDERSTUDY_CAF_1
  child_->enqueue(
      caf::make_mailbox_element(std::move(sender), caf::make_message_id(), std::move(content)),
      nullptr);
#else
  child_->enqueue(std::move(sender), caf::make_message_id(), std::move(content), nullptr);
#endif
}

}  // namespace understudy
