#include "tests/actors/failover/active_passive/sim_guard.hpp"

#include "actors/admin/status/node_status.hpp"
#include "actors/admin/status/readiness.hpp"
#include "actors/failover/active_passive/role_supervisor.hpp"
#include "tests/support/vip_checks.hpp"

#include <caf/actor_system.hpp>
#include <capnp/message.h>

#include <deque>

namespace understudy::test {

using namespace std::chrono_literals;
using active_passive::hook_call;
using active_passive::hook_kind;

/// Runs the check and the hooks of one process. A hook ends with its process, as under systemd,
/// but a power switch obeys a command that it has received.
class sim_guard::machine_ports final : public prober, public active_passive::hook_executor {
 public:
  machine_ports(sim_guard& owner, const node_ptr& node)
      : owner_(owner), name_(node->name), clock_(node->ports.clock) {}

  void run(const probe_request&, std::chrono::milliseconds timeout, caf::actor receiver,
           std::function<void(const probe_result&)> on_done) override {
    auto& host = owner_[name_];
    const bool is_healthy = host.check == conduct::works;
    clock_->after(host.check == conduct::hangs ? timeout : owner_.sim_.random().between(1ms, 30ms),
                  std::move(receiver), task{[&host, is_healthy, on_done] {
                    host.current.has_check_result = true;
                    host.current.had_fault |= !is_healthy;
                    on_done({is_healthy, is_healthy ? "" : "connection refused"});
                  }});
  }

  void run(const hook_call& call, caf::actor receiver, callback on_done) override {
    owner_.check_hook(name_, call);
    auto& host = owner_[name_];
    auto& process = owner_.sim_.node(name_);
    const auto outcome = host.hooks[call.kind];
    const auto length = outcome == conduct::hangs
                            ? duration{hook_timeout}
                            : owner_.sim_.random().between(1ms, host.hook_time_max);
    if (outcome == conduct::works)
      owner_.sim_.after(owner_.sim_.random().between(0ms, length * 9 / 10),
                        [&owner = owner_, &process, start = process.start_count(), call] {
                          if (call.kind == hook_kind::fence ||
                              (process.running() && process.start_count() == start))
                            owner.take_effect(process.name(), call);
                        });
    clock_->after(length, std::move(receiver), task{[&host, call, outcome, on_done] {
                    if (call.kind != hook_kind::fence) {
                      host.current.is_hook_running = false;
                      host.current.has_last_hook_failed = outcome != conduct::works;
                    }
                    if (outcome == conduct::works)
                      on_done(done{});
                    else if (outcome == conduct::fails)
                      on_done(failure{errc::io_failed, "exit code 1"});
                    else
                      on_done(failure{errc::timed_out, "killed after 1000 ms"});
                  }});
  }

  void find_program(hook_kind kind, caf::actor receiver, callback on_done) override {
    clock_->after(1ms, std::move(receiver), task{[&host = owner_[name_], kind, on_done] {
                    if (host.missing_programs.contains(kind))
                      on_done(failure{errc::not_found, "no such file"});
                    else
                      on_done(done{});
                  }});
  }

 private:
  sim_guard& owner_;
  std::string name_;
  decltype(ports::clock) clock_;
};

/// Records when a running process gives up the addresses.
class sim_guard::watched_addresses final : public vip_manager {
 public:
  watched_addresses(sim_guard& owner, const node_ptr& node)
      : host_(owner[node->name]),
        process_(owner.sim_.node(node->name)),
        real_(owner.tracker_.make_manager(node)) {}

  void release(caf::actor receiver, status_callback on_done) override {
    // Without a receiver, the call may come from an actor of a process that has been killed.
    if (receiver && process_.running()) host_.may_be_active = false;
    real_->release(std::move(receiver), std::move(on_done));
  }
  void watch(caf::actor watcher, event_callback f) override { real_->watch(watcher, f); }
  void acquire(time_point until, caf::actor receiver, status_callback on_done) override {
    real_->acquire(until, receiver, on_done);
  }
  void hold_until(time_point until) override { real_->hold_until(until); }
  void announce() override {}
  void probe(duration wait, caf::actor receiver, probe_callback on_done) override {
    real_->probe(wait, receiver, on_done);
  }
  const std::vector<ip_prefix>& addresses() const override { return real_->addresses(); }
  hardware_address mac_address() const override { return real_->mac_address(); }
  bool is_link_up() const override { return real_->is_link_up(); }

