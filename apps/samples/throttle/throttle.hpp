#pragma once
/// A rate limiter for a whole cluster, for an external API that allows ten calls per second. A
/// worker on any node acquires a permit before each call.
///
/// The limiter is a singleton, because a limiter on each node would multiply the rate. An entity
/// would write to the log for each permit, although no permit must survive a failover.

#include <understudy/app.hpp>

#include <chrono>
#include <deque>

#include "apps/samples/throttle/throttle.capnp.h"

class throttle : public understudy::actor {
 public:
  using requests = understudy::list<Acquire>;
  static constexpr std::chrono::milliseconds interval{100};
  /// A full queue empties in two seconds, so no request times out, and a planned move can wait.
  static constexpr std::size_t waiting_max = 20;

  // The previous instance may have granted a permit just now, so a new instance pauses first.
  void start() { pause(); }

  void on(Acquire::Reader, understudy::responder<Permit> response) {
    if (waiting_.size() == waiting_max) throw understudy::rejected{"too many callers are waiting"};
    waiting_.push_back({response, now()});
    if (!is_paused_) grant_next();
  }

 private:
  struct waiter {
    understudy::responder<Permit> response;
    understudy::time_point since;
  };

  void grant_next() {
    const auto waited = (now() - waiting_.front().since) / std::chrono::milliseconds{1};
    waiting_.front().response.reply([&](auto permit) { permit.setWaitedMs(waited); });
    waiting_.pop_front();
    pause();
  }

  void pause() {
    is_paused_ = true;
    after(interval, [this] {
      is_paused_ = false;
      if (!waiting_.empty()) grant_next();
    });
  }

  std::deque<waiter> waiting_;
  bool is_paused_ = false;
};

inline understudy::app throttle_app() {
  return {.name = "throttle", .actors = {understudy::on_one_node<throttle>("throttle")}};
}
