// Tests the segmented log and its work items on real threads, for ThreadSanitizer. These tests
// avoid CAF's mailboxes, which cause false race reports because the CAF library is not
// instrumented. The test's thread acts as the log's owner.
#include "runtime/live/posix/live_disk.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"

#include <gtest/gtest.h>

#include <condition_variable>
#include <filesystem>
#include <mutex>
#include <thread>
#include <unistd.h>

namespace understudy::test {
namespace {

/// An executor with one thread per lane. Completion callbacks are queued until the test's thread
/// runs them.
class threaded_executor final : public executor {
 public:
  threaded_executor() {
    for (auto& each : lanes_) each.thread = std::jthread{[this, &each] { work(each); }};
  }
  ~threaded_executor() override {
    {
      std::lock_guard lock{mutex_};
      closed_ = true;
    }
    changed_.notify_all();
  }

  void run(lane where, std::function<void()> item, caf::actor, task then) override {
    {
      std::lock_guard lock{mutex_};
      lanes_[static_cast<std::size_t>(where)].items.emplace_back(std::move(item), std::move(then));
    }
    changed_.notify_all();
  }
  /// Runs the next completion callback on the calling thread. Returns false if no work item
  /// completes within 60 s.
  bool deliver_completion() {
    std::unique_lock lock{mutex_};
    auto came = [this] { return !completions_.empty(); };
    if (!changed_.wait_for(lock, std::chrono::seconds{60}, came)) return false;
    auto next = std::move(completions_.front());
    completions_.pop_front();
    lock.unlock();
    next();
    return true;
  }

 private:
  using queued = std::pair<std::function<void()>, task>;
  struct lane_state {
    std::deque<queued> items;
    std::jthread thread;
  };

  void work(lane_state& mine) {
    std::unique_lock lock{mutex_};
    for (;;) {
      changed_.wait(lock, [&] { return closed_ || !mine.items.empty(); });
      if (mine.items.empty()) return;
      auto next = std::move(mine.items.front());
      mine.items.pop_front();
      lock.unlock();
      next.first();
      next.first = nullptr;
      lock.lock();
      completions_.push_back(std::move(next.second));
      changed_.notify_all();
    }
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<task> completions_;
  bool closed_ = false;
  // Declared last, so that the threads are joined before the other members are destroyed.
  std::array<lane_state, lane_count> lanes_;
};

class ThreadedLog : public testing::Test {
 protected:
  ThreadedLog() {
    auto path = std::filesystem::temp_directory_path() / "understudy-threaded-log-XXXXXX";
    directory_ = path.string();
    if (::mkdtemp(directory_.data()) == nullptr) throw std::runtime_error{"no temporary directory"};
    auto opened = live_disk::open_directory(directory_);
    if (!opened) throw std::runtime_error{opened.error().text};
    disk_ = *opened;
  }
  ~ThreadedLog() override {
    log_.reset();
    items_.reset();
    disk_.reset();
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
  }

  void open() {
    auto opened = open_segmented_log(disk_, items_, time_, "log",
                                     {.segment_bytes = 4096, .cache_bytes = 500});
    if (!opened) throw std::runtime_error{opened.error().text};
    log_ = std::move(*opened);
    attach();
  }
  void attach() {
    log_->attach(owner_,
                 {[](log_index) {}, [](const failure& error) { ADD_FAILURE() << error.text; }});
  }
  void append(int count) {
    for (int i = 0; i < count; ++i) {
      auto index = log_->last_index().next();
      log_->append({index, {1}, bytes_of(to_string(index))}, {});
    }
  }
  void wait_for(log_index durable) {
    while (log_->durable_index() < durable)
      if (!items_->deliver_completion()) FAIL() << "no answer within 60 s";
  }

  std::string directory_;
  std::shared_ptr<live_disk> disk_;
  std::shared_ptr<threaded_executor> items_ = std::make_shared<threaded_executor>();
  std::shared_ptr<log_clock> time_ = std::make_shared<log_clock>();
  caf::actor owner_ = new_owner();
  std::unique_ptr<change_log> log_;
};

TEST_F(ThreadedLog, AppendsAndReadsWhileWorkItemsRun) {
  open();
  std::uint64_t read = 0;
  for (int i = 0; i < 100; ++i) {
    append(7);
    log_->read({1 + static_cast<std::uint64_t>(i) * 3}, 200, [&](auto entries) {
      ASSERT_TRUE(entries) << entries.error().text;
      read += entries->size();
    });
    items_->deliver_completion();
  }
  wait_for({700});
  EXPECT_GT(read, 0u);
}

TEST_F(ThreadedLog, ChangesOwnersWhileWorkItemsRun) {
  open();
  for (int i = 0; i < 100; ++i) {
    append(5);
    if (i % 3 == 0) log_->truncate_after({log_->last_index().value - 2});
    attach();
    items_->deliver_completion();
  }
  wait_for(log_->last_index());
  EXPECT_TRUE(log_->is_idle() || log_->durable_index() == log_->last_index());
}

TEST_F(ThreadedLog, ReopensWhileWorkItemsOfThePreviousInstanceRun) {
  std::uint64_t durable = 0;
  for (int i = 0; i < 50; ++i) {
    open();
    EXPECT_GE(log_->last_index().value, durable);
    append(20);
    for (int answers = 0; answers < i % 4; ++answers) items_->deliver_completion();
    durable = log_->durable_index().value;
    log_.reset();
  }
}

}  // namespace
}  // namespace understudy::test
