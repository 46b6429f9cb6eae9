#pragma once
/// The timers of one plain actor. The node's clock cannot cancel a timer, so an idle timeout that
/// each request moves would leave one entry there for each request. This queue keeps the callbacks
/// itself, and asks the clock only for a wake-up that is earlier than all pending ones.

#include <understudy/actor.hpp>

#include <algorithm>
#include <map>
#include <set>

namespace understudy::detail {

class timer_queue {
 public:
  /// The due time, and a number that keeps the order of equal times.
  using timer_id = std::pair<time_point, std::uint64_t>;

  /// `host` must own this object, and must run tasks.
  explicit timer_queue(node_actor& host) : host_(host) {}

  timer_id add(duration delay, task work) {
    constexpr std::chrono::years delay_max{100};  // Prevents an overflow.
    const timer_id id{host_.now() + std::clamp<duration>(delay, {}, delay_max), ++last_number_};
    timers_.emplace(id, std::move(work));
    request_wake_up();
    return id;
  }
  /// The destructors of the callback's captures may cancel further timers.
  void cancel(const timer_id& id) { (void)timers_.extract(id); }
  void clear() { (void)std::exchange(timers_, {}); }

 private:
  /// Each wake-up runs at most one timer, so that the host checks its lease in between.
  void request_wake_up() {
    if (timers_.empty()) return;
    const auto due = timers_.begin()->first.first;
    if (!wake_ups_.empty() && *wake_ups_.begin() <= due) return;
    wake_ups_.insert(due);
    host_.after(due - host_.now(), [this, due] {
      wake_ups_.erase(due);
      if (!timers_.empty() && timers_.begin()->first.first <= due)
        timers_.extract(timers_.begin()).mapped()();
      request_wake_up();
    });
  }

  node_actor& host_;
  std::map<timer_id, task> timers_;
  std::set<time_point> wake_ups_;
  std::uint64_t last_number_ = 0;
};

}  // namespace understudy::detail
