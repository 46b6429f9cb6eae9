#include "tests/swarm/scenario.hpp"

#include "tests/swarm/cluster_operator.hpp"
#include "tests/swarm/workload.hpp"

#include <capnp/dynamic.h>
#include <fmt/ranges.h>

namespace understudy::swarm {
namespace {

/// The simulator's generator draws durations for the profile `local`.
constexpr duration length_with_local_profile = 6s;

names nodes_of(const scenario& plan) {
  names nodes;
  for (const auto& each : plan.file.nodes) nodes.push_back(each.first);
  return nodes;
}

void draw_faults(scenario& plan, choices& draw) {
  auto random = draw.stream("faults");
  generator_options recipe{
      .level = one_of<intensity>(random, {intensity::rough, intensity::brutal}),
      .length = length_with_local_profile,
      .gap_min = 5ms,
      .gap_max = one_of<duration>(random, {200ms, 500ms, 1500ms}),
      .lasts_min = 5ms,
      .lasts_max = one_of<duration>(random, {300ms, 800ms, 2500ms})};
  const auto share = one_of<double>(random, {0.0, 0.1, 0.25, 0.5});
  // The operator joins, removes and upgrades nodes, and `scenario::load` slows the handlers.
  for (const auto& each : all_fault_kinds()) {
    if (each.kind == fault_kind::crash_actor)
      recipe.weights[each.kind] = 0;  // See actor_plan.
    else if (each.kind == fault_kind::slow_links || each.kind == fault_kind::lossy_links)
      recipe.weights[each.kind] = draw.on(to_string(each.kind), share) ? 1 : 0;
    else if (each.kind != fault_kind::slow_handlers && each.kind != fault_kind::damage_file)
      recipe.weights[each.kind] = random.bernoulli(each.weight > 1 ? 0.5 : share) &&
                                          !changes_nodes(each.kind) &&
                                          each.kind != fault_kind::upgrade
                                      ? std::max(each.weight, 1u)
                                      : 0;
  }
  const auto nodes = nodes_of(plan);
  auto drawn = make_fault_plan(random.next(), nodes, recipe).faults;
  const auto lasting_count = draw.pick("lasting", 0u, {1, 1, 2}, 0.3);
  const auto percent = 100 * plan.length / length_with_local_profile;
  for (std::size_t i = 0; i < drawn.size(); ++i) {
    drawn[i].at = drawn[i].at * percent / 100;
    drawn[i].lasts = i + lasting_count >= drawn.size() ? lasting : drawn[i].lasts * percent / 100;
    // Only a power failure of most nodes reveals a write that was acknowledged too early.
    if (drawn[i].kind == fault_kind::crash && draw.on("blackouts", 0.4)) drawn[i].nodes = nodes;
    if (draw.on(fmt::format("f{}", i), 1)) plan.faults.push_back(drawn[i]);
  }
}

/// Files are often damaged in an outage, in which the machines go down and return one by one.
void draw_damaged_files(scenario& plan, choices& draw) {
  auto random = draw.stream("damaged_files");
  const auto nodes = nodes_of(plan);
  for (auto count = random.between(1, 2); count > 0; --count) {
    const auto at = random.between(0s, plan.length);
    const auto lasts = random.bernoulli(0.1) ? lasting : random.between(1ms, plan.length / 8);
    std::vector<fault> drawn{{at, lasts, fault_kind::damage_file, {one_of(random, nodes)}}};
    const auto outage =
        one_of<fault_kind>(random, {fault_kind::kill, fault_kind::stop, fault_kind::crash});
    for (const auto& name : nodes) {
      const auto from = random.between(std::max(at - plan.length / 4, duration{}), at);
      drawn.push_back({from, at - from + random.between(1ms, plan.length / 2), outage, {name}});
    }
    if (!draw.on(fmt::format("d{}", count), 1)) continue;
    if (!draw.on(fmt::format("d{}.outage", count))) drawn.resize(1);
    plan.faults.insert(plan.faults.end(), drawn.begin(), drawn.end());
  }
}

void draw_absence(scenario& plan, const cluster_config& config, choices& draw) {
  using enum fault_kind;
  using std::chrono::minutes;
  auto random = draw.stream("absence");
  // A second cluster would be simulated for all those hours, and a drift would add up to minutes.
  for (auto& each : plan.faults)
    if (each.kind == foreign_cluster || each.kind == clock_drift)
      each.lasts = std::min(each.lasts, plan.length / 4);
  plan.faults.push_back({random.between(plan.length / 10, plan.length / 2),
                         lasting,
                         one_of<fault_kind>(random, {stop, kill, crash, pause, partition}),
                         {one_of(random, nodes_of(plan))}});
  plan.absence = {one_of<duration>(random, {minutes{30}, minutes{90}, minutes{300}}),
                  draw.pick<duration>("late_links", {}, {1s, 3s}, 0.4)};
  for (const auto& each : workload::kinds(config, /*spans_absence=*/true))
    if (draw.on(each, 0.9)) plan.work.push_back(each);
}

void draw_commands(scenario& plan, choices& draw) {
  auto random = draw.stream("commands");
  auto kinds = cluster_operator::commands();
  const auto share = one_of<double>(random, {0.15, 0.5});
  std::erase_if(kinds, [&](const auto&) { return !random.bernoulli(share); });
  const auto count = kinds.empty() ? 0 : random.between(1, 8);
  for (std::uint64_t i = 0; i < count; ++i) {
    // A new cluster passes through most of its states in its first moments.
    const auto latest =
        plan.starts_early ? plan.length / (1 << random.between(0, 10)) : plan.length;
    const planned_command drawn{random.between(0s, latest), one_of(random, kinds), random.next()};
    if (draw.on(fmt::format("c{}", i), 1)) plan.commands.push_back(drawn);
  }
  std::ranges::stable_sort(plan.commands, {}, &planned_command::at);
}

/// Adds the commands that create the cluster, or that grow it and then leave out a volume, because
/// few of the drawn commands come in that order.
void draw_creation(scenario& plan, choices& draw) {
  auto random = draw.stream("creation");
  const auto add = [&](const std::string& name, duration from, duration until) {
    plan.commands.push_back({random.between(from, until), name, random.next()});
  };
  if (plan.starts_early && (!plan.file.has_auto_init() || draw.on("early_init")))
    for (auto count = random.between(1, 3); count > 0; --count)
      add("init", 0s, plan.length / (1 << random.between(2, 8)));
  if (draw.on("missing_volume", plan.file.nodes.size() == 1 ? 0.3 : 0.08)) {
    for (auto count = plan.file.nodes.size(); count < 3; ++count) add("join", 0s, plan.length / 4);
    add("empty_boot", plan.length / 4, plan.length / 2);
  }
  std::ranges::stable_sort(plan.commands, {}, &planned_command::at);
}

/// Adds a backup while work is waiting, because few of the drawn commands are backups.
void draw_multiplication(scenario& plan, const cluster_config& config, choices& draw) {
  constexpr std::uint32_t multiplied_partitions_max = 24;
  auto random = draw.stream("multiplication");
  plan.commands.push_back({random.between(plan.length / 10, plan.length), "backup", random.next()});
  std::ranges::stable_sort(plan.commands, {}, &planned_command::at);
  for (const auto& each : config.services) {
    const auto factor = draw.pick(each.name + ".factor", 1u, {2, 2, 3, 4}, 0.8);
    auto file = plan.file;
    file.shared["service." + each.name]["partitions"] = std::to_string(each.partitions * factor);
    if (each.partitions * factor <= multiplied_partitions_max && file.parse())
      plan.restore_factors[each.name] = factor;
  }
}

/// Acts like an operator who sets a node's zone, host or weight only in the file of that node.
void draw_own_tables(scenario& plan, choices& draw) {
  for (const auto& [name, listed] : plan.file.nodes) {
    auto file = plan.file;
    choices own{draw.stream(name + ".own_table").next()};
    draw_node(file, own, name);
    if (file.nodes.at(name) != listed && draw.on(name + ".own_table", 1))
      plan.own_tables[name] = file.nodes.at(name);
  }
}

actor_plan draw_actor_plan(const cluster_config& config, choices& draw) {
  actor_plan plan{.calls = draw.pick("chores", 40, {0, 10, 200}),
                  .acts = {},
                  .has_long_timeouts = draw.on("long_timeouts"),
                  .has_outside_calls = draw.on("outside_calls"),
                  .has_porters = draw.on("caf_actors"),
                  .has_coroutine_steps = draw.on("coroutine_steps"),
                  .bursts = draw.pick("call_bursts", 0, {10, 40}, 0.7),
                  .connections = draw.pick("connections", 0, {5, 30}, 0.7),
                  .crashes = draw.pick("actor_crashes", 0, {1, 3, 12}),
                  .broken_starts = draw.pick("broken_starts", 0, {1, 3}, 0.4),
                  .drills = {}};
  for (const auto each : capnp::Schema::from<Chore::Act>().getEnumerants())
    if (draw.on(std::string{"chore."} + each.getProto().getName().cStr()))
      plan.acts.push_back(static_cast<Chore::Act>(each.getOrdinal()));
  for (const std::string each :
       {"calls", "worker_fails", "chief_fails", "chief_fails_everywhere", "worker_lost",
        "chief_lost", "worker_overloaded", "chief_overloaded"})
    if (draw.on("drill." + each, each == "calls" ? 0.6 : 0.2)) plan.drills.push_back(each);

  plan.monitors = draw.pick("monitors", 0, {5, 60}, 0.7);
  if (const auto* shop = config.find_service("shop");
      shop != nullptr && shop->replication == replication_pattern::leader_follower)
    plan.exports = draw.pick("exports", 0, {20, 150}, 0.8);
  plan.parks_export = plan.exports > 0 && draw.on("parked_export", 0.3);
  return plan;
}

std::string describe_actors(const actor_plan& plan) {
  names acts;
  for (const auto each : plan.acts) acts.emplace_back(kj::str(each).cStr());
  return fmt::format(
      "{} chores{}{}{}: {}; {} bursts, {} connections, {} crashes of actors, {} broken starts{}; "
      "drills: {}\n",
      plan.calls, plan.has_long_timeouts ? " with long timeouts" : "",
      plan.has_outside_calls ? ", also from outside" : "",
      plan.has_porters ? ", also through CAF actors" : "", fmt::join(acts, ", "), plan.bursts,
      plan.connections, plan.crashes, plan.broken_starts,
      plan.has_coroutine_steps ? ", start() and stop() in steps" : "",
      fmt::join(plan.drills, ", "));
}

}  // namespace

scenario draw_scenario(choices& draw) {
  scenario plan;
  plan.seed = draw.seed();
  plan.file = draw_cluster_file(draw);
  const auto config = *plan.file.parse();
  if (draw.on("own_tables", 0.2)) draw_own_tables(plan, draw);
  plan.has_tight_limits = draw.on("tight_limits", 0.3);
  plan.expires_keys = draw.on("expires_keys", 0.15);
  plan.fills_keys = draw.on("fills_keys", 0.2);
  plan.has_scarce_log_memory = draw.on("scarce_log_memory", 0.3);
  plan.starts_early = draw.on("starts_early", 0.2);
  const duration heartbeat = std::min(config.timing.heartbeat, config.timing.leader_heartbeat);
  plan.distance = draw.pick<duration>("distance", {}, {heartbeat / 20, heartbeat / 4}, 0.4);
  const auto slowdown =
      draw.pick("slow_disks", 1.0, {2.0, static_cast<double>(heartbeat / 4ms)}, 0.5);
  for (const auto& [name, keys] : plan.file.nodes)
    if (slowdown > 1 && draw.on(name + ".slow_disk", 0.7)) plan.disk_slowdowns[name] = slowdown;
  if (!plan.starts_early && !plan.has_tight_limits && plan.distance == 0s &&
      plan.disk_slowdowns.empty())
    plan.slow_leader = draw.pick<std::optional<fault_kind>>(
        "slow_leader", {}, {fault_kind::slow_disk, fault_kind::slow_links, fault_kind::lossy_links},
        0.6);
  plan.unplugs_holder = !plan.starts_early && std::ranges::any_of(config.services, [](auto& each) {
    return each.addresses.has_value();
  }) && draw.on("unplugged_holder");
  plan.overloads_effect =
      !plan.starts_early && config.find_service("shop") && draw.on("effect_turns", 0.3);
  plan.trigger = draw.pick("trigger", fault_trigger::time,
                           {fault_trigger::log_record, fault_trigger::acknowledgement}, 0.6);
  for (const auto& each : workload::kinds(config))
    if (draw.on(each, each.ends_with("tallies") ? 0.85 : 0.5)) plan.work.push_back(each);
  // An actor on each node has no table in the file. Its work brings it into the program.
  if (draw.on("echo", 0.25))
    for (const auto* each : {"stateless", "idempotent"})
      if (draw.on(each)) plan.work.push_back(each);
  for (const auto& each : workload::habits())
    if (draw.on(each)) plan.habits.push_back(each);
  plan.length = length_with_local_profile * config.timing.election_timeout_min.count() /
                timing{}.election_timeout_min.count();
  plan.requests = draw.pick("requests", 300, {0, 20, 800, 800, 2000});
  plan.load = draw.pick("load", 0.0, {0.1, 0.3, 1.0, 3.0});
  plan.burst = draw.pick("burst", 1, {5, 30, 200}, 0.4);
  if (config.find_singleton("chief")) plan.actors = draw_actor_plan(config, draw);
  if (draw.on("faults", 0.8)) draw_faults(plan, draw);
  if (draw.on("damaged_files", 0.3)) draw_damaged_files(plan, draw);
  if (draw.on("absence", 0.25)) draw_absence(plan, config, draw);
  // The minority may have the only news for a node that returns, which excuses a late timer.
  plan.heals_majority_first = draw.on("majority_first", plan.absence ? 0.3 : 1);
  plan.has_restless_clocks = draw.on("restless_clocks");
  if (draw.on("commands", 0.65)) draw_commands(plan, draw);
  draw_creation(plan, draw);
  if (draw.on("more_partitions", 0.15)) draw_multiplication(plan, config, draw);
  plan.backups_freeze = draw.on("freeze", 0.6);
  plan.waits_to_stop = draw.on("stop_wait", 0.25);
  plan.poisons_storm = config.find_service("shop") && draw.on("poison_in_storm");
  plan.regrets_rollout = draw.on("bad_file", 0.3);
  plan.adds_singleton = draw.on("new_singleton", 0.15);
  plan.repeats_poison = draw.on("poison", 0.3);
  plan.deploys_bug = draw.on("bad_release", 0.25);
  plan.deploys_shared_bug = draw.on("shared_bug", 0.15);
  plan.shuts_disk_down = draw.on("dead_disk", 0.1);
  if (draw.on("backlog", 0.15)) plan.backlog = draw_backlog_plan(draw);
  if (draw.on("large_data", 0.1)) plan.large_data = draw_large_data_plan(draw);
  if (draw.on("partitioning", 0.1)) plan.partitioning = draw_partitioning_plan(draw);
  plan.starts_copies = draw.on("copies", 0.25);
  for (const std::string name : {"shop", "kv"})
    if (const auto* service = config.find_service(name);
        service && service->replication != replication_pattern::leader_follower &&
        draw.on("empty_majority", 0.4))
      plan.unmounted_service = name;
  return plan;
}

std::string to_string(const scenario& plan) {
  std::string text;
  for (const auto* tables : {&plan.file.shared, &plan.file.nodes, &plan.own_tables}) {
    if (tables->empty()) continue;
    if (tables == &plan.own_tables) text += "in their own files: ";
    for (const auto& [name, keys] : *tables) {
      text += "[" + name + "] ";
      for (const auto& [key, value] : keys)
        if (key != "address" && key != "data" && key != "name") text += key + "=" + value + " ";
    }
    text += "\n";
  }
  text += fmt::format("{} requests in {} ms, {} at once, load {}: {}; {}\n", plan.requests,
                      plan.length / 1ms, plan.burst, plan.load, fmt::join(plan.work, ", "),
                      fmt::join(plan.habits, ", "));
  constexpr std::array triggers{"", ", faults follow log records",
                                ", faults follow acknowledgements"};
  text += fmt::format("distance {} us, disk slowdowns {}{}{}{}{}\n", plan.distance / 1us,
                      plan.disk_slowdowns, triggers.at(static_cast<std::size_t>(plan.trigger)),
                      plan.has_tight_limits ? ", tight limits" : "",
                      plan.expires_keys ? ", short-lived idempotency keys"
                      : plan.fills_keys ? ", little memory for idempotency keys"
                                        : "",
                      plan.starts_early ? ", early start" : "");
  if (plan.file.shared.contains("singleton.chief")) text += describe_actors(plan.actors);
  if (plan.actors.exports + plan.actors.monitors > 0)
    text +=
        fmt::format("{} ordered sends, {} monitors\n", plan.actors.exports, plan.actors.monitors);
  if (plan.has_scarce_log_memory) text += "the logs have little memory\n";
  if (plan.has_restless_clocks) text += "the clocks advance with each reading\n";
  if (plan.slow_leader) text += "first, a leader has " + to_string(*plan.slow_leader) + "\n";
  if (plan.overloads_effect) text += "first, an effect is overloaded\n";
  if (plan.unplugs_holder) text += "the holder of the address loses its link to the clients\n";
  for (const auto& each : plan.faults) text += to_string(each) + "\n";
  if (plan.absence)
    text += fmt::format("then {} s pass, and links come up {} ms late\n", plan.absence->length / 1s,
                        plan.absence->link_delay / 1ms);
  if (plan.heals_majority_first) text += "only a majority is healed at first\n";
  for (const auto& each : plan.commands)
    text += fmt::format("at {:.3f} s: operator {}\n", each.at / 1.0s, each.name);
  if (std::ranges::count(plan.commands, "backup", &planned_command::name) > 0)
    text += fmt::format("backups {}, and are restored with the factors {}\n",
                        plan.backups_freeze ? "freeze" : "do not freeze", plan.restore_factors);
  if (plan.waits_to_stop) text += "finally, all hosts but one restart with --stop-wait\n";
  if (plan.poisons_storm) text += "each kill comes with a request that crashes its node\n";
  if (plan.regrets_rollout) text += "finally, a bad file is rolled out and back\n";
  if (plan.adds_singleton) text += "finally, all nodes restart with a further singleton\n";
  if (plan.repeats_poison) text += "finally, a client repeats a poison request\n";
  if (plan.shuts_disk_down) text += "finally, a file system shuts down\n";
  if (plan.backlog) text += "finally, " + to_string(*plan.backlog) + "\n";
  if (plan.large_data) text += "finally, a further cluster changes large data\n";
  if (plan.partitioning) text += "finally, a further cluster gets an empty node of another build\n";
  if (plan.starts_copies) text += "finally, copies of directories start at other addresses\n";
  if (!plan.unmounted_service.empty()) text += "finally, a majority boots without its volumes\n";
  return text;
}

}  // namespace understudy::swarm
