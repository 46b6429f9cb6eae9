#pragma once
/// Typed calls and watches. The same functions work in a plain actor, in a test and
/// in a program outside the cluster, because all of these derive from `caller`.
///
/// @code
///   call<Bid>(understudy::ref<auction>{"lot-0"}, [](auto bid) { bid.setAmount(7); })
///       .then([](auto result) { if (!result.done()) log(result.error_message()); });
///   watch(understudy::ref<auction>{"lot-0"}, [](Auction::Reader lot) { show(lot.getPrice()); });
/// @endcode

#include <understudy/options.hpp>
#include <understudy/ref.hpp>
#include <understudy/when_all.hpp>  // IWYU pragma: export

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/coroutine.hpp"  // IWYU pragma: export
#include "runtime/core/calls/handler_table.hpp"
#include "runtime/core/calls/outcome.hpp"       // IWYU pragma: export
#include "runtime/core/calls/owned_reader.hpp"  // IWYU pragma: export

#include <coroutine>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <tuple>

namespace understudy {

namespace detail {

/// @internal Makes `call` resume `suspended`. Returns false if the call is complete already. See
///   coroutine_promise::await_call() for `site` and `result`.
template <class Promise>
bool await_call(call_state& call, std::coroutine_handle<Promise> suspended, await_site site,
                std::shared_ptr<result_memory> result) {
  if constexpr (std::is_base_of_v<coroutine_promise, Promise>) {
    return suspended.promise().await_call(call, suspended, site, std::move(result));
  } else {  // The application owns the frames of its own coroutine types.
    auto resume = make_continuation([suspended] { suspended.resume(); });
    return call.continue_with(resume);
  }
}

}  // namespace detail

/// A handle to the future outcome of one call: done, rejected (certainly not executed), unknown,
/// or accepted (still open). All copies refer to the same call, and the call continues if all
/// copies are destroyed. A coroutine can `co_await` the handle.
///
/// Each function that tells the outcome *checks* it, which completed() and wait() do not. If a
/// request to a plain actor has awaited a failed call, or has given it a callback, and replies
/// without a check, the request fails as it would by reply(). Any other failure that is never
/// checked goes to the node's log, or to `client_options::on_error`.
template <class Reply>
class call_result {
 public:
  /// @internal Creates a handle for `state`.
  explicit call_result(std::shared_ptr<detail::call_state> state) : state_(std::move(state)) {}
  /// @internal Returns the wrapped call.
  const std::shared_ptr<detail::call_state>& state() const { return state_; }

  /// Returns true once the call has an outcome of any kind.
  bool completed() const { return state_->is_complete(); }
  /// Returns the outcome, or nullopt while the call is pending.
  std::optional<outcome_kind> outcome() const {
    return completed() ? std::optional{result().kind} : std::nullopt;
  }
  /// Returns true if the request was executed and reply() is available.
  bool done() const { return outcome() == outcome_kind::done; }
  /// Returns true if an entity has executed the request and keeps it open, but has not replied
  /// within the timeout. The request survives failovers. caller::resume() waits again.
  bool accepted() const { return outcome() == outcome_kind::accepted; }
  /// Returns true if an entity has executed the request, which was then cancelled without a reply.
  bool cancelled() const { return outcome() == outcome_kind::cancelled; }
  /// Returns the id of the open request if the call is accepted, and otherwise an empty string.
  std::string id() const { return result().id; }
  /// Returns true if the request was certainly not executed.
  bool rejected() const { return outcome() == outcome_kind::rejected; }
  /// Returns true if the request may or may not have been executed.
  bool unknown() const { return outcome() == outcome_kind::unknown; }
  /// Returns why the call is rejected or unknown. FAILED and FORBIDDEN mean that the handler threw
  /// `rejected` or `forbidden` (after a write, if the call is unknown), UNAVAILABLE that it threw
  /// `unavailable`, and INTERNAL_ERROR that it threw another exception. A retry cannot help after
  /// UNPROCESSABLE (a limit, or no handler), or after FORGOTTEN: the service no longer has the
  /// outcome of an earlier attempt under the same idempotency key.
  message::Reason reason() const { return result().reason; }
  /// Returns the explanation of an outcome other than done.
  std::string error_message() const { return result().text; }
  /// Returns the rejected::code() with which the handler has rejected the request, or with which
  /// the flow of a cancelled request has failed. Returns an empty string if there is no such code.
  std::string error_code() const { return result().code; }
  /// Returns the status that the node's HTTP API has for this outcome, such as 200, 422 for a
  /// handler's rejection, 503 if a retry may succeed, and 504 for an unknown outcome. The read of
  /// an entity that does not exist has the status 404.
  /// @throws std::logic_error if the call is pending.
  int http_status() const {
    if (!completed()) throw std::logic_error{"the call is still pending: it has no status"};
    return done() && !exists() ? 404 : http_status_of(result().kind, result().reason);
  }
  /// Returns the log index that covers everything the request read or wrote. See outcome::index.
  log_index index() const { return result().index; }
  /// Returns outcome::age, the staleness of a read that is done.
  std::optional<duration> age() const { return result().age; }
  /// Returns the token that gives later reads read-your-writes with leader-leader or leaderless
  /// replication. See outcome::session_token.
  std::string session_token() const { return result().session_token; }

