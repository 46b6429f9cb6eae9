#include "actors/node/partitions/partition_manager.hpp"

#include "runtime/cluster/controller_client.hpp"
#include "runtime/cluster/node_discovered.hpp"
#include "runtime/cluster/node_status.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// One partition of one service. The position in the list is the position of the supervised child.
struct managed_partition {
  std::shared_ptr<const service> definition;
  partition_id id;
  bool runs_on_all_nodes = false;  ///< True for the coordinator of a leaderless partition.
};

class partition_manager final : public supervisor {
 public:
  partition_manager(caf::actor_config& config, node_ptr context, supervisor_spec spec,
                    std::vector<managed_partition> partitions)
      : supervisor(config, std::move(context), std::move(spec), std::make_shared<child_registry>()),
        partitions_(std::move(partitions)) {
    register_as(partition_manager_key());
  }

  const char* name() const override { return "partition manager"; }

 private:
  bool is_wanted(std::size_t index) const override {
    const auto& partition = partitions_[index];
    const auto replicas =
        node().view()->replicas_of(partition.definition->name(), partition.id.index);
    return partition.runs_on_all_nodes || std::ranges::count(replicas, node().id) > 0;
  }

  local_handlers make_handlers() override {
    return {[this](const cluster_view& next) { adopt(next); },
            [this](const watch_view& request) { add_watcher(request.watcher); }};
  }

  void add_watcher(const caf::actor& watcher) {
    std::erase_if(watchers_, [](const caf::weak_actor_ptr& each) { return !each.lock(); });
    watchers_.push_back(caf::actor_cast<caf::weak_actor_ptr>(watcher));
    post(watcher, view_changed{node().view()});
  }

  void adopt(const cluster_view& next) {
    const auto misplaced = std::ranges::find_if(partitions_, [&](const managed_partition& each) {
      const auto found = next.placements.find(each.definition->name());
      return found != next.placements.end() && found->second.partitions.size() != each.id.count;
    });
    if (misplaced != partitions_.end())
      return node().ports.log->write(severity::error, "view_rejected",
                                     {{"version", next.version},
                                      {"service", misplaced->definition->name()},
                                      {"reason", "the placement has another partition count"}});
    const auto previous = node().view();
    if (!node().views->publish(next)) return;
    node().ports.log->write(severity::info, "view_changed", {{"version", next.version}});
    for (const auto& each : next.nodes)
      if (const auto* known = previous->find(each.id); !known || known->address != each.address)
        announce(each);
    for (std::size_t i = 0; i < partitions_.size(); ++i) {
      if (is_wanted(i)) post(child_actor(i), view_changed{node().view()});
      reconcile(i);
    }
    for (const auto& each : watchers_)
      post(caf::actor_cast<caf::actor>(each), view_changed{node().view()});
  }

  /// Makes the links and the heartbeat monitor contact a node that is new or has a new address.
  void announce(const peer& other) const {
    for (const auto recipient : {links_key(), monitor_key()})
      post(node().registry->find(recipient), node_discovered{other.id, other.name, other.address});
  }

  std::vector<managed_partition> partitions_;
  std::vector<caf::weak_actor_ptr> watchers_;
};

}  // namespace

caf::actor spawn_partition_manager(caf::actor_system& system, const node_ptr& node,
                                   replica_environment environment) {
  const auto shared = std::make_shared<const replica_environment>(std::move(environment));
  supervisor_spec spec;
  spec.name = "partitions";
  std::vector<managed_partition> partitions;
  for (const auto& definition : shared->services) {
    const auto settings = settings_of(*shared->config, definition.name());
    for (std::uint32_t i = 0; i < settings.partitions; ++i) {
      const partition_id id{i, settings.partitions};
      partitions.push_back({std::shared_ptr<const service>{shared, &definition}, id,
                            settings.replication == replication_pattern::leaderless});
      spec.children.push_back({.name = "replica " + group_name(definition.name(), id),
                               .start =
                                   [node, shared, &definition, id](caf::actor_system& actors) {
                                     return spawn_partition(actors, node, *shared, definition, id);
                                   },
                               .restart = restart::managed});
    }
  }
  return system.spawn<partition_manager>(node, std::move(spec), std::move(partitions));
}

void change_view(const node_context& node, cluster_view next) {
  post(node.registry->find(partition_manager_key()), std::move(next));
}

}  // namespace understudy
