#include "runtime/caf/loop_actor.hpp"

#include "runtime/caf/call_on_loop.hpp"

#include <caf/actor_clock.hpp>

#include <chrono>
#include <deque>

#if UNDERSTUDY_CAF_1
#include <caf/scheduler.hpp>
#endif

namespace understudy {

namespace {

/// Returns the element of a message that consists of exactly one T, and null for any other message.
template <class T, class Content>
const T* get_single(const Content& content) {
  return content.template match_elements<T>() ? &content.template get_as<T>(0) : nullptr;
}

bool is_kill(caf::mailbox_element& element) {
  const auto* exit = get_single<caf::exit_msg>(element.content());
  return exit != nullptr && exit->reason == caf::exit_reason::kill;
}

/// Runs the actors of run_in_slices() that have messages, in turns. A turn is one message,
/// because any handler may be slow. Each event loop has one queue.
class slice_queue {
 public:
  /// Schedules `actor`, from any thread.
  static void push(actor_loop& loop, caf::strong_actor_ptr actor) {
    thread_local const actor_loop* loop_of_this_thread = nullptr;
    if (loop_of_this_thread != &loop)
      return call_on_loop(loop, [&loop, actor] {
        loop_of_this_thread = &loop;
        push(loop, actor);
      });
    thread_local std::weak_ptr<slice_queue> scheduled;
    if (auto* queue = running) return queue->ready_.push_back(std::move(actor));
    auto queue = scheduled.lock();
    if (!queue || queue->ready_.empty()) {
      scheduled = queue = std::make_shared<slice_queue>();
      run_later(loop, queue);
    }
    queue->ready_.push_back(std::move(actor));
  }

 private:
  /// Long enough that a poll costs less than 1 % of it, and shorter than a round trip on a LAN.
  static constexpr std::chrono::microseconds slice_length{100};
  static inline thread_local slice_queue* running = nullptr;

  static void run_later(actor_loop& loop, std::shared_ptr<slice_queue> queue) {
    call_on_loop(loop, [&loop, queue = std::move(queue)] {
      queue->run_slice(loop);
      if (!queue->ready_.empty()) run_later(loop, queue);
    });
  }

  void run_slice(actor_loop& loop) {
    running = this;
    const auto& time = ready_.front()->home_system->clock();
    const auto end = time.now() + slice_length;
    do {
      auto next = std::move(ready_.front());
      ready_.pop_front();
      if (static_cast<loop_actor*>(next->get())->resume(&loop, 1) == caf::resumable::resume_later)
        ready_.push_back(std::move(next));
    } while (!ready_.empty() && time.now() < end);
    running = nullptr;
  }

  std::deque<caf::strong_actor_ptr> ready_;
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
    slice_queue::push(loop_, caf::strong_actor_ptr{actor_.ctrl(), false});
  }

  loop_actor& actor_;
  actor_loop& loop_;
};

}  // namespace

template <class Content>
bool loop_actor::dispatch_directly(const Content& content) {
  if (!direct_dispatch_) return false;
  if (const auto* f = get_single<frame>(content))
    receive(*f);
  else if (const auto* work = get_single<task>(content))
    (*work)();
  else if (const auto* value = get_single<local_message>(content))
    return direct_handlers_.dispatch(*value);
  else
    return false;
  return true;
}

void loop_actor::launch(actor_loop* unit, bool lazy, bool hide) {
  if (!runs_in_slices_)
    return event_based_actor::launch(loop_ != nullptr ? loop_ : unit, lazy, hide);
  slice_unit sliced{*this, *loop_};
  event_based_actor::launch(&sliced, lazy, hide);
}

caf::resumable::subtype_t loop_actor::subtype() const noexcept {
  return loop_ != nullptr ? resumable::io_actor : resumable::scheduled_actor;
}

#if UNDERSTUDY_CAF_1

/// consume() is not virtual, so frames and tasks arrive as messages that the behavior has not
/// matched.
void loop_actor::set_direct_dispatch(bool enabled) {
  if (std::exchange(direct_dispatch_, enabled) || !enabled || getf(is_shutting_down_flag)) return;
  set_default_handler([this](caf::scheduled_actor* self, caf::message& content) {
    return dispatch_directly(content) ? caf::skippable_result{caf::delegated<caf::message>{}}
                                      : caf::print_and_drop(self, content);
  });
}

bool loop_actor::enqueue(caf::mailbox_element_ptr element, actor_loop* unit) {
  if (!runs_in_slices_)
    return event_based_actor::enqueue(std::move(element), loop_ != nullptr ? loop_ : unit);
  slice_unit sliced{*this, *loop_};
  return event_based_actor::enqueue(std::move(element), &sliced);
}

/// With an interceptor, lets CAF handle one message at a time.
caf::resumable::resume_result loop_actor::resume(actor_loop* unit, std::size_t messages_max) {
  if (!interceptor_) return event_based_actor::resume(unit, messages_max);
  if (!activate(unit)) return done;
  for (; messages_max > 0; --messages_max) {
    auto* next = mailbox().peek(caf::make_message_id());
    if (next == nullptr && mailbox().try_block()) return awaiting_message;
    if (next == nullptr) continue;
    std::optional<resume_result> result;
    auto handle = [&] { result = event_based_actor::resume(unit, 1); };
    is_kill(*next) ? handle() : interceptor_(handle);
    if (!result) (void)mailbox().pop_front();
    if (result.value_or(resume_later) != resume_later) return *result;
  }
  return resume_later;
}

#else

void loop_actor::set_direct_dispatch(bool enabled) {
  direct_dispatch_ = enabled;
}

void loop_actor::enqueue(caf::mailbox_element_ptr element, actor_loop* unit) {
  if (!runs_in_slices_)
    return event_based_actor::enqueue(std::move(element), loop_ != nullptr ? loop_ : unit);
  slice_unit sliced{*this, *loop_};
  event_based_actor::enqueue(std::move(element), &sliced);
}

void loop_actor::enqueue(caf::strong_actor_ptr from, caf::message_id id, caf::message content,
                         actor_loop* unit) {
  enqueue(caf::make_mailbox_element(std::move(from), id, {}, std::move(content)), unit);
}

namespace {

/// Like get_single(), for a message from post(). Compares one pointer instead of two type names.
template <class T>
const T* get_posted(caf::mailbox_element& element) {
  if (&typeid(element) != &typeid(caf::mailbox_element_vals<T>)) return nullptr;
  return &element.content().get_as<T>(0);
}

}  // namespace

caf::invoke_message_result loop_actor::consume(caf::mailbox_element& element) {
  auto result = caf::invoke_message_result::consumed;
  const auto* work = direct_dispatch_ ? get_posted<task>(element) : nullptr;
  const auto* value = direct_dispatch_ ? get_posted<local_message>(element) : nullptr;
  auto handle = [&] {
    if (work != nullptr) return (*work)();
    if (value != nullptr ? !direct_handlers_.dispatch(*value)
                         : !dispatch_directly(element.content()))
      result = event_based_actor::consume(element);
  };
  interceptor_ && (work != nullptr || value != nullptr || !is_kill(element)) ? interceptor_(handle)
                                                                             : handle();
  return result;
}

#endif

}  // namespace understudy
