#pragma once
/// One started coroutine, the *root*, with the coroutines that it awaits. Like the stack of a
/// thread, they end as a whole: each frame owns the frames that it awaits. With when_all(), the
/// stack branches, and several frames wait at the same time.
///
/// A stack owns itself from start() until its root ends. It ends earlier if the plain actor that
/// has started it ends, if it is cancelled, or if a call that it awaits will never complete.

#include "runtime/core/calls/call_transport.hpp"

#include <kj/function.h>

#include <atomic>
#include <coroutine>
#include <exception>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <vector>

namespace understudy {

template <class Value>
class coroutine;

namespace detail {

class coroutine_promise;

/// What one object of a plain actor shares with its coroutines.
struct actor_lifetime {
  std::stop_source end;  ///< Is stopped when the actor ends.
  /// The memory that the coroutines keep: the results of `co_await`, and the handlers' requests.
  std::atomic<std::size_t> coroutine_bytes{0};
  failure_reporter log_unchecked_failure;
  /// Fails the actor with an exception, in a later task. Call only in the actor's code.
  std::function<void(std::exception_ptr)> fail_later;
  /// The relays of destroyed frames, which an awaitable of the application may still resume.
  std::vector<std::shared_ptr<void>> orphaned_relays;
};

/// The plain actor whose code this thread is running, or null.
inline constinit thread_local actor_lifetime* running_actor = nullptr;

/// A coroutine of any type.
struct coroutine_frame {
  coroutine_promise* promise = nullptr;
  std::coroutine_handle<> handle;
};

class coroutine_stack : public std::enable_shared_from_this<coroutine_stack> {
 public:
  virtual ~coroutine_stack() = default;

  /// Runs `root` until it first waits. Like each later part, passes on an exception of `root`.
  void start(coroutine<void>&& root);
  /// Ends the stack as soon as all its frames wait for calls, jobs or pauses. A frame that waits
  /// for an awaitable of the application must stay, because that may still resume it. Until then
  /// the others run on too, since they may hold what that frame waits for.
  void cancel();

 protected:
  /// Runs the code from one `co_await` to the next, which throws what the root has thrown. An
  /// application's own awaitable resumes its frame directly, so the exception and the end of the
  /// root are parts too, which may be nested in another part.
  virtual void run_part(kj::FunctionParam<void()> part) { part(); }
  /// Is called once cancel() has taken effect.
  virtual void on_cancelled() {}
  /// Returns how much memory the stack spends on earlier replies. See release_result(). The default
  /// serves spawn(), where each of thousands of connections may run an endless loop.
  virtual std::size_t earlier_reply_bytes_max() const { return 256u << 10; }
  bool has_root_ended() const { return has_root_ended_; }

 private:
  friend class coroutine_join;
  friend class coroutine_promise;
  class resumption;

  /// Continues `waiting`, a frame of this stack, when `call` completes.
  /// @returns false if the call is complete already, and the frame must continue by itself.
  bool resume_on_completion(call_state& call, coroutine_frame waiting);
  /// Is called by the root, inside the `catch` of an exception that has left it.
  void on_root_exception();
  /// Is called by the root at its end. Destroys the root's frame.
  void on_root_end() noexcept;
  void charge(std::size_t bytes);
  void discharge(std::size_t bytes);
  /// Takes over a result for which charge() has counted `bytes`, once its `co_await` has returned
  /// again or its frame has ended. C++ cannot keep a loop from collecting the Readers of replies,
  /// so an opened reply stays until the stack ends, or until later ones exceed the limit.
  void release_result(std::shared_ptr<result_memory> result, std::size_t bytes);

  void resume(std::coroutine_handle<> frame);
  /// Continues `frame` for an awaitable of the application, on any thread.
  void resume_for_request(std::coroutine_handle<> frame);
  void resume_or_destroy(std::coroutine_handle<> frame);
  /// Returns true once the frames are being destroyed, or are about to be.
  bool is_ending() const { return !root_ || (actor_ != nullptr && actor_->end.stop_requested()); }
  /// Returns true if it has ended the stack.
  bool end_if_cancelled();
  void destroy_frames();

  std::coroutine_handle<> root_;
  bool has_root_ended_ = false;
  bool is_cancelled_ = false;
  /// The frames that run, or that wait for an awaitable of the application.
  std::atomic<std::size_t> busy_frames_{0};
  std::shared_ptr<coroutine_stack> self_;
  request_link request_;             ///< The request for which the root was started.
  actor_lifetime* actor_ = nullptr;  ///< Null outside a plain actor.
  std::optional<std::stop_callback<std::function<void()>>> on_actor_end_;
  std::recursive_mutex part_mutex_;  ///< Only outside a plain actor.
  /// Guards the next two members, because an application's awaitable may end a frame on any thread.
  std::mutex earlier_replies_mutex_;
  /// Each with its charged bytes, the oldest first.
  std::list<std::pair<std::shared_ptr<result_memory>, std::size_t>> earlier_replies_;
  std::size_t earlier_reply_bytes_ = 0;
};

}  // namespace detail

}  // namespace understudy