  /// Returns the reply, as a `Reply::Reader` that keeps the message alive.
  /// @throws call_failure if the call has another outcome than done. In a request's handler, that
  ///   passes the failure on to the request's caller.
  /// @throws std::logic_error if the call is pending.
  owned_reader<Reply> reply() const {
    if constexpr (std::is_same_v<Reply, capnp::AnyPointer>)
      return {state_->reply(), state_};
    else
      return {state_->reply().template getAs<Reply>(), state_};
  }
  /// For caller::read(): returns true if the entity exists.
  /// Throws as reply() does.
  bool exists() const { return !state_->reply().isNull(); }

  /// Calls `f(call_result)` when the call completes, or immediately if the call is complete.
  /// Runs after any earlier callbacks. In an actor, `f` runs in that actor's context,
  /// and does not run if the actor has terminated. In a simulation, `f` may call and watch,
  /// but must not wait or access the nodes.
  template <class F>
  void then(F f) const {
    detail::refuse_coroutine<F, call_result>();
    // The state owns the callback, so a strong reference in the callback would form a cycle.
    state_->add_callback([weak = std::weak_ptr{state_}, f = std::move(f)]() mutable {
      if (auto state = weak.lock()) (void)f(call_result{std::move(state)});
    });
  }
  /// Waits until the call has completed, and returns this handle. Blocks the thread in a program
  /// outside the cluster, and advances virtual time in a simulation.
  /// @throws std::logic_error in an actor, which must use then().
  call_result wait() const {
    state_->wait();
    return *this;
  }

  /// @internal See detail::resumes_by_stack.
  using resumed_by_stack = void;
  /// @internal With the next two functions, makes `co_await` return this handle once the call has
  ///   completed. The coroutine resumes where a callback of then() would run.
  bool await_ready() const { return false; }
  /// @internal See await_ready(), and detail::await_site for `line`.
  template <class Promise>
  [[gnu::noinline]] bool await_suspend(std::coroutine_handle<Promise> suspended,
                                       int line = __builtin_LINE()) const {
    return detail::await_call(*state_, suspended, {line, __builtin_return_address(0)}, state_);
  }
  /// @internal See await_ready().
  call_result await_resume() const { return *this; }

 private:
  const call_outcome& result() const { return state_->result(); }

