// The simulator has no threads. Work that a real node gives to a thread runs here in one piece,
// inside a timer or an event, and only its timing is simulated. There are four kinds:
//
// - run() and try_run_inline() take disk work. It waits in a lane, which is a FIFO queue.
// - run_blocking() takes the attempt of an effect. It may run twice, so that tests find effects
//   that are not idempotent.
// - run_job() takes the job of a plain actor.
// - run_parallel() takes items that would run on several threads at once.
//
// While the last three kinds run, `incarnation::blocking_time` points to a counter. simulate_work()
// then adds to that counter, and does not block the event loop.
#include "runtime/simulation/machine/sim_executor.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/world.hpp"

#include <algorithm>
#include <utility>

namespace understudy::sim {

namespace {

using std::chrono::microseconds;

struct service_time {
  duration min;
  duration max;
};
// The range of work item durations for each lane. On the reference disk, a synced append takes 150
// to 200 us, and one append in fifty takes much longer.
constexpr service_time service_times[lane_count] = {
    {microseconds{120}, microseconds{280}},   // lane::log
    {microseconds{120}, microseconds{280}},   // lane::sync
    {microseconds{100}, microseconds{1500}},  // lane::bulk
    {microseconds{100}, microseconds{3000}},  // lane::idle
};
constexpr double slow_probability = 0.02;
constexpr int slow_factor = 12;

/// The probability that try_run_inline() queues a work item although it could run it at once.
constexpr double queue_anyway_probability = 0.5;
/// The probability that run_blocking() runs a work item twice.
constexpr double second_run_probability = 0.25;

/// Returns the number of disk operations that an interrupted work item completes before a crash.
/// Small numbers are favored, so that crashes also interrupt short work items.
std::uint64_t operations_before_crash(random_stream& random) {
  constexpr std::uint64_t bounds[] = {1, 2, 4, 16};
  return random.between(0, bounds[random.between(0, 3)]);
}

/// Returns the time that a thread of an effect or a job takes unless the test decides.
duration thread_delay(random_stream& random) {
  return random.between(duration{microseconds{500}}, duration{microseconds{20'000}});
}

/// A job of a plain actor that has started. The timers that end the job own this object.
struct running_job : std::enable_shared_from_this<running_job> {
  std::shared_ptr<incarnation> process;
  caf::actor_addr receiver;
  std::function<void()> work;  ///< Null once it has run.
  task callback;
  std::optional<std::stop_callback<std::function<void()>>> on_stop;

  void run_after(duration delay) {
    schedule(delay, task{[self = shared_from_this()] { self->run(); }});
  }
  void run() {
    if (!work) return;  // Both the job's duration and a stop request schedule this function.

    // The time that the job passes to simulate_work() delays only its callback.
    duration extra{};
    process->blocking_time = &extra;
    std::exchange(work, nullptr)();
    process->blocking_time = nullptr;
    schedule(extra, std::exchange(callback, {}));
  }
  void schedule(duration delay, task step) const {
    if (const auto to = caf::actor_cast<caf::actor>(receiver); to && process->alive)
      process->sim->schedule_timer(*process, delay, to, std::move(step));
  }
};

}  // namespace

void executor_port::run(understudy::lane target_lane, std::function<void()> work,
                        caf::actor receiver, task callback) {
  if (!incarnation_->alive) return;
  auto index = static_cast<std::size_t>(target_lane);
  auto& items = lanes_[index].items;
  items.push_back({std::move(work), std::move(receiver), std::move(callback)});

  // A lane runs one work item at a time. finish_item() starts the next one.
  if (items.size() == 1) start_item(index);
}

void executor_port::try_run_inline(understudy::lane target_lane, std::function<void()> work,
                                   caf::actor receiver, task callback) {
  if (!incarnation_->alive) return;
  const bool idle =
      lanes_[static_cast<std::size_t>(target_lane)].items.empty() && !image_.hanging();

  // Callers must work with both paths, so an idle lane takes either at random.
  if (!idle || random_.bernoulli(queue_anyway_probability)) {
    run(target_lane, std::move(work), std::move(receiver), std::move(callback));
    return;
  }
  work();
  post(receiver, std::move(callback));
}

void executor_port::run_blocking(std::function<void()> work, caf::actor receiver, task callback) {
  if (!incarnation_->alive) return;
  const auto delay = [this] { return thread_delay(random_); };
  const auto schedule = [&](duration after, task step) {
    incarnation_->sim->schedule_timer(*incarnation_, after, receiver, std::move(step));
  };

  // What the timers below share.
  struct progress {
    std::optional<duration> length;  ///< What the last run passed to simulate_work().
    bool has_ended = false;
  };
  const auto item = std::make_shared<progress>();

  // One run of the work item. The time that it passes to simulate_work() is collected in `length`.
  const task run{[process = incarnation_.get(), item, work = std::move(work)] {
    if (item->has_ended) return;
    process->blocking_time = &item->length.emplace();
    work();
    process->blocking_time = nullptr;
  }};

  // The last step runs the callback, after the time that the work item has asked for.
  task finish{[process = incarnation_.get(), item, run, receiver, callback = std::move(callback)] {
    // The timers of a busy process can overtake each other, so this step may come before any run.
    if (!item->length) run();
    item->has_ended = true;
    if (*item->length == duration{})
      callback();
    else
      process->sim->schedule_timer(*process, *item->length, receiver, callback);
  }};

  // Schedule one or two runs, and then the last step, each after a random delay.
  auto elapsed = delay();
  schedule(elapsed, run);
  if (random_.bernoulli(second_run_probability)) {
    elapsed += delay();
    schedule(elapsed, run);
  }
  schedule(elapsed + delay(), std::move(finish));
}

void executor_port::run_job(application_job submitted, caf::actor receiver, task callback) {
  if (!incarnation_->alive) return;
  const auto started = std::make_shared<running_job>();
  started->process = incarnation_;
  started->receiver = receiver.address();
  started->work = std::move(submitted.work);
  started->callback = std::move(callback);

  // The job runs at the end of its duration, or as soon as its token is stopped.
  const auto& duration_of = incarnation_->sim->hooks().job_duration;
  started->run_after(duration_of ? std::max(duration_of(incarnation_->name, submitted.actor), {})
                                 : thread_delay(random_));
  started->on_stop.emplace(submitted.stop, [self = started.get()] { self->run_after({}); });
}

std::vector<duration> executor_port::run_parallel(const parallel_work& items) {
  std::vector<duration> lengths(items.count);
  for (std::size_t first = 0; first < items.count; first += threads()) {
    // Shuffle the items of this round by inserting each at a random position.
    std::vector<std::size_t> round;
    for (auto item = first; item < std::min(first + threads(), items.count); ++item)
      round.insert(round.begin() + static_cast<int>(random_.between(0, round.size())), item);

    // Run the items, and collect the time that each passes to simulate_work().
    for (const auto item : round) {
      incarnation_->blocking_time = &lengths[item];
      items.run(item);
      incarnation_->blocking_time = nullptr;
    }

    // The items run side by side, so each adds only the time by which it outlasts the earlier ones.
    duration elapsed{};
    for (const auto item : round) {
      items.supervise(item, [&] { simulate_work(std::max(lengths[item] - elapsed, duration{})); });
      elapsed = std::max(elapsed, lengths[item]);
    }
  }
  return lengths;
}

// Schedules the end of the oldest work item of the lane, after a random service time.
void executor_port::start_item(std::size_t lane_index) {
  auto length = random_.between(service_times[lane_index].min, service_times[lane_index].max);
  if (random_.bernoulli(slow_probability)) length *= slow_factor;
  auto slowed = static_cast<double>(length.count()) * image_.slowdown();
  incarnation_->sim->schedule_disk_item(*incarnation_, lane_index,
                                        duration{static_cast<std::int64_t>(slowed)});
}

void executor_port::finish_item(std::size_t lane_index) {
  auto& lane = lanes_[lane_index];
  if (image_.hanging()) {
    lane.parked = true;
    return;
  }
  auto finished = std::move(lane.items.front());
  lane.items.pop_front();
  finished.work();
  post(finished.receiver, finished.callback);
  if (!lane.items.empty()) start_item(lane_index);
}

void executor_port::resume_parked() {
  for (std::size_t i = 0; i < lanes_.size(); ++i) {
    if (!lanes_[i].parked) continue;
    lanes_[i].parked = false;
    incarnation_->sim->schedule_disk_item(*incarnation_, i, duration{0});
  }
}

void executor_port::crash() {
  // The oldest work item of each lane was running. Only its first disk operations take effect.
  for (auto& lane : lanes_) {
    if (lane.items.empty()) continue;
    incarnation_->disk->fail_after(operations_before_crash(random_));
    lane.items.front().work();
  }
  for (auto& lane : lanes_) lane.items.clear();
}

void executor_port::drain() {
  for (auto& lane : lanes_) {
    for (auto& item : lane.items) item.work();
    lane.items.clear();
  }
}

}  // namespace understudy::sim
