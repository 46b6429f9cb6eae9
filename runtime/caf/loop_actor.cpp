// CAF schedules a woken actor on the *unit* (actor_loop) that is passed to launch() or enqueue().
// This file substitutes another unit. For an ordinary loop_actor, that is the event loop. For one
// that runs in slices, it is a temporary slice_unit, which puts the actor into a slice_queue. The
// loop runs that queue for one *slice* of time, polls the sockets, and then runs it again.
#include "runtime/caf/loop_actor.hpp"

#include "runtime/caf/call_on_loop.hpp"

#include <caf/actor_clock.hpp>
#include <caf/logger.hpp>

#include <chrono>
#include <deque>
#include <memory>
#include <utility>

#if UNDERSTUDY_CAF_1
#include <caf/scheduler.hpp>
#endif

namespace understudy {

namespace {

/// While a thread has a logger, each resume() of CAF 0.17 takes its lock twice, although CAF logs
/// nothing. Each spawn() sets the logger again, so removing it once would not last.
void remove_logger_of_this_thread() {
#if !UNDERSTUDY_CAF_1
  caf::logger::set_current_actor_system(nullptr);
#endif
}

/// Runs the actors of run_in_slices() that have messages, in turns. A turn is one message,
/// because any handler may be slow. Each event loop has one queue.
///
/// CAF's multiplexer polls the sockets before it runs an actor that another actor has woken, and
/// has no option against that. The poll would more than triple the cost of a message.
class slice_queue {
 public:
  /// Schedules `actor`, from any thread.
  static void push(actor_loop& loop, caf::strong_actor_ptr actor) {
    // Only the loop's thread may use the queue. Another thread passes the actor on to that thread,
    // which thereby also learns that it is the loop's.
    thread_local const actor_loop* loop_of_this_thread = nullptr;
    if (loop_of_this_thread != &loop)
      return call_on_loop(loop, [&loop, actor] {
        loop_of_this_thread = &loop;
        push(loop, actor);
      });

    // Join the running slice, or else the one that is scheduled, or else schedule a new one.
    thread_local std::weak_ptr<slice_queue> scheduled;
    if (auto* queue = running) return queue->ready_.push_back({std::move(actor)});
    auto queue = scheduled.lock();
    if (!queue || queue->ready_.empty()) {
      scheduled = queue = std::make_shared<slice_queue>();
      run_later(loop, queue);
    }
    queue->ready_.push_back({std::move(actor)});
  }

  /// See loop_actor::continue_in_slice().
  static void push_step(caf::strong_actor_ptr actor, std::function<void()> step) {
    running->ready_.push_back({std::move(actor), std::move(step)});
  }

  /// Returns true if a slice is running, and no actor waits for its turn in it.
  static bool is_uncontended() { return running != nullptr && running->ready_.empty(); }

 private:
  struct turn {
    caf::strong_actor_ptr actor;
    std::function<void()> step = {};  ///< If set, runs in place of the actor's next message.
  };

  /// The queue whose slice is running on this thread, or null.
  static inline thread_local slice_queue* running = nullptr;

  static void run_later(actor_loop& loop, std::shared_ptr<slice_queue> queue) {
    call_on_loop(loop, [&loop, queue = std::move(queue)] {
      queue->run_slice(loop);
      // The rest waits until the loop has polled the sockets.
      if (!queue->ready_.empty()) run_later(loop, queue);
    });
  }

  /// Runs the ready actors in turn, until none is left or the slice is over.
  void run_slice(actor_loop& loop) {
    running = this;
    remove_logger_of_this_thread();
    const auto& time = ready_.front().actor->home_system->clock();
    const auto end = time.now() + loop_actor::slice_length;
    do {
      auto next = std::move(ready_.front());
      ready_.pop_front();
      // The actor handles one message, and goes to the back if it has more.
      auto& actor = static_cast<loop_actor&>(*next.actor->get());
      if (next.step)
        next.step();
      else if (actor.event_based_actor::resume(&loop, 1) == caf::resumable::resume_later)
        ready_.push_back(std::move(next));
    } while (!ready_.empty() && time.now() < end);
    running = nullptr;
  }

  std::deque<turn> ready_;
};

/// Passes `actor` to the slice_queue if a message wakes the actor.
class slice_unit final : public actor_loop {
 public:
#if UNDERSTUDY_CAF_1
  slice_unit(loop_actor& actor, actor_loop& loop) : actor_(actor), loop_(loop) {}
  void schedule(caf::resumable*) override {
    wake();
  }
  void delay(caf::resumable*) override {
    wake();
  }
  void start() override {}
  void stop() override {}
#else
  slice_unit(loop_actor& actor, actor_loop& loop)
      : actor_loop(&actor.home_system()), actor_(actor), loop_(loop) {}
  void exec_later(caf::resumable*) override {
    wake();
  }
#endif

 private:
  /// Takes over the reference that enqueue() has added.
  void wake() {
    slice_queue::push(loop_, caf::strong_actor_ptr{actor_.ctrl(), /*add_ref=*/false});
  }

  loop_actor& actor_;
  actor_loop& loop_;
};

}  // namespace

void loop_actor::launch(actor_loop* unit, bool lazy, bool hide) {
  if (!runs_in_slices_)
    return event_based_actor::launch(loop_ != nullptr ? loop_ : unit, lazy, hide);
  slice_unit sliced{*this, *loop_};
  event_based_actor::launch(&sliced, lazy, hide);
}

void loop_actor::continue_in_slice(std::function<void()> f) {
  slice_queue::push_step(ctrl(), std::move(f));
}

bool loop_actor::has_slice_to_itself() {
  return slice_queue::is_uncontended();
}

caf::resumable::subtype_t loop_actor::subtype() const noexcept {
  return loop_ != nullptr ? resumable::io_actor : resumable::scheduled_actor;
}

auto loop_actor::resume(actor_loop* unit, std::size_t messages_max) -> resume_result {
  if (loop_ != nullptr) remove_logger_of_this_thread();
  return event_based_actor::resume(unit, messages_max);
}

auto loop_actor::enqueue(caf::mailbox_element_ptr element, actor_loop* unit) -> enqueue_result {
  if (!runs_in_slices_)
    return event_based_actor::enqueue(std::move(element), loop_ != nullptr ? loop_ : unit);
  slice_unit sliced{*this, *loop_};
  return event_based_actor::enqueue(std::move(element), &sliced);
}

}  // namespace understudy
