#pragma once
/// Shared helpers for the change log tests: an executor and a clock that the test drives manually,
/// placeholder owner actors, and the interface of a storage backend that can crash.

#include "runtime/caf/systems.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <caf/all.hpp>

#include <array>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace understudy::test {

/// An executor that runs a work item only when the test requests it. The work item's completion
/// callback is delivered in a separate step, and is dropped if the receiving actor was killed.
class manual_executor final : public executor {
 public:
  void run(lane where, std::function<void()> item, caf::actor receiver, task then) override {
    lanes_[static_cast<std::size_t>(where)].push_back({std::move(item), std::move(receiver), then});
  }
  void run_after_poll(lane where, std::function<void()> item, actor_loop& loop) override {
    ++items_after_poll_;
    executor::run_after_poll(where, std::move(item), loop);
  }

  std::size_t items_after_poll() const { return items_after_poll_; }
  std::size_t waiting(lane where) const { return lanes_[static_cast<std::size_t>(where)].size(); }
  std::size_t pending_completions() const { return completions_.size(); }
  std::size_t items_done() const { return items_done_; }

  bool run_on_lane(lane where) {
    auto& items = lanes_[static_cast<std::size_t>(where)];
    if (items.empty()) return false;
    auto next = std::move(items.front());
    items.pop_front();
    next.item();
    next.item = nullptr;
    if (where == lane::log) ++items_done_;
    completions_.push_back(std::move(next));
    return true;
  }
  bool deliver_completion() {
    if (completions_.empty()) return false;
    auto next = std::move(completions_.front());
    completions_.pop_front();
    if (!next.receiver || !dead(next.receiver)) next.then();
    return true;
  }
  bool run_one(lane where) {
    auto ran = run_on_lane(where);
    while (deliver_completion()) {
    }
    return ran;
  }
  void run_all() {
    while (run_one(lane::log) || run_one(lane::sync) || run_one(lane::bulk)) {
    }
  }
  /// Discards all queued work items and completions, as a process crash would.
  void drop_all() {
    for (auto& items : lanes_) items.clear();
    completions_.clear();
  }
  void kill(const caf::actor& owner) { dead_.insert(owner.id()); }
  bool dead(const caf::actor& owner) const { return dead_.contains(owner.id()); }

 private:
  struct queued {
    std::function<void()> item;
    caf::actor receiver;
    task then;
  };
  std::array<std::deque<queued>, lane_count> lanes_;
  std::deque<queued> completions_;
  std::set<caf::actor_id> dead_;
  std::size_t items_done_ = 0;
  std::size_t items_after_poll_ = 0;
};

class log_clock final : public clock {
 public:
  time_point now() const override { return time_point{elapsed_}; }
  std::int64_t wall_ms() const override { return 1'700'000'000'000 + elapsed_.count() / 1'000'000; }
  void after(duration delay, caf::actor, task work) override {
    timers_.push_back({elapsed_ + delay, std::move(work)});
  }
  void advance(duration by) {
    elapsed_ += by;
    auto timers = std::move(timers_);
    timers_.clear();
    for (auto& timer : timers)
      if (timer.due <= elapsed_)
        timer.work();
      else
        timers_.push_back(timer);
  }

 private:
  struct timer {
    duration due;
    task work;
  };
  duration elapsed_{0};
  std::vector<timer> timers_;
};

/// Returns a new placeholder actor, which serves only as the identity of a log's owner and receives
/// no messages. All tests of the process share one actor system, which has no threads and is never
/// destroyed.
inline caf::actor new_owner() {
  struct named_actor : caf::event_based_actor {
    using event_based_actor::event_based_actor;
    caf::behavior make_behavior() override {
      return {[](int) {}};
    }
  };
  static auto* system = new stepped_system;
  static auto* all = new std::vector<caf::actor>;
  all->push_back(system->actors().spawn<named_actor>());
  return all->back();
}

/// The storage on which a test opens a change log.
class log_backend {
 public:
  virtual ~log_backend() = default;
  virtual result<std::unique_ptr<change_log>> open(std::shared_ptr<executor> items,
                                                   std::shared_ptr<clock> time,
                                                   log_options options) = 0;
  /// Discards unsynced writes, if the backend can simulate a power loss.
  virtual void crash() {}
};

struct log_backend_factory {
  std::string name;
  std::function<std::unique_ptr<log_backend>()> make;
};
inline void PrintTo(const log_backend_factory& kind, std::ostream* out) {
  *out << kind.name;
}

inline entry_bytes bytes_of(std::string text) {
  return std::make_shared<const std::string>(std::move(text));
}

}  // namespace understudy::test
