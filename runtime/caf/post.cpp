#include "runtime/caf/post.hpp"

#include <caf/actor_cast.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>
#include <caf/exit_reason.hpp>
#include <caf/mailbox_element.hpp>
#include <caf/message_id.hpp>
#include <caf/system_messages.hpp>

#include <utility>

#if !UNDERSTUDY_CAF_1
#include <caf/make_actor.hpp>
#include <caf/monitorable_actor.hpp>
#endif

namespace understudy {

namespace {

template <class Message>
caf::mailbox_element_ptr mailbox_element_of(Message msg,
                                            caf::message_id id = caf::make_message_id()) {
#if UNDERSTUDY_CAF_1
  return caf::make_mailbox_element(nullptr, id, std::move(msg));
#else
  return caf::make_mailbox_element(nullptr, id, {}, std::move(msg));
#endif
}

#if !UNDERSTUDY_CAF_1
/// Forwards messages to an actor without keeping that actor alive. The timers of CAF 0.17 accept
/// only strong references.
class weak_forwarder final : public caf::monitorable_actor {
 public:
  weak_forwarder(caf::actor_config& config, caf::actor_addr target)
      : caf::monitorable_actor(config), target_(std::move(target)) {}

  void enqueue(caf::mailbox_element_ptr element, caf::execution_unit* unit) override {
    if (const auto target = caf::actor_cast<caf::actor>(target_))
      target->enqueue(std::move(element), unit);
  }

 private:
  caf::actor_addr target_;
};
#endif

}  // namespace

void post(const caf::actor& to, frame msg) {
  if (to) to->enqueue(mailbox_element_of(std::move(msg)), nullptr);
}

void post(const caf::actor& to, task msg) {
  if (to) to->enqueue(mailbox_element_of(std::move(msg)), nullptr);
}

void post(const caf::actor& to, local_message msg) {
  if (to) to->enqueue(mailbox_element_of(std::move(msg)), nullptr);
}

void post_after(std::chrono::nanoseconds delay, caf::actor_system& system, const caf::actor& to,
                task msg) {
  auto& timers = system.clock();
#if UNDERSTUDY_CAF_1
  auto receiver = caf::actor_cast<caf::weak_actor_ptr>(to);
#else
  caf::actor_config config;
  auto receiver = caf::make_actor<weak_forwarder, caf::strong_actor_ptr>(
      system.next_actor_id(), system.node(), &system, config, to.address());
#endif
  timers.schedule_message(timers.now() + delay, std::move(receiver),
                          mailbox_element_of(std::move(msg)));
}

void kill_now(const caf::actor& actor) {
  if (!actor) return;
  actor->enqueue(mailbox_element_of(caf::exit_msg{actor.address(), caf::exit_reason::kill},
                                    caf::make_message_id(caf::message_priority::high)),
                 nullptr);
}

}  // namespace understudy
