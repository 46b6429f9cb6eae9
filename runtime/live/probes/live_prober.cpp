#include "runtime/live/probes/live_prober.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/caf/task.hpp"
#include "runtime/live/probes/probe_job.hpp"

#include <algorithm>
#include <list>
#include <mutex>
#include <poll.h>
#include <sys/eventfd.h>
#include <system_error>
#include <unistd.h>
#include <vector>

namespace understudy {

namespace {

using steady_time = std::chrono::steady_clock::time_point;

struct pending_probe {
  probe_request request;
  std::chrono::milliseconds timeout;
  steady_time deadline;
  caf::actor receiver;
  std::function<void(const probe_result&)> on_done;

  void complete(probe_result result) {
    if (receiver)
      post(receiver,
           task{[on_done = std::move(on_done), result = std::move(result)] { on_done(result); }});
    receiver = nullptr;
  }
};

struct active_probe {
  pending_probe pending;
  std::unique_ptr<probe_job> job;
  bool finished = false;
};

}  // namespace

struct live_prober::impl {
  std::mutex mutex;
  std::vector<pending_probe> waiting;
  bool stopping = false;
  owned_socket wakeup{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};

  std::list<active_probe> running;  ///< Used only by the prober thread.
  std::vector<pollfd> poll_set;

  void wake() const { (void)::eventfd_write(wakeup.get(), 1); }

  // Starts the queued probes. Returns false if the prober is stopping.
  bool start_pending() {
    eventfd_t wakeups = 0;
    (void)::eventfd_read(wakeup.get(), &wakeups);
    std::vector<pending_probe> batch;
    {
      std::lock_guard lock{mutex};
      if (stopping) return false;
      batch.swap(waiting);
    }
    for (auto& each : batch) {
      auto started = start_probe(each.request);
      if (started.job)
        running.push_back({std::move(each), std::move(started.job)});
      else
        each.complete(std::move(started.result));
    }
    return true;
  }

  int poll_timeout_ms() const {
    auto first = steady_time::max();
    for (const auto& each : running)
      if (each.pending.receiver) first = std::min(first, each.pending.deadline);
    if (first == steady_time::max()) return -1;
    const auto remaining =
        std::chrono::ceil<std::chrono::milliseconds>(first - std::chrono::steady_clock::now());
    return static_cast<int>(std::clamp<std::int64_t>(remaining.count(), 0, 3'600'000));
  }

  void wait() {
    poll_set.assign(1, {wakeup.get(), POLLIN, 0});
    for (const auto& each : running)
      poll_set.push_back({each.job->descriptor(), each.job->events(), 0});
    if (::poll(poll_set.data(), poll_set.size(), poll_timeout_ms()) < 0)
      for (auto& each : poll_set) each.revents = 0;
  }

  void handle_events() {
    const auto now = std::chrono::steady_clock::now();
    auto it = running.begin();
    for (std::size_t i = 1; i < poll_set.size(); ++i, ++it) {
      if (poll_set[i].revents != 0)
        if (auto result = it->job->on_ready()) {
          it->finished = true;
          it->pending.complete(std::move(*result));
        }
      if (it->finished || !it->pending.receiver || now < it->pending.deadline) continue;
      it->pending.complete(
          {false, "no response within " + std::to_string(it->pending.timeout.count()) + " ms"});
      it->finished = it->job->cancel();
    }
    running.remove_if([](const active_probe& each) { return each.finished; });
  }

  void run_loop() {
    while (start_pending()) {
      wait();
      handle_events();
    }
    running.clear();
  }
};

live_prober::live_prober() : impl_(std::make_shared<impl>()) {
  if (!impl_->wakeup) throw std::system_error{errno, std::generic_category(), "eventfd"};
  thread_ = std::thread{[state = impl_] { state->run_loop(); }};
}

live_prober::~live_prober() {
  {
    std::lock_guard lock{impl_->mutex};
    impl_->stopping = true;
  }
  impl_->wake();
  thread_.join();
}

void live_prober::run(const probe_request& request, std::chrono::milliseconds timeout,
                      caf::actor receiver, std::function<void(const probe_result&)> on_done) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  {
    std::lock_guard lock{impl_->mutex};
    impl_->waiting.push_back({request, timeout, deadline, std::move(receiver), std::move(on_done)});
  }
  impl_->wake();
}

}  // namespace understudy
