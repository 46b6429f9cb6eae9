#pragma once
/// Compile-time checks of the signatures of a service's handlers. A wrong signature triggers a
/// static_assert that shows the correct signature.

#include <understudy/record.hpp>

#include <type_traits>
#include <utility>

namespace understudy::detail {

/// Extracts the first parameter type of a function pointer or call operator. `is_typed` is false if
/// the parameter types cannot be deduced, as for a generic lambda.
template <class F>
struct signature {
  static constexpr bool is_typed = false;
};
template <class Result, class First, bool Mutable>
struct typed_signature {
  static constexpr bool is_typed = true;
  static constexpr bool is_mutable = Mutable;
  using first = std::remove_cvref_t<First>;
  using result = Result;
};
template <class R, class First, class... Rest>
struct signature<R (*)(First, Rest...)> : typed_signature<R, First, false> {};
template <class R, class First, class... Rest>
struct signature<R (*)(First, Rest...) noexcept> : typed_signature<R, First, false> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...) const> : typed_signature<R, First, false> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...) const noexcept> : typed_signature<R, First, false> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...)> : typed_signature<R, First, true> {};
template <class C, class R, class First, class... Rest>
struct signature<R (C::*)(First, Rest...) noexcept> : typed_signature<R, First, true> {};

template <class F>
struct handler_traits : signature<F> {};
template <class F>
requires requires {
  &F::operator();
}
struct handler_traits<F> : signature<decltype(&F::operator())> {};

/// True if the callable `F` has data members and so may keep state between calls.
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

/// Checks the handler of a request, or a periodic task, which may return bool and be mutable.
template <class Handler, bool IsTask = false>
constexpr bool check_signature() {
  using shape = handler_traits<Handler>;
  static_assert(
      shape::is_typed,
      "a handler names the types of its parameters, as in [](understudy::record<Total>& total, "
      "Add::Reader add, Total::Builder reply) {...}: the record type cannot be deduced from "
      "'auto'");
  if constexpr (shape::is_typed) {
    constexpr bool keeps_state = shape::is_mutable && !IsTask;
    static_assert(!keeps_state,
                  "a handler is not 'mutable': captured state is not replicated and is lost on "
                  "failover. Store the state in a record");
    using result = typename shape::result;
    static_assert(std::is_void_v<result> || (IsTask && std::is_same_v<result, bool>),
                  "the result of this handler would be ignored: write into the Builder, or throw "
                  "understudy::rejected. A periodic task returns void or bool");
    return !keeps_state;
  }
  return false;
}

/// Calls `merge`, which must write its result into `out`.
template <class Merge, class Readers, class Builder>
void run_merge(const Merge& merge, Readers& inputs, Builder out) {
  static_assert(std::is_void_v<decltype(merge(inputs, std::move(out)))>,
                "the result of a merge function would be ignored: write into its Builder");
  merge(inputs, std::move(out));
}

template <class KeyOf, class Request>
constexpr bool check_key() {
  constexpr bool is_valid = std::is_invocable_v<KeyOf, typename Request::Reader>;
  static_assert(is_valid,
                "on<Request, Reply>(key, handler): the first argument must be a function that "
                "takes Request::Reader and returns the key of the record");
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
                "a handler of one record needs a function before it that returns the key: "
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
