// plan_moves() runs one planning_round. Its run() has one line for each step in the list of
// planner.hpp. Each step looks for changes in the working copy of a group (group_layout.hpp), and
// passes them to propose(), which checks that a change is safe, and starts or defers it.
//
// Besides *absent* and *lost* (planner.hpp), these words describe a node:
//
//   present     The controller hears the node.
//   active      No operator is draining or removing the node.
//   available   The node is present and active, and so may receive replicas.
//
// In a move, the *joining* node receives a replica, and the *leaving* node gives one up. A *move
// back* is a Raft move that undoes a cancelled one. A group *has user data* unless it is the
// metadata group or a lease group. A partition is *frozen* if the rest of the round must leave it
// alone.

#include "actors/cluster/metadata/placement/planner.hpp"

#include "actors/cluster/metadata/placement/group_layout.hpp"
#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "runtime/core/records/partition.hpp"

#include <algorithm>
#include <deque>

namespace understudy::metadata {

namespace {

/// How long a repair or drain waits for an absent joining node, unless the rebuild time is shorter.
constexpr std::uint64_t joining_absence_ms_max = 30'000;
/// How long a Raft move between two absent nodes keeps its direction.
constexpr std::uint64_t reversal_period_ms = 5'000;

/// One group of the view, with the round's working copy of its assignments.
struct planned_group {
  planned_group(node_table& nodes, const std::string& group_name,
                const cluster_view::placement& group)
      : name(group_name), placement(group), layout(nodes, group_name, group) {}

  const std::string& name;
  const cluster_view::placement& placement;
  group_layout layout;
  bool has_changes = false;  ///< True once the round has found a change of replicas.
};

/// The moves in which one node takes part.
struct node_traffic {
  std::size_t moves = 0;  ///< The moves of user data that are in progress or start now.
  bool has_deferred_addition = false;  ///< True if a deferred change would add a replica here.
  bool has_deferred_removal = false;   ///< True if a deferred change would remove one from here.
};

/// Computes one plan.
///
/// The round chooses the best node for each change, even if that node is already at its limit of
/// concurrent moves. Such a change is *deferred*: the rest of the round treats the change as done,
/// but the change does not start. Suppose that a is the emptiest node, and is busy. If the round
/// chose the second-best node b instead, a later round would move the replica on from b to a, and
/// the data would be copied twice.
class planning_round {
 public:
  planning_round(const cluster_view& view, const absences& absent, const cluster_room& room)
      : view_(view),
        stuck_moves_(room.stuck_moves),
        nodes_(view, absent, room),
        traffic_(nodes_.size() + 1) {
    // The metadata group comes first, because all other moves depend on it.
    for (const auto& [name, placement] : view.placements)
      if (name == metadata_group_name)
        groups_.emplace_front(nodes_, name, placement);
      else if (!view.is_dropped(name))
        groups_.emplace_back(nodes_, name, placement);
    for (const auto& group : groups_) count_moves_in_progress(group);
    check_absent_share();
  }

  plan run() && {
    // The necessary changes come first, and take the nodes' capacity for moves.
    for_each_partition(&planning_round::cancel_if_stuck);
    for_each_partition(&planning_round::repair);
    for_each_partition(&planning_round::drain);
    if (!is_paused_) for_each_partition(&planning_round::resize);
    if (shortage_.replicas > 0) plan_.shortage = nodes_.describe(shortage_);
    if (is_paused_) return std::move(plan_);

    // The optional changes use what is left.
    for (auto& group : groups_) freeze_degraded_partitions(group);
    for_each_partition(&planning_round::repair_rules);
    for (auto& group : groups_) relieve_full_nodes(group);
    for (auto& group : groups_) balance_replicas(group);
    for_each_partition(&planning_round::balance_leaders);
    return std::move(plan_);
  }

 private:
  /// Runs `step` for all partitions. A saturated round skips the groups with user data.
  void for_each_partition(void (planning_round::*step)(planned_group&, std::uint32_t)) {
    for (auto& group : groups_)
      for (std::uint32_t i = 0; i < group.placement.partitions.size(); ++i)
        if (!group.layout.has_user_data() || !is_saturated()) (this->*step)(group, i);
  }

