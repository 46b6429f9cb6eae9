// The path of one fault, whose functions are at the end of the file:
//
// 1. play() validates the fault, and schedule_fault() sets a timer for its start.
// 2. begin_fault() finds out which node leads, and calls inject_fault().
// 3. inject_fault() selects the function for the kind of fault. That function changes a node, a
//    disk or the network, and returns an action that undoes the change.
// 4. The undo action runs when the fault's duration has elapsed.
//
// Timers cannot be cancelled. Each one therefore remembers world::plan_generation, and does nothing
// if heal_all() has raised that number meanwhile.
#include "runtime/simulation/faults/fault_player.hpp"

#include "runtime/simulation/faults/file_damage.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/world.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace understudy::sim {

namespace {

// -- Faults of one node

/// Changes the rate of the clock of `target`.
///
/// A slow handler runs ahead of the simulation, and has already read the clock at its own end. If a
/// slower rate started at the simulation's time, the next reading could be earlier than that one,
/// and the monotonic clock would go back. A call into the node takes effect after the handler.
void set_drift(const world& sim, node& target, std::int64_t ppm) {
  const auto change = [&] { target.clock().set_drift(ppm); };
  const bool is_ahead =
      target.running() && !target.paused() && target.current_incarnation()->busy_until > sim.now();
  if (is_ahead)
    target.call(change);
  else
    change();
}

/// The function that undoes a fault when the fault ends. Empty if the fault needs no undo step.
using undo_action = std::function<void()>;

/// Ends the process of `target`. The returned action starts the node again.
undo_action bring_down(node& target, bool power_loss) {
  if (!target.running()) return {};
  if (power_loss)
    target.crash();
  else
    target.kill();
  return [&target] { target.start(); };
}

/// Asks `target` to stop. The returned action kills it if it still runs, and then restarts it.
undo_action stop_gracefully(node& target, bool upgrade) {
  if (!target.running()) return {};
  target.request_stop();
  return [&target, upgrade] {
    target.kill();
    if (upgrade) target.upgrade();
    target.start();
  };
}

/// Lets the running and the next process of `target` exit without failing the run. A node that
/// finds its files damaged or replaced is right to refuse them, and either process may be the first
/// to read them.
void excuse_next_start(world& sim, const node& target) {
  sim.last_excused_start[target.name()] = target.start_count() + 1;
}

/// Crashes `target` and wipes its disk, unless the cluster cannot afford to lose that disk.
undo_action replace_disk(world& sim, node& target) {
  if (!target.running() || !sim.may_lose_disk(target.name())) return {};
  target.crash();
  target.disk().wipe();
  return [&target] { target.start(); };
}

/// Takes a backup of the node's disk now. The returned action crashes the node, restores the backup
/// and restarts the node. See disk_image::restore() for `copied`.
undo_action restore_disk(world& sim, node& target, bool copied) {
  return [&sim, &target, copied, backup = target.disk().back_up()] {
    if (!sim.may_lose_disk(target.name())) return;
    target.crash();
    target.disk().restore(backup, copied);
    excuse_next_start(sim, target);
    target.start();
  };
}

/// Crashes the node `to`, and replaces its files with copies of those of `from`.
undo_action clone_disk(world& sim, node& from, node& to) {
  if (!to.running() || !sim.may_lose_disk(to.name())) return {};
  to.crash();
  to.disk().restore(from.disk().back_up(), /*copied=*/true);
  excuse_next_start(sim, to);
  return [&to] { to.start(); };
}

/// Damages a file of `target`. The returned action restarts the node, which then reads its files.
undo_action damage_stored_file(world& sim, node& target) {
  if (!sim.may_lose_disk(target.name())) return {};
  auto random = sim.seeds().stream("damage/" + std::to_string(sim.event_count()));
  const auto damage = damage_random_file(target.disk(), random);
  if (!damage) return {};
  excuse_next_start(sim, target);
  sim.log_event("on " + target.name() + ", " + to_string(*damage));
  return [&target] {
    target.kill();
    target.start();
  };
}

/// Restarts the node at a new address. The nodes with smaller names still know only the old
/// address, and refuse the node for `length`, as if it were a clone.
undo_action change_address(world& sim, node& target, duration length) {
  if (!target.running()) return {};
  target.kill();
  target.start();
  for (const auto& other : sim.names())
    if (other < target.name()) {
      sim.network().cut_for(other, target.name(), length);
      sim.network().cut_for(target.name(), other, length);
    }
  return {};
}

/// Injects a fault that changes how the disk behaves, but not its files.
undo_action inject_disk_fault(disk_image& disk, const fault& f) {
  switch (f.kind) {
    case fault_kind::slow_disk:
      disk.set_slowdown(f.amount);
      return [&disk] { disk.set_slowdown(1); };
    case fault_kind::hang_disk: disk.hang(); return [&disk] { disk.unhang(); };
    case fault_kind::full_disk:
      // Use at least 1, because a capacity of 0 means unlimited.
      disk.capacity(
          std::max<std::uint64_t>(disk.used_bytes() + static_cast<std::uint64_t>(f.amount), 1));
      return [&disk] { disk.capacity(0); };
    case fault_kind::fail_writes:
      disk.fail_writes(f.amount);
      return [&disk] { disk.fail_writes(0); };
    case fault_kind::fail_syncs: disk.fail_syncs(f.amount); return [&disk] { disk.fail_syncs(0); };
    case fault_kind::fail_reads: disk.fail_reads(f.amount); return [&disk] { disk.fail_reads(0); };
    case fault_kind::flip_bits:
      disk.flip_bits_on_read(f.amount);
      return [&disk] { disk.flip_bits_on_read(0); };
    default: return {};
  }
}

/// Converts the amount of `f`, which is in milliseconds.
duration amount_as_delay(const fault& f) {
  return duration{static_cast<std::int64_t>(f.amount * 1e6)};
}

/// Starts (`sign` = 1) or ends (-1) a fault of the links of `target`. The faults of both ends add
/// up.
void degrade_links(world& sim, const node& target, const fault& f, int sign) {
  for (const auto& other : sim.nodes()) {
    if (!other->is_member() || other->name() == target.name()) continue;
    for (auto* rules : {&sim.network().rules_for(target.name(), other->name()),
                        &sim.network().rules_for(other->name(), target.name())})
      if (f.kind == fault_kind::lossy_links)
        rules->loss = std::clamp(rules->loss + sign * f.amount, 0.0, 1.0);
      else
        rules->extra_delay = std::max(rules->extra_delay + sign * amount_as_delay(f), duration{});
  }
}

/// Makes each handler of the running process take `delay`. A delay of 0 ends that fault.
void delay_handlers(node& target, duration delay) {
  if (target.running()) target.current_incarnation()->handler_delay = delay;
}

undo_action inject_node_fault(world& sim, node& target, const fault& f) {
  switch (f.kind) {
    case fault_kind::crash: return bring_down(target, /*power_loss=*/true);
    case fault_kind::kill: return bring_down(target, /*power_loss=*/false);
    case fault_kind::stop:
    case fault_kind::upgrade: return stop_gracefully(target, f.kind == fault_kind::upgrade);
    case fault_kind::replace: return replace_disk(sim, target);
    case fault_kind::restore_backup: return restore_disk(sim, target, /*copied=*/true);
    case fault_kind::disk_rollback: return restore_disk(sim, target, /*copied=*/false);
    case fault_kind::damage_file: return damage_stored_file(sim, target);
    case fault_kind::change_address: return change_address(sim, target, f.lasts);
    case fault_kind::foreign_cluster:
      sim.foreign().start(target);
      return [&sim] { sim.foreign().stop(); };
    case fault_kind::pause: target.pause(); return [&target] { target.resume(); };
    case fault_kind::stall: target.stall(); return [&target] { target.resume(); };
    case fault_kind::clock_jump:
      target.clock().jump(std::chrono::milliseconds{static_cast<std::int64_t>(f.amount)});
      return {};
    case fault_kind::clock_drift:
      set_drift(sim, target, static_cast<std::int64_t>(f.amount));
      return [&sim, &target] { set_drift(sim, target, 0); };
    case fault_kind::full_memory:
      limit_memory(target, static_cast<std::uint64_t>(f.amount));
      return [&target] { limit_memory(target, std::nullopt); };
    case fault_kind::slow_links:
    case fault_kind::lossy_links:
      degrade_links(sim, target, f, 1);
      return [&sim, &target, f] { degrade_links(sim, target, f, -1); };
    case fault_kind::slow_handlers:
      delay_handlers(target, amount_as_delay(f));
      return [&target] { delay_handlers(target, {}); };
    default: return inject_disk_fault(target.disk(), f);
  }
}

undo_action inject_on_nodes(world& sim, const fault& f) {
  // The two nodes of a clone play different parts. Any other fault hits each of its nodes alike.
  if (f.kind == fault_kind::clone)
    return clone_disk(sim, sim.find(f.nodes[0]), sim.find(f.nodes[1]));
  std::vector<undo_action> undo_actions;
  for (const auto& name : f.nodes)
    if (auto undo = inject_node_fault(sim, sim.find(name), f))
      undo_actions.push_back(std::move(undo));
  if (undo_actions.empty()) return {};
  return [undo_actions = std::move(undo_actions)] {
    for (const auto& undo : undo_actions) undo();
  };
}

// -- Faults of links and of actors

/// Returns the names of the members of the cluster or, if `members` is false, of all other nodes.
std::vector<std::string> node_names(world& sim, bool members) {
  std::vector<std::string> names;
  for (const auto& each : sim.nodes())
    if (each->is_member() == members) names.push_back(each->name());
  return names;
}

/// Drops the frames from the nodes of `f` to all other nodes.
void cut_outgoing(world& sim, const fault& f) {
  const std::set<std::string> senders{f.nodes.begin(), f.nodes.end()};
  for (const auto& from : senders)
    for (const auto& to : sim.nodes())
      if (!senders.contains(to->name())) sim.network().cut_for(from, to->name(), f.lasts);
}

/// Cuts links so that each node reaches a different majority, like Jepsen's majorities-ring
/// nemesis. With three nodes, cuts one link, so that the third node is a bridge.
void cut_to_ring(sim_network& network, const fault& f) {
  const auto count = f.nodes.size();
  // The neighbors per side, chosen so that each node reaches at least count / 2 peers.
  const auto reach = (count / 2 + 1) / 2;
  for (std::size_t i = 0; i < count; ++i) {
    for (std::size_t j = i + 1; j < count; ++j) {
      const auto distance = std::min(j - i, count - (j - i));
      // With three nodes, only the link between the first two is cut.
      const bool keeps_link = count == 3 ? i + j > 1 : distance <= reach;
      if (keeps_link) continue;
      network.cut_for(f.nodes[i], f.nodes[j], f.lasts);
      network.cut_for(f.nodes[j], f.nodes[i], f.lasts);
    }
  }
}

/// Injects `f` if `f` cuts or clogs links, and returns false for any other kind. The network ends
/// these faults automatically, so no undo action is needed.
bool inject_link_fault(world& sim, const fault& f) {
  auto& network = sim.network();
  switch (f.kind) {
    case fault_kind::partition: network.isolate_for(f.nodes, f.lasts); return true;
    case fault_kind::partition_one_way: cut_outgoing(sim, f); return true;
    case fault_kind::partition_ring: cut_to_ring(network, f); return true;
    case fault_kind::cut_clients:
      for (const auto& client : node_names(sim, /*members=*/false))
        for (const auto& member : node_names(sim, /*members=*/true)) {
          network.cut_for(client, member, f.lasts);
          network.cut_for(member, client, f.lasts);
        }
      return true;
    case fault_kind::cut_one_way: network.cut_for(f.nodes[0], f.nodes[1], f.lasts); return true;
    case fault_kind::clog: network.clog(f.nodes[0], f.nodes[1], f.lasts); return true;
    default: return false;
  }
}

/// Crashes one of the running actors that match `f`. Each actor draws a lot that depends only on
/// its name, its node and the time, so shrinking other faults away does not change the choice.
void crash_one_actor(world& sim, const fault& f) {
  std::map<std::uint64_t, std::pair<node*, std::string>> by_lot;
  for (const auto& name : f.nodes.empty() ? node_names(sim, /*members=*/true) : f.nodes) {
    auto& host = sim.find(name);
    for (const auto& actor : running_actors(host)) {
      if (host.paused() || (!f.actor.empty() && actor != f.actor)) continue;
      auto lots = sim.seeds().stream(fmt::format("crash/{}/{}/{}", sim.now().count(), name, actor));
      by_lot[lots.next()] = {&host, actor};
    }
  }

  // The actor with the lowest lot crashes.
  if (!by_lot.empty()) {
    const auto& [host, actor] = by_lot.begin()->second;
    crash_actor(*host, actor);
  } else if (!f.actor.empty()) {
    sim.log_event("no running actor matches the fault " + to_string(f), severity::warning);
  }
}

// -- Playing a plan

undo_action inject_fault(world& sim, const fault& f) {
  if (inject_link_fault(sim, f)) return {};
  if (traits_of(f.kind).nodes_max > 0) return inject_on_nodes(sim, f);
  // The remaining kinds name no nodes, and apply to all links.
  sim.network().start_burst(f.kind, f.amount, f.lasts);
  return {};
}

/// Returns `f` with the `current_leader` placeholder replaced by the current leader's name, and
/// with duplicate node names removed.
fault resolve_targets(world& sim, fault f) {
  std::vector<std::string> nodes;
  for (const auto& name : f.nodes) {
    const auto& resolved = name == current_leader ? sim.leader() : name;
    if (std::find(nodes.begin(), nodes.end(), resolved) == nodes.end()) nodes.push_back(resolved);
  }
  f.nodes = std::move(nodes);
  return f;
}

/// Fails the run if `f` has too few or unknown nodes. Validating up front reports the error before
/// the fault's start time.
void validate_fault(world& sim, const fault& f) {
  const auto& traits = traits_of(f.kind);
  if (changes_nodes(f.kind))
    sim.fail(
        "only the explicit faults of a simulated_cluster can change the "
        "nodes: " +
        to_string(f));
  if (f.nodes.size() < traits.nodes_min) sim.fail("fault names too few nodes: " + to_string(f));
  for (const auto& name : f.nodes)
    if (name != current_leader) (void)sim.find(name);
}

/// Injects `f` now, and schedules its end.
void begin_fault(world& sim, const fault& f, std::uint64_t generation) {
  // Only now is it known which node leads.
  const auto resolved = resolve_targets(sim, f);
  if (f.kind == fault_kind::crash_actor) {
    crash_one_actor(sim, resolved);
    return;
  }
  sim.log_event("fault: " + to_string(resolved));

  // Two targets may resolve to the same node, as in a link from the leader to the leader.
  if (resolved.nodes.size() < traits_of(f.kind).nodes_min) return;

  auto undo = inject_fault(sim, resolved);
  if (!undo) return;
  sim.schedule_call(f.lasts, [&sim, undo = std::move(undo), generation] {
    if (generation == sim.plan_generation) undo();
  });
}

/// Schedules `f`. A call of heal_all() cancels it by starting a new generation.
void schedule_fault(world& sim, const fault& f) {
  sim.schedule_call(f.at, [&sim, f, generation = sim.plan_generation] {
    if (generation == sim.plan_generation) begin_fault(sim, f, generation);
  });
}

/// Returns the seed for a generated plan. The seed depends on the current time, so that a second
/// fault phase in the same run gets different faults.
std::uint64_t plan_seed(const world& sim) {
  return sim.seeds().stream("plan/" + std::to_string(sim.now().count())).next();
}

}  // namespace

fault_plan play(world& sim, fault_plan plan) {
  plan = expand_plan(std::move(plan), plan_seed(sim), node_names(sim, /*members=*/true));
  for (const auto& f : plan.faults) validate_fault(sim, f);
  for (const auto& f : plan.faults) schedule_fault(sim, f);
  return plan;
}

void heal_all(world& sim) {
  // Cancel the faults and the undo actions that are still scheduled.
  ++sim.plan_generation;
  sim.log_event("heal everything");
  sim.network().heal();
  sim.foreign().stop();

  // Repair each machine before its node starts.
  for (auto& each : sim.nodes()) {
    if (each->foreign()) continue;
    each->disk().heal();
    each->clock().heal();
    delay_handlers(*each, {});
    each->resume();
    each->start();
  }
}

}  // namespace understudy::sim
