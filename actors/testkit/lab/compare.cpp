// run() compares the patterns. It validates the experiment, selects the combinations of a failover
// pattern and a replication pattern that suit it, and lets `runner` simulate them in parallel. A
// run is one simulation of one combination, with one fault plan and one seed. The results of all
// runs of a combination form one row of the comparison.
#include <understudy/lab.hpp>

#include "actors/node/entity_setup.hpp"
#include "actors/testkit/lab/combinations.hpp"
#include "actors/testkit/lab/parallel.hpp"
#include "actors/testkit/lab/simulated/run.hpp"
#include "runtime/simulation/simulation.hpp"

#include <algorithm>
#include <mutex>
#include <stdexcept>
#include <thread>

namespace understudy::compare {

namespace {

/// Fails if the nodes would refuse to run the service of `spec` under `combo`.
status check_support(const experiment& spec, const combination& combo) {
  if (!combo.is_stateful() || has_total_order(*combo.replication)) return done{};
  return check_several_writers(spec.service(), conflict_policy::newest);
}

/// Returns the combinations that match the name filters and suit a service in `spec`. Throws
/// std::invalid_argument if no combination remains.
std::vector<combination> select_combinations(const experiment& spec) {
  std::vector<combination> found;
  std::string cure = "select a combination that this service supports";
  for (const auto& each : combinations()) {
    // The experiment must provide a service or an actor that can run under this combination.
    const bool has_code =
        each.is_stateful() ? spec.service != nullptr : spec.stateless_actor.has_value();
    if (!has_code) continue;

    // Without filters, all such combinations are selected.
    const auto matches = [&](const std::string& filter) {
      return each.name().find(filter) != std::string::npos;
    };
    if (!spec.name_filters.empty() && std::ranges::none_of(spec.name_filters, matches)) continue;
    if (const auto supported = check_support(spec, each))
      found.push_back(each);
    else
      cure = supported.error().text;
  }
  if (found.empty()) throw std::invalid_argument{"nothing to compare: " + cure};
  return found;
}

/// Throws std::invalid_argument if a name filter matches no combination. Without this check, a typo
/// in one of several filters would silently drop rows.
void validate_filters(const std::vector<std::string>& filters) {
  for (const auto& filter : filters) {
    std::string names;
    bool known = false;
    for (const auto& each : combinations()) {
      names += "\n  " + each.name();
      known |= each.name().find(filter) != std::string::npos;
    }
    if (!known)
      throw std::invalid_argument{"no combination has \"" + filter +
                                  "\" in its name; the combinations are:" + names};
  }
}

/// Executes all runs of an experiment on a thread pool. Each run has its own cluster.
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

    // Each combination has one run that measures its resource usage, and one for each plan and
    // seed.
    run_count_ = combinations_.size() * (1 + spec.fault_plans.size() * spec.seeds);
  }

  comparison run() {
    const auto jobs = spec_.jobs == 0 ? std::jthread::hardware_concurrency() : spec_.jobs;
    run_in_parallel(run_count_, jobs, [this](std::size_t number) { execute_run(number); });
    for (auto& row : result_.rows)
      for (const auto& each : row.by_plan) row.total += each;
    return std::move(result_);
  }

 private:
  /// Executes the run with the given number. The first run of each combination measures resource
  /// usage. The later runs cover each pair of fault plan and seed.
  void execute_run(std::size_t number) {
    const auto combo_index = number % combinations_.size();
    const auto run_index = number / combinations_.size();
    if (run_index == 0) {
      const auto cost = measure_simulated_usage(spec_, combinations_[combo_index], spec_.seed);
      update_row([&](comparison_row& row) { row.total.usage.merge_max(cost); }, combo_index);
      return;
    }

    const auto plan = (run_index - 1) % spec_.fault_plans.size();
    const auto seed = (run_index - 1) / spec_.fault_plans.size();
    auto record = run_one(combo_index, plan, spec_.seed + seed);
    const auto summary = summarize(record, spec_.latency_target);
    // The observed write IDs take much memory and are not needed after summarize().
    for (auto& each : record.requests) each.observed_writes = {};

    // The report draws the timeline of the first seed only, so only that record is kept.
    update_row(
        [&](comparison_row& row) {
          row.by_plan[plan] += summary;
          if (seed == 0) row.sample_runs[plan] = std::move(record);
        },
        combo_index);
  }

  /// Runs one simulation. A failure gets the names of the combination and the plan, and the seed.
  run_record run_one(std::size_t combo_index, std::size_t plan, std::uint64_t seed) const {
    const auto& faults = spec_.fault_plans[plan].plan;
    try {
      return run_simulated(spec_, combinations_[combo_index], faults, seed);
    } catch (const simulation_failure& e) {
      throw simulation_failure{combinations_[combo_index].name() + ", " +
                               spec_.fault_plans[plan].name + ", seed " + std::to_string(seed) +
                               ":\n" + e.what()};
    }
  }

  /// Adds the result of a finished run to its row by calling `f`, and reports the progress.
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
  std::mutex mutex_;  ///< Guards the next two members, which all threads of the pool update.
  comparison result_;
  std::size_t completed_runs_ = 0;
};

/// Throws std::invalid_argument if `spec` cannot be run.
void validate_experiment(const experiment& spec) {
  validate_filters(spec.name_filters);
  if (spec.fault_plans.empty())
    throw std::invalid_argument{
        "the experiment has no fault plan; use the plan \"nothing\" to run without faults"};
  for (const auto& each : spec.fault_plans)
    if (const auto valid = validate_plan(each.plan, spec.nodes); !valid)
      throw std::invalid_argument{each.name + ": " + valid.error().text};
  const bool is_each_node_actor = spec.stateless_actor && spec.stateless_actor->receiver &&
                                  !spec.stateless_actor->is_singleton();
  if (spec.stateless_actor && !is_each_node_actor)
    throw std::invalid_argument{"stateless_actor must come from on_each_node()"};

  const bool lacks_service_load = spec.service && spec.load.requests().empty();
  const bool lacks_actor_load = spec.stateless_actor && spec.stateless_load.requests().empty();
  if (lacks_service_load || lacks_actor_load)
    throw std::invalid_argument{
        "the workload has no requests: call reads() or writes() on the workload, or add an [[ask]] "
        "table to the file"};
  const auto& clients = spec.clients;
  if (clients.count == 0 ||
      std::min({clients.interval, clients.timeout, clients.switch_after}) <= duration{0})
    throw std::invalid_argument{
        "the client settings clients, interval, timeout and silence must be greater than zero"};
}

}  // namespace

const workload::request_spec& workload::sample(random_source& random) const {
  std::uint64_t total = 0;
  for (const auto& each : requests_) total += each.weight;

  // Draw a point in the sum of the weights, and find the request whose share contains it.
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
  if (it == rows.end())
    throw std::out_of_range{"the comparison has no row named " + std::string{name}};
  return it->total;
}

comparison run(const experiment& spec) {
  validate_experiment(spec);
  return runner{spec}.run();
}

}  // namespace understudy::compare
