#include "actors/replication/multi_writer/routing/proxy.hpp"

#include "actors/replication/multi_writer/reporting.hpp"
#include "actors/replication/multi_writer/routing/request_router.hpp"
#include "actors/replication/replica/condition.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "runtime/node/cluster/link_table.hpp"
#include "runtime/node/controller_client.hpp"

#include <caf/actor_system.hpp>

#include <optional>
#include <utility>

namespace understudy::multi_writer {

namespace {

class proxy_actor final : public node_actor {
 public:
  proxy_actor(caf::actor_config& config, node_ptr context, group replica_group,
              acknowledgement reads, acknowledgement writes)
      : node_actor(config, std::move(context)),
        group_(std::move(replica_group)),
        reads_(reads),
        writes_(writes) {}

  const char* name() const override { return "multi-writer proxy"; }

  void on_exit() override {
    if (router_) router_->on_exit();
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    using from_type = const understudy::sender&;
    register_as(replica_key(group_.service.name(), group_.partition));
    router_.emplace(*this, group_, [] {});

    // Frames from clients. There is no local replica, so the router forwards all requests.
    dispatch_table table{router_->handlers()};
    table.add(on_frame<message::SubmitBatch>([this](const frame& request, from_type from) {
      opened_frame opened{request};
      (void)router_->route(request, opened.body<message::SubmitBatch>(), from,
                           /*prefers_local_read=*/false);
    }));
    table.add(on_frame<message::OpenSession>([this](const frame& request, from_type from) {
      (void)router_->route_session(request, from);
    }));
    table.add(on<message::StatusRequest>([this](auto, from_type from) { send_status(from); }));

    // Messages from the other actors of this node.
    return serve(std::move(table),
                 {[](const export_snapshot&) {},  // The completion reports the missing replica.
                  [this](const view_changed& change) { adopt(group_.assignment_in(*change.view)); },
                  [this](const conditions_changed&) { router_->on_conditions_changed(); },
                  [this](const node_status_changed& change) { router_->on_node_changed(change); }});
  }

 private:
  void adopt(assignment next) {
    // Most new views concern other partitions.
    if (next == group_.assignment) return;
    group_.assignment = std::move(next);
    router_->on_assignment_changed();
  }

  /// Reports whether the node's requests can succeed, as far as the router knows the replicas.
  void send_status(const understudy::sender& to) {
    // A request with the default levels needs the larger of the two quorums.
    const auto reads = group_.required_acks(reads_);
    const auto writes = group_.required_acks(writes_);
    const auto needed = std::max(reads, writes);
    const auto running = router_->running_count();

    // The executor may reach the replicas that a cut link hides from this node.
    const bool may_be_hidden =
        node().observed->links.cut_links(node().id) > 0 && router_->is_executor_ready();
    const bool lacks_quorum = running < needed && !may_be_hidden;
    auto cause = condition_cause::NONE;
    if (lacks_quorum)
      cause = condition_cause::NO_QUORUM;
    else if (router_->executor().is_none())
      cause = condition_cause::NO_LEADER;
    const auto service =
        cause == condition_cause::NONE ? service_state::FORWARDS : service_state::REFUSES;

    const auto fill = [&](message::ServiceStatus::Builder status) {
      fill_settings(status, node(), group_);
      status.setRole(message::Role::PROXY);
      status.setCaughtUp(true);  // A proxy has no data that could be behind.
      write_condition(status, {service, vote_state::NONE, cause, reads, writes});
      if (lacks_quorum)
        status.setReason(quorum_unavailable_text(needed, group_.replicas().size(), running));
      else if (router_->executor().is_none())
        status.setReason(router_->waiting_reason());
      else
        status.setLeader(node().name_of(router_->executor()));
    };
    (void)send_frame<message::ServiceStatus>(to.reply_address(), {}, fill, /*words_hint=*/64);
  }

  group group_;
  acknowledgement reads_;
  acknowledgement writes_;
  std::optional<request_router> router_;
};

}  // namespace

caf::actor spawn_proxy(caf::actor_system& system, const node_ptr& node, group replica_group,
                       acknowledgement reads, acknowledgement writes) {
  return system.spawn<proxy_actor>(node, std::move(replica_group), reads, writes);
}

}  // namespace understudy::multi_writer
