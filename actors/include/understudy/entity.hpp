#pragma once
/// Durable actors. An entity is a replicated record with its handlers, addressed by a key. A
/// handler can change the entity's state, send messages, set timers and start effects, and all of
/// these changes are committed in one log entry (a transactional outbox).
///
/// @code
///   struct account : understudy::entity<Account> {
///     using requests = understudy::list<Deposit>;  // From any client, also over HTTP.
///     using messages = understudy::list<Pay>;      // Only from inside the cluster.
///     void on(Deposit::Reader in) {
///       edit().setBalance(understudy::checked_add(read().getBalance(), in.getAmount()));
///     }
///     void on(Pay::Reader pay) { ... }
///   };
///
///   understudy::service bank{"bank"};
///   bank.add<account>("account");
/// @endcode
///
/// docs/write/entities.md describes the model and its guarantees under each replication pattern.

#include <understudy/http.hpp>   // IWYU pragma: export
#include <understudy/lists.hpp>  // IWYU pragma: export
#include <understudy/ref.hpp>
#include <understudy/service.hpp>
#include <understudy/table.hpp>  // IWYU pragma: export

#include "actors/entity/responder.hpp"  // IWYU pragma: export
#include "runtime/core/calls/handler_table.hpp"

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstdint>
#include <stop_token>
#include <string>
#include <string_view>

namespace understudy {

namespace detail {

/// @internal Connects an entity or effect object to one run of a handler.
struct receiver_access {
  /// @internal Makes the member functions of `receiver` refer to `run`.
  template <class T>
  static void attach(T& receiver, invocation& run) {
    receiver.run_ = &run;
  }
  /// @internal Returns the run to which `receiver` is attached.
  template <class T>
  static invocation& run_of(const T& receiver) {
    return *receiver.run_;
  }
};

/// @internal Returns the time `delay` after `now_ms`. A double cannot overflow, and is exact up to
///   the limit of about 30,000 years.
inline std::int64_t time_after(std::int64_t now_ms,
                               std::chrono::duration<double, std::milli> delay) {
  return now_ms + static_cast<std::int64_t>(std::clamp(delay.count(), 0.0, 1e15));
}

/// @internal Returns `delay` in whole milliseconds, up to about 49 days.
inline std::uint32_t delay_ms(std::chrono::duration<double, std::milli> delay) {
  return static_cast<std::uint32_t>(std::clamp(delay.count(), 0.0, double{UINT32_MAX}));
}

}  // namespace detail

/// The delays between the attempts of an effect. Each delay is twice the previous one, less a
/// jitter of up to a quarter.
struct backoff_range {
  /// The delay after the first attempt. 0 means 100 ms.
  std::chrono::duration<double, std::milli> first = {};
  /// The longest delay, unless `first` is longer. 0 means one minute.
  std::chrono::duration<double, std::milli> longest = {};
};

/// The options of entity::send(). A send to a plain actor counts as an effect.
struct send_options {
  /// A name of at most 1,024 bytes, which answer::name() returns and entity::cancel() takes.
  std::string name = {};
  /// Only for an effect: the number of failed attempts after which the effect is abandoned. 0 means
  /// no limit. An attempt that a failover interrupts does not count.
  std::uint32_t attempts = 0;
  /// Only for an effect: the time after which the effect is abandoned. 0 means no limit. The
  /// handler of a plain actor may take all of this time.
  std::chrono::duration<double, std::milli> within = {};
  /// Only for an effect: the delays between attempts, as in `.backoff = {1s, 5min}`.
  backoff_range backoff = {};
};

/// Tells an entity that an open request of the type `Request` was cancelled. List the type in
/// `messages`, and handle it in `void on(cancelled<Request>)`. The request ends when the handler
/// returns, unless the handler replies, or refuses by throwing `rejected`. The request of a flow
/// ends after the undos.
template <class Request>
class cancelled {
 public:
  /// The type of the request.
  using cancelled_request = Request;

  /// @internal Wraps the cancellation that `run` delivers.
  explicit cancelled(const detail::invocation& run) : run_(&run) {}

  /// Returns the responder::id() of the request.
  std::string id() const { return std::string{run_->answer.name}; }
  /// Returns who has cancelled the request, or the reason that an operator has given.
  std::string reason() const { return std::string{run_->answer.rejection}; }

