#include "runtime/caf/post.hpp"

#include <caf/actor_cast.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>
#include <caf/exit_reason.hpp>
#include <caf/mailbox_element.hpp>
#include <caf/message_id.hpp>
#include <caf/scheduler/abstract_coordinator.hpp>
#include <caf/send.hpp>
#include <caf/system_messages.hpp>

#include <utility>

namespace understudy {

void post(const caf::actor& to, frame msg) {
  caf::anon_send(to, std::move(msg));
}

void post(const caf::actor& to, task msg) {
  caf::anon_send(to, std::move(msg));
}

void post(const caf::actor& to, local_message msg) {
  caf::anon_send(to, std::move(msg));
}

void post_after(std::chrono::nanoseconds delay, caf::actor_system& system, const caf::actor& to,
                task msg) {
  auto& timers = system.scheduler().clock();
  timers.schedule_message(
      timers.now() + delay, caf::actor_cast<caf::strong_actor_ptr>(to),
      caf::make_mailbox_element(nullptr, caf::make_message_id(), {}, std::move(msg)));
}

void kill_now(const caf::actor& actor) {
  if (!actor) return;
  actor->enqueue(nullptr, caf::make_message_id(caf::message_priority::high),
                 caf::make_message(caf::exit_msg{actor.address(), caf::exit_reason::kill}),
                 nullptr);
}

}  // namespace understudy
