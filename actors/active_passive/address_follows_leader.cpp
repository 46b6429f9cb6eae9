#include "actors/active_passive/address_follows_leader.hpp"

#include "actors/active_passive/role_supervisor.hpp"
#include "runtime/service/partition.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <utility>

namespace understudy {

namespace {

using active_passive::role_changed;
using active_passive::selection;
using active_passive::selection_changed;

/// Selects this node for the virtual IPs exactly while the local replica leads the service. The
/// actor sends selection_changed to the role supervisor of the virtual IP group, and repeats the
/// message on every role_changed, to update a restarted role supervisor.
class leader_watcher final : public node_actor {
 public:
  leader_watcher(caf::actor_config& config, node_ptr node, std::string service, std::string group)
      : node_actor(config, std::move(node)),
        service_(std::move(service)),
        group_(std::move(group)) {
    select(this->node().leaders->find(replica_key(service_)));
  }

  const char* name() const override { return "leader watch"; }

 protected:
  caf::behavior make_behavior() override {
    node().leaders->subscribe(replica_key(service_), handle());
    return serve({}, {[this](const partition_leader& current) {
                        select(current);
                        notify_supervisor();
                      },
                      [this](const role_changed& change) {
                        active_passive::update_role_metrics(*node().metrics, change);
                        notify_supervisor();
                      }});
  }

 private:
  void select(const partition_leader& current) {
    const auto suffix = " leads " + service_ + ", epoch " + to_string(current.epoch);
    if (current.leader == node().id)
      selection_ = {true, "this node" + suffix};
    else if (current.leader.is_none())
      selection_ = {false, "no leader of " + service_ + " is known"};
    else
      selection_ = {false, node().name_of(current.leader) + suffix};
  }

  void notify_supervisor() {
    if (auto group_supervisor = node().registry->find(replica_key(group_)))
      post(group_supervisor, selection_changed{selection_});
  }

  std::string service_;
  std::string group_;
  selection selection_;
};

}  // namespace

std::string leader_address_name(const std::string& service) {
  return service + "-address";
}

caf::actor spawn_leader_address(caf::actor_system& system, const node_ptr& node,
                                const std::string& service, const address_config& config,
                                const std::shared_ptr<vip_manager>& vip) {
  auto group = std::make_shared<active_passive::group>(
      active_passive::make_group(leader_address_name(service), config));
  group->timing.announce_interval = config.announce_interval;
  group->selector_name = "the leader of " + service;
  group->release_before_handover = true;
  group->vip = vip;
  supervisor_spec spec;
  spec.name = group->name;
  spec.strategy = strategy::rest_for_one;
  spec.children = {{.name = "leader watch",
                    .start =
                        [node, group, service](caf::actor_system& actors) {
                          group->listener =
                              actors.spawn<leader_watcher>(node, service, group->name);
                          return group->listener;
                        }},
                   {.name = "role supervisor", .start = [node, group](caf::actor_system& actors) {
                      return active_passive::spawn_role_supervisor(actors, node, *group);
                    }}};
  return spawn_supervisor(system, node, std::move(spec)).root;
}

}  // namespace understudy
