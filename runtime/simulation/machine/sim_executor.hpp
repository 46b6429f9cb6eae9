#pragma once
/// The simulated implementation of the `executor` interface, which runs a node's disk jobs.
///
/// The jobs of one lane (job queue) run sequentially, and each job takes a random amount of virtual
/// time. A job's code executes at the job's completion time. If the node crashes earlier, only a
/// random prefix of the job's disk operations takes effect (see disk_access::fail_after()).

#include "runtime/ports/executor.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <array>
#include <deque>
#include <memory>
#include <utility>

namespace understudy::sim {

class incarnation;

class executor_port final : public understudy::executor {
 public:
  /// `random` and `image` belong to the node and must stay valid while the incarnation is alive.
  executor_port(std::shared_ptr<incarnation> process, random_stream& random, disk_image& image)
      : incarnation_(std::move(process)), random_(random), image_(image) {}

  void run(understudy::lane target_lane, std::function<void()> job, caf::actor receiver,
           task callback) override;
  /// Runs the disk job `job` immediately with probability 0.5 if the job queue `target_lane` is
  /// idle and the disk does not hang. Otherwise queues the job, as run() does.
  void try_run_inline(understudy::lane target_lane, std::function<void()> job, caf::actor receiver,
                      task callback) override;
  /// Runs `job` after a random delay, and a second time with probability 0.25.
  void run_blocking(std::function<void()> job, caf::actor receiver, task callback) override;
  /// Runs `job` at the end of its duration (simulation::set_job_duration()), or as soon as its
  /// token is stopped.
  void run_job(application_job job, caf::actor receiver, task callback) override;
  unsigned threads() const override { return 4; }
  /// Runs the jobs in rounds of threads(), and each round in a random order. A round takes as long
  /// as its longest job has asked for with simulate_work().
  std::vector<duration> run_parallel(const parallel_jobs& jobs) override;

  // Executes and completes the oldest disk job in the job queue `lane_index`. If the disk hangs,
  // suspends the queue until resume_parked() instead.
  void finish_job(std::size_t lane_index);
  /// Schedules the immediate completion of the jobs that became due while the disk was hanging.
  void resume_parked();
  /// Simulates a crash: partially executes the oldest disk job of each job queue, and discards all
  /// jobs.
  void crash();
  /// Executes all queued jobs immediately, without callbacks. Used for a graceful shutdown.
  void drain();

 private:
  struct job {
    std::function<void()> work;
    caf::actor receiver;
    task callback;
  };
  struct queue {
    std::deque<job> jobs;
    bool parked = false;
  };

  void start_job(std::size_t lane_index);

  std::shared_ptr<incarnation> incarnation_;
  random_stream& random_;
  disk_image& image_;
  std::array<queue, lane_count> lanes_;
};

}  // namespace understudy::sim
