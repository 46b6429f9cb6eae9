#pragma once
/// The simulated implementation of the `executor` interface, which runs a node's disk work items.
///
/// The work items of one lane run sequentially, and each work item takes a random amount of virtual
/// time. A work item's code executes at the work item's completion time. If the node crashes
/// earlier, only a random prefix of the work item's disk operations takes effect (see
/// disk_access::fail_after()).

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

  void run(understudy::lane target_lane, std::function<void()> item, caf::actor receiver,
           task callback) override;
  /// Runs the disk work item `item` immediately with probability 0.5 if the work queue
  /// `target_lane` is idle and the disk does not hang. Otherwise queues the work item, as run()
  /// does.
  void try_run_inline(understudy::lane target_lane, std::function<void()> item, caf::actor receiver,
                      task callback) override;
  /// Runs `item` after a random delay, and a second time with probability 0.25.
  void run_blocking(std::function<void()> item, caf::actor receiver, task callback) override;
  /// Runs `job` at the end of its duration (simulation::set_job_duration()), or as soon as its
  /// token is stopped.
  void run_job(application_job job, caf::actor receiver, task callback) override;
  unsigned threads() const override { return 4; }
  /// Runs the work items in rounds of threads(), and each round in a random order. A round takes as
  /// long as its longest work item has asked for with simulate_work().
  std::vector<duration> run_parallel(const parallel_work& items) override;

  // Executes and completes the oldest disk work item in the work queue `lane_index`. If the disk
  // hangs, suspends the queue until resume_parked() instead.
  void finish_item(std::size_t lane_index);
  /// Schedules the immediate completion of the work items that became due while the disk was
  /// hanging.
  void resume_parked();
  /// Simulates a crash: partially executes the oldest disk work item of each work queue, and
  /// discards all work items.
  void crash();
  /// Executes all queued work items immediately, without callbacks. Used for a graceful shutdown.
  void drain();

 private:
  struct item {
    std::function<void()> work;
    caf::actor receiver;
    task callback;
  };
  struct queue {
    std::deque<item> items;
    bool parked = false;
  };

  void start_item(std::size_t lane_index);

  std::shared_ptr<incarnation> incarnation_;
  random_stream& random_;
  disk_image& image_;
  std::array<queue, lane_count> lanes_;
};

}  // namespace understudy::sim
