#pragma once
/// The type in which Understudy stores a callback.

#include <functional>
#include <memory>
#include <type_traits>
#include <utility>

namespace understudy {

namespace detail {

/// Fails to compile if `f(args...)` is a coroutine. Nobody would await the result of a callback,
/// and the coroutine would outlive the closure and the arguments.
template <class F, class... Args>
constexpr void refuse_coroutine() {
  constexpr bool returns_coroutine = requires {
    typename std::invoke_result_t<F&, Args...>::promise_type;
  };
  static_assert(
      !returns_coroutine,
      "a callback cannot be a coroutine: co_await the call or after(delay) in a coroutine, "
      "or let the callback start one with spawn(function, arguments...)");
}

}  // namespace detail

template <class Signature>
class shared_function;

/// Like std::function, but the closure may be move-only, because all copies share it.
template <class Result, class... Args>
class shared_function<Result(Args...)> {
 public:
  shared_function() = default;
  shared_function(std::nullptr_t) {}  // NOLINT(google-explicit-constructor)
  template <class F, class = std::enable_if_t<!std::is_same_v<F, shared_function> &&
                                              std::is_invocable_r_v<Result, F&, Args...>>>
  shared_function(F f) {  // NOLINT(google-explicit-constructor)
    if constexpr (std::is_pointer_v<F> || requires { f.target_type(); })
      if (!f) return;
    adopt(std::make_shared<F>(std::move(f)));
  }
  /// Takes a function object that is already on the heap, and so saves its move.
  template <class F>
  explicit shared_function(std::shared_ptr<F> f) {
    adopt(std::move(f));
  }

  explicit operator bool() const { return closure_ != nullptr; }
  Result operator()(Args... args) const {
    return call_(closure_.get(), std::forward<Args>(args)...);
  }

 private:
  template <class F>
  void adopt(std::shared_ptr<F>&& f) {
    detail::refuse_coroutine<F, Args...>();
    closure_ = std::move(f);
    call_ = [](void* closure, Args... args) {
      return static_cast<Result>((*static_cast<F*>(closure))(std::forward<Args>(args)...));
    };
  }

  std::shared_ptr<void> closure_;
  Result (*call_)(void*, Args...) = nullptr;
};

}  // namespace understudy