 private:
  const detail::invocation* run_;
};

/// The result of a message that an entity has sent: done, rejected or abandoned.
///
/// An entity that lists `answer<Message>` in `messages` receives one answer for each `Message` that
/// the entity sends. `Reply` is the reply type of the receiver's handler, and can be omitted if the
/// sender does not read the reply. The object and its Readers are valid until the handler returns.
///
/// Outside a step, a handler that changes something after a failure at which it has not looked is
/// rejected, so that the answer becomes a dead letter.
template <class Message, class Reply = no_reply>
class answer {
 public:
  /// The type of the message that was sent.
  using answered_message = Message;
  /// The type of the reply.
  using reply_type = Reply;

  /// @internal Wraps the answer that `run` delivers.
  explicit answer(const detail::invocation& run) : run_(&run) {}

  /// Returns true if the receiver has handled the message. Otherwise the message is abandoned(), or
  /// was rejected and has changed nothing. A flow that has failed and undone itself counts as
  /// rejected.
  bool done() const { return checked().is_done; }
  /// Returns true if the work has not succeeded, but may have acted or may still act: a request or
  /// an effect was cancelled, an effect has reached its limit or was rejected after a write or
  /// an earlier attempt, or a flow is abandoned.
  bool abandoned() const { return checked().is_abandoned; }
  /// Returns send_options::name of the message.
  std::string name() const { return std::string{run_->answer.name}; }
  /// Returns true if the message was rejected because of a bug: the receiver's handler has thrown
  /// an exception other than `rejected`.
  bool has_internal_error() const { return checked().has_internal_error; }
  /// Returns the message that was sent.
  typename Message::Reader request() const { return run_->body.template getAs<Message>(); }
  /// Returns the receiver's reply, also that of a flow that has failed.
  /// @throws rejected with error_message() and error_code() if the message is not done and has no
  ///   reply. That fails the step that has sent the message, or else makes the answer a dead
  ///   letter.
  typename Reply::Reader reply() const {
    if (!done() && run_->answer.reply.isNull()) throw rejected{error_message(), error_code()};
    return run_->answer.reply.template getAs<Reply>();
  }
  /// Returns why the message is not done, or an empty string if the message was handled.
  std::string error_message() const { return std::string{checked().rejection}; }
  /// Returns the rejected::code() of the receiver's rejection, or the code with which the
  /// receiver's flow has failed. Returns an empty string if there is no such code.
  std::string error_code() const { return std::string{checked().error_code}; }
  /// Returns the key of the `ref` to which the message was sent.
  std::string key() const { return std::string{run_->answer.key}; }

 private:
  const detail::answer_input& checked() const {
    run_->answer.is_checked = true;
    return run_->answer;
  }

  const detail::invocation* run_;
};

/// The base class of entities whose state is the Cap'n Proto struct `State`.
///
/// A subclass lists its message types in `requests` and `messages`, and has one public handler for
/// each type: `void on(M::Reader)`, `void on(M::Reader, Reply::Builder)`,
/// `Reply::Reader on(M::Reader)`, `void on(M::Reader, responder<Reply>)` or `void on(answer<M>)`.
/// A returned Reader is copied after the return, so it must refer to the state, a row or the
/// request, or be an owned_reader. A `const` handler is a read and needs no log entry. A subclass
/// has no data members, because only the state is replicated.
///
/// A handler runs to completion on the node's event loop, and must neither block nor contact other
/// systems (see `effect`). If the handler throws, nothing changes and nothing is sent. Throw
/// `rejected` to refuse a request. Any other exception counts as a bug.
///
/// To restrict who may call, declare a public `bool allow(const principal&) const`, which can read
/// the state. It runs before each request, read and event of a watch that comes from outside the
/// program or `on_behalf_of` somebody, and false is a rejection with status 403. For the requests
/// of one type, an overload `bool allow(const principal&, M::Reader) const` runs in its place.
template <class State>
class entity : public detail::open_to_all {
  static_assert(detail::is_schema_struct<State>,
                "entity<State> takes a struct of a Cap'n Proto schema, without ::Reader");

