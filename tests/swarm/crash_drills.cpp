#include "tests/swarm/crash_drills.hpp"

#include "runtime/node/crashes/pause_rules.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "tests/support/bug_drill.hpp"
#include "tests/support/provocation.hpp"
#include "tests/support/shared_bug_drill.hpp"
#include "tests/swarm/probes.hpp"

namespace understudy::swarm {
namespace {

using fragile::provocation;

class poison_drill {
 public:
  poison_drill(deployment& cluster, sim::random_stream& random, const provocation& poison)
      : cluster_(cluster), random_(random), poison_(poison) {}

  std::string run() {
    const auto& timeouts = cluster_.config().timing;
    const auto end = world().now() + pause_length_min - 2 * timeouts.request_timeout;
    for (int i = 0; i < 24 && world().now() < end; ++i) {
      if (has_own_keys_) poison_.key = std::to_string(i);
      send(poison_);
      if (i % 4 == 3)
        if (auto problem = find_parked_innocent(); !problem.empty()) return problem;
      if (i == restart_turn_) restart_a_node();
      world().run_for(random_.between(0s, 2 * timeouts.election_timeout_min));
    }
    (void)world().run_until([this] { return !is_any_node_frozen(); }, 5 * pause_length_min);
    if (crash_count() > (has_own_keys_ ? 2u : 1u))
      return fmt::format("one client has ended {} nodes with {}", crash_count(),
                         has_own_keys_ ? "many keys" : "one key");
    return find_lasting_pause();
  }

 private:
  simulation& world() { return cluster_.world(); }
  sim::node& any_node() { return world().node(one_of(random_, cluster_.members())); }

  /// The client has a timeout of its own, because the node that it calls may hang.
  call_outcome send(const provocation& request) {
    return request.run(any_node(), cluster_.config().timing.request_timeout);
  }

  std::uint64_t start_count() {
    std::uint64_t count = 0;
    for (const auto& name : cluster_.members())
      count += world().node(name).start_count() + (world().node(name).running() ? 0 : 1);
    return count;
  }
  std::uint64_t crash_count() { return start_count() - other_starts_; }

  bool is_any_node_frozen() {
    return std::ranges::any_of(cluster_.members(), [this](const auto& name) {
      const auto* process = world().node(name).current_incarnation();
      return process != nullptr && !process->alive;
    });
  }

  /// A kill would erase the evidence against a handler that hangs.
  void restart_a_node() {
    auto& node = any_node();
    if (!node.running() || is_any_node_frozen()) return;
    node.kill();
    node.start();
    ++other_starts_;
  }

  std::string find_parked_innocent() {
    for (const std::string user : {"ann", "bob"}) {
      const auto result = send({.to = poison_.to, .key = "innocent", .user = user});
      const bool is_suspect = user == poison_.user && crash_count() > 1;
      if (result.reason == message::Reason::PARKED && !is_suspect)
        return "a harmless request of " + user + " was rejected: " + result.text;
    }
    return {};
  }

  std::string find_lasting_pause() {
    world().run_for(2 * cluster_.config().timing.request_timeout);
    if (random_.bernoulli(0.5))
      cluster_.pass_time(2 * pause_length_min);
    else
      fragile::resume_parked(any_node());
    return cluster_.await(
        [this]() -> std::string {
          return cluster_.console().finds(finding_code::handler_parked) ? "the pause lasts" : "";
        },
        pause_length_min / 6);
  }

