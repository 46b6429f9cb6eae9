#pragma once
/// The coroutine type that awaits calls, jobs, pauses and other coroutines. It follows
/// `asio::awaitable` and `folly::coro::Task`: it is lazy and move-only, and is awaited once.

#include "runtime/core/calls/coroutine_stack.hpp"
#include "runtime/core/calls/owned_reader.hpp"

#include <array>
#include <atomic>
#include <coroutine>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <tuple>
#include <type_traits>
#include <utility>

namespace understudy {

namespace detail {

/// @internal What the promises of all `coroutine` types share.
class coroutine_promise {
 public:
  /// @internal Continues the awaiting coroutine, or ends the stack.
  struct final_awaiter : std::suspend_always {
    /// @internal Returns the coroutine that runs next.
    template <class Promise>
    std::coroutine_handle<> await_suspend(std::coroutine_handle<Promise> ended) const noexcept {
      return ended.promise().on_end();
    }
  };

  /// @internal A coroutine runs only once it is awaited or spawned.
  std::suspend_always initial_suspend() noexcept { return {}; }
  /// @internal See final_awaiter.
  final_awaiter final_suspend() noexcept { return {}; }
  /// @internal Keeps the exception for the awaiting coroutine. A root passes it to its stack.
  void unhandled_exception();

  /// @internal Returns the stack to which the running coroutine belongs.
  coroutine_stack& stack() const { return *stack_; }
  /// @internal Keeps `result` among the latest results of the source line `line`. A Reader or a
  ///   reference can thus outlive the temporary from which it was taken, as in
  ///   `auto name = (co_await read(user)).reply().getName();`.
  void keep_result(int line, std::shared_ptr<const void> result);

 private:
  template <class>
  friend class understudy::coroutine;

  /// Runs `own`, the frame of this promise. Returns false if it has ended without waiting.
  bool run_for(coroutine_promise& awaiting, std::coroutine_handle<> awaiting_frame,
               std::coroutine_handle<> own);
  std::coroutine_handle<> on_end() noexcept;

  coroutine_stack* stack_ = nullptr;
  std::coroutine_handle<> awaiting_frame_;  ///< Null for a root.
  /// Set by the return of run_for() and by on_end(), whichever is first. The second one continues
  /// the awaiting coroutine. A loop over coroutines that never wait thus needs no tail calls.
  std::atomic<bool> is_half_done_{false};
  std::exception_ptr thrown_;
  /// By source line, newest first. GCC tells no column, and no line has room for more than four
  /// uses of `co_await`.
  std::map<int, std::array<std::shared_ptr<const void>, 4>> kept_results_;
};

/// @internal The type in which a coroutine keeps its `Value`. A Reader needs an owner, because its
///   message may end with the coroutine's variables.
template <class Value>
struct kept_value : std::type_identity<Value> {};
/// @internal See the primary template.
template <struct_reader Value>
struct kept_value<Value> : std::type_identity<owned_reader<typename Value::Reads>> {};

/// @internal The part of a promise that receives the operand of `co_return`.
template <class Value>
class coroutine_return {
  static_assert(!std::is_reference_v<Value> && (struct_reader<Value> || !borrows_memory<Value>),
                "a view would outlive the coroutine's variables: return a std::string, a container "
                "or the Reader of a struct");
  using kept = typename kept_value<Value>::type;

 public:
  /// @internal Stores the result.
  void return_value(kept value) { value_.emplace(std::move(value)); }
  /// @internal Moves the result out.
  kept take_value() {
    if (!value_) throw std::logic_error{"a coroutine with a result has ended without co_return"};
    return std::move(*value_);
  }