 public:
  /// The Cap'n Proto struct type of the state.
  using state_type = State;
  /// The message types that any client may send, also over HTTP.
  using requests = list<>;
  /// The message types that only the program's own entities, timers and actors may send.
  using messages = list<>;
  /// The entity's tables, each as `table<Row, "name">`.
  using tables = list<>;
  /// Redeclare to change how many requests one entity may keep open. Further requests to a handler
  /// with a responder are rejected.
  static constexpr std::uint32_t open_requests_max = 10'000;
  /// Redeclare as true to let clients outside the cluster read and watch the state.
  static constexpr bool public_state = false;
  /// Redeclare as true to allow messages and timers under leader-leader and leaderless replication,
  /// where a message or a timer can be handled more than once.
  static constexpr bool tolerates_repeats = false;
  /// Redeclare as true to let slow handlers of calls, messages and timers run beside those of other
  /// keys, on further threads. Has no effect under leader-leader and leaderless replication.
  static constexpr bool parallel = false;
  /// @internal Distinguishes entities from effects and plain actors.
  static constexpr auto kind_of_receiver = detail::receiver_kind::entity;

 protected:
  /// Returns the key of this entity.
  std::string key() const { return std::string{run_->key}; }
  /// Returns the time in milliseconds since the Unix epoch. The value is constant during a handler.
  /// With leader-follower replication, the time never goes backwards.
  std::int64_t now_ms() const { return run_->now_ms; }

  /// Returns the authenticated user who has sent the request, or the end user for whom that user
  /// acts. The name is empty for a visitor, for the program's own calls, and in the handler of a
  /// message or a timer.
  principal caller() const { return run_->actions->caller(); }
  /// Writes `text`, cut to 1 KiB, to the node's log with the entity's type and key, and with the
  /// trace id if the handler is traced. The line appears at most once, after the commit.
  void log(std::string_view text) { run_->actions->log(text); }

  /// Returns true if the entity has a state, which edit() creates and erase() deletes.
  bool exists() const { return run_->state.exists(); }
  /// Returns the state with the changes that this handler has made so far, or the default values of
  /// `State` if the entity does not exist. Later changes do not affect the Reader, up to a limit
  /// (docs/reference/entities.md).
  typename State::Reader read() const { return run_->state.read().template getAs<State>(); }
  /// Returns a Builder for changing the state. Creates the state if the entity does not exist.
  typename State::Builder edit() { return run_->state.edit().template getAs<State>(); }
  /// Replaces the state by a copy of `value`, and returns the Builder of the copy. Earlier Readers
  /// and Builders keep referring to the replaced state.
  typename State::Builder edit(typename State::Reader value) {
    run_->state.replace().template setAs<State>(value);
    return edit();
  }
  /// @internal Explains why a `const` handler cannot call edit().
  template <class Unused = void>
  typename State::Builder edit(typename State::Reader = {}) const {
    static_assert(!std::is_void_v<Unused>,
                  "a const handler is a read and cannot call edit(): remove `const`");
    return nullptr;
  }
  /// Deletes the state and all rows, and cancels the timers that were set before. Earlier Readers
  /// keep showing the deleted data. The handler fails if it leaves the entity erased while requests
  /// are open or steps are unfinished.
  void erase() { run_->actions->erase(); }

  /// Returns the table whose rows have the type `Row`. `name` is needed only if `tables` lists
  /// several such tables. The result is valid until the handler returns.
  template <class Row>
  table_writer<Row> rows(std::string_view name = {}) {
    (void)&detail::row_registration<State, Row>;
    return table_writer<Row>{run_->actions->table(capnp::Schema::from<Row>(), name)};
  }
  /// Returns the table for reading, in a `const` handler. See the other overload.
  template <class Row>
  table_reader<Row> rows(std::string_view name = {}) const {
    (void)&detail::row_registration<State, Row>;
    return table_reader<Row>{run_->actions->table(capnp::Schema::from<Row>(), name)};
  }

  /// Replies to the open request whose responder::id() is `id`, once this handler's changes are
  /// committed. The reply to a cancelled request is dropped. Otherwise the handler fails if the
  /// request is not open, or has another reply type.
  /// @returns the Builder of the reply, which is valid until the handler returns. The serialized
  ///   reply may have at most 1 MiB.
  template <class Reply>
  typename Reply::Builder reply(text_view id) {
    return run_->actions->add_reply(id, capnp::Schema::from<Reply>()).template initAs<Reply>();
  }
  /// Like the previous function, with a copy of `answer` as the reply.
  template <class Reply>
  void reply(text_view id, typename Reply::Reader answer) {
    run_->actions->add_reply(id, capnp::Schema::from<Reply>()).template setAs<Reply>(answer);
  }
  /// Returns true if this entity has not replied to the request `id` yet, and no cancellation has
  /// ended it.
  bool is_open(text_view id) const { return run_->actions->is_open(id); }

