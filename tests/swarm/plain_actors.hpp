#pragma once
/// The swarm's plain actors, and the ledger in which they record what they really do.
///
/// `worker` runs on each node, and `chief` on one. Both have the same code, and do what each Chore
/// asks for. `deputy` is a worker whose chores are idempotent. `clerk` runs on each node, follows
/// the cluster, and never fails, so it must notice nothing of the failures of the others.

#include <understudy/app.hpp>

#include "runtime/simulation/faults/timeline.hpp"
#include "runtime/simulation/simulation.hpp"

#include <deque>
#include <map>
#include <set>

#include "tests/swarm/work.capnp.h"

namespace understudy::swarm {

/// The text of every exception of these actors.
inline constexpr const char* planned_exception = "failing on purpose";

inline constexpr duration slow_chore_time = std::chrono::milliseconds{5};

/// Returns true if a chore with `act` may change the entity tally_key_of(), and then fails.
constexpr bool fails_after_calls(Chore::Act act) {
  return act >= Chore::Act::UNAVAILABLE;
}
inline std::string tally_key_of(std::uint64_t chore) {
  return "chore" + std::to_string(chore);
}

/// One object of a plain actor.
struct actor_life {
  std::string actor;
  std::string node;
  std::uint64_t process = 0;  ///< The start count of the node.
  duration started_at{};
  unsigned priority = 0;  ///< The node's priority at the start, and again at stop().
  start_reason reason = start_reason::first;
  std::optional<duration> ended_at = {};
  bool is_stopped = false;  ///< True once stop() has run.
  /// True if the object has ended or was stopped with its process, or after a fault that the
  /// cluster answers by moving singletons.
  bool has_outside_cause = false;
  unsigned job_count = 0;                ///< The jobs that have no outcome yet.
  std::set<std::string> reachable = {};  ///< Only for a clerk: the last set of watch_nodes().
};

/// What became of one Chore.
struct chore_trace {
  std::vector<std::size_t> executors;  ///< Indexes into actor_ledger::lives.
  /// When the executor has replied, rejected the chore, or dropped its responder.
  std::optional<duration> answered_at;
  duration started_at{};
  int exception_count = 0;  ///< How often it has failed an actor, apart from its jobs.
  std::optional<duration> job_started_at;  ///< Only for a job that belongs to the request.
};

enum class relay_manner { delegate, then, await, throw_later, quit_later };

/// How a porter passes a Chore on; see porter.hpp.
struct chore_route {
  std::string host;  ///< The worker's node, or empty for the chief.
  relay_manner manner = relay_manner::delegate;
  duration timeout{};  ///< Of the porter's request().
};

/// A call that a clerk makes without waiting for its earlier calls (call_bursts.hpp).
struct burst_call {
  enum class kind { write, read, reject };
  struct handler_start {
    std::size_t life;
    std::uint64_t turn;  ///< Counts the starts on all nodes.
  };

  std::size_t id = 0;     ///< The index in actor_ledger::burst_calls.
  std::size_t burst = 0;  ///< The same for the calls of one handler.
  std::string receiver;   ///< "worker", "chief" or "tally".
  std::string host;       ///< Only for a worker.
  kind action = kind::write;
  unsigned bytes = 0;
  std::chrono::milliseconds timeout{};
  std::chrono::milliseconds reply_delay{};
  duration sent_at{};
  std::optional<call_result<Total>> result = {};
  std::vector<handler_start> starts = {};  ///< Only for a plain actor.
};

/// What the receivers have seen of one Export (export_trial.hpp).
struct export_trace {
  std::string stream = {};  ///< The sender and the receiver.
  std::uint64_t position = 0;
  std::set<std::string> ids = {};
  std::set<std::uint64_t> numbers = {};
  int attempts = 0;
  std::optional<std::uint64_t> first_turn = {};  ///< See actor_ledger::turn_count.
  std::uint64_t concluding_turn = UINT64_MAX;    ///< Of the first attempt that could end the send.
  bool has_deadline = false;
};

/// One monitor of a clerk (monitor_trial.hpp).
struct monitor_trace {
  std::string host;  ///< The worker's node, or empty for the chief.
  duration set_at{};
  std::optional<std::size_t> watcher = {};        ///< The life of the clerk, once it has set it.
  std::optional<std::size_t> registered_at = {};  ///< The life that has received the Register.
  std::vector<std::pair<duration, end_reason>> completions = {};
  bool is_cancelled = false;
};

struct actor_ledger {
  /// Null if the actors record nothing.
  simulation* world = nullptr;
  std::deque<actor_life> lives;
  std::map<std::uint64_t, chore_trace> chores;
  bool has_porters = false;
  bool has_connections = false;
  bool has_coroutine_steps = false;
  bool has_exports = false;
  std::map<std::uint64_t, export_trace> exports;
  std::deque<monitor_trace> monitors;
  struct command_counts {
    int deliveries = 0;
    int runs = 0;
  };
  std::map<std::string, command_counts> commands;  ///< By the line that a connection has received.
  std::map<std::uint64_t, chore_route> routes;
  std::deque<burst_call> burst_calls;
  /// By the clerk's life and the receiver: the ids of the calls, in the order of sending.
  std::map<std::pair<std::size_t, std::string>, std::vector<std::size_t>> call_streams;
  std::uint64_t turn_count = 0;
  /// By actor and node: the time until which start() throws.
  std::map<std::pair<std::string, std::string>, duration> broken_until;
  /// Runs after each start(), with the index of the new life.
  std::function<void(std::size_t)> on_start;
  std::string violation;  ///< The first promise that an actor has seen broken.
};

/// Records the life of an actor in the ledger.
class recorded_actor : public actor {
 public:
  recorded_actor(std::string name, actor_ledger* ledger);
  void start();
  void stop();

