// write() appends a line to the queue of its stream, and wakes the writer thread. That thread
// repeats state::run(): it waits until a stream with lines has room, and writes the next part of
// the oldest line. A *drop notice* is the line that stands in for the lines that were dropped.

#include "runtime/live/output/line_output.hpp"

#include "runtime/core/transport/socket.hpp"

#include <limits.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <deque>
#include <mutex>
#include <poll.h>
#include <sys/eventfd.h>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

namespace understudy {

namespace {

/// The bytes that one stream may queue.
constexpr std::size_t queued_max = 1u << 20;
/// The same limit for lines whose loss is reported, such as audit lines.
constexpr std::size_t queued_with_reserve_max = 4 * queued_max;
constexpr std::chrono::milliseconds flush_timeout{1000};

struct queued_line {
  std::uint64_t sequence;
  std::string text;
  /// The number of log lines that this entry represents. A drop notice represents all dropped
  /// lines.
  std::uint64_t line_count = 1;
  std::function<void()> on_lost = {};
};

/// The lines that wait for one stream.
struct line_queue {
  int descriptor;
  std::deque<queued_line> lines = {};
  std::size_t size = 0;
  std::size_t written = 0;  ///< The bytes of the first line that are already written.
  std::uint64_t dropped = 0;
  /// True if the last write failed. Writing resumes when the next line is queued.
  bool write_failed = false;

  /// After a drop, the queue must drain to half its capacity before accepting lines again.
  /// Otherwise every second line would be a drop notice.
  bool has_room(std::size_t bytes) const {
    return size + bytes <= (dropped > 0 ? queued_max / 2 : queued_max);
  }
  void push(queued_line line) {
    size += line.text.size();
    lines.push_back(std::move(line));
  }
  void pop() {
    size -= lines.front().text.size();
    lines.pop_front();
    written = 0;
  }
};

}  // namespace

/// The state that line_output shares with the writer thread. The thread is detached and may outlive
/// the line_output: if another writer fills the pipe between poll() and write(), the thread blocks
/// until the reader consumes data.
struct line_output::state {
  drop_notice_function make_drop_notice;
  owned_socket wakeup{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::mutex mutex;
  std::condition_variable drained;
  std::array<line_queue, 2> queues{{{STDOUT_FILENO}, {STDERR_FILENO}}};
  owned_socket out_file;
  std::uint64_t last_sequence = 0;
  bool stopping = false;

  void run();
  bool empty() const { return queues[0].lines.empty() && queues[1].lines.empty(); }
  /// Queues pending drop notices and wakes callers of flush(). Returns false if the thread must
  /// exit.
  bool prepare_next_write();
  /// Returns the queue with the oldest line among the writable streams, or null if neither stream
  /// is writable.
  line_queue* oldest_writable(bool out, bool err);
  void write_first(line_queue& from);
  void push_drop_notice(line_queue& queue) {
    if (queue.dropped == 0) return;
    queue.push({++last_sequence, make_drop_notice(queue.dropped), queue.dropped});
    queue.dropped = 0;
  }
};

std::shared_ptr<line_output> line_output::shared(const drop_notice_function& make_drop_notice) {
  static std::mutex mutex;
  // Never destroyed, because other threads may still log while the process exits.
  static auto& current = *new std::weak_ptr<line_output>;

  // A call of exit() may skip the destructor, which would lose the last lines.
  const auto flush_at_exit = [] {
    std::unique_lock lock{mutex};
    const auto remaining = current.lock();
    lock.unlock();
    if (remaining) remaining->flush();
  };
  [[maybe_unused]] static const bool is_registered = std::atexit(flush_at_exit) == 0;

  const std::lock_guard lock{mutex};
  auto found = current.lock();
  if (!found) {
    found = std::make_shared<line_output>(make_drop_notice);
    current = found;
  }
  return found;
}

line_output::line_output(drop_notice_function make_drop_notice, int out_descriptor)
    : state_(std::make_shared<state>()) {
  state_->make_drop_notice = std::move(make_drop_notice);
  state_->out_file = owned_socket{out_descriptor};
  if (state_->out_file) state_->queues[0].descriptor = out_descriptor;
  std::thread{[self = state_] { self->run(); }}.detach();
}

line_output::~line_output() {
  flush();
  const std::lock_guard lock{state_->mutex};
  state_->stopping = true;
  (void)::eventfd_write(state_->wakeup.get(), 1);
}

void line_output::flush() {
  std::unique_lock lock{state_->mutex};
  state_->drained.wait_for(lock, flush_timeout, [this] { return state_->empty(); });
}

void line_output::write(stream to, std::string line, std::function<void()> on_lost) {
  std::unique_lock lock{state_->mutex};
  auto& queue = state_->queues.at(static_cast<std::size_t>(to));

  // Drop the line rather than wait for a slow reader. Report without the lock, because the report
  // may write a line itself.
  const bool fits =
      on_lost ? queue.size + line.size() <= queued_with_reserve_max : queue.has_room(line.size());
  if (!fits) {
    ++queue.dropped;
    lock.unlock();
    if (on_lost) on_lost();
    return;
  }

  // The notice about earlier drops goes where those lines are missing.
  state_->push_drop_notice(queue);
  queue.push({++state_->last_sequence, std::move(line), 1, std::move(on_lost)});
  queue.write_failed = false;
  (void)::eventfd_write(state_->wakeup.get(), 1);
}

bool line_output::state::prepare_next_write() {
  const std::lock_guard lock{mutex};
  // A stream that has caught up reports its drops even if no further line comes.
  for (auto& each : queues)
    if (each.lines.empty() && !each.write_failed) push_drop_notice(each);
  if (empty()) drained.notify_all();
  return !stopping;
}

void line_output::state::run() {
  // Block all signals, so that a write to a closed pipe fails instead of raising SIGPIPE.
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);

