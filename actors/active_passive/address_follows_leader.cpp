#include "actors/active_passive/address_follows_leader.hpp"

#include "actors/active_passive/role_supervisor.hpp"
#include "runtime/service/partition.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <utility>

#include "messages/request.capnp.h"

namespace us {

namespace {

using active_passive::choice;
using active_passive::choice_changed;
using active_passive::duty_changed;

/// Lets a node hold a service's addresses only while its replica of the service leads. Watches the
/// service's seat on this node, and tells the seat of the group that holds the addresses who is to
/// be active. While the service's seat is down the node is not to be active: what led may lead no
/// more. Hears duty_changed from the group's seat: one that was started anew is told again.
class leader_watch final : public node_actor {
 public:
  leader_watch(caf::actor_config& config, node_ptr node, std::string service, std::string group,
               duration interval)
      : node_actor(config, std::move(node)),
        service_(std::move(service)),
        group_(std::move(group)),
        interval_(interval),
        now_{false, "the replica of " + service_ + " does not run"} {
    set_down_handler([this](const caf::down_msg& down) { on_down(down); });
  }

  const char* name() const override { return "leader watch"; }

  void on_exit() override {
    node_actor::on_exit();
    watched_ = nullptr;
  }

 protected:
  caf::behavior make_behavior() override {
    listen_as(actor_key_of("leader-watch/" + service_));
    look();
    dispatch_table table{{on<message::LeaderChanged>(
        [this](message::LeaderChanged::Reader changed, const us::sender& from) {
          if (watched_ && from.node == node().id && from.actor == replica_key(service_))
            choose({changed.getLeader()}, from.epoch);
        })}};
    return serve(std::move(table), {[this](const duty_changed& duty) {
                   active_passive::count_duty(*node().metrics, duty);
                   tell();
                 }});
  }

 private:
  void look() {
    watched_ = node().directory->find(replica_key(service_));
    if (!watched_) return after(interval_, [this] { look(); });
    monitor(watched_);
    (void)send_frame<message::WatchLeader>(
        {node().id, replica_key(service_)}, {}, [](auto) {}, 4);
  }

  void on_down(const caf::down_msg& down) {
    if (!watched_ || down.source != watched_.address()) return;
    watched_ = nullptr;
    now_ = {false, "the replica of " + service_ + " does not run"};
    tell();
    after(interval_, [this] { look(); });
  }

  void choose(node_id leader, us::epoch epoch) {
    const auto leads = " leads " + service_ + ", epoch " + to_string(epoch);
    if (leader == node().id)
      now_ = {true, "it" + leads};
    else if (leader.none())
      now_ = {false, "no leader of " + service_ + " is known"};
    else
      now_ = {false, node().name_of(leader) + leads};
    tell();
  }

  void tell() {
    if (auto group_supervisor = node().directory->find(replica_key(group_))) post(group_supervisor, choice_changed{now_});
  }

  std::string service_;
  std::string group_;
  duration interval_;
  caf::actor watched_;  ///< the service's seat; null: none runs
  choice now_;
};

}  // namespace

std::string leader_address_name(const std::string& service) {
  return service + "-address";
}

caf::actor spawn_leader_address(caf::actor_system& system, const node_ptr& node,
                                const std::string& service, const address_config& how,
                                const std::shared_ptr<vip_manager>& vip) {
  auto group = std::make_shared<active_passive::group>(
      active_passive::configured(leader_address_name(service), how));
  group->timing.announce_every = how.announce_every;
  group->chosen_by = "the leader of " + service;
  group->release_first = true;
  group->vip = vip;
  supervisor_spec spec;
  spec.name = group->name;
  spec.strategy = strategy::rest_for_one;
  spec.children = {{.name = "leader watch",
                    .start =
                        [node, group, service](caf::actor_system& with) {
                          group->listener = with.spawn<leader_watch>(node, service, group->name,
                                                                     group->timing.heartbeat);
                          return group->listener;
                        }},
                   {.name = "seat", .start = [node, group](caf::actor_system& with) {
                      return active_passive::spawn_role_supervisor(with, node, *group);
                    }}};
  return spawn_supervisor(system, node, std::move(spec)).root;
}

}  // namespace us