 private:
  machine& host_;
  sim::node& process_;
  std::shared_ptr<vip_manager> real_;
};

std::string sim_guard::report::text() const {
  std::string all;
  for (const auto& each : findings)
    all += std::string{name_of(each.level)} + ": " + each.reason + " (" + each.next_step + ")\n";
  return all;
}

sim_guard::sim_guard(sim_guard_options options)
    : options_(std::move(options)),
      sim_({.nodes = options_.nodes, .seed = options_.seed, .auto_start = false},
           std::bind_front(&sim_guard::start_process, this)) {
  tracker_.attach(sim_);
  for (const auto& name : options_.nodes) machines_[name];
  sim_.add_check("guard", [this] { return violation_; });
  if (options_.safety == active_passive::safety::lease)
    sim_.add_check("one holder", [this] { return check_single_holder(tracker_); });
  if (options_.auto_start)
    for (const auto& name : options_.nodes) boot(name);
}

active_passive::group sim_guard::make_group(const node_ptr& node) {
  active_passive::group result;
  result.name = "vip";
  result.safety = machines_.at(node->name).safety.value_or(options_.safety);
  if (options_.has_fence || options_.safety == active_passive::safety::heartbeat)
    result.timing.startup_listen = listen_time;
  result.timing.heartbeat = machines_.at(node->name).heartbeat;
  result.timing.give_way_backoff = first_backoff;
  result.priority =
      static_cast<unsigned>(options_.nodes.end() - std::ranges::find(options_.nodes, node->name));
  result.preempt = options_.preempt;
  result.witness = node->name == options_.witness;
  if (!options_.witness.empty()) result.witnesses = {node_id_of(options_.witness)};
  if (!result.witness) result.vip = std::make_shared<watched_addresses>(*this, node);
  result.on_activation = [this, name = node->name](const auto& started) {
    check_activation(name, started.epoch);
  };
  result.node_table = std::make_shared<node_status_table>();
  return result;
}

caf::actor sim_guard::start_process(caf::actor_system& system, const node_ptr& node) {
  auto& host = machines_.at(node->name);
  host.may_be_active = false;
  host.current = {.started_at = sim_.now(), .frames_before = frames_received(node->name)};
  const auto group = make_group(node);
  host.current.had_fault = group.vip && !group.vip->is_link_up();
  const auto machine = std::make_shared<machine_ports>(*this, node);
  active_passive::hooks_and_checks guard{
      .prober = machine,
      .hooks = {hook_kind::active, hook_kind::passive, hook_kind::fault},
      .hook_timeout = hook_timeout,
      .executor = machine};
  if (options_.has_fence) guard.hooks.insert(hook_kind::fence);
  if (!group.witness)
    guard.checks = {
        {"web", {.probe = {}, .interval = 200ms, .timeout = 100ms, .rise = 1, .fall = 1}}};
  supervisor_spec spec;
  spec.name = "node " + node->name;
  spec.strategy = strategy::rest_for_one;
  spec.children = active_passive::guarded_group_children(
      node, group, guard, [this, node, &host](caf::actor_system& actors, auto settings) {
        if (std::exchange(host.current.has_group, true))
          violation_ = "the role supervisor of " + node->name + " has crashed";
        return active_passive::spawn_role_supervisor(actors, node, std::move(settings));
      });
  spec.children.push_back(
      {.name = "admin", .start = [node, table = group.node_table](caf::actor_system& actors) {
         return spawn_admin(actors, node, {reported_service{"vip"}}, table);
       }});
  return spawn_supervisor(system, node, std::move(spec)).root;
}

std::uint64_t sim_guard::frames_received(const std::string& node) {
  std::uint64_t count = 0;
  for (const auto& other : options_.nodes)
    if (other != node) count += sim_.network().stats(other, node).delivered;
  return count;
}

void sim_guard::check_activation(const std::string& node, epoch current) {
  auto& host = machines_.at(node);
  for (const auto& [name, other] : machines_)
    if (options_.safety == active_passive::safety::lease && other.active_epoch >= current)
      violation_ = node + " became active in an epoch that is not above that of " + name;
  host.active_epoch = current;
  for (const auto& [name, other] : machines_)
    if (options_.has_fence && name != node && other.may_be_active)
      violation_ = node + " became active, although " + name + " may be active and is not fenced";
  if (frames_received(node) == host.current.frames_before && !host.current.is_overruled &&
      sim_.now() - host.current.started_at < listen_time * 9 / 10)
    violation_ = node + " became active without listening for its peers";
  host.may_be_active = true;
  ++host.activations;
}

void sim_guard::check_hook(const std::string& node, const hook_call& call) {
  auto& host = machines_.at(node);
  sim_.log(node + " starts the hook " + to_string(call.kind) + " " + call.victim);
  if (call.kind == hook_kind::fence) {
    if (frames_received(node) == host.current.frames_before && !host.current.is_overruled)
      violation_ = node + " fences " + call.victim + " without having heard a peer";
    if (call.victim == options_.witness) violation_ = node + " fences the witness";
    ++host.fence_runs;
    return;
  }
  if (std::exchange(host.current.last_hook, call.kind) != call.kind)
    host.current.has_last_hook_failed = false;
  host.hook_log += (host.hook_log.empty() ? "" : " ") + to_string(call.kind);
  if (!host.current.has_check_result) violation_ = node + " runs a hook before its first check";
  if (call.kind == hook_kind::fault && !host.current.had_fault)
    violation_ = node + " runs the hook fault without a fault";
  if (std::exchange(host.current.is_hook_running, true))
    violation_ = node + " runs two hooks at once";
}

void sim_guard::take_effect(const std::string& node, const hook_call& call) {
  if (call.kind == hook_kind::active) {
    sim_.log("the provider routes to " + node);
    route_ = node;
  }
  if (call.kind != hook_kind::fence) return;
  fenced_.push_back(call.victim);
  power_off(call.victim);
  if (on_fenced) on_fenced(call.victim);
}

void sim_guard::boot(const std::string& node, duration link_delay) {
  if (sim_.node(node).running()) return;
  if (link_delay > 0ms) sim_.network().isolate_for({node}, link_delay);
  sim_.node(node).start();
}

void sim_guard::power_off(const std::string& node) {
  sim_.node(node).crash();
  machines_.at(node).may_be_active = false;
}

void sim_guard::overrule(const std::string& node, bool without_fence) {
  machines_.at(node).current.is_overruled = true;
  send(node, active_passive::takeover_command{without_fence});
}

std::string sim_guard::active() const {
  const auto found = tracker_.holders();
  return found.size() == 1 ? found.front() : "";
}

bool sim_guard::serves(const std::string& node, duration limit, duration length) {
  std::string server;
  auto since = sim_.now();
  return sim_.run_until(
      [&] {
        const auto current = active() == route_ ? route_ : "";
        if (std::exchange(server, current) != current) since = sim_.now();
        return !server.empty() && (node.empty() || server == node) && sim_.now() - since >= length;
      },
      limit);
}

sim_guard::report sim_guard::status() {
  const std::vector<reported_service> services{{"vip"}};
  std::deque<capnp::MallocMessageBuilder> arenas;
  std::vector<node_observation> observations;
  report result;
  for (const auto& name : options_.nodes) {
    observations.push_back({name});
    auto& target = sim_.node(name);
    if (!target.running()) continue;
    const auto seen = std::make_shared<std::shared_ptr<const node_snapshot>>();
    target.call([&] {
      post(target.context()->registry->find(admin_key()),
           node_snapshot_query{[seen](const auto& snapshot) { *seen = snapshot; }});
    });
    if (!*seen && !sim_.run_until([&] { return *seen != nullptr; }, 1s)) continue;
    auto out = arenas.emplace_back().initRoot<message::NodeStatus>();
    fill_node_status(out, *target.context(), **seen, services, true);
    observations.back().status = out.asReader();
    if (unready_reason(*target.context(), **seen, services).empty()) result.ready.push_back(name);
  }
  const cluster_layout layout{options_.nodes,
                              {{.name = "vip",
                                .type = service_layout::kind::address,
                                .uses_lease = options_.safety == active_passive::safety::lease}}};
  result.findings = findings_of(assess_cluster(layout, observations));
  return result;
}

double sim_guard::metric(const std::string& series) {
  double sum = 0;
  for (const auto& name : options_.nodes) {
    if (!sim_.node(name).running()) continue;
    const auto text = sim_.node(name).context()->metrics->text();
    if (const auto at = text.find("\n" + series + " "); at != std::string::npos)
      sum += std::stod(text.substr(at + series.size() + 2));
  }
  return sum;
}

}  // namespace understudy::test
