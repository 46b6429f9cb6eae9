#pragma once
/// Durable actors. An entity is a replicated record with its handlers, addressed by a key. A
/// handler can change the entity's state, send messages, set timers and start effects, and all of
/// these changes are committed in one log entry (a transactional outbox).
///
/// @code
///   struct account : understudy::entity<Account> {
///     using requests = understudy::list<Deposit>;  // From any client, also over HTTP.
///     using messages = understudy::list<Pay>;      // Only from inside the cluster.
///     void on(Deposit::Reader in) { edit().setBalance(read().getBalance() + in.getAmount()); }
///     void on(Pay::Reader pay) { ... }
///   };
///
///   understudy::service bank{"bank"};
///   bank.add<account>("account");
/// @endcode
///
/// docs/write/entities.md describes the model and its guarantees under each replication pattern.

#include <understudy/lists.hpp>  // IWYU pragma: export
#include <understudy/ref.hpp>
#include <understudy/service.hpp>

#include "runtime/entity/handler_table.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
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
};

}  // namespace detail

/// The result of a message that an entity has sent: done or rejected, never unknown.
///
/// An entity that lists `answer<Message>` in `messages` receives one answer for each `Message` that
/// the entity sends. `Reply` is the reply type of the receiver's handler, and can be omitted if the
/// sender does not read the reply. The object and its Readers are valid until the handler returns.
template <class Message, class Reply = no_reply>
class answer {
 public:
  /// The type of the message that was sent.
  using answered_message = Message;
  /// The type of the reply.
  using reply_type = Reply;

  /// @internal Wraps the answer that `run` delivers.
  explicit answer(const detail::invocation& run) : run_(&run) {}

  /// Returns true if the receiver has handled the message, and false if the receiver's handler has
  /// rejected the message and changed nothing.
  bool done() const { return run_->answer.is_done; }
  /// Returns true if the message was rejected because of a bug: the receiver's handler has thrown
  /// an exception other than `rejected`.
  bool has_internal_error() const { return run_->answer.has_internal_error; }
  /// Returns the message that was sent.
  typename Message::Reader request() const { return run_->body.template getAs<Message>(); }
  /// Returns the receiver's reply, or the default values of `Reply` if the message was rejected.
  typename Reply::Reader reply() const { return run_->answer.reply.template getAs<Reply>(); }
  /// Returns the text of the rejection, or an empty string if the message was handled.
  std::string error_message() const { return std::string{run_->answer.rejection}; }
  /// Returns the key of the entity that answered, or an empty string for an effect.
  std::string key() const { return std::string{run_->answer.key}; }

 private:
  const detail::invocation* run_;
};

/// The base class of entities whose state is the Cap'n Proto struct `State`.
///
/// A subclass lists its message types in `requests` and `messages`, and has one public handler for
/// each type: `void on(M::Reader)`, `void on(M::Reader, Reply::Builder)` or `void on(answer<M>)`. A
/// `const` handler is a read and needs no log entry. A subclass has no data members, because only
/// the state is replicated.
///
/// A handler runs to completion on the node's event loop, and must neither block nor contact other
/// systems (see `effect`). If the handler throws, nothing changes and nothing is sent. Throw
/// `rejected` to refuse a request. Any other exception counts as a bug.
template <class State>
class entity {
  static_assert(detail::is_schema_struct<State>,
                "entity<State> takes a struct of a Cap'n Proto schema, without ::Reader");

 public:
  /// The Cap'n Proto struct type of the state.
  using state_type = State;
  /// The message types that any client may send, also over HTTP.
  using requests = list<>;
  /// The message types that only the program's own entities, timers and actors may send.
  using messages = list<>;
  /// Redeclare as true to let clients outside the cluster read and watch the state.
  static constexpr bool public_state = false;
  /// Redeclare as true to allow messages and timers under leader-leader and leaderless replication,
  /// where a message or a timer can be handled more than once.
  static constexpr bool tolerates_repeats = false;
  /// @internal Distinguishes entities from effects and plain actors.
  static constexpr auto kind_of_receiver = detail::receiver_kind::entity;

 protected:
  /// Returns the key of this entity.
  std::string key() const { return std::string{run_->key}; }
  /// Returns the time in milliseconds since the Unix epoch. The value is constant during a handler.
  /// With leader-follower replication, the time never goes backwards.
  std::int64_t now_ms() const { return run_->now_ms; }

  /// Returns true if the entity has a state, which edit() creates and erase() deletes.
  bool exists() const { return run_->state.exists(); }
  /// Returns the state with the changes of this handler, or the default values of `State` if the
  /// entity does not exist. A Reader from before the first edit() keeps showing the old state. A
  /// later Reader points into the Builder, so a text, list or struct that it has returned becomes
  /// empty when the handler sets or initializes that field. Change lists with append() and
  /// erase_if().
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
  /// Deletes the state. Earlier Readers keep showing the deleted state. Does not cancel timers.
  void erase() { run_->state.erase(); }