  /// Sends a message to an entity, an effect or a plain actor, once this handler's changes are
  /// committed. The receiver may be in any partition and any service of the program.
  ///
  /// A send to a plain actor is an effect whose attempts are calls. It runs at least once, and is
  /// retried until the actor's handler replies or throws `rejected`.
  /// @returns the Builder of the message, which is valid until the handler returns. The serialized
  ///   message may have at most 1 MiB.
  template <class Message, class To>
  typename Message::Builder send(const ref<To>& to, const send_options& options = {}) {
    return add_message<Message>(to, options).template initAs<Message>();
  }
  /// Sends a copy of `message`, which is the Reader of a Cap'n Proto struct. See the other
  /// overload.
  /// @returns the Builder of the copy.
  template <class Message = void, class To, class Reader, class = capnp::FromAny<Reader>>
  auto send(const ref<To>& to, const Reader& message, const send_options& options = {}) {
    using type = std::conditional_t<std::is_void_v<Message>, capnp::FromAny<Reader>, Message>;
    auto body = add_message<type>(to, options);
    body.template setAs<type>(message);
    return body.template getAs<type>();
  }
  /// Sends a message to the entities of the class `To` whose keys are the keys of the table
  /// `receivers`. The messages leave in the background. A row that exists until the fan-out has
  /// ended gets exactly one, and the fan-outs over one table keep their order.
  /// @returns the Builder of the message, as for send().
  template <class Message, class To, class Row>
  typename Message::Builder send_each(const table_reader<Row>& receivers) {
    static_assert(To::kind_of_receiver == detail::receiver_kind::entity,
                  "send_each() sends to entities, whose keys are the keys of the rows");
    return add_message<Message>(ref<To>{}, {}, &receivers.access()).template initAs<Message>();
  }

  /// Sets a durable timer, which sends a `Message` to this entity once now_ms() has reached
  /// `due_ms`. Replaces the entity's pending timer with the same message type and `name`.
  /// @returns the Builder of the message, which is valid until the handler returns.
  template <class Message>
  typename Message::Builder timer(std::int64_t due_ms, std::string name = {}) {
    (void)&detail::message_use_registration<State>;
    (void)&detail::receipt_registration<State, Message>;
    (void)&detail::timer_registration<State, Message>;
    return run_->actions
        ->add_outgoing(
            {.type = capnp::Schema::from<Message>(), .name = std::move(name), .due_ms = due_ms}, {})
        .template initAs<Message>();
  }
  /// @internal Refuses a bare delay, as in `timer<Expire>(5000)`, which would be due in 1970.
  template <class Message, std::integral Number>
  requires(sizeof(Number) < sizeof(std::int64_t)) typename Message::Builder
      timer(Number, std::string = {}) {
    static_assert(
        std::is_void_v<Message>,
        "timer() takes a duration, such as 5s, or a time like now_ms(), which has 64 bits");
    return nullptr;
  }
  /// Sets a durable timer that is due after `delay`. See the other overload.
  template <class Message, class Count, class Unit>
  typename Message::Builder timer(std::chrono::duration<Count, Unit> delay, std::string name = {}) {
    return timer<Message>(detail::time_after(now_ms(), delay), std::move(name));
  }
  /// Cancels this entity's timer, its pending effects and the open requests that it has sent with
  /// the message type `Message` and `name`, if there are any. Their answer is answer::abandoned(),
  /// unless the reply is faster or the receiver refuses. To cancel a request outside a step, the
  /// entity must list its answer.
  template <class Message>
  void cancel(text_view name = {}) {
    run_->actions->cancel(
        capnp::Schema::from<Message>(), name,
        {detail::starts_effect<State, Message>, detail::opens_request<State, Message>});
  }
  /// Cancels all timers of this entity.
  void cancel_timers() { run_->actions->cancel_timers(); }

 private:
  friend struct detail::receiver_access;

