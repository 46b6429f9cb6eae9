#pragma once
/// The actor that runs the jobs of a node's plain actors (actor::run_job()). Each job gets a thread
/// from the executor, as an attempt of an effect does.
///
/// The permits belong to the name of a plain actor, and not to one of its objects. Suppose that an
/// actor starts a job that ignores its stop token, and then crashes, again and again. If each new
/// object had permits of its own, the threads would pile up. Here the old jobs keep their permits
/// until they return, and the new object's jobs wait.
///
/// A job that an open request has started is *dropped* if nobody would get its result. Dropping
/// only the expired jobs is not enough: under overload, the oldest job would always start just
/// before its deadline, and end after it. A job therefore waits only while it can still end before
/// the request's wait_limit(), judged by the last job for that type of request that has ended
/// during the wait. An older estimate would never be corrected while other jobs keep the permits
/// busy. A job that finds a free permit starts unless its caller has left. Once the request is
/// done, its jobs wait without a limit, because the reply may have promised them.
///
/// A thread cannot be interrupted. If a request needs a permit while all of them have been busy for
/// timing::handler_timeout(), the runner therefore reports the actor, until one of its jobs
/// returns.
///
/// On a graceful shutdown, all plain actors have ended before the runner, so every job has been
/// told to stop. The runner waits for the running jobs as long as a relay waits for effects. That
/// time counts from the stop() of their actor, because a singleton may already have waited for the
/// same job, in order to reply to a request.
///
/// Receives: submit_job and drop_stopped_jobs. Sends: each job's `on_end` to its owner.

#include "actors/application/calls/actor_request.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/node/node_actor.hpp"

#include <kj/function.h>

#include <atomic>
#include <exception>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>

namespace understudy::detail {

enum class job_state {
  waiting,  ///< Also the last state of a job for which no thread could be started.
  running,  ///< The job's thread is inside `work`.
  returned,
  dropped
};

/// The data that the thread of a job sees. That thread may outlive the actor system, so this struct
/// refers to no actor.
struct job_body {
  kj::Function<void(std::stop_token)> work;
  running_work origin;  ///< What has started the job, and is blamed if the job crashes.
  std::shared_ptr<crash_recorder> recorder;
  std::stop_token stop;        ///< Is stopped when the owner ends.
  bool observes_stop = false;  ///< True if the user's function takes the token.
  std::atomic<job_state> state = job_state::waiting;
  std::exception_ptr thrown = {};

  void start() { move(job_state::waiting, job_state::running); }
  void end() { move(job_state::running, job_state::returned); }
  void drop() { move(job_state::waiting, job_state::dropped); }

 private:
  void move(job_state from, job_state to) { ensure(state.exchange(to) == from); }
};

/// Keeps the object of an ended actor alive while its jobs run. A job should not use the object.
/// But if two jobs do, the first one fails the actor, and the second one must get an exception too,
/// and not freed memory. The runner holds a reference for each running job, on the event loop.
class job_owner {
 public:
  job_owner() = default;
  job_owner(const job_owner&) = delete;
  ~job_owner() { destroy_object_(); }

  /// Runs `destroy_object`, which owns `object`, after the last running job.
  void adopt(std::weak_ptr<void> object, task destroy_object) {
    object_ = std::move(object);
    destroy_object_ = std::move(destroy_object);
  }
  /// Keeps the object until the process ends, for a job that nobody waits for any longer.
  void leak_object() const;

 private:
  std::weak_ptr<void> object_;
  task destroy_object_;
};

/// Keeps `object` from being destroyed. Thread-safe.
void leak_until_exit(std::shared_ptr<void> object);

struct submit_job {
  std::string actor;  ///< The name of the owner.
  unsigned concurrency = 1;
  std::shared_ptr<job_body> body;
  /// Returns false if the job must not start, because a singleton has lost its lease. Is called
  /// only while the owner is alive.
  std::function<bool()> may_start;
  caf::actor_addr owner;
  std::weak_ptr<job_owner> object;  ///< Expires only after the job has been told to stop.
  task on_end;  ///< Runs in the owner when the job has returned, or could not start.
  std::shared_ptr<actor_request> request;  ///< The request that has started the job, or null.
  time_point submitted_at;
  /// The share_id::number() by which waiting jobs take turns, also after their request has ended.
  std::uint32_t holder = 0;
};

/// Frees the waiting jobs of the plain actor `actor` that have been told to stop.
struct drop_stopped_jobs {
  std::string actor;
  time_point stopping_since;  ///< When the actor began to stop, or else when it ended.
};

actor_key job_runner_key();

/// Spawns the runner. A shutdown waits for a job for about `drain_timeout`.
caf::actor spawn_job_runner(caf::actor_system& system, const node_ptr& node,
                            duration drain_timeout);

}  // namespace understudy::detail
