// node_list_writer combines three inputs. The cluster view lists the nodes and the assignments,
// cluster_health says which nodes are reachable, and the controller's report, if there is one, has
// the progress of the moves. The functions before the class derive the notes for the operator.

#include "actors/admin/status/node_list.hpp"

#include "actors/admin/status/verdict.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

constexpr std::size_t listed_moves_max = 1000;
constexpr std::size_t controller_text_bytes_max = 500;

/// Returns a bounded copy of a text that another node has sent.
std::string controller_text(capnp::Text::Reader text) {
  return {text.begin(), std::min(text.size(), controller_text_bytes_max)};
}

/// The groups that depend on one node.
struct node_usage {
  std::uint32_t replicas = 0;
  bool is_needed = false;       ///< True if any group, including a lease group, involves the node.
  bool is_replaceable = false;  ///< True if another node could take over a replica of a service.
};

const char* membership_text(const peer& node, const node_usage& usage) {
  if (node.membership == node_membership::active) return "active";
  if (node.membership == node_membership::leaving) return "leaving";
  return usage.is_needed ? "draining" : "drained";
}

const char* move_step_text(const assignment& row) {
  if (row.step == move_phase::copying) return "copying";
  if (row.step == move_phase::frozen) return "recovering";
  return row.is_moving() ? "switching" : "handing over";
}

/// Returns the note about zones whose sizes prevent an even load, or an empty string. The planner
/// puts the replicas of a partition into as many zones as possible, whatever the zones' sizes.
std::string uneven_zones_note(const cluster_view& view) {
  // Add up the weights of the active nodes in each zone.
  std::map<std::string, std::uint64_t> weights;
  std::uint64_t total = 0;
  for (const auto& each : view.nodes) {
    if (each.membership != node_membership::active || each.zone.empty()) continue;
    weights[each.zone] += each.weight;
    total += each.weight;
  }
  if (weights.size() < 2) return {};
  const auto [smallest, largest] =
      std::ranges::minmax_element(weights, {}, [](const auto& each) { return each.second; });

  // A group without replication, or with a replica on every node, is not placed by zones.
  for (const auto& [name, group] : view.placements) {
    const std::uint64_t factor = group.replication_factor;
    if (factor < 2 || factor >= view.nodes.size() || view.is_dropped(name)) continue;

    // With one replica per zone, each zone stores 1/factor of the data, whatever its weight.
    const bool has_overloaded_zone = weights.size() <= factor && smallest->second * factor < total;
    const bool has_underused_zone = weights.size() >= factor && largest->second * factor > total;
    if (has_overloaded_zone || has_underused_zone)
      return fmt::format(
          "zone {0} is smaller than zone {1}, so the nodes of {0} store more replicas "
          "than the nodes of {1}; add nodes to {0} for an even load",
          smallest->first, largest->first);
  }
  return {};
}

/// Returns the note about the group `name` if an upgrade that adds or removes it is under way, or
/// an empty string.
std::string missing_group_note(const cluster_view& view, const std::string& name) {
  std::vector<std::string> lacking;
  for (const auto& node : view.nodes)
    if (std::ranges::count(node.missing_groups, name) > 0) lacking.push_back(node.name);
  if (lacking.empty() || view.is_dropped(name)) return {};
  return fmt::format(
      "\"{}\" does not run on {}, so its moves may wait; finish the upgrade or roll it back", name,
      join_names(lacking));
}

std::vector<std::string> notes_about(const cluster_view& view) {
  std::vector<std::string> notes{uneven_zones_note(view)};
  for (const auto& [name, group] : view.placements) notes.push_back(missing_group_note(view, name));
  std::erase(notes, "");
  return notes;
}

