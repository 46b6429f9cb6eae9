#pragma once
/// The coroutine type that awaits calls, jobs, pauses and other coroutines. It follows
/// `asio::awaitable` and `folly::coro::Task`: it is lazy and move-only, and is awaited once.

#include "runtime/core/calls/coroutine_stack.hpp"
#include "runtime/core/calls/owned_reader.hpp"

#include <atomic>
#include <concepts>
#include <coroutine>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace understudy {

namespace detail {

/// @internal True if `T` is a `coroutine`.
template <class T>
constexpr bool is_coroutine = false;
/// @internal See the primary template.
template <class Value>
constexpr bool is_coroutine<coroutine<Value>> = true;

/// @internal Identifies one `co_await` expression in a function. Several of them may share a line,
///   and inside a macro even a column, but each has its own call of await_suspend(). That function
///   must therefore not be inlined, and passes its return address.
struct await_site {
  int line = 0;                ///< The source line.
  const void* code = nullptr;  ///< The return address.
  /// @internal Returns true for the same expression.
  friend bool operator==(const await_site&, const await_site&) = default;
};

/// @internal Starts coroutines for an awaiting one, which continues when the last has ended.
class coroutine_join {
 public:
  /// @internal Runs each of the `helpers` until it waits. Returns false if all have ended, so that
  ///   `awaiting` must not suspend. A loop over helpers that never wait thus needs no tail calls.
  bool run(coroutine_frame awaiting, std::span<const coroutine_frame> helpers);
  /// @internal Throws the first bug that has left a helper, or else the first expected failure.
  void rethrow() const {
    if (first_bug_.thrown) std::rethrow_exception(first_bug_.thrown);
    if (first_failure_.thrown) std::rethrow_exception(first_failure_.thrown);
  }
  /// @internal Returns the promise of the awaiting coroutine.
  coroutine_promise& awaiting() const { return *awaiting_.promise; }

 private:
  friend class coroutine_promise;

  struct first_exception {
    std::atomic<bool> is_taken{false};
    std::exception_ptr thrown;
  };

  /// Keeps the current exception, unless one of its kind has come before.
  void keep_exception();
  /// Returns true for the last arrival, which must continue the awaiting coroutine.
  bool arrive();

  coroutine_frame awaiting_;
  /// Counts the helpers that have not ended, and run() itself. An application's own awaitable may
  /// end a helper on any thread.
  std::atomic<std::size_t> remaining_{0};
  first_exception first_failure_;
  /// Is kept apart, or a rejection could hide that the actor is half changed.
  first_exception first_bug_;
};

/// @internal Owns and awaits one coroutine.
template <class Value>
class coroutine_awaiter;
/// @internal Wraps an awaiter of the application.
template <class Awaiter>
class foreign_awaiter;

/// @internal Returns the awaiter that `co_await awaitable` would use.
template <class Awaitable>
decltype(auto) awaiter_of(Awaitable&& awaitable) {
  if constexpr (requires { std::declval<Awaitable>().operator co_await(); })
    return std::forward<Awaitable>(awaitable).operator co_await();
  else if constexpr (requires { operator co_await(std::declval<Awaitable>()); })
    return operator co_await(std::forward<Awaitable>(awaitable));
  else
    return std::forward<Awaitable>(awaitable);
}
/// @internal The type of that awaiter, which may be a reference.
template <class Awaitable>
using awaiter_type = decltype(awaiter_of(std::declval<Awaitable>()));

/// @internal True for a handle of Understudy, which resumes a frame through its stack.
template <class Awaitable>
concept resumes_by_stack = !is_coroutine<std::remove_cvref_t<Awaitable>> && requires {
  typename std::remove_cvref_t<awaiter_type<Awaitable>>::resumed_by_stack;
};

/// @internal True for an awaitable of the application.
template <class Awaitable>
concept foreign_awaitable =
    !is_coroutine<std::remove_cvref_t<Awaitable>> && !resumes_by_stack<Awaitable>;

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

  ~coroutine_promise();

  /// @internal A coroutine runs only once it is awaited or spawned.
  std::suspend_always initial_suspend() noexcept { return {}; }
  /// @internal See final_awaiter.
  final_awaiter final_suspend() noexcept { return {}; }
  /// @internal Keeps the exception for the awaiting coroutine. A root passes it to its stack.
  void unhandled_exception();