  std::shared_ptr<detail::call_state> state_;
};

namespace detail {

/// @internal The result of a function whose forwarding references have the types `Args`. Inside a
///   `co_await` expression, GCC 12 destroys the members of a temporary struct or lambda twice (bug
///   99576). Such an argument makes the handle const, which the next operator refuses.
template <class Handle, class... Args>
using handle_for =
    std::conditional_t<(std::is_trivially_destructible_v<Args> && ...), Handle, const Handle>;

/// @internal Checks that a spawned coroutine cannot outlive its inputs. C++ can inspect neither the
///   captures of a lambda nor the arguments of a coroutine that has already been called, so all
///   inputs must pass through caller::spawn() itself.
template <class Function, class... Arguments>
constexpr bool check_spawn() {
  static_assert(!is_coroutine<Function>,
                "spawn() takes the function and its arguments apart, as in spawn(&T::work, name)");
  // A capture by reference is as large as `this`, but takes away the closure's standard layout.
  constexpr bool captures_at_most_this =
      !std::is_class_v<Function> ||
      (sizeof(Function) <= sizeof(void*) && std::is_trivially_copyable_v<Function> &&
       std::is_standard_layout_v<Function>);
  static_assert(captures_at_most_this || is_coroutine<Function>,
                "a spawned lambda captures only `this`: pass the other values as arguments, as in "
                "spawn([this](std::string name) -> understudy::coroutine<> {...}, name)");
  // A string literal is an array, and so passes.
  constexpr bool owns_arguments =
      !((borrows_memory<Arguments> || std::is_same_v<Arguments, const char*>) || ...);
  static_assert(
      owns_arguments,
      "a spawned coroutine cannot keep a Reader, a Builder or a view: pass a std::string, "
      "an owned_reader<T> or a responder<Reply>, or co_await the coroutine");
  return captures_at_most_this && owns_arguments;
}

}  // namespace detail

#if __GNUC__ == 12
/// @internal See detail::handle_for.
template <class Handle, class = decltype(std::declval<Handle>().rejected())>
std::enable_if_t<std::is_const_v<Handle>, Handle> operator co_await(Handle&& handle) {
  static_assert(!std::is_const_v<Handle>,
                "GCC 12 would destroy the options or the lambda inside this co_await twice: store "
                "the handle in a variable, and await that");
  return handle;
}
#endif

/// One notification of a watch. The object and its Reader are valid only during the callback. For
/// the watch of a query, `State` is the query's reply.
template <class State>
class update {
 public:
  /// @internal Wraps the root of the entity's state, which is null if the entity does not exist.
  update(capnp::AnyPointer::Reader state, bool is_stale, const call_outcome* ending = nullptr)
      : state_(state), is_stale_(is_stale), ending_(ending) {}

  /// Returns true if the entity exists, or for a query if the notification has a reply.
  bool exists() const { return !state_.isNull(); }
  /// Returns the entity's state, or the default values of `State` if the entity does not exist.
  typename State::Reader state() const { return state_.template getAs<State>(); }
  /// Returns true if the watch has lost contact with the entity's replicas. state() is then the
  /// last known state, or empty for a query. Unless has_ended() is true, the watch continues, and
  /// reports the current state when the contact returns.
  bool is_stale() const { return is_stale_; }
  /// Returns true if a rejection has ended the watch. No notification follows.
  bool has_ended() const { return ending_ != nullptr; }
  /// Returns true if the watch has ended because allow() refused, or its query threw `forbidden`.
  bool forbidden() const { return has_ended() && ending_->reason == message::Reason::FORBIDDEN; }
  /// Returns why the watch has ended, or an empty string.
  std::string error_message() const { return has_ended() ? ending_->text : std::string{}; }
  /// Returns the rejected::code() with which the query has ended the watch, or an empty string.
  std::string error_code() const { return has_ended() ? ending_->code : std::string{}; }

 private:
  capnp::AnyPointer::Reader state_;
  bool is_stale_;
  const call_outcome* ending_;
};

/// A handle to a running watch, or to a timer. Destroying the handle ends neither.
class watch_handle {
 public:
  watch_handle() = default;
  /// @internal Creates a handle whose cancel() calls `cancel`.
  explicit watch_handle(shared_function<void()> cancel) : cancel_(std::move(cancel)) {}

  /// Ends the watch or the timer, unless it has ended. The callback does not start afterwards. If
  /// the callback of a watch is running on another thread, waits until it has returned.
  void cancel() const {
    if (cancel_) cancel_();
  }

