#include "runtime/simulation/simulation.hpp"

#include "runtime/simulation/faults/fault_player.hpp"
#include "runtime/simulation/world.hpp"

#include <utility>

namespace understudy {

simulation::simulation(simulation_options options, node_program program) {
  // Copy what is needed below, because the options move into the world.
  const auto names = options.nodes;
  const auto start = options.auto_start;
  world_ = std::make_unique<sim::world>(std::move(options));

  // Add all nodes before any of them starts, because a starting node reads the list of members.
  for (const auto& name : names) world_->add_node(name, program, /*is_member=*/true);
  if (!start) return;
  for (auto& each : world_->nodes()) each->start();
}

simulation::~simulation() = default;

duration simulation::now() const {
  return world_->now();
}

void simulation::run_for(duration length) {
  world_->run_to(world_->now() + length);
}

bool simulation::run_until(const std::function<bool()>& done, duration limit) {
  return world_->run_until(done, limit);
}

void simulation::after(duration delay, std::function<void()> f) {
  world_->schedule_call(delay, std::move(f));
}

sim::node& simulation::node(std::string_view name) {
  return world_->find(name);
}

const std::vector<std::string>& simulation::nodes() const {
  return world_->names();
}

sim::sim_network& simulation::network() {
  return world_->network();
}

sim::node& simulation::add_node(const std::string& name, node_program program, bool is_member) {
  return world_->add_node(name, std::move(program), is_member);
}

sim::random_stream& simulation::random() {
  return world_->workload_random();
}

fault_plan simulation::play(fault_plan plan) {
  return sim::play(*world_, std::move(plan));
}

void simulation::set_leader_locator(std::function<std::string()> locator) {
  world_->hooks().leader_locator = std::move(locator);
}

void simulation::set_disk_loss_guard(std::function<bool(const std::string&)> guard) {
  world_->hooks().disk_loss_guard = std::move(guard);
}

fault_plan simulation::run_with_faults(intensity level, duration length) {
  return run_with_faults({.level = level, .length = length});
}

fault_plan simulation::run_with_faults(const generator_options& generator) {
  // The plan lists no faults, so play() generates all of them.
  auto plan = play({{}, generator.length, generator});
  run_for(generator.length);
  heal_all();
  return plan;
}

void simulation::heal_all() {
  sim::heal_all(*world_);
}

void simulation::set_step_hook(std::function<void(const std::string&)> f) {
  world_->hooks().on_step = std::move(f);
}

void simulation::set_job_duration(duration length) {
  set_job_duration([length](const std::string&, const std::string&) { return length; });
}

void simulation::set_job_duration(job_duration_function f) {
  world_->hooks().job_duration = std::move(f);
}

void simulation::add_check(std::string name, std::function<std::optional<std::string>()> f) {
  world_->hooks().checks.emplace_back(std::move(name), std::move(f));
}

void simulation::add_replica_check(replica_check f) {
  world_->hooks().replica_checks.push_back(std::move(f));
}

std::uint64_t simulation::trace_hash() const {
  return world_->hash();
}

const coverage_counts& simulation::coverage() const {
  return world_->coverage();
}

std::uint64_t simulation::event_count() const {
  return world_->event_count();
}

std::uint64_t simulation::seed() const {
  return world_->options().seed;
}

const sim::timeline& simulation::timeline() const {
  return world_->log();
}

void simulation::log(std::string message) {
  world_->log_event(std::move(message));
}

void simulation::fail(const std::string& message) const {
  world_->fail(message);
}

}  // namespace understudy
