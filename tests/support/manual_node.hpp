#pragma once
/// A node context for testing single actors in the test's thread. The test advances the clock and
/// runs executor work items explicitly. Random numbers are fixed, and log lines are recorded. There
/// is no disk, and outgoing frames are stored in recording_network::sent.

#include "messages/frame.hpp"
#include "runtime/caf/systems.hpp"
#include "runtime/node/context.hpp"

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace understudy::test {

class manual_clock final : public clock {
 public:
  time_point now() const override { return now_; }
  std::int64_t wall_ms() const override { return now_.time_since_epoch().count() / 1'000'000; }
  void after(duration delay, caf::actor receiver, task work) override;

  /// Returns the earlier of `limit` and the next timer's deadline.
  time_point next_deadline(time_point limit) const;
  /// Advances the clock to `time` and fires all timers that are due.
  void advance_to(time_point time);
  /// Drops all timers. This breaks the reference cycle from a timer through its actor and the node
  /// to this clock.
  void drop_timers() { timers_.clear(); }

 private:
  time_point now_{std::chrono::hours{1}};
  std::multimap<time_point, std::pair<caf::actor, task>> timers_;
};

class fixed_random final : public random_source {
 public:
  std::uint64_t next() override { return value; }
  std::uint64_t secret() override { return next(); }
  std::uint64_t value = 0;
};

class recording_log final : public log_sink {
 public:
  struct line {
    severity level;
    std::string message;
    std::map<std::string, std::string> fields;
  };
  void write(severity level, std::string_view message,
             std::initializer_list<log_field> fields) override;
  /// Returns the log lines whose message or event name equals `message`.
  std::vector<line> matching(std::string_view message) const;
  std::vector<line> matching(severity level) const;

  std::vector<line> lines;
};

class recording_network final : public network {
 public:
  errc send(node_id to, const frame& f) override {
    sent.emplace_back(to, f);
    return send_result;
  }
  std::vector<std::pair<node_id, frame>> sent;
  errc send_result = errc::none;
};

/// An executor that queues work items until the test runs them. All lanes share one queue.
class queued_executor final : public executor {
 public:
  void run(lane, std::function<void()> item, caf::actor receiver, task callback) override {
    items_.push_back({std::move(item), std::move(receiver), std::move(callback)});
  }
  std::size_t pending_count() const { return items_.size(); }
  /// Runs the oldest work item and sends the work item's callback to the receiver.
  void run_one();
  void drop_items() { items_.clear(); }

 private:
  struct entry {
    std::function<void()> item;
    caf::actor receiver;
    task callback;
  };
  std::deque<entry> items_;
};

class manual_node {
 public:
  explicit manual_node(const std::string& name = "a");
  ~manual_node();

  caf::actor_system& system() { return system_.actors(); }
  const node_ptr& node() const { return node_; }
  recording_log& log() { return *log_; }
  recording_network& network() { return *network_; }
  queued_executor& executor() { return *executor_; }
  fixed_random& random() { return *random_; }
  time_point now() const { return clock_->now(); }

  /// Runs all actors until they are idle, without advancing time.
  void run() { system_.run(); }
  /// Advances time by `length`, running the actors after each timer.
  void advance(duration length);

 private:
  stepped_system system_;
  std::shared_ptr<manual_clock> clock_ = std::make_shared<manual_clock>();
  std::shared_ptr<fixed_random> random_ = std::make_shared<fixed_random>();
  std::shared_ptr<recording_log> log_ = std::make_shared<recording_log>();
  std::shared_ptr<recording_network> network_ = std::make_shared<recording_network>();
  std::shared_ptr<queued_executor> executor_ = std::make_shared<queued_executor>();
  node_ptr node_;
};

}  // namespace understudy::test