  while (prepare_next_write()) {
    // Wait for a new line, or for room in a stream that has lines. poll() skips a descriptor of -1.
    std::array<pollfd, 3> watched{{{wakeup.get(), POLLIN, 0}, {-1, POLLOUT, 0}, {-1, POLLOUT, 0}}};
    {
      const std::lock_guard lock{mutex};
      for (std::size_t i = 0; i < queues.size(); ++i)
        if (!queues[i].lines.empty()) watched[i + 1].fd = queues[i].descriptor;
    }
    if (::poll(watched.data(), watched.size(), -1) < 0) continue;
    eventfd_t count = 0;
    if (watched[0].revents != 0) (void)::eventfd_read(wakeup.get(), &count);

    if (auto* next = oldest_writable(watched[1].revents != 0, watched[2].revents != 0))
      write_first(*next);
  }
}

line_queue* line_output::state::oldest_writable(bool out, bool err) {
  auto& [out_queue, err_queue] = queues;
  if (!out && !err) return nullptr;
  if (!err) return &out_queue;
  if (!out) return &err_queue;

  // Both streams have room, so keep the order in which the lines were written.
  const std::lock_guard lock{mutex};
  const bool is_err_older = err_queue.lines.front().sequence < out_queue.lines.front().sequence;
  return is_err_older ? &err_queue : &out_queue;
}

/// Writes the next part of the first queued line.
void line_output::state::write_first(line_queue& from) {
  // The line stays valid without the mutex, because appending to a deque moves no elements.
  std::unique_lock lock{mutex};
  const std::string_view line = from.lines.front().text;
  lock.unlock();

  // A pipe that poll() reports as writable accepts PIPE_BUF bytes without blocking.
  const auto rest = line.substr(from.written, PIPE_BUF);
  const auto count = ::write(from.descriptor, rest.data(), rest.size());
  const auto error = count < 0 ? errno : 0;

  lock.lock();
  if (count > 0) from.written += static_cast<std::size_t>(count);
  if (from.written == line.size()) from.pop();
  if (error == 0 || error == EAGAIN || error == EINTR) return;

  // The reader has closed the pipe, or the disk is full, so all queued lines are lost.
  from.write_failed = true;
  std::vector<std::function<void()>> lost;
  for (; !from.lines.empty(); from.pop()) {
    from.dropped += from.lines.front().line_count;
    if (auto& on_lost = from.lines.front().on_lost) lost.push_back(std::move(on_lost));
  }
  lock.unlock();
  for (const auto& each : lost) each();
}

bool is_stderr_writable() {
  pollfd watched{STDERR_FILENO, POLLOUT, 0};
  return ::poll(&watched, 1, 0) == 1 && watched.revents == POLLOUT;
}

}  // namespace understudy