 private:
  shared_function<void()> cancel_;
};

/// The functions that call and watch the receivers of a cluster. No function waits.
///
/// A call is retried across failovers until its timeout, and is executed at most once.
/// For a client outside the cluster, docs/reference/calls.md states the limits of this guarantee.
/// Only a plain actor's calls keep their order (docs/reference/entities.md).
class caller {
 public:
  /// Sends a `Request` to an entity or a plain actor, which may be a singleton. The reply type
  /// follows from the receiver's handler.
  /// @param to the receiver.
  /// @param fill a function `fill(Request::Builder)` that writes the request, or a
  /// `Request::Reader` to copy.
  /// @param options the submit_options. For a plain actor, only `timeout` and `traceparent` apply.
  template <class Request, class T, class Fill = detail::no_fill, class Options = submit_options>
  detail::handle_for<call_result<detail::reply_of<T, Request>>, Fill, Options> call(
      const ref<T>& to, Fill&& fill, Options&& options) {
    static_assert(T::kind_of_receiver != detail::receiver_kind::effect,
                  "only an entity can send to an effect");
    static_assert(detail::receives<T, Request>,
                  "the receiver does not list this request in `requests` or `messages`");
    constexpr bool is_query = detail::find_handler<T, typename Request::Reader>::is_const;
    return start<Request, detail::reply_of<T, Request>>(
        typeid(T).name(), to.key(), std::forward<Fill>(fill), options, is_query);
  }
  /// Like the previous function, with the default options. A default argument would not do, because
  /// GCC 12 destroys it wrongly in a `co_await` expression.
  template <class Request, class T, class Fill = detail::no_fill>
  detail::handle_for<call_result<detail::reply_of<T, Request>>, Fill> call(const ref<T>& to,
                                                                           Fill&& fill = {}) {
    return call<Request>(to, std::forward<Fill>(fill), detail::no_options{});
  }
  /// Sends a `Request` to a record-level handler of a service with any number of
  /// partitions. The parameters are as for the other overload.
  template <class Request, class Reply, class Fill = detail::no_fill,
            class Options = submit_options>
  detail::handle_for<call_result<Reply>, Fill, Options> call(const service_ref& to, Fill&& fill,
                                                             Options&& options) {
    return start<Request, Reply>(nullptr, to.name, std::forward<Fill>(fill), options);
  }
  /// Like the previous function, with the default options.
  template <class Request, class Reply, class Fill = detail::no_fill>
  detail::handle_for<call_result<Reply>, Fill> call(const service_ref& to, Fill&& fill = {}) {
    return start<Request, Reply>(nullptr, to.name, std::forward<Fill>(fill), detail::no_options{});
  }

  /// Waits again, up to the request timeout, for the reply to a call that was accepted(). Any node
  /// can do so until the reply expires (service::keep_replies()). The outcome is done, or accepted
  /// again, also if the cluster is unreachable. The outcome is unknown if this caller has no such
  /// request, or if the reply has expired.
  /// @param to the entity that has accepted the `Request`.
  /// @param id the call_result::id() of that call.
  /// @param on_behalf_of the submit_options::on_behalf_of of that call.
  template <class Request, class T, class User = named_end_user>
  detail::handle_for<call_result<detail::reply_of<T, Request>>, User> resume(const ref<T>& to,
                                                                             std::string id,
                                                                             User&& on_behalf_of) {
    static_assert(
        T::kind_of_receiver == detail::receiver_kind::entity && detail::receives<T, Request>,
        "resume() needs an entity that lists this request in `requests` or `messages`");
    using reply = detail::reply_of<T, Request>;
    auto request = make_request<Request, reply>(typeid(T).name(), to.key(), detail::no_fill{});
    request.options->on_behalf_of = on_behalf_of;
    request.resume = std::move(id);
    return result_for<reply>(transport().start_call(std::move(request)), /*may_write=*/true);
  }

  /// Like the previous function, for a call that was made for no end user.
  template <class Request, class T>
  call_result<detail::reply_of<T, Request>> resume(const ref<T>& to, std::string id) {
    return resume<Request>(to, std::move(id), named_end_user{});
  }

