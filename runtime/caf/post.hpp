#pragma once
/// Messages between the actors of one process: frames, tasks, and values of any other type.
///
///   post(seat, leads{leader, epoch});
///   return serve(std::move(table), {[this](const leads& now) { on_leads(now); }});
///
/// A frame and a task travel as they are, every other value in a local_message. So CAF knows three
/// types of messages, whatever structs the actors send. Thread-safe.

#include "runtime/caf/task.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <typeinfo>
#include <vector>

namespace understudy {

/// A value of any type. Copies share it.
class local_message {
 public:
  local_message() = default;
  template <class T>
  explicit local_message(T value)
      : type_(&typeid(T)), value_(std::make_shared<const T>(std::move(value))) {}

  /// Null: it is of another type.
  template <class T>
  const T* get() const {
    return *type_ == typeid(T) ? static_cast<const T*>(value_.get()) : nullptr;
  }
  const char* type_name() const { return type_->name(); }

 private:
  const std::type_info* type_ = &typeid(void);
  std::shared_ptr<const void> value_;
};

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

/// What an actor does with local messages: functions of one parameter, chosen by its type.
class local_handlers {
 public:
  local_handlers() = default;
  template <class... Functions>
  requires(sizeof...(Functions) > 0)
      local_handlers(Functions... each) {  // NOLINT(google-explicit-constructor)
    (add(std::move(each)), ...);
  }

  /// False: none takes that type.
  bool dispatch(const local_message& msg) const {
    return std::ranges::any_of(handlers_, [&](const auto& each) { return each(msg); });
  }
  /// For a caf::behavior.
  void operator()(const local_message& msg) const { (void)dispatch(msg); }

 private:
  template <class Function>
  void add(Function f) {
    using type = typename detail::first_parameter<decltype(&Function::operator())>::type;
    handlers_.emplace_back([f = std::move(f)](const local_message& msg) {
      const auto* value = msg.get<type>();
      if (value != nullptr) f(*value);
      return value != nullptr;
    });
  }

  std::vector<std::function<bool(const local_message&)>> handlers_;
};

/// Sends to an actor of this process; null: to nobody.
void post(const caf::actor& to, frame msg);
void post(const caf::actor& to, task msg);
void post(const caf::actor& to, local_message msg);
template <class T>
void post(const caf::actor& to, T msg) {
  post(to, local_message{std::move(msg)});
}
/// Sends by the clock of CAF, not by that of the node.
void post_after(std::chrono::nanoseconds delay, caf::actor_system& system, const caf::actor& to,
                task msg);

/// Ends an actor at once, before anything else in its mailbox. It cannot refuse.
void kill_now(const caf::actor& actor);

}  // namespace understudy

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(understudy::local_message)
