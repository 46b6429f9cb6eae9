#pragma once
/// Plain actors: objects with ordinary data members and no replicated state. The program chooses
/// where a class runs. on_each_node() runs one object on every node, which `ref<T>{NODE}`
/// addresses, while `ref<T>{}` means any of them. on_one_node() runs one object in the whole
/// cluster, a singleton, which `ref<T>{}` addresses.
/// `<understudy/connection.hpp>` runs one object for each TCP connection.
///
/// @code
///   struct greeter : understudy::actor {
///     using requests = understudy::list<Ping>;
///     void start() {
///       call<Ping>(understudy::ref<greeter>{"b"}).then([](auto pong) { ... });
///     }
///     void on(Ping::Reader ping, Pong::Builder pong) { pong.setNumber(ping.getNumber()); }
///   };
///
///   understudy::app program{.name = "hello",
///                           .actors = {understudy::on_each_node<greeter>("greeter")}};
/// @endcode

#include <understudy/caller.hpp>
#include <understudy/node_info.hpp>  // IWYU pragma: export

#include "actors/entity/responder.hpp"     // IWYU pragma: export
#include "runtime/core/calls/outcome.hpp"  // IWYU pragma: export
#include "runtime/core/time.hpp"           // IWYU pragma: export
#include "runtime/node/program.hpp"

#include <kj/function.h>

#include <concepts>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

namespace understudy {

class actor;
class singleton_lease;

/// A user-defined actor and its placement, from on_each_node() or on_one_node().
struct app_actor {
  /// The name of the actor in log messages. A singleton has this name in the configuration too.
  std::string name;
  /// @internal Spawns an actor that runs on every node. The node's supervisor starts the actor
  ///   after the services, stops it first, and calls this function again after a failure.
  actor_spawner start;
  /// @internal The handlers of a plain actor.
  std::optional<detail::receiver_info> receiver = {};
  /// @internal Constructs the object of a singleton or a connection, which has no `start` function.
  std::function<std::shared_ptr<actor>()> make_instance = {};
  /// @internal Replaces `receiver` for on_each_connection(), whose actors nobody can call.
  std::optional<detail::receiver_info> connection = {};

  /// Returns true if the actor runs on one node of the cluster, and false if on every node.
  bool is_singleton() const { return receiver && receiver->is_singleton; }
};

/// The reason why a singleton instance was started.
enum class start_reason : unsigned char {
  first,  ///< Neither this node nor any node that it has contacted knows of an earlier instance.
  /// The instance on `previous_node` ended without a handover, or may still be running behind a
  /// network partition.
  failover,
  takeover,  ///< The instance on `previous_node` shut down gracefully and handed over to this node.
  restart,   ///< The previous instance crashed on this node, in the same epoch.
};
/// Returns the name of `reason`, such as "takeover".
std::string to_string(start_reason reason);

/// Tells an instance of a singleton why it was started. See actor::start_context().
struct singleton_context {
  /// Why the instance was started.
  start_reason reason = start_reason::first;
  /// The node of the previous instance. None if `reason` is start_reason::first.
  node_id previous_node = {};
  /// Increases whenever the singleton moves to another node, like Raft's term. Send the epoch to
  /// external systems as a fencing token.
  understudy::epoch epoch = {};
  /// @internal The deadline until which the instance may act.
  std::shared_ptr<const singleton_lease> lease = {};
};

namespace detail {

class actor_host;
class actor_scope;
class caf_host;
class connection_host;
class request_gate;

/// @internal Calls `job`, with `stop` if it takes a token. Returns its result, or std::monostate.
template <class Job>
auto invoke_job(Job& job, const std::stop_token& stop) {
  if constexpr (!std::is_invocable_v<Job&, std::stop_token>) {
    auto with_token = [&](const std::stop_token&) { return job(); };
    return invoke_job(with_token, stop);
  } else if constexpr (std::is_void_v<decltype(job(stop))>) {
    job(stop);
    return std::monostate{};
  } else {
    static_assert(!is_coroutine<decltype(job(stop))>,
                  "a job cannot be a coroutine: it has a thread of its own, and may block");
    return job(stop);
  }
}

/// @internal Throws as job_result::value() does.
void require_job_result(const call_state& job);

/// @internal The place for the value of a job.
template <class Value>
struct job_value final : result_memory {
  ~job_value() noexcept override {}  // NOLINT: that of `Value` may be declared to throw.