  /// Checks that `to` receives a `Message`, adds an empty message, and returns the root of its
  /// body.
  template <class Message, class To>
  capnp::AnyPointer::Builder add_message(const ref<To>& to, const send_options& options,
                                         detail::table_access* receivers = nullptr) {
    constexpr bool is_for_entity = To::kind_of_receiver == detail::receiver_kind::entity;
    constexpr bool may_stay_open = is_for_entity && detail::replies_later<To, Message>;
    static_assert(detail::receives<To, Message>,
                  "the receiver does not list this message in `requests` or `messages`");
    (void)&detail::message_use_registration<State>;
    (void)sizeof(detail::send_record<State, Message, void>);
    (void)sizeof(detail::send_record<State, Message, detail::reply_of<To, Message>>);
    (void)&detail::target_registration<State, To>;
    if constexpr (is_for_entity) {
      (void)&detail::message_use_registration<typename To::state_type>;
      (void)&detail::receipt_registration<typename To::state_type, Message>;
      (void)&detail::class_registration<To>;
    } else {
      (void)&detail::effect_use_registration<State, Message>;
    }
    if constexpr (To::kind_of_receiver == detail::receiver_kind::actor)
      (void)&detail::actor_message_registration<State, Message, detail::reply_of<To, Message>>;
    if constexpr (detail::runs_in_order<To>) (void)&detail::order_registration<State>;
    if constexpr (may_stay_open) (void)&detail::request_use_registration<State, Message>;
    return run_->actions->add_outgoing(
        {.receiver_class = typeid(To).name(),
         .key = To::kind_of_receiver == detail::receiver_kind::effect ? std::string{} : to.key(),
         .type = capnp::Schema::from<Message>(),
         .name = options.name,
         .due_ms = options.within.count() == 0 ? 0 : detail::time_after(now_ms(), options.within),
         .is_for_effect = !is_for_entity,
         .is_in_order = detail::runs_in_order<To>,
         .may_stay_open = may_stay_open,
         .receivers = receivers},
        options);
  }

  detail::invocation* run_ = nullptr;
};

/// The base class of effects: receivers that may block and contact other systems.
///
/// A subclass lists its message types in `messages`, and has one public handler for each type:
/// `void on(M::Reader)` or `void on(M::Reader, Reply::Builder)`. Each attempt runs on a thread of
/// its own, after the sender's change is committed. By throwing `rejected`, the handler states that
/// no further attempt would succeed. The sender hears of a rejection only if http() has written
/// nothing, or if the handler throws `undone`; see answer::abandoned(). After any other
/// exception, the framework retries with exponential backoff until a limit of the send_options is
/// reached. Throw `retry_after` to ask for a longer delay.
///
/// An effect runs at least once. Two attempts can overlap after a failover, so pass id() to the
/// other system as an idempotency key.
///
/// A subclass declares `static constexpr bool in_order`. With true, the sends of one entity run one
/// at a time, in the order of sending: the next begins once the previous one has ended in any way,
/// and other entities do not wait. The senders then need leader-follower replication. With false,
/// the sends run in any order, and one that keeps failing delays no other.
class effect {
 public:
  /// Always empty, because only entities can send to an effect.
  using requests = list<>;
  /// The message types that the effect handles.
  using messages = list<>;
  /// Redeclare to change the maximum number of attempts that run on one node at the same time.
  static constexpr unsigned concurrency = 16;
  /// @internal Distinguishes effects from entities and plain actors.
  static constexpr auto kind_of_receiver = detail::receiver_kind::effect;

 protected:
  /// Returns the id of the message, which is the same for every attempt and unique in the world.
  /// The id consists of the service's name, letters, digits and '-'.
  std::string id() const { return std::string{run_->key}; }
  /// Returns the number of this attempt, from 1. An attempt that a failover has interrupted does
  /// not count.
  std::uint32_t attempt() const { return run_->attempt; }
  /// Returns a number that is the same for every attempt, and higher for each later send of the
  /// same entity, also after erase(). The other system can so ignore the late attempt of an older
  /// send. The number is at least the time of the send in microseconds since the Unix epoch, and
  /// fits into a signed 64-bit integer.
  /// Without `in_order`, it is just that time, which several sends may share.
  std::uint64_t sequence_number() const { return run_->sequence_number; }
  /// Returns a token that is stopped once the result of this attempt is no longer needed, because
  /// the effect was cancelled or parked, or has reached its deadline. A stop callback runs on the
  /// node's event loop, and must not block.
  std::stop_token stop_token() const { return run_->stop; }
  /// Returns an HTTP client that sends id() as the `Idempotency-Key`, and that observes
  /// stop_token(), as in `http().post(url, json)`. In a traced attempt, the client also sends the
  /// header `traceparent`.
  understudy::http::client http() const { return {run_->http, id(), run_->stop, run_->now_ms}; }

 private:
  friend struct detail::receiver_access;

