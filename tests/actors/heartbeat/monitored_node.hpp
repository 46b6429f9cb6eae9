#pragma once
/// A test node whose clock advances only when the test requests it, and whose network records all
/// sent frames. Actors run on the test's thread.

#include "runtime/caf/post.hpp"
#include "runtime/caf/systems.hpp"
#include "runtime/node/context.hpp"

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace understudy::test {

class movable_clock final : public clock {
 public:
  time_point now() const override { return now_; }
  std::int64_t wall_ms() const override {
    return 1'700'000'000'000 + now_.time_since_epoch() / std::chrono::milliseconds{1};
  }
  void after(duration delay, caf::actor receiver, task work) override {
    due_.emplace(now_ + delay, timer{std::move(receiver), std::move(work)});
  }
  /// Drops all timers to break a reference cycle: timers hold actors, actors hold the node, and the
  /// node holds this clock.
  void drop_timers() { due_.clear(); }
  bool due_before(time_point t) const { return !due_.empty() && due_.begin()->first <= t; }
  /// Advances the clock to the earliest timer and posts the timer's task.
  void fire_first() {
    auto at = due_.begin();
    now_ = std::max(now_, at->first);
    post(at->second.receiver, at->second.work);
    due_.erase(at);
  }
  void move_to(time_point t) { now_ = t; }

 private:
  struct timer {
    caf::actor receiver;
    task work;
  };
  time_point now_{std::chrono::hours{1}};
  std::multimap<time_point, timer> due_;
};

struct frame_recorder final : network {
  std::vector<std::pair<node_id, frame>> sent;
  errc send(node_id to, const frame& f) override {
    sent.emplace_back(to, f);
    return errc::none;
  }
};

struct recorded_events final : log_sink {
  std::vector<std::string> events;
  void write(severity level, std::string_view text, std::initializer_list<log_field>) override {
    if (level == severity::event) events.emplace_back(text);
  }
};

struct monitored_node {
  explicit monitored_node(const std::vector<std::string>& names) {
    auto context = std::make_shared<node_context>();
    context->cluster = "demo";
    context->name = names.front();
    context->id = node_id_of(names.front());
    context->incarnation = 1;
    cluster_view view;
    for (const auto& name : names) view.nodes.push_back({node_id_of(name), name});
    context->views->publish(std::move(view));
    context->ports.clock = time;
    context->ports.network = net;
    context->ports.log = log;
    node = context;
  }

  ~monitored_node() { time->drop_timers(); }
  monitored_node(const monitored_node&) = delete;
  monitored_node& operator=(const monitored_node&) = delete;

  void run() { system.run(); }
  /// Advances the clock by `d`, firing each timer at the timer's due time.
  void advance(duration d) {
    auto end = time->now() + d;
    while (time->due_before(end)) {
      time->fire_first();
      run();
    }
    time->move_to(end);
  }
  /// Advances the clock by `d` without firing timers, as if the process were paused. The timers
  /// fire late.
  void pause_for(duration d) { time->move_to(time->now() + d); }

  stepped_system system;
  std::shared_ptr<movable_clock> time = std::make_shared<movable_clock>();
  std::shared_ptr<frame_recorder> net = std::make_shared<frame_recorder>();
  std::shared_ptr<recorded_events> log = std::make_shared<recorded_events>();
  node_ptr node;
};

}  // namespace understudy::test
