#pragma once
/// Runs several coroutines side by side, like `folly::coro::collectAll` and `Task.WhenAll` of .NET.

#include "runtime/core/calls/coroutine.hpp"

#include <array>
#include <ranges>
#include <tuple>
#include <variant>
#include <vector>

namespace understudy {

namespace detail {

/// @internal The element that when_all() returns for a `coroutine<Value>`.
template <class Value>
using joined_value =
    std::conditional_t<std::is_void_v<Value>, std::monostate, typename kept_value<Value>::type>;

/// @internal Moves the value out of `helper`, which has ended.
template <class Value>
joined_value<Value> take_joined_value(coroutine<Value>& helper) {
  if constexpr (std::is_void_v<Value>)
    return {};
  else
    return coroutine_access::take_value(helper);
}

/// @internal Awaits several coroutines, whose owners must outlive it.
class helpers_awaiter : public std::suspend_always {
 public:
  /// @internal See resumes_by_stack.
  using resumed_by_stack = void;

  /// @internal `join` and `frames` must outlive this object too, which GCC 12 copies.
  helpers_awaiter(coroutine_join& join, std::span<const coroutine_frame> frames)
      : frames_(frames), join_(join) {}

  /// @internal Starts the coroutines. Returns false if all have ended without waiting.
  template <class Promise>
  bool await_suspend(std::coroutine_handle<Promise> awaiting) {
    return join_.run({&awaiting.promise(), awaiting}, frames_);
  }
  /// @internal Throws the first exception.
  void await_resume() const { join_.rethrow(); }

 private:
  std::span<const coroutine_frame> frames_;
  coroutine_join& join_;
};

/// @internal Implements when_all() for a range.
template <class Value>
auto await_each(std::vector<coroutine<Value>> helpers) -> coroutine<
    std::conditional_t<std::is_void_v<Value>, void, std::vector<joined_value<Value>>>> {
  std::vector<coroutine_frame> frames;
  for (auto& each : helpers) frames.push_back(coroutine_access::frame_of(each));
  coroutine_join join;
  co_await helpers_awaiter{join, frames};

  if constexpr (!std::is_void_v<Value>) {
    std::vector<joined_value<Value>> values;
    for (auto& each : helpers) values.push_back(take_joined_value(each));
    co_return values;
  }
}

}  // namespace detail

/// Runs the `helpers` side by side, as in
/// `auto [user, cart] = co_await when_all(load_user(id), load_cart(id));`.
///
/// The helpers start in order, and take turns at their suspensions. If one throws, the others still
/// run to their end, and then the exception that was thrown first is rethrown. A rejection or a
/// failed call gives way to any other exception, so that it cannot hide a bug.
/// @param helpers calls of coroutines, and no variables. See `coroutine`.
/// @returns their values in order, with a std::monostate for each `coroutine<>`.
template <class... Values>
coroutine<std::tuple<detail::joined_value<Values>...>> when_all(coroutine<Values>... helpers) {
  const std::array<detail::coroutine_frame, sizeof...(Values)> frames{
      detail::coroutine_access::frame_of(helpers)...};
  detail::coroutine_join join;
  co_await detail::helpers_awaiter{join, frames};
  co_return std::tuple<detail::joined_value<Values>...>{detail::take_joined_value(helpers)...};
}

/// Like the previous function, for any number of helpers of one type, as in
/// `co_await when_all(std::move(helpers))`.
/// @param helpers a range of coroutines, such as a std::vector, from which they are moved. C++
///   cannot check the arguments of a stored coroutine, so let it take them by value.
/// @returns a std::vector of their values in order, or nothing for a range of `coroutine<>`.
template <std::ranges::input_range Range>
auto when_all(Range&& helpers) requires detail::is_coroutine<std::ranges::range_value_t<Range>> {
  std::vector<std::ranges::range_value_t<Range>> owned;
  for (auto&& each : helpers) owned.push_back(std::move(each));
  return detail::await_each(std::move(owned));
}

}  // namespace understudy
