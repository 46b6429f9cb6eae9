// The program's threads call start_call() and start_watch(), which append to the queues under
// `mutex_`, and wake the client's thread through an eventfd.
//
// That thread runs a KJ event loop. Each round of serve() starts the new watches, moves calls from
// `waiting_` to `running_`, and rejects the waiting calls that have expired. A call_runner or a
// watch_runner then does the work, and complete() passes each outcome to the caller.
#include "runtime/client/client_thread.hpp"

#include <understudy/service.hpp>

#include "runtime/client/watch_runner.hpp"
#include "runtime/core/calls/invocation.hpp"
#include "runtime/core/transport/kj_support.hpp"
#include "runtime/core/transport/quiet_thread.hpp"

#include <csignal>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <system_error>
#include <unistd.h>

namespace understudy::outside {

namespace {

constexpr std::size_t running_calls_max = 64;
constexpr std::size_t accepted_calls_max = 256;
constexpr std::size_t waiting_calls_max = 65'536;
constexpr std::size_t waiting_bytes_max = 64u << 20;
constexpr std::size_t watches_max = 256;

constexpr const char* forked_client_text =
    "this client was opened before fork(), and has no thread in this process; open a new client";

/// The client whose thread is the calling thread, or null.
thread_local const client_thread* running_client = nullptr;

/// Returns 128 bits from the kernel, as text. A seeded generator could repeat keys after fork().
std::string random_idempotency_key() {
  std::uint64_t bits[2];
  if (::getentropy(bits, sizeof bits) != 0)
    throw std::system_error{errno, std::generic_category(), "getentropy"};
  return std::to_string(bits[0]) + "-" + std::to_string(bits[1]);
}

/// Ends the event loop with the exception of a task. The runners handle all expected errors.
struct task_failure final : kj::TaskSet::ErrorHandler {
  kj::PromiseFulfillerPair<void> failed = kj::newPromiseAndFulfiller<void>();
  void taskFailed(kj::Exception&& error) override { failed.fulfiller->reject(kj::mv(error)); }
};

}  // namespace

result<encoded_call> encode_call(const detail::call_request& request) try {
  // A request without a key may be for a singleton, which only the service directory can tell.
  const bool may_be_singleton = request.body && request.to.key.empty();
  if (request.to.receiver_class != nullptr && !may_be_singleton)
    detail::check_entity_key(request.to.key);
  detail::check_timeout(request.options->timeout);

  encoded_call call{.to = request.to, .options = *request.options};
  if (!request.body) return call;  // A read of an entity's state.
  if (request.resume) {
    call.resumed = *request.resume;
    detail::check_request_id(call.resumed);
  }
  call.request_name = request.type.getShortDisplayName().cStr();
  call.body = to_bytes(*request.body);
  call.random_key = random_idempotency_key();
  if (call.body.size() <= http_body_max) return call;
  return failure{errc::invalid_input, "the request has " + std::to_string(call.body.size()) +
                                          " bytes, but the limit is " +
                                          std::to_string(http_body_max)};
} catch (const rejected& e) {
  return failure{errc::invalid_input, e.what()};
}

client_thread::client_thread(cluster_access access)
    : access_(std::move(access)),
      wakeup_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      process_(::getpid()) {
  if (wakeup_.get() < 0) throw std::system_error{errno, std::generic_category(), "eventfd"};
}

void client_thread::start() {
  // The handle of a call may outlive the client.
  report_unchecked_failure_ = [weak = weak_from_this()](const std::string& call,
                                                        const call_outcome& failed) {
    if (const auto self = weak.lock())
      self->queue_error(call +
                        " has failed, and no code has checked done() or reply(): " + failed.text);
  };
  thread_ = start_thread_without_signals([self = shared_from_this()] { self->run(); });
}

bool client_thread::is_forked() const {
  return ::getpid() != process_;
}

void client_thread::stop() {
  // The missing thread may have held the mutex. It also still owns this object, which thus stays.
  if (is_forked()) return;
  {
    const std::lock_guard lock{mutex_};
    is_stopping_ = true;
    wake();
  }

  // A thread cannot join itself, which it would if a callback destroys the client.
  if (running_client == this)
    thread_.detach();
  else
    thread_.join();
}

std::shared_ptr<detail::call_state> client_thread::start_call(detail::call_request request) {
  // The waiter runs when the caller calls wait().
  std::promise<void> completed;
  auto waiter = [future = completed.get_future().share(),
                 process = process_](detail::call_state& call) {
    if (::getpid() != process)  // The parent process gets the outcome.
      return call.complete(
          {outcome_kind::unknown, message::Reason::UNPROCESSABLE, forked_client_text});
    if (running_client != nullptr)
      throw std::logic_error{"wait() would block the client's thread: use then() in a callback"};
    future.wait();
  };
  const auto state = std::make_shared<detail::call_state>(std::move(waiter));
  state->name_after(request);
  state->report_unchecked_failure(report_unchecked_failure_);
  const auto reject = [&](message::Reason reason, std::string text) {
    // A call that resumes an open request stays "accepted", because that request continues whether
    // or not this client can wait for it.
    state->complete(request.resume && reason != message::Reason::MALFORMED
                        ? call_outcome::accepted(*request.resume)
                        : call_outcome{outcome_kind::rejected, reason, std::move(text)});
    return state;
  };

  if (is_forked()) return reject(message::Reason::UNPROCESSABLE, forked_client_text);

  // Encode on the caller's thread, and before taking the lock.
  auto call = encode_call(request);
  if (!call) return reject(message::Reason::MALFORMED, call.error().text);
  const auto bytes = call->body.size() + call->to.key.size();

  const std::lock_guard lock{mutex_};  // `state` has no callback yet, so reject() runs none.
  if (is_stopping_) return reject(message::Reason::STOPPING, "the client has stopped");
  if (waiting_.size() >= waiting_calls_max || waiting_bytes_ + bytes > waiting_bytes_max)
    return reject(message::Reason::OVERLOADED,
                  "the client's queue is full; wait for earlier calls before making more calls");

  const auto deadline = kj::systemPreciseMonotonicClock().now() +
                        timeout_of(*call, access_).count() * kj::MILLISECONDS;
  // While other calls wait, either a wakeup is pending or the end of a running call starts the
  // next.
  if (waiting_.empty()) wake();
  waiting_.push_back(std::unique_ptr<pending_call>{new pending_call{
      {std::move(*call), request.reply}, bytes, deadline, state, std::move(completed)}});
  waiting_bytes_ += bytes;

  // A call with a timeout of its own may expire before those ahead of it. If its deadline is the
  // earliest, the thread must set its timer again.
  if (request.options->timeout.count() == 0) return state;
  ++last_number_;
  waiting_.back()->number = last_number_;
  const auto added =
      deadlines_.emplace(std::pair{deadline, last_number_}, std::prev(waiting_.end())).first;
  if (added == deadlines_.begin()) wake();
  return state;
}

void client_thread::start_watch(std::shared_ptr<detail::watch_state> watch) {
  if (is_forked()) throw std::logic_error{forked_client_text};
  if (const auto checked = encode_call(watch->read); !checked)
    throw std::invalid_argument{checked.error().text};
  const std::lock_guard lock{mutex_};
  std::erase_if(watches_, [](const auto& each) { return each->is_cancelled.load(); });
  if (watches_.size() >= watches_max)
    throw std::length_error{"the client already has " + std::to_string(watches_max) +
                            " watches; cancel a watch"};
  watches_.push_back(watch);
  new_watches_.push_back(std::move(watch));
  wake();
}

void client_thread::queue_error(std::string error) {
  if (is_forked()) return;
  const std::lock_guard lock{mutex_};
  // A thread that calls in a loop can cause errors faster than on_error takes them.
  if (errors_.size() >= waiting_calls_max) return;
  if (errors_.empty()) wake();
  errors_.push_back(std::move(error));
}

void client_thread::report_queued_errors() {
  std::unique_lock lock{mutex_};
  const auto errors = std::exchange(errors_, {});
  lock.unlock();
  for (const auto& each : errors) access_.report_error(each);
}

void client_thread::wake() const {
  ::eventfd_write(wakeup_.get(), 1);
}

void client_thread::run() {
  running_client = this;
  try {
    run_event_loop();
  } catch (const kj::Exception& e) {
    access_.report_error(std::string{"the client has stopped after an error: "} +
                         e.getDescription().cStr());
  }

  // Every call gets its outcome, also after an error. The callbacks run without the lock.
  {
    const std::lock_guard lock{mutex_};
    is_stopping_ = true;
    running_.splice(running_.end(), waiting_);
  }
  for (const auto& call : std::exchange(running_, {}))
    complete(*call, call->runner.abandon(message::Reason::STOPPING, "the client has stopped"));
  report_queued_errors();
}

void client_thread::run_event_loop() {
  auto io = start_kj_event_loop();
  // The connections of the running calls must close before the event loop ends.
  const auto disconnect = kj::defer([this] {
    for (const auto& call : running_) call->runner.disconnect();
  });
  node_pool pool{access_, *io.provider};
  task_failure errors;
  kj::TaskSet tasks{errors};
  auto wakeups = io.lowLevelProvider->wrapInputFd(wakeup_.get());
  serve(*wakeups, pool, tasks).exclusiveJoin(kj::mv(errors.failed.promise)).wait(io.waitScope);
}

/// One round of the thread: takes over what other threads have queued, and waits for more.
kj::Promise<void> client_thread::serve(kj::AsyncInputStream& wakeups, node_pool& pool,
                                       kj::TaskSet& tasks) {
  std::unique_lock lock{mutex_};
  if (is_stopping_) return kj::READY_NOW;
  const auto watches = std::exchange(new_watches_, {});
  lock.unlock();
  report_queued_errors();

  // Each watch runs until it is cancelled.
  for (const auto& each : watches) {
    auto runner = kj::heap<watch_runner>(pool, access_, each);
    auto cancelled = runner->run();
    tasks.add(cancelled.attach(kj::mv(runner)).then([this, each] {
      const std::lock_guard listing{mutex_};
      std::erase(watches_, each);
    }));
  }

  // Sleep until another thread calls wake(), or until a waiting call expires.
  start_waiting_calls(pool, tasks);
  auto expired = expire_waiting_calls(pool.timer());
  auto woken = wakeups.read(&wakeup_count_, sizeof wakeup_count_).exclusiveJoin(kj::mv(expired));
  return woken.then([this, &wakeups, &pool, &tasks] {
    // Polling first reveals the idle connections that a node has closed.
    return pool.after_poll().then(
        [this, &wakeups, &pool, &tasks] { return serve(wakeups, pool, tasks); });
  });
}

void client_thread::start_waiting_calls(node_pool& pool, kj::TaskSet& tasks) {
  // A call that only waits for a late reply makes room for another call, up to a limit.
  while (running_.size() < running_calls_max + std::min(accepted_count_, accepted_calls_max)) {
    std::unique_lock lock{mutex_};
    if (waiting_.empty() || is_stopping_) return;
    const auto call = waiting_.begin();
    waiting_bytes_ -= (*call)->bytes;
    deadlines_.erase({(*call)->deadline, (*call)->number});
    running_.splice(running_.end(), waiting_, call);
    lock.unlock();

    const auto on_accepted = [this, call] {
      (*call)->is_accepted = true;
      ++accepted_count_;
      wake();
    };
    auto on_finished = [this, call, &pool, &tasks](call_outcome result) {
      const auto finished = std::move(*call);
      running_.erase(call);
      if (finished->is_accepted) --accepted_count_;
      complete(*finished, std::move(result));
      start_waiting_calls(pool, tasks);
    };
    auto& runner = (*call)->runner;
    auto outcome = runner.run(pool, access_, (*call)->deadline, on_accepted);
    // Without the move, KJ would keep only a reference to the variable.
    tasks.add(outcome.then(kj::mv(on_finished)));
  }
}

kj::Promise<void> client_thread::expire_waiting_calls(kj::Timer& timer) {
  const auto now = kj::systemPreciseMonotonicClock().now();
  for (;;) {
    std::unique_lock lock{mutex_};
    if (deadlines_.empty()) return kj::NEVER_DONE;
    const auto call = deadlines_.begin()->second;
    if ((*call)->deadline > now) return timer.atTime((*call)->deadline);

    // Take the call out of the queue first, because its callback runs without the lock.
    const auto expired = std::move(*call);
    deadlines_.erase(deadlines_.begin());
    waiting_.erase(call);
    waiting_bytes_ -= expired->bytes;
    lock.unlock();
    complete(*expired, expired->runner.abandon(message::Reason::OVERLOADED,
                                               "the call spent its timeout in the client's queue; "
                                               "wait for earlier calls before making more calls"));
  }
}

void client_thread::complete(pending_call& call, call_outcome result) const {
  access_.run_callback([&] { call.state->complete(std::move(result)); });
  call.completed.set_value();
}

}  // namespace understudy::outside