  /// @internal Counts the elements of a container too, but not what these own.
  std::size_t size_bytes() const override {
    if constexpr (std::ranges::sized_range<const Value>)
      if (value) return std::ranges::size(*value) * sizeof(std::ranges::range_value_t<Value>);
    return sizeof *this;
  }

  std::optional<Value> value;  ///< Set once the job has returned.
};

}  // namespace detail

/// A handle to a timer, with `cancel()`. See actor::after().
using timer_handle = watch_handle;

/// A handle to the future outcome of one job: done, or rejected (not run, or unavailable). The
/// members behave like those of call_result, and a coroutine can `co_await` the handle.
template <class Value>
class job_result : call_result<no_reply> {
 public:
  /// @internal Creates a handle for the job `state`, which writes `slot`.
  job_result(std::shared_ptr<detail::call_state> state,
             std::shared_ptr<detail::job_value<Value>> slot)
      : call_result(std::move(state)), slot_(std::move(slot)) {}

  using call_result::await_ready, call_result::completed, call_result::done,
      call_result::error_message, call_result::rejected, call_result::resumed_by_stack;

  /// Returns what the job has returned. The reference is valid while any copy of this handle
  /// exists. A coroutine keeps the value at least until it ends, or until that `co_await` runs
  /// again.
  /// @throws rejected if the job is rejected. In a handler, that gives the request status 503.
  Value& value() const {
    detail::require_job_result(*state());
    return *slot_->value;
  }
  /// Calls `f(job_result)` in the actor when the job completes, unless the actor ends first.
  template <class F>
  void then(F f) const {
    detail::refuse_coroutine<F, job_result>();
    call_result::then([slot = slot_, f = std::move(f)](const call_result& ended) mutable {
      (void)f(job_result{ended.state(), slot});
    });
  }
  /// @internal See call_result::await_ready().
  template <class Promise>
  [[gnu::noinline]] bool await_suspend(std::coroutine_handle<Promise> suspended,
                                       int line = __builtin_LINE()) const {
    return detail::await_call(*state(), suspended, {line, __builtin_return_address(0)}, slot_);
  }
  /// @internal See call_result::await_ready().
  job_result await_resume() const { return *this; }

 private:
  std::shared_ptr<detail::job_value<Value>> slot_;
};

/// The result of actor::after(delay), which a coroutine must `co_await`.
class [[nodiscard(
    "after(delay) pauses only with co_await; after(delay, f) sets a timer")]] timer_awaiter
    : call_result<no_reply> {
 public:
  /// @internal Creates a pause that ends when `state` completes.
  explicit timer_awaiter(std::shared_ptr<detail::call_state> state)
      : call_result(std::move(state)) {}

  using call_result::await_ready, call_result::await_suspend, call_result::resumed_by_stack;
  /// @internal See call_result::await_ready().
  void await_resume() const {}
};

/// A handle to one monitor, from actor::monitor(). All copies refer to the same monitor, which
/// continues if they are destroyed. `co_await` on the handle yields the instance_end.
class monitor_handle : call_result<no_reply> {
 public:
  /// @internal Creates a handle whose `end` is set when `state` completes.
  monitor_handle(std::shared_ptr<detail::call_state> state, std::shared_ptr<const instance_end> end,
                 shared_function<void()> cancel)
      : call_result(std::move(state)), end_(std::move(end)), cancel_(std::move(cancel)) {}

  using call_result::await_ready, call_result::await_suspend, call_result::completed,
      call_result::resumed_by_stack;

  /// Calls `f(const instance_end&)` in the actor when the monitor completes, or at once if it has
  /// completed. Does not call `f` if the monitor is cancelled, or if the actor ends first.
  template <class F>
  void then(F f) const {
    detail::refuse_coroutine<F, const instance_end&>();
    call_result::then([end = end_, f = std::move(f)](const call_result&) mutable {
      if (end->reason != end_reason::cancelled) (void)f(*end);
    });
  }
  /// Ends the monitor, unless it has completed. A coroutine that awaits the handle continues with
  /// end_reason::cancelled.
  void cancel() const { cancel_.cancel(); }
  /// @internal See call_result::await_ready().
  instance_end await_resume() const { return *end_; }

