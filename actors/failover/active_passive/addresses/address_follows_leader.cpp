// Two actors run on each node: the role supervisor of the address group, and the leader_watcher of
// this file, which connects that group to the service. After every event, leader_watcher::update():
// 1. publishes this node's *fitness*, that is, whether it could hold the addresses. From best to
//    worst, a node is fit, recovering, doubtful or unfit (address_fitness.hpp);
// 2. chooses the *holder*, the node that should have the addresses, and tells the role supervisor
//    whether this node is selected;
// 3. tells the operator if this node is unfit, or if no *standby* (another possible holder) could
//    take over.
#include "actors/failover/active_passive/addresses/address_follows_leader.hpp"

#include "actors/failover/active_passive/addresses/address_fitness.hpp"
#include "actors/failover/active_passive/role_supervisor.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace understudy {

namespace {

using active_passive::role;
using active_passive::role_changed;
using active_passive::selection;
using active_passive::selection_changed;

/// The outcome of an attempt to add the addresses.
struct acquire_finished {
  status outcome;
};

/// Selects this node for the virtual IPs exactly while the local replica leads the service. The
/// actor sends selection_changed to the role supervisor of the virtual IP group, and repeats the
/// message on every role_changed, to update a restarted role supervisor. It also publishes the
/// node's fitness in the address_table, and reports the nodes that could not take over.
class leader_watcher final : public node_actor {
 public:
  leader_watcher(caf::actor_config& config, node_ptr node, std::string service,
                 const active_passive::group& group)
      : node_actor(config, std::move(node)),
        service_(std::move(service)),
        group_(group.name),
        uses_lease_(group.safety == active_passive::safety::lease),
        interval_(group.timing.heartbeat),
        judge_(first_hold_timeouts * this->node().timing.election_timeout_min),
        leader_(this->node().observed->leaders.find(replica_key(service_))) {}

  const char* name() const override { return "leader watch"; }

 protected:
  caf::behavior make_behavior() override {
    node().observed->leaders.subscribe(replica_key(service_), handle());
    tick();
    return serve({}, {[this](const partition_leader& current) { on_leader_changed(current); },
                      [this](const role_changed& change) { on_role_changed(change); },
                      [this](const acquire_finished& attempt) { on_acquire_finished(attempt); }});
  }

 private:
  /// The first hold-down time of a node that has failed to add the addresses, in election timeouts.
  static constexpr int first_hold_timeouts = 10;

  // -- Handlers

  void on_leader_changed(const partition_leader& current) {
    leader_ = current;
    update();
  }

  void on_role_changed(const role_changed& change) {
    active_passive::update_role_metrics(*node().metrics, change);
    role_ = change;
    update();

    // The role supervisor may have restarted, and then knows no selection.
    notify_supervisor();
  }

  void on_acquire_finished(const acquire_finished& attempt) {
    if (attempt.outcome)
      judge_.record_success();
    else
      judge_.record_failure(attempt.outcome.error().text, now());
    update();
  }

  /// Follows the hold-down times and the reports of the other nodes.
  void tick() {
    update();
    after(interval_, [this] { tick(); });
  }

  // -- Choosing the holder

  void update() {
    // Publish this node's fitness first, because the choice of the holder depends on it.
    judge_.set_obstacle(find_obstacle(), now());
    node().observed->address_reports.set(node().id, service_, judge_.report(now()));

    // Tell the group whether this node is the chosen one, and the operator what is wrong.
    const auto holders = possible_holders();
    const auto chosen = choose_holder(holders);
    const auto previous = std::exchange(selection_, select(chosen));
    if (previous != selection_) notify_supervisor();
    publish_standby(holders, chosen);
    publish_findings(holders);
  }

  /// Returns what keeps this node from holding the addresses, or an empty string.
  std::string find_obstacle() const {
    // An exclusion is no obstacle. All nodes of a new cluster are excluded until the first cluster
    // view arrives, and reporting them as unfit would move the leadership needlessly.
    const bool is_kept_out = role_.new_role == role::ineligible &&
                             role_.cause != active_passive::obstacle_kind::excluded;
    return is_kept_out ? role_.reason : "";
  }

  bool has_single_leader() const {
    const auto cluster = node().view();
    const auto placement = cluster->placements.find(service_);
    return placement == cluster->placements.end() || placement->second.has_total_order();
  }