  /// Returns true if so many changes are deferred that a further search is not worth its time.
  bool is_saturated() const { return deferred_ > 2 * moves_per_node_max * nodes_.size(); }

  const node_facts& facts_of(node_id node) const { return nodes_[nodes_.index_of(node)]; }

  std::size_t count_present(const std::vector<node_id>& nodes) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(nodes, [this](node_id node) { return facts_of(node).is_present; }));
  }

  /// Returns true if enough of `replicas` are present to carry out a move.
  bool has_quorum(move_protocol protocol, const std::vector<node_id>& replicas) const {
    // Half of the multi-writer replicas intersect every write quorum.
    const auto present = count_present(replicas);
    if (protocol == move_protocol::merge) return 2 * present >= replicas.size();
    return 2 * present > replicas.size();
  }

  void count_moves_in_progress(const planned_group& group) {
    if (!group.layout.has_user_data()) return;
    for (const auto& each : group.placement.partitions) {
      // A move that waits for an absent node copies no data, and must not block other moves.
      if (!each.is_moving() || count_present(each.joining) == 0) continue;
      const auto& sources = each.previous.empty() ? each.replicas : each.previous;
      if (!has_quorum(group.placement.protocol, sources)) continue;

      for (const auto node : each.joining) ++traffic_[nodes_.index_of(node)].moves;
      if (!each.leaving.is_none()) ++traffic_[nodes_.index_of(each.leaving)].moves;
    }
  }

  /// Pauses if more than a third of the nodes is absent, which suggests a network partition.
  void check_absent_share() {
    std::size_t members = 0;
    std::size_t absent = 0;
    for (node_index node = 0; node < nodes_.size(); ++node) {
      if (nodes_[node].membership == node_membership::leaving) continue;
      ++members;
      if (!nodes_[node].is_present) ++absent;
    }
    is_paused_ = 3 * absent > members;
    if (is_paused_)
      plan_.pause_reason = std::to_string(absent) + " of " + std::to_string(members) +
                           " nodes are unreachable, which is more than a third; start those nodes, "
                           "or run `nodes remove` for the nodes that will not return";
  }

  /// Returns true unless the round is paused. An operator's removal of `node` overrides the pause.
  bool may_vacate(const node_facts& node) const {
    return !is_paused_ || node.membership == node_membership::leaving;
  }

  /// Records why a partition cannot move. The operator sees only the first such reason.
  void explain(const planned_group& group, std::uint32_t partition, const std::string& problem) {
    if (plan_.pause_reason.empty())
      plan_.pause_reason =
          "partition " + std::to_string(partition) + " of \"" + group.name + "\" " + problem;
  }

  // -- Starting changes

  /// Converts the layout's index of a node of the assignment `current` to the node's id.
  node_id id_of(const assignment& current, node_index node) const {
    if (node == no_node) return {};
    if (node < nodes_.size()) return nodes_[node].id;
    // The last index stands for any node that the view lacks. Take the first such replica.
    return *std::ranges::find(current.replicas, nullptr,
                              [this](node_id each) { return view_.find(each); });
  }

  /// Returns true if a former replica of `row` is handing over its entries. A node that is absent
  /// or lacks the service cannot, and so must not delay the next move.
  bool is_handing_over(const planned_group& group, const assignment& row) const {
    return std::ranges::any_of(row.retiring, [&](node_id id) {
      const auto* node = view_.find(id);
      return node != nullptr && facts_of(id).is_present &&
             std::ranges::count(node->missing_groups, group.name) == 0;
    });
  }

