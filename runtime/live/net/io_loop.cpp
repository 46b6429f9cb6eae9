#include "runtime/live/net/io_loop.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/transport/posix_error.hpp"
#include "runtime/core/transport/quiet_thread.hpp"

#include <kj/async-unix.h>

namespace understudy {

// Timer::afterDelay() would count from the loop's last poll. Both clocks are CLOCK_MONOTONIC.
kj::Promise<void> io_loop::at(std::chrono::steady_clock::time_point time) {
  const std::chrono::nanoseconds since_origin = time.time_since_epoch();
  return io_.provider->getTimer().atTime(kj::origin<kj::TimePoint>() +
                                         since_origin.count() * kj::NANOSECONDS);
}

// KJ's observers are edge-triggered, but a new observer also reports the present state.
kj::Promise<void> io_loop::when_readable(int descriptor) {
  using observer = kj::UnixEventPort::FdObserver;
  auto watch = kj::heap<observer>(io_.unixEventPort, descriptor, observer::OBSERVE_READ);
  return watch->whenBecomesReadable().attach(kj::mv(watch));
}

kj::Promise<void> io_loop::when_writable(int descriptor) {
  using observer = kj::UnixEventPort::FdObserver;
  auto watch = kj::heap<observer>(io_.unixEventPort, descriptor, observer::OBSERVE_WRITE);
  return watch->whenBecomesWritable().attach(kj::mv(watch));
}

kj::Own<kj::AsyncIoStream> io_loop::stream_of(owned_socket connected) {
  return io_.lowLevelProvider->wrapSocketFd(kj::AutoCloseFd{connected.release()});
}

void io_loop::interrupt_at(kj::Promise<void> event, const char* reason) {
  // The failure of a spawned task makes wait() throw.
  spawn(event.then([reason]() -> kj::Promise<void> {
    return kj::Exception{kj::Exception::Type::OVERLOADED, __FILE__, __LINE__, kj::str(reason)};
  }));
}

io_thread::io_thread() {
  // A KJ loop must be created on its own thread. Wait for it, so that a failure throws here.
  std::promise<bool> started;
  auto has_loop = started.get_future();
  thread_ = start_thread_without_signals([this, report = std::move(started)]() mutable {
    std::optional<io_loop> io;
    (void)kj::runCatchingExceptions([&] { io.emplace(); });
    report.set_value(io.has_value());
    if (io) run(*io);
  });
  if (has_loop.get()) return;
  thread_.join();
  throw std::system_error{EMFILE, std::generic_category(), "cannot create an event loop"};
}

io_thread::~io_thread() noexcept {
  std::unique_lock lock{mutex_};
  is_stopping_ = true;
  if (wakeup_.get() != nullptr) wakeup_->fulfill();
  lock.unlock();
  thread_.join();
}

void io_thread::start(item work) {
  const std::lock_guard lock{mutex_};
  queue_.push_back(std::move(work));
  if (wakeup_.get() != nullptr) wakeup_->fulfill();
}

void io_thread::run(io_loop& io) {
  for (;;) {
    // Take the queue and publish a new wake-up under one lock, so that no work item is missed.
    auto woken = kj::newPromiseAndCrossThreadFulfiller<void>();
    std::unique_lock lock{mutex_};
    if (is_stopping_) return;
    wakeup_ = kj::mv(woken.fulfiller);
    auto batch = std::exchange(queue_, {});
    lock.unlock();

    // The promise of a work item owns the item, because it may refer to the item's captures.
    for (auto& each : batch) {
      auto work = kj::heap(std::move(each));
      io.spawn((*work)(io).attach(kj::mv(work)));
    }
    io.wait(kj::mv(woken.promise));
  }
}

kj::Promise<resolution> look_up(const endpoint& address) try {
  // An IP address needs no name server, and so no thread.
  if (!has_host_name(address)) return resolve_host(address);

  // The thread owns the fulfiller, because it may outlive the caller's interest and its loop.
  auto lookup = kj::newPromiseAndCrossThreadFulfiller<resolution>();
  const auto found = std::make_shared<decltype(lookup.fulfiller)>(kj::mv(lookup.fulfiller));
  start_thread_without_signals([found, address] {
    (*found)->fulfill(resolve_host(address));
  }).detach();
  return kj::mv(lookup.promise);
} catch (const std::system_error& error) {
  return resolution{posix_failure("start", "a thread", error.code().value())};
}

}  // namespace understudy
