#pragma once
/// Finds the `on()` member functions of a receiver's class at compile time, and turns them into a
/// table of handler_info. A wrong or missing handler triggers a static_assert that shows the
/// correct signature.

#include <understudy/ref.hpp>

#include "runtime/core/calls/access_check.hpp"
#include "runtime/core/calls/invocation.hpp"
#include "runtime/core/calls/receiver_info.hpp"

#include <type_traits>
#include <typeinfo>

namespace understudy {
template <class Request>
class cancelled;
}

namespace understudy::detail {

/// The struct that the reply parameter `Second` writes, or no_reply.
template <class Second, class = void>
struct reply_in : std::type_identity<no_reply> {};
template <class Second>
struct reply_in<Second, std::void_t<typename Second::Builds>>
    : std::type_identity<typename Second::Builds> {};

/// The value that a handler with the return type `Result` yields, at once or by `co_return`.
template <class Result>
struct returned_value : std::type_identity<Result> {};
template <class Value>
struct returned_value<coroutine<Value>> : std::type_identity<Value> {};

/// The reply type of a handler that returns a `Value`, and whose reply parameter is `Second`.
template <class Value, class Second>
struct reply_type : reply_in<Second> {};
template <struct_reader Value, class Second>
struct reply_type<Value, Second> : std::type_identity<typename Value::Reads> {};

/// Describes one overload of `on()`. `Second` is the type of the reply parameter, or void.
template <class Result, class Second, bool Const, class Owner = void>
struct handler_shape {
  static constexpr bool is_found = true;
  static constexpr bool is_const = Const;
  using owner = Owner;  ///< The class that declares the handler.
  using value = typename returned_value<Result>::type;
  static constexpr bool is_coroutine = detail::is_coroutine<Result>;
  static constexpr bool returns_reply = struct_reader<value>;
  using second = Second;
  using reply = typename reply_type<value, Second>::type;
};
struct missing_handler : handler_shape<void, void, false> {
  static constexpr bool is_found = false;
};

// Each declaration selects the overload of `on()` whose first parameter is `First`.
template <class First, class C, class Result>
handler_shape<Result, void, false, C> select_handler(Result (C::*)(First));
template <class First, class C, class Result>
handler_shape<Result, void, true, C> select_handler(Result (C::*)(First) const);
template <class First, class C, class Result, class Second>
handler_shape<Result, Second, false, C> select_handler(Result (C::*)(First, Second));
template <class First, class C, class Result, class Second>
handler_shape<Result, Second, true, C> select_handler(Result (C::*)(First, Second) const);

template <class T, class First, class = void>
struct find_handler : missing_handler {};
template <class T, class First>
struct find_handler<T, First, std::void_t<decltype(select_handler<First>(&T::on))>>
    : decltype(select_handler<First>(&T::on)) {};

template <class Message, class... Listed>
constexpr bool is_listed(list<Listed...>) {
  return (std::is_same_v<Message, Listed> || ...);
}
/// True if the class `T` lists `Message` in `requests` or `messages`.
template <class T, class Message>
constexpr bool receives =
    is_listed<Message>(typename T::requests{}) || is_listed<Message>(typename T::messages{});

/// The reply type of the handler of `T` for `Message`.
template <class T, class Message>
using reply_of = typename find_handler<T, typename Message::Reader>::reply;

template <class Message>
constexpr bool is_answer = requires {
  typename Message::answered_message;
};

template <class Message>
constexpr bool is_cancellation = requires {
  typename Message::cancelled_request;
};

/// True if the handler of `T` for `Message` takes a responder.
template <class T, class Message>
constexpr bool replies_later =
    std::is_constructible_v<typename find_handler<T, typename Message::Reader>::second,
                            invocation&>;

/// True if the class `T` declares `in_order` as true.
template <class T>
constexpr bool runs_in_order = requires {
  requires T::in_order;
};

// An `answer<M, Reply>` does not name the receiver of `M`, and send() does not know the class of
// the sender. The two meet at the sender's state type: send() instantiates a send_record, which
// defines the function that a send_tag declares (friend injection). The check therefore covers the
// calls of send() that precede it in the translation unit. The dispatcher checks the others.

/// Stands for a `Message` from an entity with the state `State` to a handler that replies with
/// `Reply`. void stands for any reply.
template <class State, class Message, class Reply>
struct send_tag {
  template <class Unused>
  friend auto find_send(send_tag, Unused);
};
template <class State, class Message, class Reply>
struct send_record {
  template <class Unused>
  friend auto find_send(send_tag<State, Message, Reply>, Unused) {}
};
/// True if the entity class `T` is known to send `Message` to a handler that replies with `Reply`.
template <class T, class Message, class Reply>
constexpr bool is_sent = requires {
  find_send(send_tag<typename T::state_type, Message, Reply>{}, 0);
};

/// Checks the parts of a handler's signature that follow from its handler_shape.
template <class T, class Shape>
constexpr bool check_handler_shape() {
  using second = typename Shape::second;
  constexpr bool has_valid_value =
      std::is_void_v<typename Shape::value> || (Shape::returns_reply && std::is_void_v<second>);
  constexpr bool may_be_coroutine = T::kind_of_receiver == receiver_kind::actor;
  constexpr bool has_valid_result = has_valid_value && (may_be_coroutine || !Shape::is_coroutine);
  static_assert(has_valid_result,
                "a handler returns void, or Reply::Reader if it has no second parameter. Only a "
                "plain actor may return either from an understudy::coroutine: an entity receives "
                "later results as messages");
  constexpr bool is_responder = std::is_constructible_v<second, invocation&>;
  constexpr bool may_reply_later =
      T::kind_of_receiver == receiver_kind::actor ||
      (T::kind_of_receiver == receiver_kind::entity && !Shape::is_const);
  static_assert(!is_responder || may_reply_later,
                "an effect or a const handler cannot reply later with a responder: take "
                "Reply::Builder");
  constexpr bool is_plain =
      std::is_void_v<second> || std::is_same_v<second, typename reply_in<second>::type::Builder>;
  static_assert(is_plain || is_responder,
                "the second parameter of a handler is Reply::Builder, without const and &");
  return Shape::is_found && has_valid_result && (is_plain || (is_responder && may_reply_later));
}

/// Checks that `T` can receive the answer type `Answer`.
template <class T, class Answer>
constexpr bool check_answer_handler() {
  constexpr bool is_allowed =
      T::kind_of_receiver == receiver_kind::entity && !is_listed<Answer>(typename T::requests{});
  static_assert(is_allowed, "only an entity receives an answer<M>, and lists it in `messages`");
  using shape = find_handler<T, Answer>;
  constexpr bool is_found =
      shape::is_found && std::is_void_v<typename shape::second> && !shape::returns_reply;
  static_assert(is_found,
                "the class lists answer<M>, but has no public member function "
                "void on(understudy::answer<M>)");
  if constexpr (is_allowed && is_found) {
    using sent = typename Answer::answered_message;
    using reply = typename Answer::reply_type;
    static_assert(
        std::is_same_v<reply, no_reply> || !is_sent<T, sent, void> || is_sent<T, sent, reply>,
        "in answer<M, Reply>, Reply must be the reply type of the receiver's handler for M");
    return check_handler_shape<T, shape>();
  }
  return false;
}

/// Makes the Reader that `handler` yields the root of `reply`.
template <class Reader>
coroutine<> await_reply(coroutine<Reader> handler, capnp::MessageBuilder& reply) {
  const auto value = co_await coroutine<Reader>(std::move(handler));
  reply.setRoot(value);
}

/// Calls the handler of `receiver` for `Message`.
template <class Message, class T>
void call_handler(T& receiver, invocation& run) {
  if constexpr (is_answer<Message>) {
    run.reply.initRoot<no_reply>();
    receiver.on(Message{run});
  } else if constexpr (find_handler<T, typename Message::Reader>::returns_reply) {
    const auto request = run.body.getAs<Message>();
    if constexpr (is_coroutine<decltype(receiver.on(request))>) {
      run.handler.emplace(await_reply(receiver.on(request), run.reply));
    } else {
      auto result = receiver.on(request);
      run.reply.setRoot(result);
    }
  } else {
    using shape = find_handler<T, typename Message::Reader>;
    using second = typename shape::second;
    const auto request = run.body.getAs<Message>();
    const auto reply = run.reply.initRoot<typename shape::reply>();
    const auto call = [&] {
      if constexpr (std::is_void_v<second>)
        return receiver.on(request);
      else if constexpr (std::is_same_v<second, typename shape::reply::Builder>)
        return receiver.on(request, reply);
      else
        return receiver.on(request, second{run});
    };
    if constexpr (shape::is_coroutine)
      run.handler.emplace(call());
    else
      call();
  }
}

/// Returns the function for handler_info::on_cancelled.
template <class T, class Message, class WithReceiver>
std::function<void(invocation&)> cancellation_handler(
    [[maybe_unused]] const WithReceiver& with_receiver) {
  constexpr bool has_handler = find_handler<T, cancelled<Message>>::is_found;
  static_assert(has_handler == receives<T, cancelled<Message>>,
                "list cancelled<M> in `messages`, and handle it in a public member function void "
                "on(understudy::cancelled<M>)");
  if constexpr (has_handler)
    return [with_receiver](invocation& run) {
      with_receiver(run, [&run](T& receiver) { receiver.on(cancelled<Message>{run}); });
    };
  return nullptr;
}

/// Appends the handler of `T` for `Message` to `to`. `with_receiver(run, f)` must call `f(T&)`.
template <class T, class Message, class WithReceiver>
void add_handler(receiver_info& to, [[maybe_unused]] bool is_public,
                 const WithReceiver& with_receiver) {
  [[maybe_unused]] const auto make_run = [&](auto) {
    return [with_receiver](invocation& run) {
      with_receiver(run, [&run](T& receiver) { call_handler<Message>(receiver, run); });
    };
  };
  if constexpr (is_answer<Message>) {
    if constexpr (check_answer_handler<T, Message>())
      to.handlers.push_back({.request = capnp::Schema::from<typename Message::answered_message>(),
                             .reply = capnp::Schema::from<typename Message::reply_type>(),
                             .is_answer = true,
                             .run = make_run(0)});
  } else if constexpr (is_cancellation<Message>) {
    using request = typename Message::cancelled_request;
    static_assert(T::kind_of_receiver == receiver_kind::entity && receives<T, request> &&
                      replies_later<T, request>,
                  "cancelled<M> needs an entity whose handler for M takes a responder");
  } else if constexpr (!is_schema_struct<Message>) {
    static_assert(
        is_schema_struct<Message>,
        "`requests` and `messages` list structs of a Cap'n Proto schema, without ::Reader");
  } else {
    using shape = find_handler<T, typename Message::Reader>;
    static_assert(shape::is_found,
                  "the class lists a message M, but has no public member function "
                  "void on(M::Reader) or void on(M::Reader, Reply::Builder)");
    check_allow_overload<T, Message>();
    if constexpr (check_handler_shape<T, shape>())
      to.handlers.push_back({.request = capnp::Schema::from<Message>(),
                             .reply = capnp::Schema::from<typename shape::reply>(),
                             .is_public = is_public,
                             .run = make_run(0),
                             .is_read_only = shape::is_const,
                             .has_responder = replies_later<T, Message>,
                             .is_coroutine = shape::is_coroutine,
                             .on_cancelled = cancellation_handler<T, Message>(with_receiver),
                             .allow = access_check<T, Message>(with_receiver)});
  }
}

template <class T, class WithReceiver, class... Messages>
void add_handlers(receiver_info& to, list<Messages...>, [[maybe_unused]] bool is_public,
                  [[maybe_unused]] const WithReceiver& with_receiver) {
  (add_handler<T, Messages>(to, is_public, with_receiver), ...);
}

/// Fails to compile if `T` itself declares a public handler for `Message`, but does not list that
/// type. A class may leave out a handler that it has inherited.
template <class T, class Message>
struct listing_check : std::false_type {
  static_assert(receives<T, Message> || receives<T, typename Message::Reader> ||
                    !std::is_same_v<typename find_handler<T, typename Message::Reader>::owner, T>,
                "the class has a handler on(M::Reader), but does not list that M in `requests` or "
                "`messages`");
};
/// C++ cannot list the overloads of `on()`. But if this type is the argument, overload resolution
/// tries to convert it to the parameter of each overload, which runs the listing_check.
template <class T>
struct handler_probe {
  template <class Reader, class = std::enable_if_t<listing_check<T, typename Reader::Reads>::value>>
  operator Reader() const;  // NOLINT(google-explicit-constructor)
};
template <class T>
constexpr void check_listing(handler_probe<T> probe) {
  [[maybe_unused]] constexpr bool without_reply = requires(T & receiver) {
    receiver.on(probe);
  };
  [[maybe_unused]] constexpr bool with_reply = requires(T & receiver) {
    receiver.on(probe, probe);
  };
}

/// Fails to compile if `T` declares a setting that only another kind of receiver has.
template <class T>
constexpr void check_settings() {
  constexpr bool has_entity_setting = requires {
    std::bool_constant<T::parallel>{};
  }
  || requires {
    std::bool_constant<T::public_state>{};
  }
  || requires {
    std::bool_constant<T::tolerates_repeats>{};
  }
  || requires {
    typename T::tables;
  };
  static_assert(!has_entity_setting || T::kind_of_receiver == receiver_kind::entity,
                "only an entity has `parallel`, `public_state`, `tolerates_repeats` and `tables`: "
                "an effect or an actor limits its threads with `concurrency`");
  constexpr bool has_concurrency = requires {
    std::integral_constant<unsigned, T::concurrency>{};
  };
  static_assert(!has_concurrency || T::kind_of_receiver != receiver_kind::entity,
                "an entity has no `concurrency`: declare `parallel` to use further threads");
  constexpr bool has_job_queue = requires {
    std::integral_constant<unsigned, T::queued_jobs_max>{};
  };
  static_assert(!has_job_queue || T::kind_of_receiver == receiver_kind::actor,
                "only a plain actor has jobs: remove `queued_jobs_max`");
  constexpr bool has_order = requires {
    std::bool_constant<T::in_order>{};
  };
  static_assert(
      !has_order || T::kind_of_receiver != receiver_kind::entity,
      "the messages from one entity to another always keep their order: remove `in_order`");
  static_assert(T::kind_of_receiver != receiver_kind::effect || !has_allow<T, principal>,
                "only the program's entities send to an effect: check the caller there, and "
                "remove allow()");
}

/// Fails to compile if the `Args` from which a node constructs each new object include a view.
template <class... Args>
constexpr void check_constructor_arguments() {
  static_assert(!(borrows_memory<Args> || ...),
                "the node keeps these arguments for each new object, and a view would outlive its "
                "memory: pass a std::string or a container");
}

/// Returns the description of the class `T` with all handlers that the class lists.
template <class T, class WithReceiver>
receiver_info describe_receiver(std::string name, const WithReceiver& with_receiver) {
  constexpr bool has_lists = !std::is_same_v<typename T::requests, list<>> ||
                             !std::is_same_v<typename T::messages, list<>>;
  if constexpr (has_lists || T::kind_of_receiver == receiver_kind::actor) check_listing<T>({});
  static_assert(has_lists || T::kind_of_receiver == receiver_kind::actor,
                "the class receives nothing: declare its message types with "
                "using requests = understudy::list<...> or using messages = understudy::list<...>");
  check_settings<T>();
  receiver_info info{T::kind_of_receiver, std::move(name), typeid(T).name()};
  info.is_in_order = runs_in_order<T>;
  add_handlers<T>(info, typename T::requests{}, true, with_receiver);
  add_handlers<T>(info, typename T::messages{}, false, with_receiver);
  return info;
}

/// True if the program sends from or to an entity with the state type `State`, or sets a timer of
/// such an entity. A program can so refuse an unsafe configuration before any handler runs.
template <class State>
inline bool uses_messages = false;
/// Sets uses_messages during static initialization, if any function refers to this variable.
template <class State>
inline const bool message_use_registration = (uses_messages<State> = true);

/// Returns the usage of `State`, which the following variables fill like message_use_registration.
template <class State>
state_usage& usage_of_state() {
  static auto& usage = *new state_usage{};
  return usage;
}
template <class T>
inline const bool class_registration =
    usage_of_state<typename T::state_type>().classes.insert(typeid(T).name()).second;
template <class State, class To>
inline const bool target_registration =
    usage_of_state<State>().targets.insert(typeid(To).name()).second;
template <class State, class Message>
inline const bool receipt_registration =
    usage_of_state<State>().received.insert(capnp::typeId<Message>()).second;
template <class State, class Message>
inline const bool timer_registration =
    (usage_of_state<State>().timers.push_back(capnp::Schema::from<Message>()), true);
template <class State, class Row>
inline const bool row_registration =
    (usage_of_state<State>().rows.push_back(capnp::Schema::from<Row>()), true);
template <class State, class Message, class Reply>
inline const bool actor_message_registration =
    (usage_of_state<State>().actor_messages.emplace_back(capnp::Schema::from<Message>(),
                                                         capnp::Schema::from<Reply>()),
     true);
template <class State>
inline const bool order_registration = (usage_of_state<State>().sends_in_order = true);

/// True if an entity with the state type `State` sends `Message` to an effect, so that cancel() may
/// name that type. Set like uses_messages.
template <class State, class Message>
inline bool starts_effect = false;
template <class State, class Message>
inline const bool effect_use_registration = (starts_effect<State, Message> = true);
/// Like starts_effect, for a send to a handler with a responder.
template <class State, class Message>
inline bool opens_request = false;
template <class State, class Message>
inline const bool request_use_registration = (opens_request<State, Message> = true);

}  // namespace understudy::detail