  detail::invocation* run_ = nullptr;
};

namespace detail {

/// @internal Converts to every `answer` type that the entity class `T` does not list.
template <class T>
struct unlisted_answer {
  /// @internal Serves only overload resolution, and has no definition.
  template <class Message, class Reply,
            class = std::enable_if_t<!receives<T, answer<Message, Reply>>>>
  operator answer<Message, Reply>() const;  // NOLINT(google-explicit-constructor)
};

/// @internal Returns the descriptions of the `Tables`.
template <class... Tables>
std::vector<table_info> describe_tables(list<Tables...>) {
  return {
      table_info{std::string{Tables::name}, capnp::Schema::from<typename Tables::row_type>()}...};
}

/// @internal Returns the description of the entity class `T`.
template <class T>
receiver_info describe_entity(std::string name) {
  using state = typename T::state_type;
  static_assert(sizeof(T) == sizeof(entity<state>),
                "an entity has no data members, because only its state is replicated: add a field "
                "to the Cap'n Proto struct");
  constexpr bool has_unlisted_answer = requires(T & receiver) {
    receiver.on(unlisted_answer<T>{});
  };
  static_assert(
      !has_unlisted_answer,
      "the class has a handler on(answer<M>), but does not list that answer<M> in `messages`");
  const auto with_receiver = [](invocation& run, const auto& f) {
    T receiver;
    receiver_access::attach<entity<state>>(receiver, run);
    f(receiver);
  };
  auto info = describe_receiver<T>(std::move(name), with_receiver);
  using state = typename T::state_type;
  static_assert(!declares_allow<T> || receives<T, state> || !has_allow_for<T, state>,
                "allow() has no overload for the state: a read of the state runs `allow(const "
                "understudy::principal&)`, which can call read()");
  if constexpr (declares_allow<T>)
    info.read_check = {.request = capnp::Schema::from<no_reply>(),
                       .reply = capnp::Schema::from<no_reply>(),
                       .run = [](invocation&) {},
                       .is_read_only = true,
                       .allow = access_check<T, void>(with_receiver)};
  info.state = capnp::Schema::from<state>();
  info.public_state = T::public_state;
  info.tolerates_repeats = T::tolerates_repeats;
  info.is_parallel = T::parallel;
  info.uses_messages = uses_messages<state>;
  (void)&class_registration<T>;
  info.usage = &usage_of_state<state>();
  info.open_requests_max = T::open_requests_max;
  info.tables = describe_tables(typename T::tables{});
  if constexpr (requires { T::template describe_steps<T>(info); })
    T::template describe_steps<T>(info);
  return info;
}

/// @internal Returns the description of the effect class `T`, whose constructor takes `args`.
template <class T, class... Args>
receiver_info describe_effect(std::string name, Args... args) {
  static_assert(std::is_same_v<typename T::requests, list<>>,
                "only entities send to an effect: list the message types in `messages`");
  static_assert(T::concurrency > 0, "the concurrency of an effect must be at least 1");
  constexpr bool declares_order = requires {
    std::bool_constant<T::in_order>{};
  };
  static_assert(declares_order,
                "an effect declares `static constexpr bool in_order = true;` or `= false;`. With "
                "true, the sends of one entity run one at a time and in order, so one that keeps "
                "failing holds up the later ones. With false, they run in any order, so an older "
                "update may overwrite a newer one");
  check_constructor_arguments<Args...>();
  auto info = describe_receiver<T>(std::move(name), [args...](invocation& run, const auto& f) {
    auto receiver = T(args...);
    receiver_access::attach<effect>(receiver, run);
    f(receiver);
  });
  info.concurrency = T::concurrency;
  return info;
}

}  // namespace detail

template <class T, class... Args>
service& service::add(std::string name, Args... args) {
  constexpr bool is_entity = requires {
    typename T::state_type;
  };
  static_assert(is_entity || std::is_base_of_v<effect, T>,
                "add<T>() takes a class that derives publicly from understudy::entity<State> or "
                "understudy::effect; list a plain actor in app::actors with on_each_node<T>()");
  static_assert(!is_entity || sizeof...(Args) == 0, "an entity has no constructor arguments");
  if constexpr (is_entity)
    add_receiver(detail::describe_entity<T>(std::move(name)));
  else if constexpr (std::is_base_of_v<effect, T>)
    add_receiver(detail::describe_effect<T>(std::move(name), std::move(args)...));
  return *this;
}

}  // namespace understudy