  /// Returns where the service's first partition is placed, or null. The addresses follow the
  /// leader of that partition.
  const assignment* find_assignment(const cluster_view& cluster) const {
    return cluster.find_assignment(service_, /*partition=*/0);
  }

  /// Returns the replicas that the configuration allows to hold the addresses.
  std::vector<node_id> possible_holders() const {
    const auto cluster = node().view();
    const auto* row = find_assignment(*cluster);
    auto nodes = row == nullptr ? std::vector<node_id>{} : row->replicas;
    std::erase_if(nodes, [&](node_id each) {
      const auto* known = cluster->find(each);
      return known == nullptr || known->is_witness;
    });
    return nodes;
  }

  address_report report_of(node_id id) const {
    return node().observed->address_reports.of(id, service_);
  }

  /// Returns the node that should hold the addresses, or a null id if no leader is known.
  ///
  /// With a single leader, that is always the leader, which transfers its leadership if it is
  /// unfit. With several writers, any replica can serve the clients, so the fittest running one is
  /// chosen.
  node_id choose_holder(const std::vector<node_id>& holders) const {
    auto chosen = leader_.leader;
    if (chosen.is_none() || has_single_leader()) return chosen;
    // A lower value means a fitter node, and a tie keeps the earlier choice.
    for (const auto each : holders)
      if (node().observed->links.is_running(each) &&
          report_of(each).fitness < report_of(chosen).fitness)
        chosen = each;
    return chosen;
  }

  /// Returns whether this node is the node `chosen`, with the explanation for the operator.
  selection select(node_id chosen) const {
    if (chosen.is_none())
      return {.selected = false, .reason = "no leader of " + service_ + " is known"};
    const bool is_own = chosen == node().id;
    const auto subject = is_own ? "this node" : node().name_of(chosen);
    if (chosen != leader_.leader)
      return {is_own, subject + " stands in for " + node().name_of(leader_.leader)};
    if (has_single_leader())
      return {is_own, subject + " leads " + service_ + ", epoch " + to_string(leader_.epoch)};
    // With leader-leader, every node selects itself, so only its role explains who has the address.
    return {is_own, is_own ? "" : subject + " serves " + service_};
  }

  void notify_supervisor() {
    if (auto group_supervisor = node().registry->find(replica_key(group_)))
      post(group_supervisor, selection_changed{selection_});
  }

  // -- Telling the operator

  /// Replaces this node's findings. Each node reports its own problem, and the active node also
  /// reports that it has no standby.
  void publish_findings(const std::vector<node_id>& holders) const {
    std::vector<finding> notices;
    if (is_among(holders))
      if (auto found = find_own_problem()) notices.push_back(std::move(*found));

    auto standbys = holders;
    std::erase(standbys, node().id);
    if (is_active() && !standbys.empty())
      if (auto found = find_missing_standby(standbys)) notices.push_back(std::move(*found));
    node().notices->replace(group_, std::move(notices));
  }

  /// Publishes the metric that says whether this node could take over from the node `chosen`.
  void publish_standby(const std::vector<node_id>& holders, node_id chosen) const {
    constexpr auto metric = "understudy_vip_standby_ready";
    const metrics::labels labels{{"group", group_}};

    // A service with only one possible holder has no standby by design, and must cause no alert.
    if (holders.size() < 2) {
      node().metrics->remove_gauge(metric, labels);
      return;
    }

    const bool is_standby = is_among(holders) && !is_active();
    const bool is_ready =
        is_standby && is_usable(report_of(node().id).fitness) && !find_missing_majority(chosen);
    node()
        .metrics->make_gauge(metric, "1 when this node is not active and could take over", labels)
        .set(is_ready ? 1 : 0);
  }

  /// Returns true if this node is one of `nodes`.
  bool is_among(const std::vector<node_id>& nodes) const {
    return std::ranges::count(nodes, node().id) > 0;
  }

  bool is_active() const { return role_.new_role == role::active; }

  /// Returns true for a node that is fit or recovering, which is no concern of the operator.
  static bool is_usable(address_fitness fitness) { return fitness < address_fitness::doubtful; }

