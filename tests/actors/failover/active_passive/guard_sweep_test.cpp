// A random sweep of `guard` in the simulator. Each seed draws a group and about half of the kinds
// of faults, and runs five phases. sim_guard.hpp lists the checks that run after every event.
// 1. Faults come and go.
// 2. The nodes and the network recover, but bad disks, checks and hooks stay. The verdict must
//    report them, the address must move to a node whose hook works, and nobody may be fenced.
// 3. The active node loses power. A standby that was reported as ready must take over.
// 4. All faults end. The provider must route to the one active node, and the verdict is healthy.
// 5. Another node than the active one loses power. The active node must keep the address.
//
// UNDERSTUDY_SWARM_SECONDS runs fresh seeds for that time. UNDERSTUDY_SEED replays one seed.
#include "runtime/live/posix/live_random.hpp"
#include "tests/actors/failover/active_passive/sim_guard.hpp"
#include "tests/support/soak.hpp"
#include "tests/support/vip_checks.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using active_passive::hook_kind;
using active_passive::safety;

sim_guard_options draw_guard(std::uint64_t seed) {
  sim::random_stream random{seed};
  sim_guard_options options{.seed = seed, .auto_start = false};
  if (random.bernoulli(0.65)) {
    options.nodes.emplace_back("c");
    if (random.bernoulli(0.55)) options.safety = safety::lease;
    if (random.bernoulli(0.35)) options.witness = "c";
  }
  options.has_fence = random.bernoulli(0.6);
  options.preempt = random.bernoulli(0.3);
  return options;
}

class guard_trial {
 public:
  explicit guard_trial(std::uint64_t seed) : group_(draw_guard(seed)) {
    group_.on_fenced = [this](const std::string& victim) { boot_later(victim); };
  }

  void run() {
    run_passing_faults();
    settle_with_lasting_faults();
    check_route_and_fences();
    watch_failing_hooks();
    check_standby();
    heal_and_check_route();
    check_loss_of_other_node();
  }

 private:
  enum class disk_fault : unsigned char { none, full, unwritable, slow };
  using injector = void (guard_trial::*)(const std::string& node);

  simulation& sim() { return group_.sim(); }
  sim::random_stream& random() { return sim().random(); }
  const std::vector<std::string>& nodes() { return group_.options().nodes; }
  bool uses_lease() { return group_.options().safety == safety::lease; }
  template <class T>
  T any_of(const std::vector<T>& all) {
    return all[random().between(0, all.size() - 1)];
  }
  duration some_time() { return random().between(1ms, any_of<duration>({100ms, 1s, 4s})); }
  conduct some_conduct() {
    return any_of<conduct>({conduct::works, conduct::fails, conduct::hangs});
  }
  /// Runs `f` after a random time, unless the first phase has ended by then.
  void later(std::function<void()> f) {
    sim().after(some_time(), [this, f] {
      if (is_stormy_) f();
    });
  }

  // -- Faults

