#pragma once
/// The untyped interface below understudy::caller. Actors, simulated clients, probes and the client
/// outside the cluster each implement this interface.

#include <understudy/options.hpp>

#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/calls/owned_reader.hpp"
#include "runtime/core/calls/principal.hpp"
#include "runtime/core/shared_function.hpp"

#include <capnp/any.h>
#include <capnp/message.h>
#include <capnp/schema.h>
#include <capnp/serialize.h>

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <type_traits>
#include <utility>
#include <vector>

namespace understudy::detail {

/// Receives the name of a call and its outcome, if that is a failure at which no code has looked.
/// Must not throw, and may run on any thread.
using failure_reporter = shared_function<void(const std::string& call, const call_outcome&)>;

/// The outcome of a call that is not done. Like the exception of a future in Seastar, it reports
/// itself when its last owner ends, unless some code has looked at it.
struct failed_call {
  ~failed_call();

  std::string name;
  call_outcome outcome;
  failure_reporter report;  ///< May be empty.
  std::atomic<bool> is_checked{false};
};

/// A request to a plain actor, as its code sees it (see actor_request). It passes from its handler
/// to the callbacks of the calls, jobs and timers that the handler starts, and on to theirs. It
/// does not pass to watches.
class running_request {
 public:
  /// Returns true once the request has its reply.
  virtual bool is_done() const = 0;
  /// Ends the request if the current exception is an expected failure: a rejection, `unavailable`
  /// or a `call_failure`. Returns false for any other exception. Call from a catch block.
  virtual bool end_by_expected_failure() = 0;
  /// Ends the request for good, because its code has thrown an exception that fails the actor.
  virtual void end_by_bug() = 0;

  /// Notes that the request's code goes on after `failed`, and so must look at it before it
  /// replies.
  virtual void expect_check(std::shared_ptr<failed_call> failed) = 0;

  /// Notes that the request has started a call, a job or another wait.
  void begin_operation(bool may_write) {
    ++open_operations_;
    if (may_write) ++open_writes_;
  }
  void end_operation(bool may_write, outcome_kind how) {
    if (may_write && how != outcome_kind::rejected) may_have_written_ = true;
    if (may_write) --open_writes_;
    --open_operations_;
  }
  bool has_open_write() const { return open_writes_ > 0; }
  /// Returns true if the request has made a call that is neither rejected nor a read.
  bool knows_of_write() const { return has_open_write() || may_have_written_; }
  /// Like knows_of_write(), for a failure that the request's code has not chosen. Even an open read
  /// counts, because the code that waits for it may go on to write.
  bool may_have_effects() const { return open_operations_ > 0 || may_have_written_; }

 protected:
  ~running_request() = default;

 private:
  std::atomic<unsigned> open_operations_{0};
  std::atomic<unsigned> open_writes_{0};
  std::atomic<bool> may_have_written_{false};
};

/// Where a request to a plain actor comes from.
struct request_origin {
  principal caller = {};
  /// These two members are set if the request is an attempt of an entity's send. See
  /// actor::send_id() and actor::sequence_number().
  std::string send_id = {};
  std::uint64_t sequence_number = 0;
  std::uint64_t work = 0;   ///< The work_id of that send, against which its crashes count.
  bool runs_alone = false;  ///< True if that send has thrown before. See send_isolation.hpp.
};
/// Null stands for the default values, which most requests have.
using shared_origin = std::shared_ptr<const request_origin>;

/// Sets the request on whose behalf this thread runs, while the object exists.
struct request_scope {
  explicit request_scope(std::shared_ptr<running_request> own, shared_origin own_origin = {},
                         bool after_timer = false)
      : request(std::move(own)), origin(std::move(own_origin)), follows_timer(after_timer) {}
  ~request_scope() { innermost = outer; }
  static std::shared_ptr<running_request> current() {
    return innermost ? innermost->request : nullptr;
  }

  static inline constinit thread_local const request_scope* innermost = nullptr;
  const std::shared_ptr<running_request> request;
  /// Outlasts `request`, so that a callback after the reply still acts for the same caller.
  const shared_origin origin;
  /// A timer often serves later requests too, as one does that saves a batch. Its jobs must
  /// therefore run even if the caller of this request has left.
  const bool follows_timer;
  const request_scope* const outer = std::exchange(innermost, this);
};

/// Lets code that runs later continue a request. Does not keep the request open: once its handler
/// and its responders are gone, that code runs for no request.
class request_link {
 public:
  /// Returns a link to the request of this thread, if there is one.
  static request_link current() {
    request_link link;
    if (const auto* scope = request_scope::innermost) {
      link.request_ = scope->request;
      link.origin_ = scope->origin;
      link.follows_timer_ = scope->follows_timer;
    }
    return link;
  }
  /// Like current(), for the callback of a timer.
  static request_link for_timer() {
    auto link = current();
    link.follows_timer_ = true;
    return link;
  }