/// Writes one message::NodeList. The constructor finds the moves and what depends on each node.
class node_list_writer {
 public:
  node_list_writer(const cluster_view& view, const cluster_health& health,
                   const controller_report* controller)
      : view_(view), health_(health), controller_(controller) {
    for (const auto& [name, group] : view.placements) {
      if (view.is_dropped(name)) continue;
      const bool is_service = !group.is_lease() && name != metadata_group_name;
      // Without a second replica or a spare node, a lost replica cannot be rebuilt elsewhere.
      const bool can_rebuild = is_service && group.replication_factor > 1 &&
                               group.replication_factor < view.nodes.size();
      for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
        const auto& row = group.partitions[i];
        // For an operator, a move lasts until the old replica has handed over.
        const bool has_move = row.is_moving() || !row.retiring.empty();
        if (has_move && moving_.size() < listed_moves_max) moving_.emplace_back(name, i);
        for (const auto node : row.involved_nodes()) {
          auto& usage = usage_[node];
          usage.is_needed = true;
          if (is_service) ++usage.replicas;
          if (can_rebuild && row.has_replica(node)) usage.is_replaceable = true;
        }
      }
    }
  }

  void write(message::NodeList::Builder out) {
    out.setViewVersion(view_.version);
    out.setController(health_.metadata.has_lost_majority() ? "" : health_.metadata.controller);
    out.setPauseReason(pause_reason());
    auto nodes = out.initNodes(static_cast<unsigned>(view_.nodes.size()));
    for (unsigned i = 0; i < nodes.size(); ++i) write_node(nodes[i], view_.nodes[i]);
    auto moves = out.initMoves(static_cast<unsigned>(moving_.size()));
    for (unsigned i = 0; i < moves.size(); ++i)
      write_move(moves[i], moving_[i].first, moving_[i].second);
    const auto notes = notes_about(view_);
    write_names(notes, out.initNotes(static_cast<unsigned>(notes.size())));
  }

 private:
  /// Returns why joins and moves wait, or an empty string if they do not.
  std::string pause_reason() const {
    const auto& group = health_.metadata;
    if (group.replicas == 0) return {};
    if (group.has_lost_majority())
      return "joins and moves wait, because the metadata group has no majority; start " +
             join_names(group.unreachable, "or") + ", or use the command recover";
    if (controller_ != nullptr) return controller_->pause_reason;
    return "joins and moves wait, because no controller responds; if this lasts, run status";
  }

  std::optional<std::size_t> position_of(const peer& node) const {
    const auto found = std::ranges::find(health_.nodes, node.name, &node_health::name);
    if (found == health_.nodes.end()) return std::nullopt;
    return static_cast<std::size_t>(found - health_.nodes.begin());
  }

  node_presence presence_of(const peer& node) const {
    const auto at = position_of(node);
    return at ? health_.nodes[*at].presence : node_presence::unreachable;
  }

  std::uint32_t leaders_on(const peer& node) const {
    std::ptrdiff_t count = 0;
    if (const auto at = position_of(node))
      for (const auto& each : health_.services)
        if (each.layout->has_total_order())
          count += std::ranges::count(each.partitions, at, &partition_health::leader);
    return static_cast<std::uint32_t>(count);
  }

  void write_node(message::NodeList::Node::Builder out, const peer& node) {
    const auto& usage = usage_[node.id];
    out.setName(node.name);
    out.setState(name_of(presence_of(node)));
    out.setMembership(membership_text(node, usage));
    out.setZone(node.zone);
    out.setHost(node.host);
    out.setWeight(node.weight);
    out.setAddress(node.address);
    out.setAdmin(node.admin);
    out.setReplicas(usage.replicas);
    out.setLeaders(leaders_on(node));
    const auto* group = view_.find_assignment(metadata_group_name, 0);
    out.setInMetadataGroup(group != nullptr && group->involves(node.id));
    out.setWitness(node.is_witness);

    // For an absent node, count down to the rebuild of its replicas. -1 means that none is due.
    out.setRebuildInMillis(-1);
    if (controller_ == nullptr || !usage.is_replaceable ||
        node.membership != node_membership::active)
      return;
    const std::uint64_t limit_ms = view_.rebuild_after_ms;
    if (const auto away = controller_->absent_ms.find(node.id);
        away != controller_->absent_ms.end())
      out.setRebuildInMillis(
          static_cast<std::int64_t>(limit_ms - std::min(limit_ms, away->second)));
  }

  /// Returns the names of those of `nodes` that are still in the view, or only of the unreachable
  /// nodes among them.
  std::string names_of(const std::vector<node_id>& nodes, bool only_unreachable = false) const {
    std::vector<std::string> names;
    for (const auto each : nodes)
      if (const auto* node = view_.find(each))
        if (!only_unreachable || presence_of(*node) == node_presence::unreachable)
          names.push_back(node->name);
    return join_names(names);
  }

  /// Returns the nodes whose absence would stop the move of `row`.
  std::vector<node_id> required_nodes(const assignment& row) const {
    if (!row.is_moving()) return row.retiring;
    if (row.step == move_phase::frozen) return row.replicas;

    // Without a majority of the previous replicas, the move waits for them. Otherwise, it can wait
    // only for the new ones.
    const auto is_absent = [this](node_id each) {
      return !names_of({each}, /*only_unreachable=*/true).empty();
    };
    const bool lacks_majority =
        2 * std::ranges::count_if(row.previous, is_absent) >= std::ssize(row.previous);
    return lacks_majority && !row.previous.empty() ? row.previous : row.joining;
  }

  /// Returns why a node of `row` has not learned that assignment yet, or an empty string. The text
  /// is the reason of the node's first notice that is more than a warning.
  std::string view_obstacle(const assignment& row) const {
    for (const auto& node : health_.nodes) {
      const bool has_older_view = node.status && node.status->getViewVersion() < row.version;
      if (!has_older_view || !row.involves(node_id_of(node.name))) continue;
      for (const auto each : node.status->getNotices())
        if (!each.getIsWarning()) return controller_text(each.getReason());
    }
    return {};
  }

  /// Returns what the move of `row` waits for, as far as the view and the nodes' reports show it.
  std::string move_obstacle(const assignment& row) const {
    const auto missing = names_of(required_nodes(row), /*only_unreachable=*/true);
    if (!missing.empty()) return "the return of " + missing;
    if (view_.are_moves_paused) return "nodes resume";
    return view_obstacle(row);
  }

  void write_move(message::NodeList::Move::Builder out, const std::string& group,
                  std::uint32_t partition) const {
    const auto& row = *view_.find_assignment(group, partition);
    out.setGroup(group);
    out.setPartition(partition);
    out.setFrom(names_of(row.is_moving() ? std::vector{row.leaving} : row.retiring));
    out.setTo(names_of(row.joining));
    out.setStep(move_step_text(row));
    const auto obstacle = move_obstacle(row);
    out.setWaitsFor(obstacle);
    const bool has_copied =
        view_.placements.at(group).has_several_writers() && row.step != move_phase::copying;
    out.setPercent(has_copied ? 100 : 0);

    // The controller knows the progress. Its report counts only for this very step of the move.
    if (controller_ == nullptr) return;
    for (const auto& each : controller_->moves) {
      const bool is_about_step = each.partition == partition &&
                                 each.assignment_version == row.version && each.group == group;
      if (!is_about_step) continue;
      out.setPercent(each.is_done ? 100 : std::max(out.getPercent(), each.percent));
      if (obstacle.empty() && !each.detail.empty()) out.setWaitsFor(each.detail);
    }
  }

  const cluster_view& view_;
  const cluster_health& health_;
  const controller_report* controller_;
  std::map<node_id, node_usage> usage_;
  std::vector<std::pair<std::string, std::uint32_t>> moving_;  ///< Groups and partitions.
};

}  // namespace

controller_report controller_report::read(message::ClusterCommandReply::Reader reply) {
  controller_report report{.pause_reason = controller_text(reply.getPauseReason())};
  for (const auto each : reply.getReports()) {
    if (report.moves.size() == 2 * listed_moves_max) break;
    report.moves.push_back({.group = controller_text(each.getGroup()),
                            .partition = each.getPartition(),
                            .assignment_version = each.getAssignmentVersion(),
                            .is_done = each.getIsDone(),
                            .percent = std::min<std::uint8_t>(each.getPercent(), 100),
                            .detail = controller_text(each.getDetail())});
  }
  for (const auto each : reply.getUnreachable())
    if (report.absent_ms.size() < assessed_nodes_max)
      report.absent_ms[{each.getNode()}] = each.getMillis();
  return report;
}

void write_node_list(message::NodeList::Builder out, const cluster_view& view,
                     const cluster_health& health, const controller_report* controller) {
  node_list_writer{view, health, controller}.write(out);
}

}  // namespace understudy
