// A call takes these steps:
//
// 1. start_call(), on any thread, gives the call a number, and adds it to `pending_` and
//    `waiting_`.
// 2. The host, on the event loop, takes all of `waiting_`, and submits the calls.
// 3. The host collects the outcomes, and queues them as one callback.
// 4. complete(), on the thread of the callbacks, takes each call from `pending_`, and completes it.
//
// If the host exits or the node fails, detach() queues an outcome for each pending call instead.
//
// A watch goes from start_watch() to the host, which subscribes it at the node's *watch hub*. The
// values return through a program_subscription, one at a time.

#include "actors/node/host/embedded_transport.hpp"

#include "actors/admin/status/readiness.hpp"
#include "actors/application/plain/actor_transport.hpp"
#include "actors/client/subscription.hpp"
#include "runtime/core/config/variables.hpp"

#include <caf/actor_system.hpp>
#include <capnp/dynamic.h>

#include <bit>
#include <future>

namespace understudy {

namespace {

/// The bounds on the calls that wait for their outcome.
constexpr std::size_t embedded_calls_max = 65'536;
constexpr std::size_t embedded_bytes_max = 64u << 20;
/// How long a stopping node waits for the outcomes of the calls that it has taken.
constexpr std::chrono::seconds embedded_drain_timeout{1};

/// Tells the host that calls wait in the transport's queue.
struct take_calls {};
/// Asks the host why the node is not ready.
struct check_readiness {
  std::shared_ptr<std::promise<std::string>> reason;
};

}  // namespace

/// A watch of the program. It outlasts the hosts, each of which subscribes it anew.
struct embedded_transport::program_watch {
  std::shared_ptr<detail::watch_state> state;
  std::shared_ptr<const watched_value> last_state = {};  ///< Only the callbacks access this member.
};

/// Passes the values of one watch from the watch hub to the thread of the callbacks.
class embedded_transport::program_subscription final : public subscription {
 public:
  program_subscription(std::shared_ptr<embedded_transport> transport,
                       std::shared_ptr<program_watch> watch,
                       std::weak_ptr<const bool> host_lifetime)
      : transport_(std::move(transport)),
        watch_(std::move(watch)),
        host_lifetime_(std::move(host_lifetime)) {}

  /// Queues `value` for the program's callback. Returns false while the previous value has not been
  /// delivered, in which case the hub waits for resume_watch.
  bool offer(const std::shared_ptr<const watched_value>& value) override {
    if (is_closed()) return false;
    const bool was_delivering = is_delivering_->exchange(true);
    if (was_delivering) return false;

    // Store the cursor in the watch's request. If the node starts again, the next host then
    // subscribes from this point.
    if (value->cursor) {
      const auto& read = watch_->state->read;
      read.body->getRoot<capnp::DynamicStruct>(read.type).set("cursor",
                                                              capnp::Text::Reader{*value->cursor});
    }

    transport_->post_callback([transport = transport_, watch = watch_,
                               is_delivering = is_delivering_, value,
                               resume = resume_watch{weak_from_this()}] {
      // Ask for the next value afterwards, even if the program's callback throws.
      const auto take_next = kj::defer([&] {
        *is_delivering = false;
        transport->post_to_host(local_message{resume});
      });

      // A watch of an entity's state remembers the last fresh value, and repeats that one when the
      // hub reports that it is stale.
      if (!value->is_stale && !watch->state->read.body) watch->last_state = value;
      watch->state->deliver((watch->last_state ? watch->last_state : value)->bytes,
                            value->is_stale);
    });
    return true;
  }
  void end(const call_outcome& rejection) override {
    transport_->post_callback([transport = transport_, watch = watch_->state, rejection] {
      watch->end(rejection, transport->log_error_);
    });
  }
  bool is_closed() const override {
    return watch_->state->is_cancelled || host_lifetime_.expired();
  }

 private:
  std::shared_ptr<embedded_transport> transport_;
  std::shared_ptr<program_watch> watch_;
  std::weak_ptr<const bool> host_lifetime_;
  /// True while a value waits for the callback. The hub holds further values back, so a slow
  /// callback needs no memory.
  std::shared_ptr<std::atomic<bool>> is_delivering_ = std::make_shared<std::atomic<bool>>(false);
};

/// The actor that submits the program's calls and watches on the event loop.
class embedded_transport::host final : public node_actor {
 public:
  host(caf::actor_config& config, node_ptr context, std::shared_ptr<embedded_transport> transport,
       std::vector<reported_service> services)
      : node_actor(config, std::move(context)),
        transport_(std::move(transport)),
        services_(std::move(services)) {
    set_stop_handler([this] { drain(); });
    calls_->reserve_names_of_users();
  }

