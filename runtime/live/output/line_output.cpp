#include "runtime/live/output/line_output.hpp"

#include "runtime/live/socket.hpp"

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

namespace us {

namespace {

constexpr std::size_t queued_max = 1u << 20;
constexpr std::chrono::milliseconds last_lines_max{1000};

struct queued_line {
  std::uint64_t number;
  std::string text;
  std::uint64_t stands_for = 1;  ///< lines: more for one that tells of dropped ones
};

struct line_queue {
  int descriptor;
  std::deque<queued_line> lines = {};
  std::size_t size = 0;
  std::size_t written = 0;  ///< of the first line
  std::uint64_t dropped = 0;
  bool write_failed = false;  ///< the last write failed: it is tried again with the next line

  // After a drop there must be much room, else every other line would tell one.
  bool takes(std::size_t more) const {
    return size + more <= (dropped > 0 ? queued_max / 2 : queued_max);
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

// Shared with the thread, which is left behind if somebody else fills the pipe just before it
// writes: then only the reader could end its wait.
struct line_output::state {
  telling tell;
  owned_socket bell{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::mutex mutex;
  std::condition_variable drained;
  std::array<line_queue, 2> queues{{{STDOUT_FILENO}, {STDERR_FILENO}}};
  std::uint64_t last = 0;
  bool ending = false;

  void run();
  bool empty() const { return queues[0].lines.empty() && queues[1].lines.empty(); }
  /// Between two lines. False: it is over.
  bool goes_on();
  /// Of those that can be written; null: none can.
  line_queue* oldest(bool out, bool err);
  void write_first(line_queue& from);
  void tell_dropped(line_queue& in) {
    if (in.dropped > 0) in.push({++last, tell(in.dropped), std::exchange(in.dropped, 0)});
  }
};

std::shared_ptr<line_output> line_output::shared(const telling& tell) {
  static struct holder {
    std::mutex mutex;
    std::weak_ptr<line_output> current;
    ~holder() {
      if (const auto left = current.lock()) left->flush();
    }
  } one;
  const std::lock_guard lock{one.mutex};
  auto found = one.current.lock();
  if (!found) one.current = found = std::make_shared<line_output>(tell);
  return found;
}

line_output::line_output(telling tell) : state_(std::make_shared<state>()) {
  state_->tell = std::move(tell);
  std::thread{[own = state_] { own->run(); }}.detach();
}

line_output::~line_output() {
  flush();
  const std::lock_guard lock{state_->mutex};
  state_->ending = true;
  (void)::eventfd_write(state_->bell.get(), 1);
}

void line_output::flush() {
  std::unique_lock lock{state_->mutex};
  state_->drained.wait_for(lock, last_lines_max, [this] { return state_->empty(); });
}

void line_output::write(stream to, std::string line) {
  const std::lock_guard lock{state_->mutex};
  auto& queue = state_->queues.at(static_cast<std::size_t>(to));
  if (!queue.takes(line.size())) {
    ++queue.dropped;
    return;
  }
  state_->tell_dropped(queue);
  queue.push({++state_->last, std::move(line)});
  queue.write_failed = false;
  (void)::eventfd_write(state_->bell.get(), 1);
}

bool line_output::state::goes_on() {
  const std::lock_guard lock{mutex};
  for (auto& each : queues)
    if (each.lines.empty() && !each.write_failed) tell_dropped(each);
  if (empty()) drained.notify_all();
  return !ending;
}

void line_output::state::run() {
  // Where nobody reads any more, write() shall fail instead of ending the process.
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  while (goes_on()) {
    std::array<pollfd, 3> watched{{{bell.get(), POLLIN, 0}, {-1, POLLOUT, 0}, {-1, POLLOUT, 0}}};
    {
      const std::lock_guard lock{mutex};
      for (std::size_t i = 0; i < queues.size(); ++i)
        if (!queues[i].lines.empty()) watched[i + 1].fd = queues[i].descriptor;
    }
    if (::poll(watched.data(), watched.size(), -1) < 0) continue;
    eventfd_t rung = 0;
    if (watched[0].revents != 0) (void)::eventfd_read(bell.get(), &rung);
    if (auto* next = oldest(watched[1].revents != 0, watched[2].revents != 0)) write_first(*next);
  }
}

line_queue* line_output::state::oldest(bool out, bool err) {
  if (!out && !err) return nullptr;
  const std::lock_guard lock{mutex};
  if (out && err) err = queues[1].lines.front().number < queues[0].lines.front().number;
  return &queues[err ? 1 : 0];
}

// The first line stays where it is while others are added. A pipe that poll() calls writable takes
// PIPE_BUF bytes at once.
void line_output::state::write_first(line_queue& from) {
  std::unique_lock lock{mutex};
  const std::string_view line = from.lines.front().text;
  lock.unlock();
  const auto rest = line.substr(from.written, PIPE_BUF);
  const auto count = ::write(from.descriptor, rest.data(), rest.size());
  const auto error = count < 0 ? errno : 0;
  lock.lock();
  if (count > 0) from.written += static_cast<std::size_t>(count);
  if (from.written == line.size()) from.pop();
  if (error == 0 || error == EAGAIN || error == EINTR) return;
  from.write_failed = true;  // nobody reads, or the disk is full
  for (; !from.lines.empty(); from.pop()) from.dropped += from.lines.front().stands_for;
}

bool stderr_is_read() {
  pollfd watched{STDERR_FILENO, POLLOUT, 0};
  return ::poll(&watched, 1, 0) == 1 && watched.revents == POLLOUT;
}

}  // namespace us