  /// Sends a message to an entity or an effect, once this handler's changes are committed. The
  /// receiver may be in any partition and any service of the program.
  /// @returns the Builder of the message, which is valid until the handler returns. The serialized
  ///   message may have at most 1 MiB.
  template <class Message, class To>
  typename Message::Builder send(const ref<To>& to) {
    return add_message<Message>(to).template initAs<Message>();
  }
  /// Sends a copy of `message`, which is the Reader of a Cap'n Proto struct. See the other
  /// overload.
  /// @returns the Builder of the copy.
  template <class Message = void, class To, class Reader>
  auto send(const ref<To>& to, const Reader& message) {
    using type = std::conditional_t<std::is_void_v<Message>, capnp::FromAny<Reader>, Message>;
    auto body = add_message<type>(to);
    body.template setAs<type>(message);
    return body.template getAs<type>();
  }

  /// Sets a durable timer, which sends a `Message` to this entity once now_ms() has reached
  /// `due_ms`. Replaces the entity's pending timer with the same message type and `name`.
  /// @returns the Builder of the message, which is valid until the handler returns.
  template <class Message>
  typename Message::Builder timer(std::int64_t due_ms, std::string name = {}) {
    (void)&detail::message_use_registration<State>;
    return run_->add_outgoing({nullptr, std::move(name), capnp::Schema::from<Message>(), due_ms})
        .template initAs<Message>();
  }
  /// Sets a durable timer that is due after `delay`. See the other overload.
  template <class Message, class Count, class Unit>
  typename Message::Builder timer(std::chrono::duration<Count, Unit> delay, std::string name = {}) {
    // A double cannot overflow, and is exact up to the limit of about 30,000 years.
    const auto delay_ms = std::chrono::duration<double, std::milli>{delay}.count();
    return timer<Message>(now_ms() + static_cast<std::int64_t>(std::clamp(delay_ms, 0.0, 1e15)),
                          std::move(name));
  }
  /// Cancels this entity's timer with the message type `Message` and `name`, if there is one.
  template <class Message>
  void cancel(std::string name = {}) {
    run_->outgoing.push_back({nullptr, std::move(name), capnp::Schema::from<Message>()});
  }

 private:
  friend struct detail::receiver_access;

  /// Checks that `to` receives a `Message`, adds an empty message, and returns the root of its
  /// body.
  template <class Message, class To>
  capnp::AnyPointer::Builder add_message(const ref<To>& to) {
    static_assert(To::kind_of_receiver != detail::receiver_kind::actor,
                  "an entity sends to entities and effects only; an actor can watch() the entity");
    static_assert(detail::receives<To, Message>,
                  "the receiver does not list this message in `requests` or `messages`");
    (void)&detail::message_use_registration<State>;
    (void)sizeof(detail::send_record<State, Message, void>);
    (void)sizeof(detail::send_record<State, Message, detail::reply_of<To, Message>>);
    if constexpr (To::kind_of_receiver == detail::receiver_kind::entity)
      (void)&detail::message_use_registration<typename To::state_type>;
    return run_->add_outgoing(
        {.receiver_class = typeid(To).name(),
         .key = to.key(),
         .type = capnp::Schema::from<Message>(),
         .is_for_effect = To::kind_of_receiver == detail::receiver_kind::effect});
  }

  detail::invocation* run_ = nullptr;
};

/// The base class of effects: receivers that may block and contact other systems.
///
/// A subclass lists its message types in `messages`, and has one public handler for each type:
/// `void on(M::Reader)` or `void on(M::Reader, Reply::Builder)`. Each attempt runs on a thread of
/// its own, after the sender's change is committed. If the handler throws `rejected`, the message
/// has failed for good. After any other exception, the framework retries with exponential backoff,
/// from 100 ms up to one minute, without a limit.
///
/// An effect runs at least once, and messages are handled in any order. Two attempts can overlap
/// after a failover, so pass id() to the other system as an idempotency key.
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
  /// Returns the id of the message, which is the same for every attempt and unique in the cluster.
  /// The id consists of the service's name, letters, digits and '-'.
  std::string id() const { return std::string{run_->key}; }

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
  auto info = describe_receiver<T>(std::move(name), [](invocation& run, const auto& f) {
    T receiver;
    receiver_access::attach<entity<state>>(receiver, run);
    f(receiver);
  });
  info.state = capnp::Schema::from<state>();
  info.public_state = T::public_state;
  info.tolerates_repeats = T::tolerates_repeats;
  info.uses_messages = uses_messages<state>;
  return info;
}

/// @internal Returns the description of the effect class `T`, whose constructor takes `args`.
template <class T, class... Args>
receiver_info describe_effect(std::string name, Args... args) {
  static_assert(std::is_same_v<typename T::requests, list<>>,
                "only entities send to an effect: list the message types in `messages`");
  static_assert(T::concurrency > 0, "the concurrency of an effect must be at least 1");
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
