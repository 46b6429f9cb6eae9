#include "apps/lab/seed_sweep.hpp"

#include <algorithm>
#include <atomic>
#include <exception>
#include <mutex>
#include <thread>
#include <vector>

namespace lab {

namespace {

class sweeper {
 public:
  sweeper(const run_options& options, const sweep_options& sweep,
          const std::function<void(const sweep_result&)>& progress)
      : options_(options), sweep_(sweep), progress_(progress) {}

  sweep_result run() {
    std::vector<std::jthread> workers;
    const auto jobs =
        std::clamp<std::uint64_t>(sweep_.jobs, 1, std::max<std::uint64_t>(sweep_.seeds, 1));
    for (std::uint64_t i = 0; i < jobs; ++i) workers.emplace_back([this] { run_worker(); });
    workers.clear();
    return std::move(result_);
  }

 private:
  void run_worker() {
    for (auto i = next_seed_++; i < sweep_.seeds; i = next_seed_++) {
      auto options = options_;
      options.cluster.seed = sweep_.first_seed + i;
      run_result run;
      std::string error;
      try {
        run = run_register(options);
      } catch (const std::exception& e) {
        error = e.what();
      }
      record_result(options.cluster.seed, run, std::move(error));
    }
  }

  void record_result(std::uint64_t seed, const run_result& run, std::string error) {
    const std::lock_guard lock{mutex_};
    ++result_.seeds;
    result_.requests += run.requests;
    result_.length += run.length;
    result_.events += run.events;
    if (!error.empty()) result_.failures.emplace(seed, std::move(error));
    progress_(result_);
  }

  const run_options& options_;
  const sweep_options& sweep_;
  const std::function<void(const sweep_result&)>& progress_;
  std::atomic<std::uint64_t> next_seed_{0};
  std::mutex mutex_;
  sweep_result result_;
};

}  // namespace

sweep_result sweep_seeds(const run_options& options, const sweep_options& sweep,
                         const std::function<void(const sweep_result&)>& progress) {
  return sweeper{options, sweep, progress}.run();
}

}  // namespace lab