  deployment& cluster_;
  sim::random_stream& random_;
  provocation poison_;
  const bool has_own_keys_ = random_.bernoulli(0.5);
  const int restart_turn_ = static_cast<int>(random_.between(0, 40));
  std::uint64_t other_starts_ = start_count();
};

/// Returns the kinds of code that the service "shop" of `cluster` can be made to run.
std::vector<fragile::code_kind> offered_code_kinds(deployment& cluster) {
  const auto& shop = *cluster.config().find_service("shop");
  const bool has_one_leader = shop.replication == replication_pattern::leader_follower;
  std::vector<fragile::code_kind> kinds{fragile::code_kinds.begin(), fragile::code_kinds.end()};
  std::erase_if(kinds, [&](const fragile::code_kind& each) {
    switch (each.requirement) {
      case fragile::needs::one_leader: return !has_one_leader;
      case fragile::needs::several_writers: return has_one_leader;
      case fragile::needs::partitions: return shop.partitions == 1;
      case fragile::needs::nothing: break;
    }
    return false;
  });
  return kinds;
}

/// Checks the first minute of the bug, and its first retry.
std::string find_excess_crashes(deployment& cluster, fragile::bug_drill& drill,
                                const fragile::bug_case& planted) {
  drill.run_for(pause_length_min * 3 / 2);
  // All nodes may run the code at the same moment. A further caller then ends one more.
  const auto crashes_max = std::max<std::size_t>(cluster.members().size(), 3) + 1;
  if (const auto count = drill.count_crashes_within(pause_length_min); count > crashes_max)
    return fmt::format("{} processes have ended within a minute:{}", count,
                       drill.describe_crashes());
  if (planted.bad_items == 1 && !drill.parked_good_key().empty())
    return "one key has closed the handler for " + drill.parked_good_key();
  return {};
}

}  // namespace

std::string find_uncontained_bug(deployment& cluster, sim::random_stream random, duration limit) {
  if (!cluster.config().find_service("shop")) return {};
  fragile::bug_case planted{one_of(random, offered_code_kinds(cluster))};
  if (planted.kind.is_on_event_loop && random.bernoulli(0.3)) planted.bug = fragile::Bug::LOOP;
  planted.items = one_of(random, std::vector{1u, 5u, 30u});
  planted.bad_items = planted.kind.has_key && random.bernoulli(0.3) ? 1 : 0;
  cluster.note("a release is deployed in which " + planted.describe());
  cluster.stats.mark(check::bad_release);
  cluster.outside.has_faulty_code = true;
  fragile::bug_drill drill{{cluster.world(), cluster.members(), "shop"}, planted};
  if (const auto problem = find_excess_crashes(cluster, drill, planted); !problem.empty())
    return planted.describe() + ", and " + problem;

  cluster.note("the fix is deployed");
  const auto crash_count = drill.crashes().size();
  drill.deploy_fix();
  // An item has crashed twice before it becomes a dead letter. Whether writes conflict, and whether
  // a span is sampled, is a matter of chance.
  const auto lost_max = planted.kind.started_by == fragile::trigger::item ? crash_count / 2 : 0;
  const bool is_certain =
      planted.kind.started_by != fragile::trigger::conflict && planted.kind.name != "span_hook";
  const auto is_done = [&] { return !is_certain || drill.waiting_keys().size() <= lost_max; };
  drill.run_for(pause_length_min + limit, [&] {
    return is_done() && !cluster.console().finds(finding_code::handler_parked);
  });
  if (!is_done())
    return fmt::format("{}, and {} keys still wait after the fix", planted.describe(),
                       drill.waiting_keys().size());
  return {};
}

std::string find_uncontained_shared_bug(deployment& cluster, sim::random_stream random,
                                        duration limit) {
  if (!cluster.config().find_service("shop")) return {};
  using fragile::handler_classes;
  fragile::shared_bug planted{
      one_of(random, std::vector(handler_classes.begin(), handler_classes.end()))};
  if (planted.owner != fragile::handler_class::effect && random.bernoulli(0.3))
    planted.bug = fragile::Bug::LOOP;
  planted.callers = one_of(random, std::vector{1u, 2u, 5u});
  cluster.note("a release is deployed in which " + planted.describe());
  cluster.stats.mark(check::bad_release);
  cluster.outside.has_faulty_code = true;
  fragile::shared_bug_drill drill{{cluster.world(), cluster.members(), "shop"}, planted};
  if (const auto problem = drill.find_problem(limit); !problem.empty())
    return planted.describe() + ", and " + problem;

  cluster.note("the fix is deployed");
  drill.release().deploy_fix();
  const auto is_free = [&] { return !cluster.console().finds(finding_code::handler_parked); };
  // The keys of the crashes stay parked for a moment.
  drill.release().run_for(pause_length_min);
  drill.release().run_for(limit, is_free);
  return is_free() ? "" : planted.describe() + ", and the pause outlasts the fix";
}

std::string find_unstarted_singleton(deployment& cluster, duration limit) {
  cluster.note("the program gets a further singleton");
  const auto members = cluster.members();
  for (const auto& name : members) cluster.world().node(name).kill();
  for (const auto& name : members) {
    cluster.machines.at(name).file.shared["singleton.juggler"];
    cluster.world().node(name).start();
  }
  return cluster.await(
      [&] {
        const auto result =
            provocation{fragile::receiver::singleton}.run(cluster.world().node(members.front()));
        return result.kind == outcome_kind::done ? "" : "juggler does not answer: " + result.text;
      },
      limit);
}

std::string find_spreading_poison(deployment& cluster, sim::random_stream random) {
  using fragile::Bug;
  using fragile::receiver;
  std::vector<provocation> poisons;
  for (const auto bug : {Bug::ABORT, Bug::LOOP}) {
    if (cluster.config().find_service("shop"))
      for (const auto to : {receiver::entity, receiver::record})
        poisons.push_back({.to = to, .bug = bug});
    if (cluster.view()->placements.contains("juggler"))
      for (const auto place : {fragile::Place::HANDLER, fragile::Place::JOB_CALLBACK})
        poisons.push_back({.to = receiver::singleton, .bug = bug, .place = place});
  }
  if (poisons.empty()) return {};
  cluster.note("a client repeats a poison request");
  cluster.stats.mark(check::poison);
  return poison_drill{cluster, random, one_of(random, poisons)}.run();
}

std::string find_node_on_dead_disk(deployment& cluster, sim::random_stream random, duration limit) {
  const auto view = cluster.view();
  const auto* row = view->find_assignment(cluster.config().find_service("kv") ? "kv" : "shop", 0);
  auto& node = cluster.world().node(view->find(one_of(random, row->replicas))->name);
  cluster.note("the file system of " + node.name() + " shuts down");
  cluster.damage.failing_disks.insert(node.name());
  node.disk().shut_down();
  const auto problem = cluster.await(
      [&, start = node.start_count()] {
        if (!node.running() || node.start_count() != start) return std::string{};
        (void)find_failing_request(cluster);  // Causes writes.
        return node.name() + " still runs";
      },
      limit);
  node.disk().heal();
  return problem;
}

}  // namespace understudy::swarm