 protected:
  /// Wraps a callback, so that it reports a violation if it runs after this actor has ended.
  template <class F>
  auto while_alive(const char* what, F f) {
    return [ledger = ledger_, index = index_, what, f = std::move(f)](auto&&... args) {
      if (!index || !ledger->lives[*index].ended_at) return f(args...);
      ledger->violation =
          std::string{what} + " of an ended " + ledger->lives[*index].actor + " runs";
    };
  }
  /// Returns this object's entry of the ledger, or null if the ledger records nothing.
  actor_life* life() const { return index_ && ledger_->world ? &ledger_->lives[*index_] : nullptr; }

  std::string name_;
  actor_ledger* ledger_;
  std::optional<std::size_t> index_;

 private:
  coroutine<> await_end();
};

class chore_actor : public recorded_actor {
 public:
  using requests = list<Chore>;
  using messages = list<Job, Export, Register>;
  static constexpr bool in_order = true;
  using recorded_actor::recorded_actor;
  /// Takes several steps if the ledger has `has_coroutine_steps`, and so does stop().
  coroutine<> start();
  coroutine<> stop();
  /// Replies with the index of this object's life.
  coroutine<> on(Chore::Reader chore, responder<Total> caller);
  /// Handles a burst_call.
  void on(Job::Reader job, responder<Total> caller);
  coroutine<> on(Export::Reader sent);
  void on(Register::Reader monitored);

 private:
  /// Waits for a call, a pause and a job. Returns the id of `chore`, or ends as the chore asks.
  coroutine<std::uint64_t> take_steps(Chore::Reader chore);
  coroutine<> fail_after_calls(Chore::Reader chore, responder<Total> caller);
  call_result<Total> add_to_tally(std::uint64_t chore, Job::Ending ending);
  call_result<Total> idle(Chore::Reader chore);
  [[noreturn]] void fail_actor(std::uint64_t chore);
  void record_answer(std::uint64_t id);
  /// Starts a job on behalf of the open request `chore`, or one that must run in any case.
  job_result<std::monostate> start_job(std::optional<std::uint64_t> chore, duration length,
                                       bool throws);

  timer_handle idle_timeout_;  ///< Each chore replaces it.
  std::uint64_t chore_count_ = 0;
  bool has_started_ = false;
};

struct worker : chore_actor {
  using chore_actor::chore_actor;
};
struct deputy : chore_actor {
  using idempotent = list<Chore>;
  using chore_actor::chore_actor;
};
struct chief : chore_actor {
  using chore_actor::chore_actor;
};

class clerk : public recorded_actor {
 public:
  using messages = list<Idle, Haul, SetMonitor, CancelMonitor>;
  using recorded_actor::recorded_actor;
  void start();
  void on(Idle::Reader idle, responder<Total> caller);
  /// Sends the burst_calls with these ids.
  void on(Haul::Reader burst);
  void on(SetMonitor::Reader planned);
  void on(CancelMonitor::Reader planned);

 private:
  call_result<Total> send(const burst_call& planned);
  void record_change(const std::set<std::string>& reachable);

  std::map<std::uint64_t, monitor_handle> monitors_;
};

/// Returns true if the timeline's `message` reports the restart of an actor other than these.
bool is_framework_restart(const sim::timeline_entry& entry);

/// Adds the actors to `application` if `config` has the singleton `chief`.
void add_plain_actors(app& application, const cluster_config& config, actor_ledger& ledger);

}  // namespace understudy::swarm
