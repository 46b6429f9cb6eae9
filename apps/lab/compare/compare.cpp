#include <understudy/lab.hpp>

#include "apps/lab/compare/combinations.hpp"
#include "apps/lab/compare/real/baselines/baselines.hpp"
#include "apps/lab/compare/real/run.hpp"
#include "apps/lab/compare/simulated/run.hpp"
#include "runtime/simulation/simulation_failure.hpp"

#include <algorithm>
#include <atomic>
#include <exception>
#include <mutex>
#include <set>
#include <stdexcept>
#include <thread>

namespace understudy::compare {

namespace {

/// The combinations that are asked for and that there is a service for.
std::vector<combination> select_combinations(const experiment& spec) {
  std::vector<combination> found;
  for (const auto& each : spec.real_processes ? real_combinations() : combinations()) {
    if (!(each.is_stateful() ? spec.service : spec.stateless_service)) continue;
    if (spec.real_processes && !real_skip_reason(each).empty()) continue;
    const auto matches = [&](const std::string& filter) {
      return each.name().find(filter) != std::string::npos;
    };
    if (spec.name_filters.empty() || std::ranges::any_of(spec.name_filters, matches))
      found.push_back(each);
  }
  if (found.empty())
    throw std::invalid_argument{
        "nothing is left to compare: name a combination that this service and this machine can "
        "have, not only other systems"};
  return found;
}

/// A slip in one of several parts of names would silently leave rows out.
void validate_filters(const std::vector<std::string>& filters) {
  for (const auto& filter : filters) {
    std::string names;
    bool known = false;
    for (const auto& each : real_combinations()) {
      names += "\n  " + each.name();
      known |= each.name().find(filter) != std::string::npos;
    }
    if (!known)
      throw std::invalid_argument{"no combination has \"" + filter +
                                  "\" in its name; there are:" + names};
  }
}

/// Makes all runs, several at a time: each has a cluster of its own.
class runner {
 public:
  explicit runner(const experiment& spec) : spec_(spec), combinations_(select_combinations(spec)) {
    result_.fault_plans = spec.fault_plans;
    result_.latency_target = spec.latency_target;
    for (const auto& each : combinations_) {
      auto& row = result_.rows.emplace_back();
      row.name = each.name();
      row.replication_label = each.replication_label;
      row.failover_label = each.failover_label;
      row.is_stateful = each.is_stateful();
      row.by_plan.resize(spec.fault_plans.size());
      row.sample_runs.resize(spec.fault_plans.size());
    }
    run_count_ = combinations_.size() * (1 + spec.fault_plans.size() * spec.seeds);
  }

  comparison run() {
    const auto processors = std::max(1u, std::jthread::hardware_concurrency());
    std::vector<std::jthread> workers;
    // Real nodes would take each other's time, and signals come to this thread.
    if (spec_.real_processes) run_worker();
    for (unsigned i = 0; i < (spec_.jobs == 0 ? processors : spec_.jobs); ++i)
      workers.emplace_back([this] { run_worker(); });
    workers.clear();
    if (first_error_) std::rethrow_exception(first_error_);
    for (const auto combo_index : failed_)
      std::erase_if(result_.rows, [&](const comparison_row& each) {
        return each.name == combinations_[combo_index].name();
      });
    if (result_.rows.empty()) throw std::runtime_error{result_.skipped.front()};
    for (auto& row : result_.rows)
      for (const auto& each : row.by_plan) row.total += each;
    return std::move(result_);
  }

 private:
  void run_worker() {
    for (auto i = next_run_++; i < run_count_; i = next_run_++) try {
        if (!failed_.contains(i % combinations_.size())) execute_run(i);
      } catch (const system_unavailable& e) {
        skip_combination(i % combinations_.size(), e.what());
      } catch (...) {
        abort_all();
      }
  }

  /// The first exception, once all workers have seen it.
  void abort_all() {
    const std::lock_guard lock{mutex_};
    if (!first_error_) first_error_ = std::current_exception();
    next_run_ = run_count_;
  }

  /// Another system may fail alone. Within a handler of the exception.
  void skip_combination(std::size_t combo_index, const std::string& reason) {
    if (find_baseline(combinations_[combo_index]) == nullptr) return abort_all();
    failed_.insert(combo_index);
    result_.skipped.push_back(combinations_[combo_index].name() +
                              " is left out: " + reason.substr(0, reason.find('\n')));
  }