  const char* name() const override { return "embedding program"; }

  caf::behavior make_behavior() override {
    transport_->loop_thread_ = std::this_thread::get_id();
    return serve(
        {}, {[this](const take_calls&) { submit_waiting_calls(); },
             [this](const std::shared_ptr<program_watch>& watch) { subscribe(watch); },
             [this](const resume_watch& msg) { post(node().registry->find(watch_hub_key()), msg); },
             [this](const check_readiness& msg) { check(msg); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    // End the subscriptions and the calls, and pass on the outcomes that are known. detach()
    // completes the remaining calls.
    lifetime_.reset();
    calls_.reset();
    pass_outcomes();
    std::unique_lock lock{transport_->mutex_};
    transport_->loop_thread_ = std::thread::id{};
    transport_->detach(lock);
  }

 private:
  void submit_waiting_calls() {
    std::unique_lock lock{transport_->mutex_};
    auto taken = std::exchange(transport_->waiting_, {});
    lock.unlock();
    running_ += taken.size();
    for (auto& [number, request] : taken)
      calls_->submit(std::move(request), [this, call = number](call_outcome result) {
        on_call_ended(call, std::move(result));
      });
  }

  void on_call_ended(std::uint64_t call, call_outcome result) {
    // The outcomes of one round of the event loop reach the callbacks in one batch.
    if (outcomes_.empty()) defer([this] { pass_outcomes(); });
    outcomes_.emplace_back(call, std::move(result));
    --running_;
    if (running_ == 0 && is_stopping()) quit();
  }

  void pass_outcomes() {
    transport_->post_callback(
        [transport = transport_, outcomes = std::exchange(outcomes_, {})]() mutable {
          transport->complete(outcomes);
        });
  }

  void subscribe(const std::shared_ptr<program_watch>& watch) {
    const auto watcher = std::make_shared<program_subscription>(transport_, watch, lifetime_);
    try {
      calls_->subscribe(watch->state->read, watcher);
    } catch (const std::invalid_argument& e) {
      watcher->end({outcome_kind::rejected, message::Reason::MALFORMED, e.what()});
    }
  }

  void check(const check_readiness& msg) {
    post(
        node().registry->find(admin_key()),
        node_snapshot_query{[msg, context = shared_node(), services = services_](const auto& view) {
          msg.reason->set_value(unready_reason(*context, *view, services));
        }});
  }

  void drain() {
    // Take no further calls, and give those that run a moment to end.
    std::unique_lock lock{transport_->mutex_};
    transport_->host_ = nullptr;
    lock.unlock();
    if (running_ == 0) {
      quit();
      return;
    }
    after(embedded_drain_timeout, [this] { quit(); });
  }

  std::shared_ptr<embedded_transport> transport_;
  std::vector<reported_service> services_;
  std::optional<actor_transport> calls_{std::in_place, *this, /*keeps_order=*/false};
  std::size_t running_ = 0;     ///< The calls that this host has taken, and that have not ended.
  numbered_outcomes outcomes_;  ///< The next batch for the thread of the callbacks.
  /// The subscriptions have weak pointers to this, and so close when the host exits.
  std::shared_ptr<const bool> lifetime_ = std::make_shared<bool>();
};

app_actor embedded_transport::make_host(std::vector<reported_service> services) {
  return {"embedding program", [self = shared_from_this(), services = std::move(services)](
                                   caf::actor_system& system, const node_ptr& node) {
            const auto started = system.spawn<host>(node, self, services);
            const std::lock_guard lock{self->mutex_};
            if (self->is_closed_) return started;
            self->host_ = started;
            // The watches outlast a restart of the node, so each new host subscribes them.
            for (const auto& each : self->watches_) post(started, each);
            return started;
          }};
}

// -- The program's threads

std::shared_ptr<detail::call_state> embedded_transport::start_call(detail::call_request request) {
  const auto state =
      std::make_shared<detail::call_state>([self = shared_from_this()](detail::call_state& call) {
        self->check_may_block();
        call.block();
      });
  const auto report = [weak = weak_from_this()](const std::string& name,
                                                const call_outcome& failed) {
    if (const auto self = weak.lock()) self->log_unchecked_failure(name, failed);
  };
  state->name_after(request);
  state->report_unchecked_failure(report);
  pending_call call{state,
                    request.to.key.size() + (request.body ? size_in_bytes(*request.body) : 0),
                    request.options->read_only, request.resume.value_or("")};

  // A call that resumes earlier work is reported as still accepted, because that work goes on.
  const auto reject = [&](message::Reason reason, const std::string& text) {
    auto complete = [state, result = request.resume
                                         ? call_outcome::accepted(*request.resume)
                                         : call_outcome{outcome_kind::rejected, reason, text}] {
      state->complete(result);
    };
    // The outcome goes through the queue of callbacks. If a callback retries a rejected call, the
    // retry then waits for its turn, and does not keep that thread from completing other calls.
    // Only if the queue has ended or is full does the call complete at once.
    const bool is_queue_full = callbacks_.size() >= embedded_calls_max && !is_in_callback();
    if (are_callbacks_ending_ || is_queue_full) {
      complete();
    } else {
      callbacks_.emplace_back(std::move(complete));
      has_callbacks_.notify_one();
    }
    return state;
  };
  const std::lock_guard lock{mutex_};  // `state` has no callback yet, so reject() runs none.
  if (!host_)
    return reject(message::Reason::STOPPING, is_closed_ ? refusal_ : "the node is not serving");
  if (pending_.size() >= embedded_calls_max || pending_bytes_ + call.bytes > embedded_bytes_max)
    return reject(
        message::Reason::OVERLOADED,
        "65,536 calls or 64 MiB are pending; wait for earlier calls before making more calls");

  // The host takes all waiting calls at once, so only the first one has to wake it.
  pending_bytes_ += call.bytes;
  pending_.emplace_hint(pending_.end(), ++last_call_, std::move(call));
  if (waiting_.empty()) post(host_, take_calls{});
  waiting_.emplace_back(last_call_, std::move(request));
  return state;
}

void embedded_transport::check_may_block() const {
  if (is_on_event_loop() || is_in_callback())
    throw std::logic_error{"wait() would block the node: use then() in a callback or a handler"};
}

void embedded_transport::start_watch(std::shared_ptr<detail::watch_state> watch) try {
  const auto& to = watch->read.to;
  if (!entity_classes_.contains(to.receiver_class))
    throw rejected{"the program has no entity type " + detail::class_name(to.receiver_class)};
  detail::check_entity_key(to.key);
  std::unique_lock lock{mutex_};
  if (is_closed_) {
    const call_outcome refused{outcome_kind::rejected, message::Reason::STOPPING, refusal_};
    lock.unlock();
    run_guarded([&] { watch->end(refused, log_error_); });
    return;
  }

  // Dropping the cancelled watches only before the vector grows keeps the amortized cost constant.
  if (watches_.size() == watches_.capacity())
    std::erase_if(watches_, [](const auto& each) { return each->state->is_cancelled.load(); });
  post(host_, watches_.emplace_back(new program_watch{std::move(watch)}));
} catch (const rejected& e) {
  throw std::invalid_argument{e.what()};
}

std::string embedded_transport::find_unready_reason() {
  check_readiness check{std::make_shared<std::promise<std::string>>()};
  auto reason = check.reason->get_future();
  post_to_host(local_message{std::move(check)});
  try {
    if (reason.wait_for(std::chrono::seconds{2}) == std::future_status::ready) return reason.get();
    return "the node does not respond";
  } catch (const std::future_error&) {
    // The query was dropped, because the host or the admin actor does not run.
    const std::lock_guard lock{mutex_};
    return is_closed_ ? refusal_ : "the node is not serving";
  }
}

void embedded_transport::post_to_host(local_message message) {
  const std::lock_guard lock{mutex_};
  post(host_, std::move(message));
}

void embedded_transport::close(const std::string& reason) {
  std::unique_lock lock{mutex_};
  if (!is_closed_) refusal_ = reason;
  is_closed_ = true;
  const auto ended = std::exchange(watches_, {});
  for (const auto& each : ended) each->state->is_cancelled = true;
  detach(lock);
}

/// Gives up the host, and completes the calls whose outcome has not been queued. Unlocks `lock`.
void embedded_transport::detach(std::unique_lock<std::mutex>& lock) {
  const auto former_host = std::exchange(host_, nullptr);
  const auto first_waiting = waiting_.empty() ? UINT64_MAX : waiting_.front().first;
  waiting_.clear();
  const auto cause = is_closed_ ? refusal_ : "the node has stopped serving";

  // A call counts as rejected only if it certainly had no effect.
  const auto outcome_of = [&](std::uint64_t number, const pending_call& call) {
    if (!call.resumed.empty()) return call_outcome::accepted(call.resumed);
    const bool was_taken = number < first_waiting;
    if (!was_taken || call.is_read)
      return call_outcome{outcome_kind::rejected, message::Reason::STOPPING, cause};
    return call_outcome{outcome_kind::unknown, message::Reason::STOPPING,
                        "the request may or may not have been executed: " + cause};
  };
  numbered_outcomes outcomes;
  for (const auto& [number, call] : pending_)
    outcomes.emplace_back(number, outcome_of(number, call));

  // The outcomes that are queued already come first, and so take precedence.
  if (!are_callbacks_ending_)
    callbacks_.emplace_back(
        [this, outcomes = std::move(outcomes)]() mutable { complete(outcomes); });
  has_callbacks_.notify_one();
  lock.unlock();
}

// -- The thread of the callbacks

void embedded_transport::post_callback(std::function<void()> callback) {
  std::unique_lock lock{mutex_};
  if (!are_callbacks_ending_) callbacks_.push_back(std::move(callback));
  lock.unlock();
  has_callbacks_.notify_one();
}

void embedded_transport::post_or_run(std::function<void()> callback) {
  std::unique_lock lock{mutex_};
  if (!are_callbacks_ending_) {
    callbacks_.push_back(std::move(callback));
    has_callbacks_.notify_one();
    return;
  }
  lock.unlock();
  callback();
}

void embedded_transport::end_callbacks() {
  const std::lock_guard lock{mutex_};
  are_callbacks_ending_ = true;
  has_callbacks_.notify_one();
}

void embedded_transport::run_callbacks() {
  callback_thread_ = std::this_thread::get_id();
  for (;;) {
    // Take the whole queue, and run it without the mutex, because a callback may make calls.
    std::unique_lock lock{mutex_};
    has_callbacks_.wait(lock, [this] { return !callbacks_.empty() || are_callbacks_ending_; });
    const auto due = std::exchange(callbacks_, {});
    lock.unlock();
    if (due.empty()) break;
    for (const auto& each : due) run_guarded(each);
  }
  callback_thread_ = std::thread::id{};
}

/// Completes the calls that `outcomes` names. A call may get a second outcome from detach(), which
/// is ignored, because the call is no longer pending by then.
void embedded_transport::complete(numbered_outcomes& outcomes) {
  std::vector<std::pair<std::shared_ptr<detail::call_state>, call_outcome*>> ended;
  std::unique_lock lock{mutex_};
  for (auto& [number, result] : outcomes)
    if (auto call = pending_.extract(number)) {
      pending_bytes_ -= call.mapped().bytes;
      ended.emplace_back(std::move(call.mapped().state), &result);
    }
  lock.unlock();
  for (const auto& each : ended)
    run_guarded([&] { each.first->complete(std::move(*each.second)); });
}

void embedded_transport::log_unchecked_failure(const std::string& call,
                                               const call_outcome& failed) {
  // A loop could flood the log, so it gets a line only when the total reaches a power of two.
  const auto total = ++unchecked_failures_;
  if (!std::has_single_bit(total)) return;
  // The handle of a call may outlive the node's log, which a queued callback does not.
  post_callback([this, line = call + " has failed, and no code has checked done() or reply() (" +
                              std::to_string(total) +
                              " such calls so far): " + failed.text] { log_error_(line); });
}

void embedded_transport::run_guarded(const std::function<void()>& callback) const try {
  callback();
} catch (const std::exception& e) {
  log_error_("a callback has thrown an exception: " + conceal_secrets(e.what()));
} catch (...) {
  log_error_("a callback has thrown an exception");
}

}  // namespace understudy
