#pragma once
/// Executor port in simulation: jobs of a lane one after another, each taking virtual time
/// drawn from the node's stream. A job runs at the moment at which it ends; a crash before
/// that runs a random part of it (see disk_access::die_after).

#include "runtime/ports/executor.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <array>
#include <deque>
#include <memory>
#include <utility>

namespace understudy::sim {

class incarnation;

class executor_port final : public understudy::executor {
 public:
  /// `chance` and `image` are the node's and outlive every use while the incarnation is alive.
  executor_port(std::shared_ptr<incarnation> process, random_stream& random, disk_image& image)
      : incarnation_(std::move(process)), random_(random), image_(image) {}

  void run(understudy::lane target_lane, std::function<void()> job, caf::actor receiver,
           task callback) override;
  /// At once half of the times that the lane is idle and the disk answers, else as run().
  void try_run_inline(understudy::lane target_lane, std::function<void()> job, caf::actor receiver,
                      task callback) override;

  // -- for the world
  /// The first job of the lane ends now.
  void finish_job(std::size_t lane_index);
  /// The disk answers again: jobs that had their time end now.
  void resume_parked();
  /// Crash: runs a part of the jobs that were being done; drops all.
  void crash();
  /// Ends all jobs at once: an orderly exit.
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
