#pragma once
/// Finds the `on()` member functions of a receiver's class at compile time, and turns them into a
/// table of handler_info. A wrong or missing handler triggers a static_assert that shows the
/// correct signature.

#include <understudy/ref.hpp>

#include "runtime/entity/invocation.hpp"
#include "runtime/entity/receiver_info.hpp"

#include <type_traits>
#include <typeinfo>

namespace understudy::detail {

/// Describes one overload of `on()`. `Second` is the type of the reply parameter, or void.
template <class Second, bool Const>
struct handler_shape {
  static constexpr bool is_found = true;
  static constexpr bool is_const = Const;
  using second = Second;
  using reply =
      typename std::conditional_t<std::is_void_v<Second>, no_reply::Builder, Second>::Builds;
};
struct missing_handler {
  static constexpr bool is_found = false;
  using reply = no_reply;
};

// Each declaration selects the overload of `on()` whose first parameter is `First`.
template <class First, class C>
handler_shape<void, false> select_handler(void (C::*)(First));
template <class First, class C>
handler_shape<void, true> select_handler(void (C::*)(First) const);
template <class First, class C, class Second>
handler_shape<Second, false> select_handler(void (C::*)(First, Second));
template <class First, class C, class Second>
handler_shape<Second, true> select_handler(void (C::*)(First, Second) const);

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

/// Calls the handler of `receiver` for `Message`.
template <class Message, class T>
void call_handler(T& receiver, invocation& run) {
  if constexpr (is_answer<Message>) {
    run.reply.initRoot<no_reply>();
    receiver.on(Message{run});
  } else {
    using shape = find_handler<T, typename Message::Reader>;
    using second = typename shape::second;
    const auto request = run.body.getAs<Message>();
    const auto reply = run.reply.initRoot<typename shape::reply>();
    if constexpr (std::is_void_v<second>)
      receiver.on(request);
    else if constexpr (std::is_same_v<second, typename shape::reply::Builder>)
      receiver.on(request, reply);
    else
      receiver.on(request, second{run});
  }
}

/// Appends the handler of `T` for `Message` to `to`. `with_receiver(run, f)` must call `f(T&)`.
template <class T, class Message, class WithReceiver>
void add_handler(receiver_info& to, bool is_public, const WithReceiver& with_receiver) {
  const auto make_run = [&](auto) {
    return [with_receiver](invocation& run) {
      with_receiver(run, [&run](T& receiver) { call_handler<Message>(receiver, run); });
    };
  };
  if constexpr (is_answer<Message>) {
    constexpr bool is_found = find_handler<T, Message>::is_found;
    static_assert(is_found,
                  "the class lists answer<M>, but has no public member function "
                  "void on(understudy::answer<M>)");
    if constexpr (is_found)
      to.handlers.push_back({.request = capnp::Schema::from<typename Message::answered_message>(),
                             .reply = capnp::Schema::from<typename Message::reply_type>(),
                             .is_answer = true,
                             .run = make_run(0)});
  } else {
    using shape = find_handler<T, typename Message::Reader>;
    static_assert(shape::is_found,
                  "the class lists a message M, but has no public member function "
                  "void on(M::Reader) or void on(M::Reader, Reply::Builder)");
    if constexpr (shape::is_found)
      to.handlers.push_back({.request = capnp::Schema::from<Message>(),
                             .reply = capnp::Schema::from<typename shape::reply>(),
                             .is_public = is_public,
                             .run = make_run(0),
                             .is_read_only = shape::is_const});
  }
}

template <class T, class WithReceiver, class... Messages>
void add_handlers(receiver_info& to, list<Messages...>, [[maybe_unused]] bool is_public,
                  [[maybe_unused]] const WithReceiver& with_receiver) {
  (add_handler<T, Messages>(to, is_public, with_receiver), ...);
}

/// Returns the description of the class `T` with all handlers that the class lists.
template <class T, class WithReceiver>
receiver_info describe_receiver(std::string name, const WithReceiver& with_receiver) {
  static_assert(!std::is_same_v<typename T::requests, list<>> ||
                    !std::is_same_v<typename T::messages, list<>> ||
                    T::kind_of_receiver == receiver_kind::actor,
                "the class receives nothing: declare its message types with "
                "using requests = understudy::list<...> or using messages = understudy::list<...>");
  receiver_info info{T::kind_of_receiver, std::move(name), typeid(T).name()};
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

}  // namespace understudy::detail