  std::shared_ptr<running_request> lock() const { return request_.lock(); }
  /// Returns true if enter() would change nothing.
  bool is_current() const;
  /// Makes this thread run for the request, while the result exists.
  request_scope enter() const { return request_scope{lock(), origin_, follows_timer_}; }
  /// Runs `code()` for the request. An exception ends the request, and goes on to fail the actor.
  template <class Code>
  void run(const Code& code) const {
    const auto on_behalf = enter();
    try {
      code();
    } catch (...) {
      if (on_behalf.request) on_behalf.request->end_by_bug();
      throw;
    }
  }
  /// Like run(), but an expected failure ends only the request. After a reply, nobody would learn
  /// of that failure, so it fails the actor too.
  template <class Callback>
  void run_callback(const Callback& callback) const {
    run([&] {
      try {
        callback();
      } catch (...) {
        if (!end_by_expected_failure()) throw;
      }
    });
  }

 private:
  /// Returns true if the current exception has ended the request.
  bool end_by_expected_failure() const;

  std::weak_ptr<running_request> request_;
  shared_origin origin_;
  bool follows_timer_ = false;
};

/// The size of the first segment of a request or a reply, in words. Most messages need no other.
inline constexpr unsigned short_message_words = 64;

/// The body of a call. Its first segment comes from a pool, in which the segments stay zeroed, so a
/// short body touches only the words that it needs.
class call_body : public capnp::MessageBuilder {
 public:
  static std::shared_ptr<call_body> make();

  call_body() {}  // NOLINT(modernize-use-equals-default): std::make_shared() would zero it first.
  ~call_body() noexcept override;

 protected:
  /// Returns the word before the first segment, where a segment table fits. Requires a root.
  capnp::word* table_place() const { return pooled_; }
  /// Returns the size of the segment that allocateSegment() would add, or 0 for a pooled one.
  std::size_t heap_words_for(unsigned words_min) const;
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override;

 private:
  capnp::word* pooled_ = nullptr;
  std::size_t allocated_words_ = 0;
  std::vector<std::unique_ptr<capnp::word[]>> further_segments_;
};

/// The options of one call. Most calls name none, and then need not construct or check any.
class call_options {
 public:
  call_options() {}  // NOLINT(modernize-use-equals-default): like the constructor of call_body.
  call_options(const submit_options& named) : named_(named) {}  // NOLINT(*-explicit-constructor)

  bool are_default() const { return !named_; }
  submit_options& operator*() { return named_ ? *named_ : named_.emplace(); }
  const submit_options& operator*() const { return named_ ? *named_ : defaults(); }
  submit_options* operator->() { return &**this; }
  const submit_options* operator->() const { return &**this; }

 private:
  static const submit_options& defaults();

  std::optional<submit_options> named_;
};

/// Takes the place of the submit_options of a call that names none.
struct no_options {};

/// The default `fill` function of a call, which leaves the request at its default values.
struct no_fill {
  template <class Builder>
  void operator()(Builder) const {}
};

/// Writes the root of `message` by the function `fill(Root::Builder)`, or copies the Reader `fill`.
template <class Root, class Fill>
void fill_root(capnp::MessageBuilder& message, Fill&& fill) {
  if constexpr (std::is_convertible_v<Fill, typename Root::Reader>) {
    message.setRoot(typename Root::Reader(fill));
  } else {
    refuse_coroutine<Fill, typename Root::Builder>();
    (void)fill(message.initRoot<Root>());
  }
}

struct call_address {
  /// See receiver_info::class_id. Null for a service.
  const char* receiver_class = nullptr;
  /// The key of an entity, the node of a plain actor, or the name of a service. Empty for a
  /// singleton.
  std::string key = {};
};

struct call_request {
  call_request() = default;
  call_request(const char* receiver_class, const std::string& key, capnp::StructSchema reply_type)
      : to{receiver_class, key}, reply(reply_type) {}