  /// The first run of a combination measures its costs; then come plans and seeds.
  void execute_run(std::size_t number) {
    const auto combo_index = number % combinations_.size();
    const auto run_index = number / combinations_.size();
    if (run_index == 0) {
      const auto cost =
          spec_.real_processes
              ? measure_real_usage(spec_, combinations_[combo_index], spec_.seed)
              : measure_simulated_usage(spec_, combinations_[combo_index], spec_.seed);
      return update_row([&](comparison_row& row) { row.total.usage.merge_max(cost); }, combo_index);
    }
    const auto plan = (run_index - 1) % spec_.fault_plans.size();
    const auto seed = (run_index - 1) / spec_.fault_plans.size();
    auto record = run_one(combo_index, plan, spec_.seed + seed);
    const auto summary = summarize(record, spec_.latency_target);
    for (auto& each : record.requests) each.observed_writes = {};  // large, and not needed any more
    update_row(
        [&](comparison_row& row) {
          row.by_plan[plan] += summary;
          if (seed == 0) row.sample_runs[plan] = std::move(record);
        },
        combo_index);
  }

  run_record run_one(std::size_t combo_index, std::size_t plan, std::uint64_t seed) const {
    const auto& faults = spec_.fault_plans[plan].plan;
    try {
      return spec_.real_processes ? run_real(spec_, combinations_[combo_index], faults, seed)
                                  : run_simulated(spec_, combinations_[combo_index], faults, seed);
    } catch (const simulation_failure& e) {
      throw simulation_failure{combinations_[combo_index].name() + ", " +
                               spec_.fault_plans[plan].name + ", seed " + std::to_string(seed) +
                               ":\n" + e.what()};
    }
  }

  template <class F>
  void update_row(F f, std::size_t combo_index) {
    const std::lock_guard lock{mutex_};
    f(result_.rows[combo_index]);
    ++completed_runs_;
    if (spec_.progress) spec_.progress(completed_runs_, run_count_);
  }

  const experiment& spec_;
  const std::vector<combination> combinations_;
  std::size_t run_count_ = 0;
  std::atomic<std::size_t> next_run_{0};
  std::mutex mutex_;
  comparison result_;
  std::size_t completed_runs_ = 0;
  std::exception_ptr first_error_;
  std::set<std::size_t> failed_;  ///< ways of other systems; real runs are made one by one
};

void validate_experiment(const experiment& spec) {
  validate_filters(spec.name_filters);
  if (spec.fault_plans.empty())
    throw std::invalid_argument{"there is no fault plan; \"nothing\" is one without faults"};
  for (const auto& each : spec.fault_plans)
    if (const auto reason = validate_plan(each.plan, spec.nodes); !reason.empty())
      throw std::invalid_argument{each.name + ": " + reason};
  const auto has_requests = [](const std::function<understudy::service()>& factory,
                               const workload& load) {
    return !factory || !load.requests().empty();
  };
  if (!has_requests(spec.service, spec.load) ||
      !has_requests(spec.stateless_service, spec.stateless_load))
    throw std::invalid_argument{
        "clients have nothing to ask: give the workload reads() or writes(), or the file an "
        "[[ask]]"};
  const auto& clients = spec.clients;
  if (clients.count == 0 ||
      std::min({clients.interval, clients.timeout, clients.switch_after}) <= duration{0})
    throw std::invalid_argument{
        "there is no load without clients, an interval, patience and a time of silence"};
}

}  // namespace

const workload::request_spec& workload::sample(random_source& random) const {
  std::uint64_t total = 0;
  for (const auto& each : requests_) total += each.weight;
  auto remaining = random.between(1, std::max<std::uint64_t>(total, 1));
  for (const auto& each : requests_) {
    if (remaining <= each.weight) return each;
    remaining -= each.weight;
  }
  return requests_.back();
}

workload workload::writes_only() const {
  auto filtered = *this;
  std::erase_if(filtered.requests_, [](const request_spec& each) {
    return each.operation != request_record::kind::write;
  });
  return filtered.requests_.empty() ? *this : filtered;
}

const results& comparison::operator[](std::string_view name) const {
  const auto it = std::ranges::find(rows, name, &comparison_row::name);
  if (it == rows.end()) throw std::out_of_range{"nothing is named " + std::string{name}};
  return it->total;
}

comparison run(const experiment& spec) {
  validate_experiment(spec);
  return runner{spec}.run();
}

}  // namespace understudy::compare
