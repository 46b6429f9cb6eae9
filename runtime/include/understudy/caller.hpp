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

#include "runtime/entity/call_transport.hpp"
#include "runtime/entity/handler_table.hpp"
#include "runtime/service/outcome.hpp"  // IWYU pragma: export

#include <memory>
#include <optional>
#include <stdexcept>
#include <string>

namespace understudy {

/// A handle to the future outcome of one call: done, rejected (certainly not executed) or unknown.
/// All copies refer to the same call, and the call continues if all copies are destroyed.
template <class Reply>
class call_result {
 public:
  /// @internal Creates a handle for `state`.
  explicit call_result(std::shared_ptr<detail::call_state> state) : state_(std::move(state)) {}

  /// Returns true once the call has an outcome of any kind.
  bool completed() const { return state_->is_complete(); }
  /// Returns the outcome, or nullopt while the call is pending.
  std::optional<outcome_kind> outcome() const {
    return completed() ? std::optional{result().kind} : std::nullopt;
  }
  /// Returns true if the request was executed and reply() is available.
  bool done() const { return outcome() == outcome_kind::done; }
  /// Returns true if the request was certainly not executed.
  bool rejected() const { return outcome() == outcome_kind::rejected; }
  /// Returns true if the receiver's handler rejected the request by throwing `rejected`.
  bool handler_failed() const { return result().reason == message::Reason::FAILED; }
  /// Returns true if the receiver's handler has a bug, and threw another exception than `rejected`.
  /// The outcome is rejected for an entity or a service, and unknown for a plain actor.
  bool has_internal_error() const { return result().reason == message::Reason::INTERNAL_ERROR; }
  /// Returns the explanation of a rejected or unknown outcome.
  const std::string& error_message() const { return result().text; }
  /// Returns the log index that covers everything the request read or wrote. See outcome::index.
  log_index index() const { return result().index; }
  /// Returns outcome::age, the staleness of a read that is done.
  std::optional<duration> age() const { return result().age; }
  /// Returns the token that gives later reads read-your-writes with leader-leader or leaderless
  /// replication. See outcome::session_token.
  const std::string& session_token() const { return result().session_token; }

  /// Returns the reply. The Reader is valid while any copy of this handle exists.
  /// @throws std::logic_error if the call is not done.
  typename Reply::Reader reply() const {
    if constexpr (std::is_same_v<Reply, capnp::AnyPointer>)
      return state_->reply();
    else
      return state_->reply().template getAs<Reply>();
  }
  /// For caller::read(): returns true if the entity exists.
  /// @throws std::logic_error if the call is not done.
  bool exists() const { return !state_->reply().isNull(); }

  /// Calls `f(call_result)` when the call completes, or immediately if the call is complete.
  /// Replaces an earlier callback. In an actor, `f` runs in that actor's context,
  /// and does not run if the actor has terminated. In a simulation, `f` must not access the nodes.
  template <class F>
  void then(F f) const {
    // The state owns the callback, so a strong reference in the callback would form a cycle.
    state_->set_callback([weak = std::weak_ptr{state_}, f = std::move(f)] {
      if (auto state = weak.lock()) f(call_result{state});
    });
  }
  /// Waits until the call has completed, and returns this handle. Blocks the thread in a program
  /// outside the cluster, and advances virtual time in a simulation.
  /// @throws std::logic_error in an actor, which must use then().
  call_result wait() const {
    state_->wait();
    return *this;
  }

 private:
  const call_outcome& result() const { return state_->result(); }

  std::shared_ptr<detail::call_state> state_;
};

/// One notification of a watch. The object and its Reader are valid only during the callback.
template <class State>
class update {
 public:
  /// @internal Wraps the root of the entity's state, which is null if the entity does not exist.
  update(capnp::AnyPointer::Reader state, bool is_stale) : state_(state), is_stale_(is_stale) {}

