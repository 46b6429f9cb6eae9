#include "actors/active_passive/address_follows_leader.hpp"

#include "actors/active_passive/role_supervisor.hpp"
#include "runtime/service/partition.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <utility>

#include "messages/request.capnp.h"

namespace understudy {

namespace {

using active_passive::role_changed;
using active_passive::selection;
using active_passive::selection_changed;

/// Selects this node for the virtual IPs exactly while the local replica leads the service. The
/// actor watches the replica and sends selection_changed to the role supervisor of the virtual IP
/// group. The node is not selected while the replica is down, because leadership may have moved.
/// The actor resends the selection on every role_changed, to update a restarted role supervisor.
class leader_watcher final : public node_actor {
 public:
  leader_watcher(caf::actor_config& config, node_ptr node, std::string service, std::string group,
                 duration interval)
      : node_actor(config, std::move(node)),
        service_(std::move(service)),
        group_(std::move(group)),
        interval_(interval),
        selection_{false, "the replica of " + service_ + " is not running"} {
    set_down_handler([this](const caf::down_msg& down) { on_down(down); });
  }

  const char* name() const override { return "leader watch"; }

  void on_exit() override {
    node_actor::on_exit();
    replica_ = nullptr;
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("leader-watch/" + service_));
    watch_replica();
    dispatch_table table{{on<message::LeaderChanged>(
        [this](message::LeaderChanged::Reader changed, const understudy::sender& from) {
          if (replica_ && from.node == node().id && from.actor == replica_key(service_))
            on_leader_changed({changed.getLeader()}, from.epoch);
        })}};
    return serve(std::move(table), {[this](const role_changed& change) {
                   active_passive::update_role_metrics(*node().metrics, change);
                   notify_supervisor();
                 }});
  }

 private:
  void watch_replica() {
    replica_ = node().registry->find(replica_key(service_));
    if (!replica_) return after(interval_, [this] { watch_replica(); });
    monitor(replica_);
    (void)send_frame<message::WatchLeader>(
        {node().id, replica_key(service_)}, {}, [](auto) {}, 4);
  }

  void on_down(const caf::down_msg& down) {
    if (!replica_ || down.source != replica_.address()) return;
    replica_ = nullptr;
    selection_ = {false, "the replica of " + service_ + " is not running"};
    notify_supervisor();
    after(interval_, [this] { watch_replica(); });
  }

  void on_leader_changed(node_id leader, understudy::epoch epoch) {
    const auto suffix = " leads " + service_ + ", epoch " + to_string(epoch);
    if (leader == node().id)
      selection_ = {true, "this node" + suffix};
    else if (leader.is_none())
      selection_ = {false, "no leader of " + service_ + " is known"};
    else
      selection_ = {false, node().name_of(leader) + suffix};
    notify_supervisor();
  }

  void notify_supervisor() {
    if (auto group_supervisor = node().registry->find(replica_key(group_)))
      post(group_supervisor, selection_changed{selection_});
  }

  std::string service_;
  std::string group_;
  duration interval_;
  /// The local replica of the service, or null while the replica is not running.
  caf::actor replica_;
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
                          group->listener = actors.spawn<leader_watcher>(node, service, group->name,
                                                                         group->timing.heartbeat);
                          return group->listener;
                        }},
                   {.name = "role supervisor", .start = [node, group](caf::actor_system& actors) {
                      return active_passive::spawn_role_supervisor(actors, node, *group);
                    }}};
  return spawn_supervisor(system, node, std::move(spec)).root;
}

}  // namespace understudy