 private:
  std::shared_ptr<const instance_end> end_;
  watch_handle cancel_;
};

/// The base class of plain actors.
///
/// A subclass lists its request types in `requests`, and has one public handler for each type:
/// `void on(M::Reader)`, `void on(M::Reader, Reply::Builder)`, `Reply::Reader on(M::Reader)` or
/// `void on(M::Reader, responder<Reply>)`. A returned Reader is copied after the return, so it must
/// not refer to a local variable. A handler may instead return `coroutine<>` or
/// `coroutine<Reply::Reader>`, and `co_await` calls, jobs, pauses and other coroutines. Other
/// requests run meanwhile, and its parameters stay valid until it ends. Requests arrive at
/// most once, and each actor's in order. The send of an entity arrives at least once.
///
/// If a handler, or a callback of its calls, jobs and timers, throws `rejected` or `unavailable`,
/// or does not catch a `call_failure`, only its request fails. After a call that may have written,
/// the outcome is unknown, unless the exception is `undone`. Any other exception is an internal
/// error with an unknown outcome. It terminates the actor, and the node starts a new object after a
/// backoff of at most 5 s. So does each exception in code that serves no request. A coroutine whose
/// request has timed out gets one more `request_timeout_ms`, and then ends at a suspension.
/// docs/reference/actors.md has the table of these endings.
///
/// Handlers and callbacks run one at a time on the node's event loop, and must not block. The
/// member functions of this class throw std::logic_error in the constructor, in a job and on other
/// threads. Coroutines, timers, calls, watches, monitors and jobs end with the actor, or have their
/// results dropped. The object is destroyed once its running jobs have returned.
///
/// To restrict who may call, declare a public `bool allow(const principal&) const`. It runs before
/// each request that comes from outside the program or `on_behalf_of` somebody, and false is a
/// rejection with status 403. For the requests of one type, an overload
/// `bool allow(const principal&, M::Reader) const` runs in its place. docs/write/actors.md is the
/// guide.
class actor : public understudy::caller, public detail::open_to_all {
 public:
  /// The request types that the actor handles. Clients outside the cluster can send these types
  /// too, over HTTP, with either placement.
  using requests = list<>;
  /// Further request types, which only callers inside the cluster can send.
  using messages = list<>;
  /// The types of `requests` and `messages` that may run twice without harm. A call of such a type
  /// to any instance is repeated at another instance if the first one is unavailable, gone or
  /// unreachable, unless the call itself has thrown, or the node has crashed. Only for
  /// on_each_node().
  using idempotent = list<>;
  /// Redeclare to change the maximum number of this actor's jobs that run on one node at the same
  /// time. The jobs of an earlier object count until they have returned.
  static constexpr unsigned concurrency = 4;
  /// Redeclare to change how many jobs run_job() accepts beyond `concurrency`. May be 0.
  static constexpr unsigned queued_jobs_max = 256;
  /// Redeclare as true to receive the sends of one entity one at a time, in the order of sending,
  /// as effect::in_order describes. Calls are not affected.
  static constexpr bool in_order = false;
  /// @internal Distinguishes plain actors from entities and effects.
  static constexpr auto kind_of_receiver = detail::receiver_kind::actor;

  virtual ~actor() = default;
  /// Runs once. Redeclare it as a public function that returns `void` or `coroutine<>`. Requests
  /// wait until it has ended, and until each watch() and read() that it starts has passed a result
  /// or an error to the actor.
  void start() {}
  /// Runs once, after the last request has started, when the node shuts down or a singleton is
  /// about to move. Redeclare it like start(). Does not run after a failure, or if start() has not
  /// ended.
  ///
  /// The actor then runs on until its open requests have ended, so complete the responders here
  /// that would otherwise stay open. Calls that this function starts are sent, but the actor waits
  /// for their results only while this function is a suspended coroutine. docs/reference/actors.md
  /// gives the time for all this.
  void stop() {}

