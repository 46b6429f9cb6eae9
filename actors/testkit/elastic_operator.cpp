// A cluster view is the versioned list of the nodes and of the places of all replicas. The
// controller changes it on an operator's command, and then moves replicas until they match the
// plan.
//
// Faults may lose a command or its reply. Like a person, this operator therefore repeats each
// command, through one node after the other, until the view shows its effect (repeat()).
// check_views() runs after every event, and also keeps the newest view up to date.
#include "actors/testkit/elastic_operator.hpp"

#include "actors/cluster/metadata/founder.hpp"
#include "actors/cluster/metadata/placement/planner.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"

#include <stdexcept>

namespace understudy {
namespace {

/// The pause before the operator sends a command again, through the next node.
constexpr std::chrono::milliseconds operator_retry_delay{100};

/// How often wait_for_moves() looks for pending work.
constexpr std::chrono::milliseconds pending_work_interval{50};

}  // namespace

elastic_operator::elastic_operator(simulation& sim, node_program program)
    : sim_(sim), program_(std::move(program)) {
  sim_.add_check("cluster view", [this] { return check_views(); });
}

status elastic_operator::init(std::string_view name) {
  auto& host = sim_.node(name);
  const auto outcome = std::make_shared<std::optional<status>>();
  host.call([&] {
    metadata::init_cluster(*host.context(), [outcome](const result<std::string>& text) {
      *outcome = text ? status{done{}} : text.error();
    });
  });
  (void)sim_.run_until([&] { return outcome->has_value(); },
                       3 * host.context()->timing.request_timeout);
  return outcome->value_or(failure{errc::unreachable, host.name() + " does not respond"});
}

void elastic_operator::join(const std::string& name, const std::string& zone, bool as_witness) {
  // On each start, a node without a stored view gets the newest one before its program runs.
  const auto start_with_view = [this](caf::actor_system& system, const starting_node_ptr& node) {
    if (newest_->find(node->id) == nullptr)
      throw std::runtime_error{node->name + " is not a member of the cluster"};
    if (auto stored = load_view(*node->ports.disk); !stored) {
      if (stored.error().code != errc::not_found) throw std::runtime_error{stored.error().text};
      if (auto written = store_view(*node->ports.disk, *newest_); !written)
        throw std::runtime_error{written.error().text};
    }
    return program_(system, node);
  };

  // Ask the controller to add the node, and start the node once a view lists it.
  auto& added = sim_.add_node(name, start_with_view, /*is_member=*/false);
  const peer joining{.id = added.id(), .name = name, .zone = zone, .is_witness = as_witness};
  repeat(
      [joining](message::ClusterCommand::Builder command) {
        auto request = command.initJoin();
        write_node(joining, /*priority=*/1, request.initNode());
        request.setAttemptId(joining.id.value);
      },
      [this, &added] {
        if (newest_->find(added.id()) == nullptr) return false;
        added.start();
        return true;
      });
}

void elastic_operator::set_membership(const std::string& name, node_membership next) {
  repeat(
      [name, next](message::ClusterCommand::Builder command) {
        if (next == node_membership::active) command.setUndrain(name);
        if (next == node_membership::draining) command.setDrain(name);
        if (next == node_membership::leaving) command.setRemove(name);
      },
      [this, name, next] {
        const auto* found = newest_->find(node_id_of(name));
        if (found != nullptr) return found->membership == next;

        // A node that has already left completes the command too.
        return std::ranges::count(newest_->removed_nodes, name) > 0;
      });
}

void elastic_operator::take_node_changes(fault_plan& plan) {
  std::erase_if(plan.faults, [this](const fault& each) {
    if (!changes_nodes(each.kind)) return false;
    // `current_leader` is resolved only by the fault player, which never sees these faults.
    if (std::ranges::count(each.nodes, current_leader) > 0)
      sim_.fail("a join or removal must name its nodes: " + to_string(each));

    // At the time of the fault, remove each node, or add it unless it has joined earlier.
    sim_.after(each.at, [this, each] {
      for (const auto& name : each.nodes)
        if (each.kind == fault_kind::remove)
          set_membership(name, node_membership::leaving);
        else if (std::ranges::count(sim_.nodes(), name) == 0)
          join(name, /*zone=*/{}, /*as_witness=*/false);
    });
    return true;
  });
}

void elastic_operator::repeat(command_writer fill, std::function<bool()> is_done,
                              std::size_t attempt) {
  ++pending_commands_;
  const auto delay = attempt == 0 ? std::chrono::milliseconds{0} : operator_retry_delay;
  sim_.after(delay, [this, fill, is_done, attempt] {
    --pending_commands_;
    if (is_done()) return;

    // The reply is ignored, because `is_done` sees the result in the cluster view.
    auto& host = sim_.node(sim_.nodes()[attempt % sim_.nodes().size()]);
    if (const auto context = host.context(); context && !host.paused())
      host.call([&] { send_cluster_command(*context, fill, [](auto) {}); });
    repeat(fill, is_done, attempt + 1);
  });
}

std::string elastic_operator::describe_pending_work() {
  if (newest_->is_provisional) return "the first view is not committed";
  if (pending_commands_ > 0) return "the controller has not accepted a join, drain or removal";

  // Each running node must have the newest view, and no node may still be leaving.
  metadata::absences absent;
  for (const auto& each : newest_->nodes) {
    const auto& context = sim_.node(each.name).context();
    if (!context) absent[each.id] = 0;  // The node is down, and has been absent for 0 ms.
    if (context && context->view()->version != newest_->version)
      return each.name + " has an older view";
    if (each.membership == node_membership::leaving) return each.name + " has not left";
  }

  // No partition may be moving, or have a retiring replica on a running node.
  for (const auto& [group, placement] : newest_->placements)
    for (std::size_t i = 0; i < placement.partitions.size() && !newest_->is_dropped(group); ++i) {
      const auto& row = placement.partitions[i];
      const auto is_running = [&](node_id node) { return !absent.contains(node); };
      if (row.is_moving() || std::ranges::any_of(row.retiring, is_running))
        return "partition " + std::to_string(i) + " of " + group + " is moving";
    }

  // The planner must have nothing left to do.
  const auto planned = metadata::plan_moves(*newest_, absent);
  return planned.moves.empty() ? "" : "the planner proposes a move of " + planned.moves[0].group;
}

bool elastic_operator::wait_for_moves(duration limit) {
  const auto deadline = sim_.now() + limit;
  do {
    sim_.run_for(pending_work_interval);
    if (describe_pending_work().empty()) return true;
  } while (sim_.now() < deadline);
  return false;
}

std::optional<std::string> elastic_operator::check_views() {
  for (const auto& name : sim_.nodes()) {
    auto& host = sim_.node(name);
    if (!host.context()) continue;
    const auto current = host.context()->view();

    // This runs after every event, so check each view of a node only once.
    if (checked_[name] == current) continue;
    checked_[name] = current;
    if (auto violation = check_view(host, current)) return violation;
  }
  return std::nullopt;
}

std::optional<std::string> elastic_operator::check_view(sim::node& host, const view_ptr& current) {
  if (current->version > newest_->version) newest_ = current;

  // A provisional view is one that has not been committed, so nodes may still differ in it.
  if (current->is_provisional) return std::nullopt;
  const auto subject = "version " + std::to_string(current->version) + " of the cluster view";

  // The first copy of each version is the reference for all nodes.
  const auto& first_copy = versions_.try_emplace(current->version, current).first->second;
  if (*first_copy != *current) {
    has_forked_ = true;
    return host.name() + " and another node disagree about " + subject;
  }

  // A node that used a view before storing it could go back to an older view after a crash.
  const auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(host.disk()));
  if (auto stored = load_view(*disk); stored && stored->version < current->version)
    return host.name() + " uses " + subject + " before it has stored that version";
  return std::nullopt;
}

}  // namespace understudy