  /// Reads the state of an entity. See call_result::exists().
  template <class T, class Options = submit_options>
  detail::handle_for<call_result<typename T::state_type>, Options> read(const ref<T>& from,
                                                                        Options&& options) {
    using state = typename T::state_type;
    detail::call_request request{typeid(T).name(), from.key(), capnp::Schema::from<state>()};
    *request.options = options;
    request.options->read_only = true;
    return result_for<state>(transport().start_call(std::move(request)), /*may_write=*/false);
  }
  /// Like the previous function, with the default options.
  template <class T>
  call_result<typename T::state_type> read(const ref<T>& from) {
    return read(from, submit_options{});
  }

  /// Calls `f` with the committed state of an entity: first with the current state, and then after
  /// each change. A watch may skip states, but always reaches the newest state. The watch ends with
  /// the calling actor or client, or with watch_handle::cancel().
  /// @param of the entity, which need not exist yet.
  /// @param f a function `f(State::Reader)`, or `f(const update<State>&)` to learn also whether the
  ///   entity exists and whether the state is stale.
  /// @throws std::invalid_argument if the key is invalid or the program has no such entity type.
  ///   A client outside the cluster reports the latter to `client_options::on_error` instead.
  template <class T, class F>
  watch_handle watch(const ref<T>& of, F f) {
    using state = typename T::state_type;
    return watch_read<state>({typeid(T).name(), of.key(), capnp::Schema::from<state>()},
                             std::move(f));
  }

  /// Watches a query, which is a request with a `const` handler. The handler runs now and after
  /// each commit of the entity, and `f` receives each reply that differs from the previous reply.
  ///
  /// If both the request and the reply have a Text field named `cursor`, the watch is a stream
  /// without gaps or repeats. Each request then gets the cursor of the previous reply, and `f`
  /// receives the first reply and each reply whose cursor has moved.
  ///
  /// The watch ends if the handler throws anything but `unavailable`, or if a multi-writer service
  /// is asked for a stream.
  /// @param of the entity, which need not exist yet.
  /// @param fill a function `fill(Request::Builder)` that writes the first request.
  /// @param f a function `f(Reply::Reader)`, or `f(const update<Reply>&)` to learn also whether the
  ///   watch is stale or has ended. With the first form, the reason for the end goes to the
  ///   log of the node, or to `client_options::on_error`.
  /// @param on_behalf_of see submit_options::on_behalf_of.
  /// @throws std::invalid_argument as the other overload does.
  template <class Request, class T, class Fill, class F>
  watch_handle watch(const ref<T>& of, Fill fill, F f, named_end_user on_behalf_of = {}) {
    static_assert(
        T::kind_of_receiver == detail::receiver_kind::entity && detail::receives<T, Request>,
        "watch() needs an entity that lists this request in `requests` or `messages`");
    static_assert(detail::find_handler<T, typename Request::Reader>::is_const,
                  "only a request with a const handler can be watched");
    using reply = detail::reply_of<T, Request>;
    auto query = make_request<Request, reply>(typeid(T).name(), of.key(), fill);
    query.options->on_behalf_of = std::move(on_behalf_of);
    return watch_read<reply>(std::move(query), std::move(f));
  }

  /// Starts the coroutine `function(arguments...)`, and returns as soon as it waits or ends, as in
  /// `spawn(&session::log_in, name)`. Nobody awaits the coroutine, so an exception that leaves it
  /// counts like one from a callback. In a plain actor, the coroutine may outlive the request that
  /// spawns it, and ends with the actor.
  /// @param function a member function of this object, a free function, or a lambda that captures
  ///   at most `this`.
  /// @param arguments are copied or moved, like those of std::thread, and live until the coroutine
  ///   ends. A `caller` is passed by reference. A Reader, a Builder or a view does not compile.
  template <class Function, class... Arguments>
  void spawn(Function function, Arguments&&... arguments) {
    if constexpr (detail::check_spawn<Function, std::remove_cvref_t<Arguments>...>()) {
      (void)transport();  // Throws unless this thread may use the caller.
      if constexpr (std::is_member_function_pointer_v<Function>)
        start_coroutine(function, object_of(function), keep(std::forward<Arguments>(arguments))...);
      else
        start_coroutine(std::move(function), keep(std::forward<Arguments>(arguments))...);
    }
  }