  /// Returns true if the partition can carry out `change` now, and keeps a quorum afterwards.
  bool is_feasible(const planned_group& group, const replica_change& change) {
    const auto protocol = group.placement.protocol;
    const auto& current = group.placement.partitions[change.partition];
    const auto add = id_of(current, change.add);
    const auto remove = id_of(current, change.remove);
    if (protocol == move_protocol::merge && !remove.is_none() && is_handing_over(group, current))
      return false;

    // Judge the replicas as they would be after the change.
    auto next = current.replicas;
    std::erase(next, remove);
    if (!add.is_none()) next.push_back(add);
    const auto is_witness = [this](node_id node) { return facts_of(node).is_witness; };
    if (group.layout.has_user_data() &&
        2 * std::ranges::count_if(next, is_witness) > std::ssize(next)) {
      explain(group, change.partition,
              "cannot move, because most of its replicas would be witnesses; join a node without "
              "--witness, or remove a witness");
      return false;
    }
    // Dropping an absent node cannot cost a quorum.
    const bool drops_absent_node = add.is_none() && !nodes_[change.remove].is_present;
    const bool keeps_quorum = has_quorum(protocol, current.replicas) && has_quorum(protocol, next);
    if (!drops_absent_node && !keeps_quorum) {
      explain(group, change.partition,
              "cannot move, because too few of its replicas are reachable; start their nodes, or "
              "see docs/operate/recovery.md");
      return false;
    }
    return begin_move(protocol, current, add, remove, view_.version).has_value();
  }

  /// Returns true if `change` must wait for other moves of its nodes. That is so if a node is at
  /// its limit, or if it has a deferred change in the opposite direction. `change` was chosen as if
  /// that change were done, so it must not overtake it.
  bool must_defer(const replica_change& change) const {
    const auto& target = traffic_[change.add];
    if (target.moves >= moves_per_node_max || target.has_deferred_removal) return true;
    // An absent node sends nothing, so its other moves do not matter.
    if (change.remove == no_node || !nodes_[change.remove].is_present) return false;
    const auto& source = traffic_[change.remove];
    return source.moves >= moves_per_node_max || source.has_deferred_addition;
  }

  /// Starts or defers `change`. Returns false, and does nothing, if the change is not feasible.
  bool propose(planned_group& group, const replica_change& change) {
    if (!is_feasible(group, change)) return false;

    // The rest of the round treats the change as done, whether it starts or not.
    group.layout.apply(change);
    group.layout.freeze(change.partition);
    group.has_changes = true;

    // Only a copy of user data counts toward the nodes' limit of concurrent moves.
    if (group.layout.has_user_data() && change.add != no_node) {
      const bool has_source = change.remove != no_node;
      if (must_defer(change)) {
        ++deferred_;
        traffic_[change.add].has_deferred_addition = true;
        if (has_source) traffic_[change.remove].has_deferred_removal = true;
        return true;
      }
      ++traffic_[change.add].moves;
      if (has_source) ++traffic_[change.remove].moves;
    }
    const auto& current = group.placement.partitions[change.partition];
    plan_.moves.push_back(
        {planned_move::action::move, group.name, change.partition, id_of(current, change.add),
         id_of(current, change.remove),
         static_cast<std::uint64_t>(group.layout.size_of(change.partition).memory)});
    return true;
  }

  // -- Cancellation

  /// Returns true if the move in `current` should no longer wait for its absent joining node
  /// `node`. A move waits until that node is lost. One that replaces an unavailable replica is
  /// urgent, and waits only for `joining_absence_ms_max`.
  bool has_given_up_on(const assignment& current, const node_facts& node) const {
    if (node.is_present || !may_vacate(node)) return false;
    const bool is_urgent = !current.leaving.is_none() && !facts_of(current.leaving).is_available();
    return node.is_lost || (is_urgent && node.absent_ms >= joining_absence_ms_max);
  }

  /// Returns true if the present node `node` should not receive the partition after all: it is
  /// being drained or removed, or the move is stuck and the node has run out of room.
  bool is_unfit(const planned_group& group, node_id node, bool is_stuck) {
    const auto index = nodes_.index_of(node);
    return group.layout.has_user_data() && nodes_[index].is_present &&
           (!nodes_[index].is_active() || (is_stuck && nodes_.room().is_overbooked(index)));
  }