  call_address to;
  capnp::StructSchema type;
  std::shared_ptr<capnp::MessageBuilder> body;  ///< Null to read the state of an entity.
  capnp::StructSchema reply;
  call_options options;
  /// If set, the call runs no handler, and waits for the reply to the open request with this id.
  std::optional<std::string> resume;
  std::uint64_t type_id = 0;   ///< The id of `type`, or 0 without a `body`.
  std::uint64_t instance = 0;  ///< See execute_request::instance.
  /// True if the call is made for a visitor, whom `options.on_behalf_of` does not name.
  bool is_for_visitor = false;
  bool is_copy = false;  ///< True if `body` is the copy of a Reader, and may have unknown fields.
};

/// Throws `rejected` unless `id` has the form of an open request's id.
void check_request_id(std::string_view id);
/// Throws `rejected` unless `timeout` is a valid submit_options::timeout.
void check_timeout(std::chrono::milliseconds timeout);

/// The code that follows a call, on behalf of the request for which this object was created.
class continuation {
 public:
  static void* operator new(std::size_t bytes);
  static void operator delete(void* memory, std::size_t bytes);

  virtual ~continuation() = default;
  virtual void run() = 0;

  const request_link request = request_link::current();
};

template <class Callback>
std::unique_ptr<continuation> make_continuation(Callback&& callback) {
  struct calling final : continuation {
    explicit calling(Callback&& taken) : f(std::forward<Callback>(taken)) {}
    ~calling() noexcept override {}  // NOLINT: that of a capture may be declared to throw.
    void run() override { f(); }

    std::decay_t<Callback> f;
  };
  // A closure that needs more alignment must not come from the pool.
  if constexpr (alignof(calling) > alignof(std::max_align_t))
    return make_continuation(shared_function<void()>{std::forward<Callback>(callback)});
  else
    return std::make_unique<calling>(std::forward<Callback>(callback));
}

/// The state that all copies of a call_result share. Thread-safe.
class call_state final : public result_memory {
 public:
  /// `waiter` blocks until the call is complete.
  explicit call_state(std::function<void(call_state&)> waiter)
      : blocking_(std::make_unique<blocking>()) {
    blocking_->waiter = std::move(waiter);
  }
  /// Creates a call whose wait() throws. Not defaulted, like the constructor of call_body.
  call_state() {}                     // NOLINT(modernize-use-equals-default)
  ~call_state() noexcept override {}  // NOLINT: that of `reader_` is declared to throw.

  /// Names the call in a report. Without a name, it is a job. Call before the call can complete.
  void name_after(const call_request& request) {
    receiver_class_ = request.to.receiver_class;
    if (request.type_id != 0) type_ = request.type;
  }
  /// Has `report` told if the call fails, and no code looks at the outcome. Call before the call
  /// can complete.
  void report_unchecked_failure(const failure_reporter& report) { report_ = report; }
  /// Stores the outcome and runs the callbacks. Does nothing if the call is already complete.
  void complete(call_outcome&& result);
  void complete(const call_outcome& result) { complete(call_outcome{result}); }
  /// These two functions take the place of complete() if only one party can complete the call. That
  /// party first writes the outcome, during which the call stays pending.
  call_outcome& place_of_outcome() { return result_; }
  void complete_with_placed_outcome() {
    lock_.lock();
    run_callbacks();
  }
  /// Counts the call among the open operations of the current request, if there is one.
  /// `may_write` is false if the call cannot change anything.
  void belong_to_current_request(bool may_write) {
    if (const auto* scope = request_scope::innermost; scope != nullptr && scope->request)
      belong_to(scope->request, may_write);
  }
  /// Adds a function that complete() runs, by request_link::run_callback(). Runs `callback` at once
  /// if the call is complete.
  template <class Callback>
  void add_callback(Callback&& callback) {
    auto next = make_continuation(std::forward<Callback>(callback));
    if (!continue_with(next)) next->run();
  }
  /// Like add_callback(), but if the call is complete, returns false, and leaves `next` alone.
  bool continue_with(std::unique_ptr<continuation>& next);
  /// Destroys the callbacks of a call that will never complete.
  void drop_callback();
  void wait();
  /// Blocks the thread until the call is complete. For use by a waiter.
  void block();

  bool is_complete() const { return is_complete_; }
  /// Returns the outcome, which then counts as checked, or default values while the call is
  /// pending.
  const call_outcome& result() const {
    if (!is_complete_) return pending_outcome();
    if (failure_) failure_->is_checked = true;
    return result_;
  }
  /// Returns the root of the reply. Throws as call_result::reply() does.
  capnp::AnyPointer::Reader reply();

