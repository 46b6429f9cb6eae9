#pragma once
/// Finds the `allow()` member functions of an entity or a plain actor at compile time.
///
/// An allow() that the framework overlooked would let every caller in. Each member of that name
/// must therefore have one of the two right forms, or the class does not compile.

#include "runtime/core/calls/invocation.hpp"
#include "runtime/core/calls/principal.hpp"

#include <concepts>
#include <functional>
#include <type_traits>

namespace understudy::detail {

/// The base of entities and plain actors, which gives them the default access check.
struct open_to_all {
  /// Admits every caller. See entity and actor for how to redeclare this function.
  bool allow(const principal& /*caller*/) const { return true; }
};

/// True if the name `allow` in the class `T` is still that of open_to_all.
template <class T>
concept inherits_allow = std::same_as<decltype(&T::allow), decltype(&open_to_all::allow)>;
/// True if `T` is an entity or a plain actor with a member `allow` of its own, in any form.
template <class T>
concept declares_allow = std::is_base_of_v<open_to_all, T> && !inherits_allow<T>;

/// True if the framework can call `allow(arguments...)` on a const `T`.
template <class T, class... Arguments>
concept has_allow = requires(const T& receiver, const Arguments&... arguments) {
  { receiver.allow(arguments...) } -> std::same_as<bool>;
};
/// True if `T` has an access check of its own for `Message`, which may be void.
template <class T, class Message>
concept has_allow_overload =
    !std::is_void_v<Message> && has_allow<T, principal, typename Message::Reader>;
/// True if `allow(arguments...)` can be called on a `T` in any way.
template <class T, class... Arguments>
concept may_call_allow = requires(T& receiver, Arguments&... arguments) {
  receiver.allow(arguments...);
};

/// Makes the protected overloads of allow() public. Fails to compile if an overload is private.
template <class T>
struct with_public_allow : T {
  using T::allow;
};

/// Fails to compile unless `T`, which declares allow(), has the overload for all requests.
template <class T>
constexpr bool check_general_allow() {
  static_assert(has_allow<T, principal>,
                "the name `allow` belongs to the access check: declare a public `bool allow(const "
                "understudy::principal&) const`, which covers all that has no overload of its "
                "own, or rename the member");
  static_assert(!std::is_final_v<T>,
                "remove `final` from a class with allow(), so that the compiler can find an "
                "overload that is not public");
  return has_allow<T, principal>;
}

/// Returns the function for handler_info::allow of a request of the type `Message`, or of a read of
/// the state if that is void. `with_receiver(run, f)` must call `f(T&)`.
template <class T, class Message, class WithReceiver>
std::function<bool(invocation&, const principal&)> access_check(
    [[maybe_unused]] const WithReceiver& with_receiver) {
  if constexpr (declares_allow<T>) {
    if constexpr (check_general_allow<T>())
      return [with_receiver](invocation& run, const principal& caller) {
        bool is_allowed = false;
        with_receiver(run, [&](const T& receiver) {
          if constexpr (has_allow_overload<T, Message>)
            is_allowed = receiver.allow(caller, run.body.getAs<Message>());
          else
            is_allowed = receiver.allow(caller);
        });
        return is_allowed;
      };
  }
  return nullptr;
}

/// True if `T` has an overload of allow() with a parameter for `Message`, in any form.
template <class T, class Message>
concept has_allow_for = may_call_allow<T, principal, typename Message::Reader> ||
    may_call_allow<T, typename Message::Reader, principal> ||
    may_call_allow<T, typename Message::Reader> ||
    may_call_allow<T, principal, typename Message::Builder> ||
    may_call_allow<T, principal, Message>;

/// Fails to compile if `T` has an overload of allow() for `Message` that access_check() would miss.
template <class T, class Message>
constexpr void check_allow_overload() {
  if constexpr (declares_allow<T> && has_allow<T, principal> && !std::is_final_v<T>)
    static_assert(has_allow_overload<T, Message> || !has_allow_for<with_public_allow<T>, Message>,
                  "the access check for one request type M is a public `bool allow(const "
                  "understudy::principal&, M::Reader) const`");
}

}  // namespace understudy::detail