  /// Returns the lost replica that the Raft move `current` must remove instead of its leaving
  /// replica, or none.
  ///
  /// Suppose that c leaves a, b and c, and a is lost. The leader refuses to remove c, because b
  /// alone is no quorum of a and b. No repair can start until the move has ended, so the move must
  /// remove a instead. This does not apply to a move back, whose leaving node may have no records.
  node_id find_blocking_replica(const planned_group& group, const assignment& current) const {
    if (!group.placement.has_total_order() || current.leaving.is_none() || current.is_reversal ||
        has_quorum(move_protocol::consensus, current.replicas))
      return {};
    const auto is_viable = [&](const std::vector<node_id>& replicas) {
      const auto witnesses = std::ranges::count_if(replicas, [&](node_id each) {
        return group.layout.has_user_data() && facts_of(each).is_witness;
      });
      return has_quorum(move_protocol::consensus, replicas) &&
             2 * witnesses <= std::ssize(replicas);
    };
    for (const auto node : current.replicas) {
      const bool is_removable = facts_of(node).is_lost && may_vacate(facts_of(node)) &&
                                std::ranges::count(current.joining, node) == 0;
      if (is_removable && is_viable(retarget_move(current, node, 0).replicas)) return node;
    }
    return {};
  }

  /// Ends or redirects the move of a partition, if it cannot finish as it is. In this order:
  /// - `retarget`: a lost replica blocks the move, which now removes that replica instead.
  /// - `drop`: the joining node is given up, and a move back is impossible. The move ends without
  ///   that node.
  /// - `cancel`: the joining node is given up, and the move is undone.
  void cancel_if_stuck(planned_group& group, std::uint32_t partition) {
    const auto& current = group.placement.partitions[partition];
    if (const auto lost = find_blocking_replica(group, current); !lost.is_none()) {
      plan_.moves.push_back({planned_move::action::retarget, group.name, partition, {}, lost});
      return;
    }
    if (current.joining.empty()) return;

    // Look for a joining node that has been absent for too long, or should not get the replica.
    const auto count = static_cast<std::uint32_t>(group.placement.partitions.size());
    const bool is_stuck = stuck_moves_.contains(replica_key(group.name, {partition, count}));
    const bool is_recovery = current.surviving_disk != 0;
    const auto is_given_up = [&](node_id node) {
      if (has_given_up_on(current, facts_of(node))) return true;
      const bool is_worth_stopping =
          is_recovery ? is_stuck : is_still_copying(group.placement.protocol, current);
      return is_worth_stopping && is_unfit(group, node, is_stuck);
    };
    const auto joining = std::ranges::find_if(current.joining, is_given_up);
    if (joining == current.joining.end()) return;

    // Two Raft moves cannot be turned around. The last move of a forced recovery would then remove
    // the other survivors. And a move whose leaving node has left the cluster would add that node.
    const bool has_left = !current.leaving.is_none() && view_.find(current.leaving) == nullptr;
    if (group.placement.has_total_order() && (is_recovery || has_left)) {
      plan_.moves.push_back({planned_move::action::drop, group.name, partition, {}, *joining});
      return;
    }

    const auto next = cancel_move(group.placement.protocol, current, view_.version);
    if (!next) return;
    // A cancelled Raft move is a move back, which may wait for an absent node too. Suppose that d
    // replaces a, and both are absent. If d is not a voter yet, only the move back can finish. If a
    // has already been removed, only the move forward can finish. The planner cannot see the Raft
    // log, so it tries each direction in turn, for `reversal_period_ms`. The same holds if a is
    // absent, and d is draining or has no room.
    for (const auto other : next->joining) {
      const bool can_move_back =
          facts_of(other).is_present &&
          !(current.is_reversal && is_unfit(group, other, /*is_stuck=*/true));
      if (can_move_back) continue;

      // The order of the two ids assigns the even periods to one direction, and the odd periods to
      // the other.
      const auto absent_ms = std::max(facts_of(*joining).absent_ms, facts_of(other).absent_ms);
      const bool is_even_period = absent_ms / reversal_period_ms % 2 == 0;
      const bool has_current_direction_its_turn = is_even_period == (*joining < other);
      if (has_current_direction_its_turn) return;
    }
    plan_.moves.push_back({planned_move::action::cancel, group.name, partition});
  }