  std::size_t size_bytes() const override {
    return sizeof *this + (is_complete_ ? result_.reply.size() : 0);
  }
  bool is_opened_reply() const override { return is_opened_.load(std::memory_order_relaxed); }

 private:
  /// Guards only a few assignments, and usually has one thread. A std::mutex would cost more than
  /// all that it guards.
  class spin_lock {
   public:
    void lock() {
      while (is_held_.exchange(true, std::memory_order_acquire)) std::this_thread::yield();
    }
    void unlock() { is_held_.store(false, std::memory_order_release); }

   private:
    std::atomic<bool> is_held_{false};
  };
  struct blocking {
    std::function<void(call_state&)> waiter;
    std::mutex mutex;
    std::condition_variable completed;
  };

  static const call_outcome& pending_outcome();
  std::string name() const;
  void belong_to(const std::shared_ptr<running_request>& request, bool may_write);
  void run_callbacks();
  [[gnu::cold]] void keep_failure();
  [[gnu::always_inline]] inline void run(continuation& next) const;

  spin_lock lock_;
  std::atomic<bool> is_complete_{false};
  bool may_write_ = false;
  std::atomic<bool> is_opened_{false};  ///< Set with `reader_`, and read without the lock.
  /// Apart from the others, so that the usual call needs no vector.
  std::unique_ptr<continuation> first_;
  std::vector<std::unique_ptr<continuation>> further_;
  std::weak_ptr<running_request> started_by_;
  failure_reporter report_;
  std::optional<const char*> receiver_class_;  ///< See call_address. None for a job.
  std::optional<capnp::StructSchema> type_;    ///< None for the read of a state.
  std::shared_ptr<failed_call> failure_;       ///< Set on completion, unless the call is done.
  std::unique_ptr<blocking> blocking_;         ///< Only with a waiter.
  call_outcome result_;
  /// Reads `result_.reply`, from the first reply() on.
  std::optional<capnp::FlatArrayMessageReader> reader_;
};

/// One watch of an entity's state or of a query.
struct watch_state {
  call_request read;  ///< The read that the watch repeats.
  /// Runs the user's callback. `state` is a null pointer if the entity does not exist. `ending` is
  /// null unless the watch has ended.
  shared_function<void(capnp::AnyPointer::Reader state, bool is_stale, const call_outcome* ending)>
      notify;
  std::atomic<bool> is_cancelled{false};
  bool sees_ending = true;  ///< False if the user's callback takes only a Reader.
  /// If set, runs once: when the user's callback first runs, or when the watch ends before that.
  shared_function<void()> on_settled;

  /// Calls `notify` with the serialized state `bytes`, unless the watch is cancelled. Empty bytes
  /// mean that the entity does not exist.
  void deliver(std::string_view bytes, bool is_stale);
  /// Cancels the watch, and calls `notify` for the last time, with the rejection of the query.
  /// Passes a sentence to `log` instead if the user's callback cannot see the rejection.
  void end(const call_outcome& rejection, const std::function<void(const std::string&)>& log);
  /// Sets `is_cancelled`, and waits until `notify` has returned if another thread is running it.
  void cancel();

  /// Held while `notify` runs. Recursive, because `notify` may call cancel().
  mutable std::recursive_mutex delivery_mutex{};

 private:
  void settle();
};

/// One monitor of an instance of a plain actor.
struct monitor_request {
  call_address of;
  /// Runs at most once, and is the last function to run.
  shared_function<void(const instance_end&)> on_end;
  /// If set, receives the id of the instance to which the monitor has attached.
  shared_function<void(std::uint64_t instance)> on_attached = {};
};
/// Keeps a monitor running. Destroy it on the event loop.
using monitor_token = std::shared_ptr<void>;

class call_transport {
 public:
  virtual ~call_transport() = default;
  /// Starts a call. Every failure, including an unknown receiver, completes the returned state.
  virtual std::shared_ptr<call_state> start_call(call_request request) = 0;
  /// Starts a watch. Throws std::invalid_argument if the address is invalid.
  virtual void start_watch(std::shared_ptr<watch_state> watch) = 0;
  /// Starts a monitor, whose functions run in later tasks of the calling actor. Only the transports
  /// of plain actors implement this. Throws std::invalid_argument if the address is invalid.
  virtual monitor_token start_monitor(monitor_request request);
};

}  // namespace understudy::detail