  /// @internal Takes `helper` by value, which refuses a variable.
  template <class Value>
  coroutine_awaiter<Value> await_transform(coroutine<Value> helper) {
    return coroutine_awaiter<Value>{helper};
  }
  /// @internal Leaves a call, a job, a pause or a monitor as it is.
  template <resumes_by_stack Awaitable>
  Awaitable&& await_transform(Awaitable&& own) {
    return std::forward<Awaitable>(own);
  }
  /// @internal Makes an awaitable of the application resume this coroutine for its own request.
  template <foreign_awaitable Awaitable>
  auto await_transform(Awaitable&& foreign) {
    return foreign_awaiter<awaiter_type<Awaitable>>{*this, std::forward<Awaitable>(foreign)};
  }
  /// @internal Counts a wait of `own`, the frame of this promise, as an open operation of its
  ///   request. Returns the handle by which an awaiter of the application resumes the frame.
  std::coroutine_handle<> begin_foreign_wait(std::coroutine_handle<> own);
  /// @internal Ends that operation, if it is open.
  void end_foreign_wait();
  /// @internal Like end_foreign_wait(), and notes that no awaiter holds the relay any more.
  void on_foreign_resumption();

  /// @internal Continues `own`, the frame of this promise, when `call` completes, and keeps
  ///   `result` from then on. Returns false if the call is complete already.
  bool await_call(call_state& call, std::coroutine_handle<> own, await_site site,
                  std::shared_ptr<result_memory> result);
  /// @internal Passes what the expression `site` has returned before on to the stack.
  void release_results(await_site site);
  /// @internal Keeps `result` until release_results() for `site`, or the end of this coroutine.
  void keep_result(await_site site, std::shared_ptr<result_memory> result);

 private:
  friend class coroutine_join;
  friend class coroutine_stack;

  struct kept_result {
    await_site site;
    std::shared_ptr<result_memory> memory;
    std::size_t bytes = 0;
  };

  /// Stands in for the frame. Suppose that ann's request unlocks a mutex, which resumes the
  /// coroutine of bob's request. Without the relay, bob's code would run with ann as its caller.
  ///
  /// A coroutine_handle calls the two functions at the start of a frame, in the ABI that GCC and
  /// Clang share, and on which std::noop_coroutine() rests. Nobody could free a real
  /// coroutine after an exception has left resume().
  ///
  /// The relay outlives a frame that is destroyed while it waits, and then does nothing. When the
  /// actor ends, the guard in ann's frame unlocks the mutex, which still lists bob's coroutine.
  struct frame_relay {
    void (*resume)(frame_relay*) = nullptr;
    void (*destroy)(frame_relay*) = nullptr;
    coroutine_frame target;  ///< Empty unless an awaiter holds the relay.
  };

  /// Replaces the previous result of the awaited call's expression, once that call is complete.
  void keep_awaited_result();
  std::coroutine_handle<> on_end() noexcept;

  coroutine_stack* stack_ = nullptr;
  coroutine_join* join_ = nullptr;      ///< Null for a root.
  std::shared_ptr<frame_relay> relay_;  ///< Null until the first wait for such an awaiter.
  bool is_in_foreign_wait_ = false;
  kept_result awaited_;
  std::vector<kept_result> kept_results_;
};

template <class Awaiter>
class foreign_awaiter {
  static_assert(
      requires(Awaiter & awaiter) { awaiter.await_ready(); },
      "co_await needs an awaiter, or an operator co_await in its operand's class or namespace");

 public:
  /// @internal Refers to `awaitable`, which lives until the end of the `co_await` expression.
  template <class Awaitable>
  foreign_awaiter(coroutine_promise& awaiting, Awaitable&& awaitable)
      : awaiting_(awaiting), awaiter_(awaiter_of(std::forward<Awaitable>(awaitable))) {}
  foreign_awaiter(const foreign_awaiter&) = delete;
  /// @internal Ends the wait also if await_suspend() has thrown.
  ~foreign_awaiter() { awaiting_.end_foreign_wait(); }

  /// @internal Asks the awaiter.
  bool await_ready() { return static_cast<bool>(awaiter_.await_ready()); }
  /// @internal Gives the awaiter the relay in place of `frame`.
  auto await_suspend(std::coroutine_handle<> frame) {
    return awaiter_.await_suspend(awaiting_.begin_foreign_wait(frame));
  }
  /// @internal Returns the awaiter's result.
  decltype(auto) await_resume() {
    awaiting_.on_foreign_resumption();
    return awaiter_.await_resume();
  }