  // -- Repair, drain and size

  std::size_t count_active(const planned_group& group, std::uint32_t partition) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(group.layout.replicas(partition),
                              [this](node_index node) { return nodes_[node].is_active(); }));
  }

  static bool is_on_all_hosts(const planned_group& group) {
    return group.layout.has_user_data() && group.placement.replication_factor == 0;
  }

  /// Returns the size to which a partition grows. The metadata group and the lease groups derive
  /// their size from the number of hosts, and must not grow on account of lost ones.
  std::size_t size_min(const planned_group& group) const {
    return group_size(group.name, group.placement,
                      is_on_all_hosts(group) ? nodes_.active_hosts() : nodes_.usable_hosts());
  }

  /// Returns the size to which a partition shrinks.
  std::size_t size_max(const planned_group& group) const {
    return group_size(group.name, group.placement, nodes_.active_hosts());
  }

  /// Moves the replica on `node`, which is lost or not active, to another node. Only removes the
  /// replica if the partition is large enough without it.
  bool vacate(planned_group& group, std::uint32_t partition, node_index node) {
    const auto active = count_active(group, partition);
    const bool is_active = nodes_[node].is_active();

    // A partition that is too small anyway first gains a replica, and keeps the lost one for now.
    if (is_active && active < size_min(group) && grow(group, partition)) return true;

    // Replace the replica, unless the others are enough.
    const auto others = is_active ? active - 1 : active;
    const auto add =
        others < size_max(group) ? group.layout.best_addition(partition, node) : no_node;
    if (add != no_node) return propose(group, {partition, add, node});

    // No node replaces it. Remove it if the partition can do without.
    const bool is_dispensable =
        others >= size_max(group) ||
        (!is_active && (is_on_all_hosts(group) || others >= size_min(group)));
    if (is_dispensable) return propose(group, {partition, no_node, node});

    // Otherwise the replica stays, and the operator learns why.
    if (record_shortage(group, partition, node)) return false;
    if (!is_active || group.placement.replication_factor != 0)
      explain(
          group, partition,
          "has no reachable node to move to; join another node, or start the unreachable nodes");
    return false;
  }

  /// Returns true if only a lack of room has kept the partition from a node in place of `remove`.
  bool record_shortage(planned_group& group, std::uint32_t partition, node_index remove) {
    if (group.layout.best_addition(partition, remove, room_demand::ignored) == no_node)
      return false;
    shortage_.add(group.layout.size_of(partition));
    group.layout.freeze(partition);
    return true;
  }

  /// Proposes a further replica for the partition. Returns false if that is not possible.
  bool grow(planned_group& group, std::uint32_t partition) {
    const auto add = group.layout.best_addition(partition, no_node);
    return add != no_node && propose(group, {partition, add, no_node});
  }

  /// Vacates the first replica of the partition for whose node `is_selected` returns true.
  void vacate_first(planned_group& group, std::uint32_t partition,
                    bool (*is_selected)(const node_facts&)) {
    if (group.layout.is_frozen(partition) || !group.placement.follows.empty()) return;
    for (const auto node : group.layout.replicas(partition))
      if (is_selected(nodes_[node]) && may_vacate(nodes_[node]) && vacate(group, partition, node))
        return;
  }

  void repair(planned_group& group, std::uint32_t partition) {
    if (!group.placement.follows.empty()) {
      follow_service(group, partition);
      return;
    }
    vacate_first(group, partition, [](const node_facts& node) { return node.is_lost; });
  }

  void drain(planned_group& group, std::uint32_t partition) {
    vacate_first(group, partition,
                 [](const node_facts& node) { return !node.is_active() && !node.is_lost; });
  }

  void resize(planned_group& group, std::uint32_t partition) {
    if (group.layout.is_frozen(partition)) return;
    const auto active = count_active(group, partition);
    if (group.layout.replicas(partition).size() < size_min(group)) {
      // A partition that cannot grow may lack only room, which the operator should know.
      if (group.layout.best_addition(partition, no_node) == no_node)
        (void)record_shortage(group, partition, no_node);
      (void)grow(group, partition);
    } else if (active > size_max(group)) {
      // Remove one replica in this round: the least needed whose removal is feasible.
      for (const auto node : group.layout.removal_order(partition))
        if (propose(group, {partition, no_node, node})) return;
    }
  }

  /// Gives a group of virtual addresses the nodes of its service, once the service has moved.
  void follow_service(planned_group& group, std::uint32_t partition) {
    if (group.layout.is_frozen(partition)) return;
    // No other step of the round may touch this group.
    group.layout.freeze(partition);
    const auto* service = view_.find_assignment(group.placement.follows, 0);
    if (service != nullptr && service->is_moving()) return;
    const auto holders = address_holders(view_, group.placement.follows);
    if (holders.empty()) {
      explain(group, partition, "has no replica on a node that can hold its addresses");
      return;
    }

    // Add a holder that the group lacks, and remove a node that is no holder, preferably an absent
    // one.
    const auto& current = group.placement.partitions[partition];
    replica_change change{partition};
    for (const auto node : holders)
      if (!current.involves(node) && facts_of(node).is_available())
        change.add = nodes_.index_of(node);
    for (const auto node : current.replicas)
      if (std::ranges::count(holders, node) == 0 &&
          (change.remove == no_node || !facts_of(node).is_present))
        change.remove = nodes_.index_of(node);

    // While the round is paused, only an operator's removal may go on.
    const bool may_start = change.remove != no_node ? may_vacate(nodes_[change.remove])
                                                    : change.add != no_node && !is_paused_;
    if (may_start) (void)propose(group, change);
  }

  // -- Optional changes

  /// Keeps optional moves away from partitions that are short of a replica.
  void freeze_degraded_partitions(planned_group& group) {
    for (std::uint32_t partition = 0; partition < group.placement.partitions.size(); ++partition)
      for (const auto node : group.layout.replicas(partition))
        if (!nodes_[node].is_available()) group.layout.freeze(partition);
  }

  void repair_rules(planned_group& group, std::uint32_t partition) {
    if (const auto change = group.layout.find_rule_repair(partition)) (void)propose(group, *change);
  }

  void relieve_full_nodes(planned_group& group) {
    for (node_index node = 0; node < nodes_.size(); ++node)
      while (nodes_[node].is_available() && nodes_.room().is_nearly_full(node) && !is_saturated()) {
        const auto change = group.layout.find_relief(node);
        if (!change) break;
        // Freezing the partition keeps the search from finding the same change again.
        if (!propose(group, *change)) group.layout.freeze(change->partition);
      }
  }

  void balance_replicas(planned_group& group) {
    if (group.has_changes) return;  // The necessary moves may restore the balance by themselves.
    while (!is_saturated()) {
      const auto change = group.layout.find_balancing_change();
      if (!change) return;
      if (!propose(group, *change)) group.layout.freeze(change->partition);
    }
  }

  void balance_leaders(planned_group& group, std::uint32_t partition) {
    if (group.has_changes) return;  // A move passes on the rank of the replica that it removes.
    const auto change = group.layout.find_better_leader(partition);
    if (!change) return;
    group.layout.prefer(*change);
    plan_.moves.push_back(
        {planned_move::action::prefer, group.name, partition, nodes_[change->add].id});
  }

  const cluster_view& view_;
  const std::set<actor_key>& stuck_moves_;
  node_table nodes_;
  room_shortage shortage_;
  std::vector<node_traffic> traffic_;  ///< By node.
  std::deque<planned_group> groups_;   ///< The metadata group comes first.
  std::size_t deferred_ = 0;           ///< The number of deferred changes.
  bool is_paused_ = false;             ///< See check_absent_share().
  plan plan_;
};

}  // namespace

plan plan_moves(const cluster_view& view, const absences& absent, const cluster_room& room) {
  if (view.are_moves_paused)
    return {.pause_reason = "an operator has paused all moves; run `nodes resume`"};
  return planning_round{view, absent, room}.run();
}

}  // namespace understudy::metadata