  void boot(const std::string& node) {
    group_.boot(node, random().bernoulli(0.6) ? some_time() : 0ms);
  }
  void boot_later(const std::string& node) {
    later([this, node] { boot(node); });
  }
  void lose_power(const std::string& node) {
    group_.power_off(node);
    boot_later(node);
  }
  void lose_all_power(const std::string&) {
    for (const auto& each : nodes()) lose_power(each);
  }
  void kill(const std::string& node) {
    sim().node(node).kill();
    for (const auto& other : nodes())
      if (random().bernoulli(0.5))
        group_.send(other, active_passive::peer_connection_refused{node_id_of(node)});
    boot_later(node);
  }
  void stop(const std::string& node) {
    if (sim().node(node).running() && !sim().node(node).paused()) sim().node(node).request_stop();
    boot_later(node);
  }
  void pause(const std::string& node) {
    if (!sim().node(node).running()) return;
    sim().node(node).pause();
    later([this, node] { sim().node(node).resume(); });
  }
  void isolate(const std::string& node) { sim().network().isolate_for({node}, some_time()); }
  void cut(const std::string& node) {
    const auto other = any_of(nodes());
    if (other == node) return;
    const auto length = some_time();
    sim().network().cut_for(node, other, length);
    if (random().bernoulli(0.5)) sim().network().cut_for(other, node, length);
  }
  void disturb_network(const std::string&) {
    sim().network().set_loss(any_of<double>({0, 0.1, 0.4}));
    sim().network().set_duplication(any_of<double>({0, 0.2}));
    sim().network().set_reordering(any_of<double>({0, 0.2}));
  }
  void pull_cable(const std::string& node) {
    if (!sim().node(node).running() || sim().node(node).paused()) return;
    const auto length = some_time();
    sim().network().isolate_for({node}, length + random().between(0ms, 1s));
    set_link(node, false);
    sim().after(length, [this, node] { set_link(node, true); });
  }
  void set_link(const std::string& node, bool is_up) {
    group_[node].current.had_fault |= !is_up;
    group_.tracker().set_link_up(node, is_up);
  }
  void set_disk(const std::string& node, disk_fault fault) {
    auto& disk = sim().node(node).disk();
    disk.heal();
    disk.capacity(fault == disk_fault::full ? std::max<std::uint64_t>(disk.used_bytes(), 1) : 0);
    if (fault == disk_fault::unwritable)
      random().bernoulli(0.5) ? disk.fail_writes() : disk.fail_syncs();
    if (fault == disk_fault::slow) disk.set_slowdown(any_of<double>({200, 600, 2000}));
    disks_[node] = fault;
    had_slow_disk_ |= fault == disk_fault::slow;
  }
  void change_disk(const std::string& node) {
    set_disk(node, static_cast<disk_fault>(random().between(0, 3)));
  }
  void reboot_with_hung_disk(const std::string& node) {
    group_.power_off(node);
    sim().node(node).disk().hang();
    boot(node);
    sim().after(some_time(), [this, node] { sim().node(node).disk().unhang(); });
  }
  void change_check(const std::string& node) {
    group_[node].check = random().bernoulli(0.4) ? conduct::works : some_conduct();
  }
  void change_hook(const std::string& node) {
    const auto kind = any_of<hook_kind>(
        {hook_kind::active, hook_kind::active, hook_kind::passive, hook_kind::fault});
    group_[node].hooks[kind] = some_conduct();
  }
  void change_fence(const std::string& node) {
    group_[node].hooks[hook_kind::fence] = some_conduct();
  }
  /// Takes effect at the node's next start. The lease lasts at least three heartbeats.
  void change_heartbeat(const std::string& node) {
    group_[node].heartbeat = any_of<duration>({5ms, 20ms, 30ms});
  }
  void hand_over(const std::string& node) { group_.send(node, active_passive::handover_command{}); }
  /// The operator vouches for the other nodes only if they are really down.
  void overrule(const std::string& node) {
    const bool is_alone = std::ranges::all_of(nodes(), [&](const auto& other) {
      return other == node || (!sim().node(other).running() && !group_[other].may_be_active);
    });
    group_.overrule(node, is_alone && group_.options().has_fence && random().bernoulli(0.5));
  }

