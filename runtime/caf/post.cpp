#include "runtime/caf/post.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/caf/callback_actor.hpp"

#include <caf/actor_cast.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>
#include <caf/exit_reason.hpp>
#include <caf/io/middleman.hpp>
#include <caf/io/network/multiplexer.hpp>
#include <caf/mailbox_element.hpp>
#include <caf/message_id.hpp>
#include <caf/system_messages.hpp>

#include <memory>
#include <mutex>
#include <utility>
#include <vector>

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

bool runs_on_event_loop(const caf::strong_actor_ptr& actor) {
  const auto* job = dynamic_cast<const caf::resumable*>(actor->get());
  return job != nullptr && job->subtype() == caf::resumable::io_actor;
}

/// Passes a timer from the thread of CAF's clock to the event loop, with all others that are due.
///
/// In CAF 0.17, each actor that the clock wakes takes one of 8,192 places in the loop's pipe, and
/// the clock waits for a place. The loop in turn waits once it has set 64 timers that the clock has
/// not taken. With more timers due at once, as after a pause, both would wait for ever.
void deliver_on_loop(caf::strong_actor_ptr to, caf_mail mail) {
  struct timer_batch {
    std::mutex mutex;
    std::vector<std::pair<caf::strong_actor_ptr, caf_mail>> timers;  ///< Empty once delivered.
  };
  // Each actor system has a clock thread of its own.
  thread_local std::weak_ptr<timer_batch> scheduled;
  if (const auto batch = scheduled.lock()) {
    const std::lock_guard lock{batch->mutex};
    if (!batch->timers.empty()) {
      batch->timers.emplace_back(std::move(to), std::move(mail));
      return;
    }
  }

  auto& loop = to->home_system->middleman().backend();
  const auto batch = std::make_shared<timer_batch>();
  batch->timers.emplace_back(std::move(to), std::move(mail));
  scheduled = batch;
  call_on_loop(loop, [batch] {
    std::unique_lock lock{batch->mutex};
    auto due = std::exchange(batch->timers, {});
    lock.unlock();
    for (auto& [receiver, each] : due) send_mail(receiver, std::move(each));
  });
}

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
  // The timers of CAF 0.17 accept only strong references, which would keep `to` alive. The timer
  // therefore goes to a small forwarding actor, which refers to `to` weakly.
  auto receiver = caf::actor_cast<caf::strong_actor_ptr>(
      make_callback_actor(system, [target = to.address()](caf_mail mail) {
        auto alive = caf::actor_cast<caf::strong_actor_ptr>(target);
        if (alive && runs_on_event_loop(alive))
          deliver_on_loop(std::move(alive), std::move(mail));
        else
          send_mail(alive, std::move(mail));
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
