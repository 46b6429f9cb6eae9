#pragma once
/// KJ's event loop for the I/O beside the actors: dials, joins, health checks, the HTTP requests of
/// commands, and the launcher.
///
/// A loop always runs on a thread that we have started, because a thread of the application may
/// have a loop of its own, and must keep its signal mask. A loop holds three file descriptors.
///
/// Pass callbacks to Promise::then() as rvalues. KJ 0.9 keeps only a reference to a named lambda.

#include "runtime/core/transport/kj_support.hpp"
#include "runtime/core/transport/socket.hpp"

#include <kj/async-io.h>

#include <chrono>
#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <thread>

namespace understudy {

/// The event loop of the thread that constructs the object. Not thread-safe.
class io_loop final : private kj::TaskSet::ErrorHandler {
 public:
  kj::Promise<void> at(std::chrono::steady_clock::time_point time);
  kj::Promise<void> after(std::chrono::nanoseconds delay) {
    return at(std::chrono::steady_clock::now() + delay);
  }
  /// Resolves to the value of `work`, or cancels `work` after `limit` and resolves to nullopt.
  template <class T>
  kj::Promise<std::optional<T>> within(std::chrono::nanoseconds limit, kj::Promise<T> work) {
    return work.then([](T value) { return std::optional<T>{std::move(value)}; })
        .exclusiveJoin(after(limit).then([] { return std::optional<T>{}; }));
  }

  /// Resolves as soon as `descriptor` is readable. The descriptor must outlive the promise, and can
  /// have only one such promise at a time.
  kj::Promise<void> when_readable(int descriptor);
  /// Like when_readable(), for writing.
  kj::Promise<void> when_writable(int descriptor);
  kj::Own<kj::AsyncIoStream> stream_of(owned_socket connected);

  /// Runs `task` until it ends or the loop is destroyed. If the task fails, wait() throws.
  void spawn(kj::Promise<void> task) { tasks_.add(kj::mv(task)); }
  /// Makes wait() throw a kj::Exception with the text `reason` once `event` has resolved.
  void interrupt_at(kj::Promise<void> event, const char* reason);
  /// Runs the loop until `work` resolves. Must not be called from a promise's callback.
  template <class T>
  T wait(kj::Promise<T> work) {
    auto failed = failed_.addBranch().then([]() -> T { KJ_UNREACHABLE; });
    return work.exclusiveJoin(kj::mv(failed)).wait(io_.waitScope);
  }

 private:
  void taskFailed(kj::Exception&& error) override { failure_.fulfiller->reject(kj::mv(error)); }

  kj::AsyncIoContext io_ = start_kj_event_loop();
  kj::PromiseFulfillerPair<void> failure_ = kj::newPromiseAndFulfiller<void>();
  kj::ForkedPromise<void> failed_ = failure_.promise.fork();
  kj::TaskSet tasks_{*this};
};

/// Calls `body` with a new loop on a new thread, and blocks until `body` returns its `result`.
/// A kj::Exception, which must not leave its thread, becomes the failure `unreachable`.
template <class Body>
auto run_with_io_loop(const Body& body) {
  using outcome = std::invoke_result_t<Body, io_loop&>;
  std::packaged_task<outcome()> run{[&]() -> outcome {
    try {
      io_loop io;
      return body(io);
    } catch (const kj::Exception& error) {
      return failure{errc::unreachable, error.getDescription().cStr()};
    }
  }};
  std::thread{std::ref(run)}.join();
  return run.get_future().get();
}

/// A thread whose loop runs the work items of other threads concurrently. It takes no signals.
class io_thread {
 public:
  using item = std::function<kj::Promise<void>(io_loop&)>;

  /// Throws std::system_error if the process is out of threads or file descriptors.
  io_thread();
  /// Cancels the running work items, and waits for the thread.
  ~io_thread() noexcept;

  /// Queues `work`, which must neither block nor fail. The function object lives as long as its
  /// promise, which may therefore refer to the captures. Thread-safe.
  void start(item work);

 private:
  void run(io_loop& io);

  std::mutex mutex_;  ///< Guards the next three members.
  std::vector<item> queue_;
  bool is_stopping_ = false;
  kj::Own<kj::PromiseFulfiller<void>> wakeup_;
  std::thread thread_;
};

using resolution = result<std::vector<resolved_address>>;

/// Like resolve_host(), but does not block. Nothing interrupts getaddrinfo(), which can wait for
/// minutes if the name server is silent, so each lookup has a thread that nobody waits for.
kj::Promise<resolution> look_up(const endpoint& address);
/// The reason to give for a lookup that was abandoned.
inline constexpr const char* silent_name_server_text = "no answer from the name server";

}  // namespace understudy