  void run_passing_faults() {
    std::vector<injector> kinds{&guard_trial::lose_power};
    for (const auto each :
         {&guard_trial::lose_all_power, &guard_trial::kill, &guard_trial::stop, &guard_trial::pause,
          &guard_trial::isolate, &guard_trial::cut, &guard_trial::disturb_network,
          &guard_trial::pull_cable, &guard_trial::change_disk, &guard_trial::change_check,
          &guard_trial::change_hook, &guard_trial::change_fence, &guard_trial::hand_over,
          &guard_trial::overrule, &guard_trial::change_heartbeat,
          &guard_trial::reboot_with_hung_disk})
      if (random().bernoulli(0.5)) kinds.push_back(each);
    for (const auto& node : nodes()) {
      group_[node].hook_time_max = any_of<duration>({5ms, 100ms, 900ms});
      if (random().bernoulli(0.5)) sim().node(node).clock().set_step_per_reading(100ns);
      if (random().bernoulli(0.15)) change_disk(node);
      boot_later(node);
    }
    const auto gap_max = any_of<duration>({200ms, 1s, 3s});
    while (sim().now() < 12s) {
      sim().run_for(random().between(0ms, gap_max));
      const auto active = group_.active();
      const auto inject = any_of(kinds);
      (this->*inject)(!active.empty() && random().bernoulli(0.4) ? active : any_of(nodes()));
    }
    is_stormy_ = false;
  }

  // -- Checks

  void start_all() {
    for (const auto& node : nodes()) {
      if (sim().node(node).paused()) sim().node(node).resume();
      group_.boot(node);
    }
  }

  bool has_slow_disk() {
    return std::ranges::any_of(disks_, [](auto& each) { return each.second == disk_fault::slow; });
  }
  bool is_eligible(const std::string& node) {
    return node != group_.options().witness && group_[node].check == conduct::works;
  }
  /// Returns true if the disks certainly let a node obtain a lease.
  bool can_elect() {
    return !uses_lease() || std::ranges::count_if(disks_, [](const auto& each) {
                              return each.second == disk_fault::full ||
                                     each.second == disk_fault::unwritable;
                            }) < 2;
  }

  void settle_with_lasting_faults() {
    sim().network().heal();
    sim().network().set_loss(0);
    sim().network().set_duplication(0);
    sim().network().set_reordering(0);
    for (const auto& node : nodes()) {
      set_link(node, true);
      sim().node(node).disk().unhang();
      group_[node].hooks[hook_kind::fence] = conduct::works;
    }
    // A slow write that is in progress hides a later fault of the disk until it times out.
    if (had_slow_disk_) sim().run_for(active_passive::group_timing{}.write_time_max);
    // Shutdowns and fences that are in progress end, and their nodes start again.
    for (int round = 0; round < 3; ++round) {
      start_all();
      sim().run_for(sim_guard::hook_timeout * 2);
    }
  }

  void check_route_and_fences() {
    const auto fences = group_.fenced().size();
    const auto could_serve = [this](const std::string& node) {
      return is_eligible(node) && group_[node].hooks[hook_kind::active] == conduct::works;
    };
    if (can_elect() && std::ranges::any_of(nodes(), could_serve)) {
      const auto is_served = [&] {
        const auto active = group_.active();
        return !active.empty() && group_.route() == active &&
               !group_[active].current.has_last_hook_failed;
      };
      if (!sim().run_until(is_served, 90s)) fail("the route does not lead to a working node");
    } else if (can_elect() &&
               std::ranges::any_of(nodes(), [this](auto& each) { return is_eligible(each); }) &&
               !sim().run_until([this] { return !group_.active().empty(); }, 60s)) {
      fail("no node is active, although only its hook fails");
    }
    if (group_.fenced().size() != fences) fail("a node was fenced, although all nodes are linked");
  }

  /// Watches the lasting faults for a while. Giving way must neither leave the group without an
  /// active node nor flap.
  void watch_failing_hooks() {
    constexpr auto length = 4s;
    const auto from = sim().now();
    const bool was_active = !group_.active().empty();
    std::map<std::string, std::size_t> before;
    for (const auto& node : nodes()) before[node] = group_[node].activations;
    while (sim().now() < from + length) {
      sim().run_for(random().between(100ms, 700ms));
      const auto seen = group_.status();
      for (const auto& node : nodes())
        if (const auto& host = group_[node];
            host.current.has_last_hook_failed && seen.level() == health_level::healthy &&
            host.may_be_active == (host.current.last_hook == hook_kind::active))
          fail("a hook fails on " + node + ", but the verdict is healthy");
    }
    // The backoffs of 0.5, 1 and 2 s fit into that time. A node also stands in while it backs off.
    for (const auto& node : nodes())
      if (group_[node].activations - before[node] > 5) fail(node + " flaps");
    if (was_active && !has_slow_disk() &&
        longest_vip_gap(group_.tracker(), from, sim().now()) > 300ms)
      fail("a node gave way, but no node took over");
  }