 protected:
  /// Returns the actor's node, with its `name`.
  const node_info& node() const;
  /// Returns why this instance of a singleton was started, and its epoch. An actor that runs on
  /// each node gets the default values, with the epoch 0.
  const singleton_context& start_context() const {
    scope("start_context()");
    return start_context_;
  }
  /// Returns who has sent the request that this code serves: in its handler, also after a
  /// `co_await`, and in the callbacks of the calls, jobs and timers that the handler starts. The
  /// name is empty for a visitor, for the program itself, and outside any request. A call acts for
  /// this caller only with the option `{.on_behalf_of = caller()}`, where an empty name counts as a
  /// visitor.
  principal caller() const;
  /// If an entity has sent the request that this code serves, returns the id that all attempts of
  /// that send share, like effect::id(). Returns an empty string for a call. See caller() for where
  /// the request is known.
  std::string send_id() const;
  /// Returns the effect::sequence_number() of that send, or 0 for a call.
  std::uint64_t sequence_number() const;
  /// Returns the time of the node's monotonic clock, which is virtual in a simulation.
  time_point now() const;
  /// Runs `f()` in this actor after `delay`. The timer is not durable, and ends with the actor.
  timer_handle after(any_duration delay, shared_function<void()> f);
  /// Pauses a coroutine for `delay`, as in `co_await after(1s)`. Other requests run meanwhile.
  timer_awaiter after(any_duration delay);
  /// Writes `text` to the node's log, as the record `actor_log` with the actor's name.
  void log(std::string_view text) const;

  /// Runs long or blocking work on a thread of its own, and then passes the result to this actor.
  /// At most `concurrency` jobs run at a time. Users take turns, and a user's jobs start in order.
  /// @param job a function `job()` or `job(std::stop_token)`, which runs at most once. It must own
  ///   its inputs, and must not touch the actor or a responder, whose code runs on another thread.
  ///   The token is stopped when the actor ends. If `job` throws `unavailable`, it counts as
  ///   rejected. Any other exception fails the actor.
  /// @returns the job's handle. The job is rejected if the actor already has `concurrency` +
  ///   `queued_jobs_max` unfinished jobs and its user or end user has its share of the queue, or if
  ///   it would come too late for the open request whose handler or callback starts it.
  template <class Job, class Closure = std::decay_t<Job>,
            class Value = decltype(detail::invoke_job(std::declval<Closure&>(), {}))>
  [[nodiscard]] detail::handle_for<job_result<Value>, Job> run_job(Job&& job) {
    const auto slot = std::make_shared<detail::job_value<Value>>();
    auto work = [job = Closure(std::forward<Job>(job)), slot](std::stop_token stop) mutable {
      slot->value.emplace(detail::invoke_job(job, stop));
    };
    return {submit_job(std::move(work), std::is_invocable_v<Closure&, std::stop_token>), slot};
  }

  /// Sets a monitor, which completes once, when an instance has ended or can no longer be reached.
  ///
  /// The monitor finds its instance as a call would, and in order with this actor's calls to `of`.
  /// If a later call reaches an instance that then ends, the monitor therefore always completes. It
  /// is unreachable if no instance runs within `request_timeout_ms`, and it ends with this actor.
  /// @param of a singleton, or an actor on a named node.
  /// @throws std::invalid_argument if `of` stands for any instance, or is not part of the program.
  template <class T>
  [[nodiscard]] monitor_handle monitor(const ref<T>& of) {
    static_assert(T::kind_of_receiver == detail::receiver_kind::actor,
                  "monitor() takes a plain actor: an entity never ends, and can be watched");
    return start_monitor({typeid(T).name(), of.key()});
  }

  /// Calls `f(reachable)` in this actor with the names of the reachable nodes: first with the own
  /// node alone, and then after each change. A node that restarts always leaves the set first.
  void watch_nodes(shared_function<void(const std::set<std::string>& reachable)> f);

  /// Returns a function `post(f)` by which any thread, such as a library's, runs `f()` in this
  /// actor. One thread's functions run in order, without a limit on their number. Once the actor
  /// has ended, they are dropped.
  shared_function<void(shared_function<void()>)> poster() const;

 private:
  friend class connection;
  friend class detail::actor_host;
  friend class detail::caf_host;
  /// Throws std::logic_error, which names `member`, unless this thread is running this actor.
  detail::actor_scope& scope(const char* member) const;
  /// Like scope(), and logs the use in a destructor, after which no callback runs.
  detail::actor_scope& scope_for_callback(const char* member) const;
  detail::call_transport& transport() final;
  /// Returns the origin of the request that this code serves. Throws like scope().
  const detail::request_origin& origin(const char* member) const;
  monitor_handle start_monitor(detail::call_address of);
  std::shared_ptr<detail::call_state> submit_job(kj::Function<void(std::stop_token)> work,
                                                 bool observes_stop);