  /// Returns why this node could not take the address, or nullopt if it could.
  std::optional<finding> find_own_problem() const {
    const auto [fitness, reason] = report_of(node().id);
    if (is_usable(fitness)) return std::nullopt;
    if (fitness == address_fitness::unfit)
      return findings::address_unfit({node().name}, service_, reason);
    return findings::address_failed_before({node().name}, service_, reason);
  }

  /// Returns why the node `id` could not take the address, or nullopt if it could.
  std::optional<std::string> problem_of(node_id id) const {
    const auto& name = node().name_of(id);
    if (!node().observed->links.is_running(id)) return name + " is unreachable";
    const auto [fitness, reason] = report_of(id);
    if (is_usable(fitness)) return std::nullopt;
    return fitness == address_fitness::unfit
               ? fmt::format("{} cannot hold it: {}", name, reason)
               : fmt::format("{} failed to add it last time: {}", name, reason);
  }

  /// Reports that the other replicas could elect no leader, or grant no lease, if `holder` failed.
  /// That is only a warning for a service with two replicas, which can never do better.
  std::optional<finding> find_missing_majority(node_id holder) const {
    const auto cluster = node().view();
    const auto* row = find_assignment(*cluster);
    const bool needs_majority = uses_lease_ || has_single_leader();
    if (row == nullptr || !needs_majority) return std::nullopt;

    const auto replicas = row->replicas.size();
    const std::size_t survivors = std::ranges::count_if(row->replicas, [&](node_id each) {
      return each != holder && node().observed->links.is_running(each);
    });
    const bool is_majority = 2 * survivors > replicas;
    if (is_majority) return std::nullopt;
    if (replicas < 3) return findings::two_replicas({node().name}, service_, survivors, replicas);
    return findings::no_standby_majority({node().name}, service_, survivors, replicas);
  }

  /// Returns why none of the `standbys` could take over from this node, or nullopt if one could.
  std::optional<finding> find_missing_standby(const std::vector<node_id>& standbys) const {
    std::vector<std::string> problems;
    for (const auto each : standbys)
      if (auto problem = problem_of(each)) problems.push_back(std::move(*problem));
    // Even a fit standby is of no use without a majority.
    if (problems.size() < standbys.size()) return find_missing_majority(node().id);
    return findings::no_standby({node().name}, service_,
                                fmt::format("{}", fmt::join(problems, "; ")));
  }

  std::string service_;
  std::string group_;  ///< The name of the address group.
  bool uses_lease_;
  duration interval_;  ///< The time between two ticks.
  active_passive::fitness_judge judge_;
  partition_leader leader_;
  role_changed role_;    ///< This node's latest role in the address group.
  selection selection_;  ///< As last sent to the role supervisor.
};

}  // namespace

std::string leader_address_name(const std::string& service) {
  return service + "-address";
}

caf::actor spawn_leader_address(caf::actor_system& system, const node_ptr& node,
                                const std::string& service, const address_config& config,
                                const std::shared_ptr<vip_manager>& vip) {
  // The service's leader election replaces the priorities, and the addresses never overlap in a
  // handover.
  auto group = std::make_shared<active_passive::group>(
      active_passive::make_group(leader_address_name(service), config));
  group->timing.announce_interval = config.announce_interval;
  if (!config.uses_lease) group->timing.startup_listen = config.startup_listen;
  group->reports_obstacles = true;
  group->selector_name = "the leader of " + service;
  group->release_before_handover = true;
  group->vip = vip;

  // The watcher starts first, because the role supervisor takes a copy of the settings, with the
  // watcher's handle. For the same reason, a restart of the watcher restarts the supervisor.
  const auto start_watcher = [node, group, service](caf::actor_system& actors) {
    group->listener = actors.spawn<leader_watcher>(node, service, *group);
    group->on_acquire = [watcher = group->listener](const status& outcome) {
      post(watcher, acquire_finished{outcome});
    };
    return group->listener;
  };
  const auto start_role_supervisor = [node, group](caf::actor_system& actors) {
    return active_passive::spawn_role_supervisor(actors, node, *group);
  };
  supervisor_spec spec;
  spec.name = group->name;
  spec.strategy = strategy::rest_for_one;
  spec.children = {{.name = "leader watch", .start = start_watcher},
                   {.name = "role supervisor", .start = start_role_supervisor}};
  return spawn_supervisor(system, node, std::move(spec)).root;
}

}  // namespace understudy
