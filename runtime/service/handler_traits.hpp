#pragma once
/// What a service's handlers look like, and errors of the compiler that say what is right where one
/// looks otherwise.

#include <understudy/record.hpp>

#include <type_traits>

namespace understudy::detail {

/// Of a function or a lambda: its first parameter. `typed`: its parameters have types.
template <class F>
struct signature {
  static constexpr bool is_typed = false;
};
template <class First, bool Mutable>
struct typed_signature {
  static constexpr bool is_typed = true;
  static constexpr bool is_mutable = Mutable;
  using first = std::remove_cvref_t<First>;
};
template <class R, class First, class... Rest>
struct signature<R (*)(First, Rest...)> : typed_signature<First, false> {};
template <class R, class First, class... Rest>
struct signature<R (*)(First, Rest...) noexcept> : typed_signature<First, false> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...) const> : typed_signature<First, false> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...) const noexcept> : typed_signature<First, false> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...)> : typed_signature<First, true> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...) noexcept> : typed_signature<First, true> {};

template <class F>
struct handler_traits : signature<F> {};
template <class F>
requires requires {
  &F::operator();
}
struct handler_traits<F> : signature<decltype(&F::operator())> {};

/// Whether a function may keep something between its calls.
template <class F>
constexpr bool has_captures = !std::is_empty_v<F> && !std::is_pointer_v<F>;

template <class T>
constexpr bool is_record = false;
template <class T>
constexpr bool is_record<record<T>> = true;
template <class T>
constexpr bool is_records = false;
template <class T>
constexpr bool is_records<records<T>> = true;

template <class Handler>
constexpr bool check_signature() {
  using shape = handler_traits<Handler>;
  static_assert(
      shape::is_typed,
      "a handler names the types of its parameters, as in [](understudy::record<Total>& total, "
      "Add::Reader add, Total::Builder reply) {...}: 'auto' does not say which records it "
      "is about");
  if constexpr (shape::is_typed) {
    static_assert(!shape::is_mutable,
                  "a handler is not 'mutable': what it keeps beside the records is lost with the "
                  "leader, and the other nodes never have it. Keep it in a record");
    return !shape::is_mutable;
  }
  return false;
}

template <class KeyOf, class Request>
constexpr bool check_key() {
  constexpr bool is_valid = std::is_invocable_v<KeyOf, typename Request::Reader>;
  static_assert(is_valid,
                "on<Request, Reply>(key, handler): the key comes first, a function that takes the "
                "Request::Reader and returns the name of the record that the request is about");
  return is_valid;
}

template <class Handler, class Request, class Reply>
constexpr bool check_record_handler() {
  if constexpr (handler_traits<Handler>::is_typed) {
    using first = typename handler_traits<Handler>::first;
    constexpr bool is_valid =
        is_record<first> &&
        std::is_invocable_v<Handler, first&, typename Request::Reader, typename Reply::Builder>;
    static_assert(is_valid,
                  "on<Request, Reply>(key, handler): the handler takes (understudy::record<T>&, "
                  "Request::Reader, Reply::Builder)");
    return is_valid;
  }
  return false;
}

template <class Handler, class Request, class Reply>
constexpr bool check_records_handler() {
  using first = typename handler_traits<Handler>::first;
  static_assert(!is_record<first>,
                "a handler of one record needs a function before it that says which one: "
                "on<Request, Reply>([](Request::Reader r) { return r.getName(); }, handler)");
  constexpr bool is_valid =
      is_records<first> &&
      std::is_invocable_v<Handler, first&, typename Request::Reader, typename Reply::Builder>;
  static_assert(
      is_valid || is_record<first>,
      "on<Request, Reply>(handler): the handler takes (understudy::records<T>&, Request::Reader, "
      "Reply::Builder), or without records (Request::Reader, Reply::Builder)");
  return is_valid;
}

}  // namespace understudy::detail
