#pragma once
/// Sends messages between the actors of one process. A message is a frame (a serialized protocol
/// message), a task (a closure), or a value of any other type:
///
///   post(replica, leader_elected{leader, epoch});
///   return serve(std::move(table), {[this](const leader_elected& msg) { on_elected(msg); }});
///
/// Frames and tasks are sent unwrapped. Any other value is wrapped in a local_message, so CAF needs
/// to know only three message types. All functions are thread-safe.

#include "messages/frame.hpp"
#include "runtime/caf/task.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <typeinfo>
#include <vector>

namespace understudy {

namespace detail {
template <class T>
constexpr bool is_shared_ptr = false;
template <class T>
constexpr bool is_shared_ptr<std::shared_ptr<T>> = true;
}  // namespace detail

/// A type-erased, immutable value. Copies of a local_message share the value.
class local_message {
 public:
  local_message() = default;
  /// Wraps `value`.
  template <class T>
  explicit local_message(T value)
      : type_(&typeid(T)), value_(std::make_shared<T>(std::move(value))) {}
  /// Wraps a pointer, which needs no further allocation.
  template <class T>
  explicit local_message(std::shared_ptr<T> pointer)
      : type_(&typeid(std::shared_ptr<T>)), value_(std::move(pointer)) {}

  /// Returns the value if the value has type T, and null otherwise.
  template <class T>
  const T* get() const {
    static_assert(!detail::is_shared_ptr<T>, "use get_shared()");
    return *type_ == typeid(T) ? static_cast<const T*>(value_.get()) : nullptr;
  }
  /// Returns the pointer if the message is a std::shared_ptr<T>, and null otherwise.
  template <class T>
  std::shared_ptr<T> get_shared() const {
    return *type_ == typeid(std::shared_ptr<T>) ? std::static_pointer_cast<T>(value_) : nullptr;
  }
  /// Returns the mangled name of the value's type, for diagnostics.
  const char* type_name() const { return type_->name(); }

 private:
  const std::type_info* type_ = &typeid(void);
  std::shared_ptr<void> value_;
};

/// Returns the type name of `msg`, for CAF's logs.
inline std::string to_string(const local_message& msg) {
  return msg.type_name();
}

namespace detail {

template <class Function>
struct first_parameter;
template <class Class, class Result, class First>
struct first_parameter<Result (Class::*)(First) const> {
  using type = std::remove_cvref_t<First>;
};

}  // namespace detail

/// An actor's set of handlers for local messages. Each handler takes one parameter, and the
/// parameter's type selects the messages that the handler receives. A handler that takes a
/// local_message receives all messages that the earlier handlers leave.
class local_handlers {
 public:
  local_handlers() = default;
  /// Creates a set of handlers. Each handler is a lambda with one parameter that is not `auto`.
  template <class... Functions>
  requires(sizeof...(Functions) > 0)
      local_handlers(Functions... each) {  // NOLINT(google-explicit-constructor)
    (add(std::move(each)), ...);
  }

  /// Calls the first handler for the type of `msg`. Returns false if no handler accepts the type.
  bool dispatch(const local_message& msg) const {
    return std::ranges::any_of(handlers_, [&](const auto& each) { return each(msg); });
  }
  /// Dispatches `msg` and ignores the result, so that the handler set can be part of a
  /// caf::behavior.
  void operator()(const local_message& msg) const { (void)dispatch(msg); }

 private:
  template <class Function>
  void add(Function f) {
    using type = typename detail::first_parameter<decltype(&Function::operator())>::type;
    handlers_.emplace_back([f = std::move(f)](const local_message& msg) {
      if constexpr (std::is_same_v<type, local_message>) {
        f(msg);
        return true;
      } else if constexpr (detail::is_shared_ptr<type>) {
        const auto pointer = msg.get_shared<typename type::element_type>();
        if (pointer) f(pointer);
        return pointer != nullptr;
      } else {
        const auto* value = msg.get<type>();
        if (value != nullptr) f(*value);
        return value != nullptr;
      }
    });
  }

  std::vector<std::function<bool(const local_message&)>> handlers_;
};

/// Sends `msg` to an actor in this process. Does nothing if `to` is null.
void post(const caf::actor& to, frame msg);
/// Makes the local actor `to` run the task `msg`. Does nothing if `to` is null.
void post(const caf::actor& to, task msg);
/// Sends an already wrapped value to the local actor `to`. Does nothing if `to` is null.
void post(const caf::actor& to, local_message msg);
/// Wraps `msg` in a local_message and sends the message. Does nothing if `to` is null.
template <class T>
void post(const caf::actor& to, T msg) {
  post(to, local_message{std::move(msg)});
}
/// Sends the closure `msg` to the actor `to` after `delay`. CAF's own clock measures the delay, not
/// the node's `clock` interface, which simulations replace. The timer does not keep `to` alive.
void post_after(std::chrono::nanoseconds delay, caf::actor_system& system, const caf::actor& to,
                task msg);

/// Terminates `actor` with a high-priority kill message, which overtakes the normal messages in the
/// mailbox. The actor cannot intercept the message.
void kill_now(const caf::actor& actor);

}  // namespace understudy

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(understudy::local_message)