 protected:
  ~caller() = default;
  /// @internal Returns the object that carries the calls and watches to the cluster.
  virtual detail::call_transport& transport() = 0;

 private:
  template <class Member, class Owner>
  Owner* object_of(Member Owner::*) {
    auto* const object = dynamic_cast<Owner*>(this);
    if (object == nullptr)
      throw std::logic_error{"spawn() takes a member function only of the object that calls it"};
    return object;
  }
  template <class Argument>
  static decltype(auto) keep(Argument&& argument) {
    if constexpr (std::is_base_of_v<caller, std::decay_t<Argument>>)
      return std::ref(argument);
    else
      return std::forward<Argument>(argument);
  }
  template <class... Parts>
  static void start_coroutine(Parts&&... parts) {
    constexpr bool is_valid = detail::creates_coroutine<std::decay_t<Parts>...>;
    static_assert(is_valid,
                  "spawn() takes a function that returns understudy::coroutine<>, and one argument "
                  "for each parameter. A parameter T& needs std::ref(), as for std::thread");
    if constexpr (is_valid) {
      auto kept =
          std::make_unique<std::tuple<std::decay_t<Parts>...>>(std::forward<Parts>(parts)...);
      std::make_shared<detail::coroutine_stack>()->start(detail::run_spawned(std::move(kept)));
    }
  }

  template <class Request, class Reply, class Fill, class Options = detail::no_options>
  static detail::call_request make_request(const char* receiver_class, const std::string& key,
                                           Fill&& fill, const Options& options = {}) {
    detail::call_request request{receiver_class, key, capnp::Schema::from<Reply>()};
    request.type = capnp::Schema::from<Request>();
    request.type_id = capnp::typeId<Request>();
    request.body = detail::call_body::make();
    if constexpr (!std::is_same_v<Options, detail::no_options>) *request.options = options;
    request.is_copy = std::is_convertible_v<Fill, typename Request::Reader>;
    detail::fill_root<Request>(*request.body, fill);
    return request;
  }

  template <class Request, class Reply, class Fill, class Options>
  call_result<Reply> start(const char* receiver_class, const std::string& key, Fill fill,
                           const Options& options, bool is_query = false) {
    const bool may_write = !is_query && allows_writes(options);
    return result_for<Reply>(
        transport().start_call(make_request<Request, Reply>(receiver_class, key, fill, options)),
        may_write);
  }

  static bool allows_writes(const submit_options& options) {
    return !options.read_only && options.reads.allows_writes();
  }
  static bool allows_writes(detail::no_options) { return true; }

  template <class Reply>
  static call_result<Reply> result_for(std::shared_ptr<detail::call_state> started,
                                       bool may_write) {
    started->belong_to_current_request(may_write);
    return call_result<Reply>{std::move(started)};
  }

  template <class State, class F>
  watch_handle watch_read(detail::call_request read, F f) {
    using notification = std::conditional_t<std::is_invocable_v<F&, typename State::Reader>,
                                            typename State::Reader, const update<State>&>;
    detail::refuse_coroutine<F, notification>();
    auto watching = std::make_shared<detail::watch_state>();
    watching->read = std::move(read);
    watching->sees_ending = !std::is_invocable_v<F&, typename State::Reader>;
    watching->notify = [f = std::move(f)](capnp::AnyPointer::Reader root, bool is_stale,
                                          const call_outcome* ending) mutable {
      const update<State> changed{root, is_stale, ending};
      if constexpr (!std::is_invocable_v<F&, typename State::Reader>)
        (void)f(changed);
      else if (!is_stale)
        (void)f(changed.state());
    };
    transport().start_watch(watching);
    return watch_handle{[watching] { watching->cancel(); }};
  }
};

}  // namespace understudy