 private:
  coroutine_promise& awaiting_;
  Awaiter awaiter_;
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

/// @internal Opens a `coroutine` to those who run it.
struct coroutine_access {
  /// @internal Returns the frame of a coroutine that has not started.
  template <class Value>
  static coroutine_frame frame_of(coroutine<Value>& of) {
    if (!of.frame_)
      throw std::logic_error{"a coroutine can be awaited only once: call its function again"};
    return {&of.frame_.promise(), of.frame_};
  }
  /// @internal Takes the frame away from its owner.
  template <class Value>
  static coroutine_frame release(coroutine<Value>& of) {
    const auto frame = frame_of(of);
    of.frame_ = {};
    return frame;
  }
  /// @internal Moves the result out of a coroutine that has ended.
  template <class Value>
  static auto take_value(coroutine<Value>& of) {
    return of.frame_.promise().take_value();
  }
};

/// @internal Calls `f(owner)` for each owned_reader that `value` is or, as a result of when_all(),
///   contains.
template <class Value, class F>
void for_each_owner(const Value&, const F&) {}
/// @internal See the first overload.
template <class T, class F>
void for_each_owner(const owned_reader<T>& value, const F& f) {
  if (value.owner()) f(value.owner());
}
/// @internal See the first overload.
template <class T, class F>
void for_each_owner(const std::vector<owned_reader<T>>& values, const F& f) {
  for (const auto& each : values) for_each_owner(each, f);
}
/// @internal See the first overload.
template <class... Values, class F>
void for_each_owner(const std::tuple<Values...>& values, const F& f) {
  std::apply([&](const auto&... each) { (for_each_owner(each, f), ...); }, values);
}

template <class Value>
class coroutine_awaiter : public std::suspend_always {
 public:
  /// @internal Takes over `helper`.
  explicit coroutine_awaiter(coroutine<Value>& helper) : helper_(std::move(helper)) {}

  /// @internal Runs the helper. See await_site for `line`.
  template <class Promise>
  [[gnu::noinline]] bool await_suspend(std::coroutine_handle<Promise> awaiting,
                                       int line = __builtin_LINE()) {
    static_assert(std::is_base_of_v<coroutine_promise, Promise>,
                  "only an understudy::coroutine can await one: start it with spawn()");
    site_ = {line, __builtin_return_address(0)};
    const auto frame = coroutine_access::frame_of(helper_);
    return join_.run({&awaiting.promise(), awaiting}, {&frame, 1});
  }
  /// @internal Returns the helper's value, or throws its exception.
  auto await_resume() {
    join_.rethrow();
    if constexpr (!std::is_void_v<Value>) {
      auto value = coroutine_access::take_value(helper_);
      auto& awaiting = join_.awaiting();
      awaiting.release_results(site_);
      for_each_owner(value, [&](const auto& owner) { awaiting.keep_result(site_, owner); });
      return value;
    }
  }

 private:
  coroutine<Value> helper_;
  coroutine_join join_;
  await_site site_;
};

}  // namespace detail

/// The return type of a function that uses `co_await`, and that yields a `Value` by `co_return`.
///
/// Calling the function runs none of its code. The function runs as the handler of a plain actor,
/// as its start() or stop(), by caller::spawn(), or when another coroutine awaits it. `co_await`
/// returns the value, or throws the exception that has left the function. If `Value` is the Reader
/// of a struct, it returns an owned_reader. When a plain actor ends, its suspended coroutines are
/// destroyed before its object.
///
/// `co_await` and when_all() take only the call itself, and no variable, as for
/// `folly::coro::now_task`. The call's temporary arguments then live as long as the coroutine.
template <class Value = void>
class [[nodiscard(
    "a coroutine does not run by itself: co_await it, or start it with "
    "spawn(function, arguments...)")]] coroutine {
 public:
  /// @internal The promise type that C++ requires.
  struct promise_type : detail::coroutine_promise, detail::coroutine_return<Value> {
    promise_type() {}  // NOLINT: an aggregate would be initialized from the arguments.
    /// @internal Returns the frame. Some compilers would pass a `coroutine` on as a variable.
    std::coroutine_handle<promise_type> get_return_object() {
      return std::coroutine_handle<promise_type>::from_promise(*this);
    }
  };

  /// @internal Owns `frame`.
  coroutine(std::coroutine_handle<promise_type> frame) : frame_(frame) {}  // NOLINT
  /// Takes over the coroutine of `other`. Being explicit, this serves only containers.
  explicit coroutine(coroutine && other) noexcept : frame_(std::exchange(other.frame_, {})) {}
  /// @internal Explains why a variable cannot be passed on.
  template <class Stored>
  requires std::same_as<std::remove_cvref_t<Stored>, coroutine> coroutine(Stored &&) {  // NOLINT
    static_assert(!sizeof(Stored),
                  "a coroutine in a variable may outlive its arguments: await the call itself, as "
                  "in co_await check(name), or run several with co_await when_all(a(), b())");
  }
  /// Destroys the variables of the coroutine, unless they have ended.
  ~coroutine() {
    if (frame_) frame_.destroy();
  }

  /// @internal Explains why only another `coroutine` can await `helper`.
  friend detail::coroutine_awaiter<Value> operator co_await(coroutine helper) {
    return detail::coroutine_awaiter<Value>{helper};
  }

 private:
  friend struct detail::coroutine_access;

  std::coroutine_handle<promise_type> frame_;
};

namespace detail {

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
  co_await std::apply(create, *kept);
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
