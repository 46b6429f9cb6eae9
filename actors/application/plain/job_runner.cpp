#include "actors/application/plain/job_runner.hpp"

#include "runtime/core/timer.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/limits/share_ledger.hpp"

#include <caf/actor_system.hpp>
#include <kj/mutex.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

namespace understudy::detail {

namespace {

/// Runs on the job's thread, which also destroys the job's inputs.
void run_job_body(job_body& body) {
  const work_scope blamed{*body.recorder, body.origin};
  auto work = std::move(body.work);
  body.start();
  const auto on_return = kj::defer([&body] { body.end(); });
  try {
    work(body.stop);
  } catch (...) {
    body.thrown = std::current_exception();
  }
}

class job_runner final : public node_actor {
 public:
  job_runner(caf::actor_config& config, node_ptr context, duration drain_timeout)
      : node_actor(config, std::move(context)), drain_timeout_(drain_timeout) {
    register_as(job_runner_key());
    set_stop_handler([this] { await_running_jobs(); });
  }

  const char* name() const override { return "job runner"; }

  caf::behavior make_behavior() override {
    return serve({}, {[this](const submit_job& job) { submit(job); },
                      [this](const drop_stopped_jobs& stopped) { drop_stopped(stopped); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    for (auto& [actor, pool] : pools_) withdraw_stuck_report(actor, pool);
    pools_.clear();
    // The thread of an abandoned job may still use its actor's object.
    for (const auto& [number, job] : std::exchange(running_, {}))
      if (job.body->state == job_state::running) job.object->leak_object();
  }

 private:
  /// When a job has ended, and how long it has run.
  struct ended_job {
    time_point at;
    duration length{};
  };
  struct running_job {
    std::shared_ptr<job_body> body;
    std::shared_ptr<job_owner> object;
  };
  /// The permits of one plain actor, and the jobs that wait for them.
  struct job_pool {
    unsigned running = 0;
    /// By holder, then in the order of arrival.
    std::map<std::pair<std::uint32_t, std::uint64_t>, submit_job> waiting;
    std::uint64_t arrivals = 0;
    share_turns turns;          ///< A drop costs no turn.
    time_point stopping_since;  ///< Of the last object that has left jobs behind.
    std::map<std::uint64_t, ended_job> last_jobs;  ///< By the type of the job's request.
    time_point last_start;                         ///< When the youngest job has started.
    timer sweep_timer;
    bool is_reported_stuck = false;
  };

  static bool is_stopped(const submit_job& job) { return job.body->stop.stop_requested(); }

  void drop_stopped(const drop_stopped_jobs& stopped) {
    auto& pool = pools_[stopped.actor];
    pool.stopping_since = stopped.stopping_since;
    std::erase_if(pool.waiting, [](const auto& each) { return is_stopped(each.second); });
  }

  void submit(const submit_job& job) {
    auto& pool = pools_[job.actor];
    if (pool.running >= job.concurrency) {
      report_if_stuck(pool, job);
      pool.waiting.emplace(std::pair{job.holder, ++pool.arrivals}, job);
      return schedule_sweep(pool);
    }
    // A free permit is not spent on a caller that has left.
    if (job.request && job.request->is_open() && now() >= job.request->deadline()) return drop(job);
    start(pool, job);
  }

  /// Returns true if `job` can still end in time for its request, or if no request waits for it.
  static bool may_wait(job_pool& pool, const submit_job& job, time_point now) {
    const auto& request = job.request;
    if (!request || request->is_done()) return true;
    // Only a job that has ended during this wait tells how long such jobs take now.
    const auto& last = pool.last_jobs[request->type()];
    const auto length = last.at > job.submitted_at ? last.length : duration{};
    return request->is_open() && now + length < request->wait_limit(job.submitted_at);
  }

  /// Ends `job` without running it, and tells its owner.
  static void drop(const submit_job& job) {
    job.body->drop();
    post(caf::actor_cast<caf::actor>(job.owner), job.on_end);
  }

  /// Checks the waiting jobs once per heartbeat, and drops those that would end too late. Otherwise
  /// they would wait until a permit is free, and their callers would get a timeout instead of a
  /// rejection.
  void schedule_sweep(job_pool& pool) {
    if (pool.waiting.empty()) return;
    pool.sweep_timer.start_unless_running(*this, node().timing.heartbeat, [this, &pool] {
      std::erase_if(pool.waiting, [&, time = now()](const auto& each) {
        report_if_stuck(pool, each.second);
        if (!may_wait(pool, each.second, time)) drop(each.second);
        return each.second.body->state == job_state::dropped;
      });
      schedule_sweep(pool);
    });
  }

  /// Reports the actor of `pool`, whose permits are all taken, if they keep the request of `job`
  /// waiting, and none has become free for long.
  void report_if_stuck(job_pool& pool, const submit_job& job) {
    const auto timeout = node().timing.handler_timeout();
    const bool holds_up_request = job.request && job.request->is_open();
    if (pool.is_reported_stuck || !holds_up_request || now() - pool.last_start < timeout) return;
    pool.is_reported_stuck = true;
    node().notices->replace(
        "jobs of " + job.actor,
        {findings::actor_stuck({node().name}, job.actor, findings::stuck_part::jobs, timeout)});
  }

  void withdraw_stuck_report(const std::string& actor, job_pool& pool) {
    if (std::exchange(pool.is_reported_stuck, false))
      node().notices->replace("jobs of " + actor, {});
  }

  /// Fills the free permits. The users take turns, so that one user's jobs cannot starve the
  /// others.
  void start_waiting(job_pool& pool) {
    while (!pool.waiting.empty() && pool.running < pool.waiting.begin()->second.concurrency) {
      const auto job = std::move(pool.waiting.extract(pool.turns.next(pool.waiting)).mapped());
      if (may_wait(pool, job, now()))
        start(pool, job);
      else
        drop(job);
    }
  }

  void start(job_pool& pool, const submit_job& job) {
    // The owner may have ended, or lost its lease, while the job waited.
    if (is_stopped(job) || !job.may_start()) return drop(job);
    // Its work may also have been parked. The job's callback then fails the actor.
    if (job.body->origin.handler != nullptr && check_paused(node(), job.body->origin))
      return drop(job);
    ++pool.running;
    pool.last_start = now();
    pool.turns.pass_from(job.holder);
    running_.emplace(++start_count_, running_job{job.body, job.object.lock()});

    // The task runs in this actor once the job's thread has returned, and passes the permit on.
    node().ports.executor->run_job(
        {.work = [body = job.body] { run_job_body(*body); },
         .actor = job.actor,
         .stop = job.body->observes_stop ? job.body->stop : std::stop_token{}},
        handle(),
        task{[this, &pool, number = start_count_, owner = job.owner, on_end = job.on_end,
              actor = job.actor, type = job.request ? job.request->type() : 0, started_at = now()] {
          --pool.running;
          withdraw_stuck_report(actor, pool);
          running_.erase(number);
          pool.last_jobs[type] = {now(), now() - started_at};
          post(caf::actor_cast<caf::actor>(owner), on_end);
          if (is_stopping() && is_idle()) return quit();
          start_waiting(pool);
        }});
  }

  bool is_idle() const {
    return std::ranges::all_of(pools_, [](const auto& each) { return each.second.running == 0; });
  }

  /// Starts a graceful shutdown, which ends with the last running job, or at a time limit.
  void await_running_jobs() {
    if (is_idle()) return quit();
    // A job that has only just been told to stop needs a moment to notice.
    duration delay = node().timing.heartbeat_timeout;
    for (const auto& [actor, pool] : pools_)
      if (pool.running > 0) delay = std::max(delay, pool.stopping_since + drain_timeout_ - now());
    after(delay, [this] { abandon_running_jobs(); });
    report_progress();
  }

  /// Keeps the stall detector quiet during the shutdown. The heartbeat monitor usually shows it
  /// that the event loop runs, but has already stopped.
  void report_progress() {
    node().ports.busy_heartbeat->on_loop_iteration();
    after(node().timing.heartbeat, [this] { report_progress(); });
  }

  void abandon_running_jobs() {
    for (const auto& [actor, pool] : pools_)
      if (pool.running > 0)
        node().ports.log->write(severity::event,
                                node().name + " stops while jobs of " + actor +
                                    " are still running; let them check their stop token");
    quit();
  }

  duration drain_timeout_;
  std::map<std::string, job_pool> pools_;  ///< By the name of the plain actor.
  std::map<std::uint64_t, running_job> running_;
  std::uint64_t start_count_ = 0;
};

}  // namespace

void leak_until_exit(std::shared_ptr<void> object) {
  // The objects stay reachable, so that a leak checker does not report them.
  static auto& leaked = *new kj::MutexGuarded<std::vector<std::shared_ptr<void>>>;
  leaked.lockExclusive()->push_back(std::move(object));
}

void job_owner::leak_object() const {
  leak_until_exit(object_.lock());
}

actor_key job_runner_key() {
  return actor_key_of("job runner");
}

caf::actor spawn_job_runner(caf::actor_system& system, const node_ptr& node,
                            duration drain_timeout) {
  return system.spawn<job_runner>(node, drain_timeout);
}

}  // namespace understudy::detail
