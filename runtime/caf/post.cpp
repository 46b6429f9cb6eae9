#include "runtime/caf/post.hpp"

#include "runtime/caf/callback_actor.hpp"

#include <caf/actor_cast.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>
#include <caf/exit_reason.hpp>
#include <caf/mailbox_element.hpp>
#include <caf/message_id.hpp>
#include <caf/system_messages.hpp>

#include <utility>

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
  // The timers of CAF 0.17 accept only strong references, which would keep `to` alive. The timer
  // therefore goes to a small forwarding actor, which refers to `to` weakly.
  auto receiver = caf::actor_cast<caf::strong_actor_ptr>(
      make_callback_actor(system, [target = to.address()](caf_mail mail) {
        send_mail(caf::actor_cast<caf::strong_actor_ptr>(target), std::move(mail));
      }));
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