  /// Returns true if the entity exists.
  bool exists() const { return !state_.isNull(); }
  /// Returns the entity's state, or the default values of `State` if the entity does not exist.
  typename State::Reader state() const { return state_.template getAs<State>(); }
  /// Returns true if the watch has lost contact with the entity's replicas. state() is then the
  /// last known state. The watch continues, and reports the current state when the contact returns.
  bool is_stale() const { return is_stale_; }

 private:
  capnp::AnyPointer::Reader state_;
  bool is_stale_;
};

/// A handle to a running watch. Destroying the handle does not end the watch.
class watch_handle {
 public:
  watch_handle() = default;
  /// @internal Creates a handle for `state`.
  explicit watch_handle(std::shared_ptr<detail::watch_state> state) : state_(std::move(state)) {}

  /// Ends the watch. The callback does not start again afterwards. If the callback is running on
  /// another thread, waits until the callback has returned.
  void cancel() const {
    if (state_) state_->cancel();
  }

 private:
  std::shared_ptr<detail::watch_state> state_;
};

/// The functions that call and watch the receivers of a cluster. No function waits.
///
/// A call is retried across failovers until the request timeout, and is executed at most once.
/// For a client outside the cluster, docs/write/client.md states the limits of this guarantee.
/// Concurrent calls execute in any order.
class caller {
 public:
  /// Sends a `Request` to an entity or a plain actor, which may be a singleton. The reply type
  /// follows from the receiver's handler.
  /// @param to the receiver.
  /// @param fill a function `fill(Request::Builder)` that writes the request.
  /// @param options the consistency and durability options. Ignored for a plain actor.
  template <class Request, class T, class Fill = detail::no_fill>
  call_result<detail::reply_of<T, Request>> call(const ref<T>& to, Fill fill = {},
                                                 const submit_options& options = {}) {
    static_assert(T::kind_of_receiver != detail::receiver_kind::effect,
                  "only an entity can send to an effect");
    static_assert(detail::receives<T, Request>,
                  "the receiver does not list this request in `requests` or `messages`");
    return start<Request, detail::reply_of<T, Request>>({typeid(T).name(), to.key()}, fill,
                                                        options);
  }
  /// Sends a `Request` to a record-level handler of a service with any number of
  /// partitions. The parameters are as for the other overload.
  template <class Request, class Reply, class Fill = detail::no_fill>
  call_result<Reply> call(const service_ref& to, Fill fill = {},
                          const submit_options& options = {}) {
    return start<Request, Reply>({nullptr, to.name}, fill, options);
  }

  /// Reads the state of an entity. See call_result::exists().
  template <class T>
  call_result<typename T::state_type> read(const ref<T>& from, submit_options options = {}) {
    using state = typename T::state_type;
    options.read_only = true;
    return call_result<state>{transport().start_call({.to = {typeid(T).name(), from.key()},
                                                      .reply = capnp::Schema::from<state>(),
                                                      .options = options})};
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
    auto watching = std::make_shared<detail::watch_state>();
    watching->of = {typeid(T).name(), of.key()};
    watching->schema = capnp::Schema::from<state>();
    watching->notify = [f = std::move(f)](capnp::AnyPointer::Reader root, bool is_stale) {
      const update<state> changed{root, is_stale};
      if constexpr (!std::is_invocable_v<const F&, typename state::Reader>)
        f(changed);
      else if (!is_stale)
        f(changed.state());
    };
    transport().start_watch(watching);
    return watch_handle{watching};
  }

 protected:
  ~caller() = default;
  /// @internal Returns the object that carries the calls and watches to the cluster.
  virtual detail::call_transport& transport() = 0;

 private:
  template <class Request, class Reply, class Fill>
  call_result<Reply> start(detail::call_address to, Fill& fill, const submit_options& options) {
    auto body = std::make_shared<capnp::MallocMessageBuilder>(64);
    fill(body->template initRoot<Request>());
    return call_result<Reply>{
        transport().start_call({std::move(to), capnp::Schema::from<Request>(), std::move(body),
                                capnp::Schema::from<Reply>(), options})};
  }
};

}  // namespace understudy