  void check_standby() {
    const auto active = group_.active();
    sim().run_for(100ms);  // The standbys learn of a takeover by the next heartbeats.
    auto seen = group_.status();
    if (active.empty() || group_.active() != active) return;
    std::erase(seen.ready, active);
    std::erase(seen.ready, group_.options().witness);
    const auto ready_gauge = group_.metric("understudy_vip_standby_ready{group=\"vip\"}");
    if (seen.ready.empty()) {
      if (seen.level() == health_level::healthy && ready_gauge == 0)
        fail("no standby is ready, but the verdict is healthy");
      return;
    }
    if (ready_gauge == 0) fail("a standby is ready, but the metric denies that");
    group_.power_off(active);
    const auto has_moved = [&] { return !group_.active().empty() && group_.active() != active; };
    // Unless a disk is slow, the limit is below the timeout of a hook, for which nothing may wait.
    for (const auto& node : nodes()) group_[node].hook_time_max = 5ms;
    if (!sim().run_until(has_moved, uses_lease() && has_slow_disk() ? 60s : 900ms))
      fail(seen.ready.front() + " was ready, but has not taken over");
  }

  void heal_and_check_route() {
    for (const auto& node : nodes()) {
      set_disk(node, disk_fault::none);
      group_[node].check = conduct::works;
      group_[node].hooks.clear();
    }
    // A slow write that is in progress outlasts the cure, and shows only when it times out.
    if (had_slow_disk_) sim().run_for(active_passive::group_timing{}.write_time_max);
    start_all();
    sim().run_for(sim_guard::hook_timeout);
    start_all();
    if (!group_.serves("", 60s, sim_guard::hook_timeout * 3))
      fail("the route leads to '" + group_.route() + "', but '" + group_.active() + "' is active");
    for (int tries = 0; group_.status().level() != health_level::healthy; ++tries) {
      if (tries == 20) fail("the verdict does not become healthy");
      sim().run_for(1s);
    }
  }

  void check_loss_of_other_node() {
    const auto active = group_.active();
    if (group_.options().preempt && active != nodes().front()) return;
    auto others = nodes();
    std::erase(others, active);
    const auto lost = any_of(others);
    group_.power_off(lost);
    if (sim().run_until([&] { return group_.active() != active; }, 500ms))
      fail(active + " has lost the address, although only " + lost + " has stopped");
  }

  [[noreturn]] void fail(const std::string& what) {
    sim().fail(what + "\n" + group_.status().text());
  }

  sim_guard group_;
  std::map<std::string, disk_fault> disks_;
  bool had_slow_disk_ = false;
  bool is_stormy_ = true;  ///< True during the first phase.
};

TEST(GuardSweep, KeepsItsPromisesUnderRandomFaults) {
  const auto seconds = sim::number_from_environment("UNDERSTUDY_SWARM_SECONDS");
  if (!seconds || sim::number_from_environment("UNDERSTUDY_SEED"))
    return for_each_seed(1, is_soak() ? 3000 : 25, [](auto seed) { guard_trial{seed}.run(); });
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds{*seconds};
  const auto first = live_random{}.next() % UINT32_MAX;
  auto seed = first;
  while (std::chrono::steady_clock::now() < end) guard_trial{test_seed(seed++)}.run();
  std::printf("guard: %llu seeds from %llu\n", static_cast<unsigned long long>(seed - first),
              static_cast<unsigned long long>(first));
}

}  // namespace
}  // namespace understudy::test