  detail::actor_scope* scope_ = nullptr;
  const detail::actor_lifetime* lifetime_ = nullptr;  ///< Identifies the actor in `running_actor`.
  detail::call_transport* transport_ = nullptr;
  detail::request_gate* gate_ = nullptr;
  singleton_context start_context_;
};

namespace detail {

/// @internal Returns the definition of an actor whose objects `make_object` constructs.
app_actor place_actor(receiver_info receiver, std::function<std::shared_ptr<actor>()> make_object);

/// @internal Returns the start() or stop() of the class `T`, which `Call{}(T&)` calls. They cannot
///   be virtual functions, because a subclass chooses their return type.
template <class T, class Call>
lifecycle_function describe_step(Call) {
  constexpr bool is_function = requires(T & object) {
    { Call{}(object) } -> std::same_as<void>;
  };
  constexpr bool is_coroutine = requires(T & object) {
    { Call{}(object) } -> std::same_as<coroutine<>>;
  };
  static_assert(is_function || is_coroutine,
                "start() and stop() are public, have no parameters, and return void or "
                "understudy::coroutine<>");
  constexpr auto call = [](actor& object) -> decltype(auto) {
    if constexpr (is_function || is_coroutine) return Call{}(static_cast<T&>(object));
  };
  if constexpr (is_coroutine)
    return {.make_coroutine = call};
  else
    return {.run = call};
}

/// @internal Returns the type ids of the idempotent requests of the plain actor class `T`.
template <class T, class... Requests>
std::set<std::uint64_t> idempotent_types_of(list<Requests...>) {
  static_assert((receives<T, Requests> && ...),
                "`idempotent` lists a type that is in neither `requests` nor `messages`");
  return {capnp::typeId<Requests>()...};
}

/// @internal Returns the description of the plain actor class `T`.
template <class T>
receiver_info describe_actor(std::string name) {
  static_assert(std::is_base_of_v<actor, T>,
                "a plain actor derives publicly from understudy::actor");
  static_assert(T::concurrency > 0, "the concurrency of a plain actor must be at least 1");
  auto info = describe_receiver<T>(std::move(name), [](invocation& run, const auto& f) {
    f(static_cast<T&>(*static_cast<actor*>(run.actor)));
  });
  info.start = describe_step<T>([](auto& of) -> decltype(of.start()) { return of.start(); });
  info.stop = describe_step<T>([](auto& of) -> decltype(of.stop()) { return of.stop(); });
  info.is_caf_actor = std::is_base_of_v<caf_host, T>;
  info.concurrency = T::concurrency;
  info.queued_jobs_max = T::queued_jobs_max;
  info.idempotent_types = idempotent_types_of<T>(typename T::idempotent{});
  return info;
}

}  // namespace detail

/// Defines a plain actor of the class `T` that runs on every node, for `app::actors`.
/// @param name the actor's name: lowercase letters, digits, '-' and '_'.
/// @param args the constructor arguments. Each start constructs a new object from copies of them.
template <class T, class... Args>
app_actor on_each_node(std::string name, Args... args) {
  detail::check_constructor_arguments<Args...>();
  return detail::place_actor(detail::describe_actor<T>(std::move(name)),
                             [args...] { return std::make_shared<T>(args...); });
}

/// Defines a plain actor of the class `T` that runs on one node at a time, for `app::actors`. Such
/// an actor is a cluster singleton, as in Akka. When its node fails or shuts down, another node
/// constructs a new object, and requests wait meanwhile. The data members do not move.
/// @param name the name in the table `[singleton.NAME]`, in HTTP paths and in the status: lowercase
///   letters, digits, '-' and '_'. No service may have the same name.
/// @param args the constructor arguments. Each start constructs a new object from copies of them.
template <class T, class... Args>
app_actor on_one_node(std::string name, Args... args) {
  detail::check_constructor_arguments<Args...>();
  static_assert(
      std::is_same_v<typename T::idempotent, list<>>,
      "a call to a singleton is never repeated: remove `idempotent`, or use on_each_node()");
  auto receiver = detail::describe_actor<T>(std::move(name));
  receiver.is_singleton = true;
  return detail::place_actor(std::move(receiver),
                             [args...] { return std::make_shared<T>(args...); });
}

}  // namespace understudy

/// @cond
// Explains the error that the compiler would report as a missing promise type.
template <std::derived_from<understudy::actor> Actor, class... Parameters>
struct std::coroutine_traits<void, Actor&, Parameters...> {
  static_assert(std::is_void_v<Actor>,
                "a function with co_await returns understudy::coroutine<>. on_bytes() cannot, and "
                "starts such a function with spawn(function, arguments...)");
};
/// @endcond