 private:
  std::optional<kept> value_;
};
/// @internal See the primary template.
template <>
class coroutine_return<void> {
 public:
  /// @internal There is no result to store.
  void return_void() {}
  /// @internal There is no result to take.
  void take_value() {}
};

}  // namespace detail

/// The return type of a function that uses `co_await`, and that yields a `Value` by `co_return`.
///
/// Calling the function runs none of its code. The function runs as the handler of a plain actor,
/// as its start() or stop(), by caller::spawn(), or when another coroutine awaits it. `co_await`
/// returns the value, or throws the exception that has left the function. If `Value` is the Reader
/// of a struct, it returns an owned_reader. When a plain actor ends, its suspended coroutines are
/// destroyed before its object.
template <class Value = void>
class [[nodiscard(
    "a coroutine does not run by itself: co_await it, or start it with "
    "spawn(function, arguments...)")]] coroutine {
 public:
  /// @internal The promise type that C++ requires.
  struct promise_type : detail::coroutine_promise, detail::coroutine_return<Value> {
    promise_type() {}  // NOLINT: an aggregate would be initialized from the arguments.
    /// @internal Returns the owner of the frame.
    coroutine get_return_object() { return coroutine{frame_handle::from_promise(*this)}; }
  };

  /// Takes over the coroutine of `other`.
  coroutine(coroutine && other) noexcept : frame_(std::exchange(other.frame_, {})) {}
  /// Destroys the variables of the coroutine, unless they have ended.
  ~coroutine() {
    if (frame_) frame_.destroy();
  }

  /// @internal With the next two functions, lets another `coroutine` await this one.
  bool await_ready() const {
    if (!frame_ || frame_.promise().stack_ != nullptr)
      throw std::logic_error{"a coroutine can be awaited only once: call its function again"};
    return false;
  }
  /// @internal See await_ready().
  template <class Promise>
  bool await_suspend(std::coroutine_handle<Promise> awaiting, int line = __builtin_LINE()) {
    static_assert(std::is_base_of_v<detail::coroutine_promise, Promise>,
                  "only an understudy::coroutine can await one: start it with spawn()");
    awaiting_ = &awaiting.promise();
    line_ = line;
    return frame_.promise().run_for(*awaiting_, awaiting, frame_);
  }
  /// @internal See await_ready().
  auto await_resume() {
    auto& promise = frame_.promise();
    if (promise.thrown_) std::rethrow_exception(promise.thrown_);
    if constexpr (detail::struct_reader<Value>) {
      auto value = promise.take_value();
      awaiting_->keep_result(line_, value.owner());
      return value;
    } else {
      return promise.take_value();
    }
  }

 private:
  friend class detail::coroutine_stack;
  using frame_handle = std::coroutine_handle<promise_type>;

  explicit coroutine(frame_handle frame) : frame_(frame) {}
  std::coroutine_handle<> release_as_root_of(detail::coroutine_stack & stack) {
    frame_.promise().stack_ = &stack;
    return std::exchange(frame_, {});
  }

  frame_handle frame_;
  detail::coroutine_promise* awaiting_ = nullptr;
  int line_ = 0;  ///< Of the `co_await`.
};

namespace detail {

/// @internal True if `T` is a `coroutine`.
template <class T>
constexpr bool is_coroutine = false;
/// @internal See the primary template.
template <class Value>
constexpr bool is_coroutine<coroutine<Value>> = true;

/// @internal True if `Function` takes the `Arguments` as temporaries, and returns a `coroutine`.
template <class Function, class... Arguments>
constexpr bool creates_coroutine = requires {
  requires is_coroutine<std::invoke_result_t<Function&, Arguments...>>;
};

/// @internal Awaits `function(arguments...)`, and keeps both alive meanwhile.
template <class Function, class... Arguments>
coroutine<> run_spawned(std::unique_ptr<std::tuple<Function, Arguments...>> kept) {
  const auto create = [](Function& function, Arguments&... arguments) {
    return std::invoke(function, std::move(arguments)...);
  };
  auto spawned = std::apply(create, *kept);
  co_await std::move(spawned);
}

#if __GNUC__ == 12
/// @internal True if GCC 12 would destroy the members of a temporary `T` twice (bug 99576), or the
///   captures of the lambda from which it is made.
template <class T>
concept suffers_gcc_bug_99576 = requires {
  sizeof(T);
}
&&!std::is_trivially_destructible_v<T> && (std::is_aggregate_v<T> || requires { &T::operator(); });

/// @internal True if a parameter of the type `T` accepts such a temporary.
template <class T>
constexpr bool takes_unsafe_temporary = suffers_gcc_bug_99576<std::remove_cvref_t<T>>;
/// @internal A reference without `const` accepts no temporary. The closure of a lambda that is a
///   coroutine arrives as a `const` reference, so such a reference counts only for an aggregate.
template <class T>
constexpr bool takes_unsafe_temporary<T&> = requires {
  requires std::is_const_v<T> && suffers_gcc_bug_99576<T> && std::is_aggregate_v<T>;
};
#endif

}  // namespace detail

}  // namespace understudy

#if __GNUC__ == 12
/// @cond
template <class Value, class... Parameters>
struct std::coroutine_traits<understudy::coroutine<Value>, Parameters...> {
  static_assert(!(understudy::detail::takes_unsafe_temporary<Parameters> || ...),
                "GCC 12 would destroy a temporary struct or lambda for this coroutine's parameter "
                "twice: give the struct a constructor, or take the parameter as T&, without const");
  using promise_type = typename understudy::coroutine<Value>::promise_type;
};
/// @endcond
#endif
