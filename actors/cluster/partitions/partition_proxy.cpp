// The proxy is in one of three states, of which the last two belong to its leader_tracker:
//
//   waiting       The node has no view that assigns the partition. Requests are redirected.
//   unconfirmed   The proxy knows no leader for certain, or no client has needed one yet.
//   confirmed     The leader is known, and the tracker learns of each change.
//
// A *notice* tells a client who leads. It is *graceful* unless it reports the failure of a leader.
// A *transfer* is an operator's request to pass the leadership to another node.

#include "actors/cluster/partitions/partition_proxy.hpp"

#include "actors/replication/replica/condition.hpp"
#include "actors/replication/replica/leader_tracker.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "actors/replication/replica/reporting.hpp"

#include <caf/actor_system.hpp>

#include <utility>

#include "messages/leader_follower.capnp.h"

namespace understudy {

namespace {

class partition_proxy final : public node_actor {
 public:
  partition_proxy(caf::actor_config& config, node_ptr context, service_config settings,
                  partition_id partition, std::string waiting_reason)
      : node_actor(config, std::move(context)),
        settings_(std::move(settings)),
        partition_(partition),
        waiting_reason_(std::move(waiting_reason)) {
    register_as(replica_key(settings_.name, partition_));
    set_stop_handler([this] {
      // A graceful notice keeps the clients from counting this as a crash of the leader.
      watchers_.notify({.graceful = true});
      quit();
    });
  }

  const char* name() const override { return "partition proxy"; }

 private:
  using from_type = const understudy::sender&;

  caf::behavior make_behavior() override {
    const auto route = std::bind_front(&partition_proxy::on_request, this);
    dispatch_table table{
        {on_frame<message::SubmitBatch>(route), on_frame<message::OpenSession>(route),
         on_frame<message::TransferRequest>(std::bind_front(&partition_proxy::on_transfer, this)),
         on<message::WatchLeader>([this](auto, from_type from) { on_watch(from); }),
         on<message::LeaderChanged>(std::bind_front(&partition_proxy::on_leader_changed, this)),
         on<message::StatusRequest>([this](auto, from_type from) { send_status(from); })}};
    // Any other frame is dropped, as if the actor did not exist. Such frames are normal, because
    // the replicas keep sending to a former replica until their group has removed it.
    return serve(std::move(table),
                 {[this](const view_changed&) { tracker_.on_view_changed(); },
                  [](const export_snapshot&) {}},  // The completion reports `unreachable`.
                 [this](const frame& f) { report_dropped(node(), f, "no_actor"); });
  }

  void on_request(const frame& request, from_type from) {
    // Forwarding for another node could form a loop between nodes with different views.
    if (from.node != node().id) {
      redirect_batch(*this, request, from, current_notice());
      send_not_here(from.node);
      return;
    }

    // The client may have subscribed to the actor that this proxy has replaced. That subscription
    // has ended, so subscribe the client here, or it would never learn of the next leader.
    if (!tracker_.is_confirmed() && request.type() == capnp::typeId<message::SubmitBatch>())
      watchers_.add(from, current_notice());

    if (is_waiting())
      redirect_batch(*this, request, from, {});
    else
      tracker_.forward(request, from);
  }

  void on_watch(from_type from) {
    if (from.node != node().id) {
      send_not_here(from.node);
      return;
    }

    // The proxy follows the leader only once a client needs it.
    if (!is_waiting()) tracker_.activate();
    watchers_.add(from, current_notice());
  }

  void on_leader_changed(message::LeaderChanged::Reader notice, from_type from) {
    tracker_.on_notice(notice, from);
    if (tracker_.is_confirmed()) send_held_transfer();
  }

  void on_transfer(const frame& request, from_type from) {
    const bool can_forward = from.node == node().id && !is_waiting() && !held_transfer_;
    if (!can_forward) {
      reject_transfer(request, node().name + " is not the leader");
      return;
    }

    // The sender of a transfer does not retry, so the request waits until the leader is certain.
    held_transfer_ = request;
    tracker_.activate();
    if (tracker_.is_confirmed()) {
      send_held_transfer();
      return;
    }

    // Give up after the time of an election. The number keeps this timer off a later request.
    ++transfer_count_;
    after(2 * node().timing.election_timeout_min, [this, number = transfer_count_] {
      if (!held_transfer_ || number != transfer_count_) return;
      const auto expired = std::exchange(held_transfer_, std::nullopt);
      reject_transfer(*expired,
                      "no leader of " + group_name(settings_.name, partition_) + " is known");
    });
  }

  void send_status(from_type to) {
    const auto notice = current_notice();
    const auto fill = [&](message::ServiceStatus::Builder status) {
      fill_settings(status, settings_.name, partition_, settings_.acknowledge,
                    settings_.sync_interval);
      status.setRole(message::Role::PROXY);
      status.setCaughtUp(!is_waiting());
      status.setMembersCommitted(true);

      const auto obstacle = is_waiting() ? waiting_reason_ : tracker_.obstacle();
      if (!obstacle.empty()) {
        write_condition(status, {service_state::REFUSES, vote_state::NONE, cause_of_obstacle()});
        status.setReason(obstacle);
        return;
      }
      write_condition(status, {service_state::FORWARDS, vote_state::NONE});

      // An idle proxy reports no leader, because the last known leader may be out of date.
      if (!tracker_.is_confirmed()) return;
      status.setLeader(node().name_of(notice.leader));
      status.setEpoch(notice.epoch.value);
    };
    (void)send_frame<message::ServiceStatus>(to.reply_address(), {}, fill, /*words_hint=*/64);
  }

  bool is_waiting() const { return !waiting_reason_.empty(); }

  leader_notice current_notice() const {
    return is_waiting() ? leader_notice{.reason = waiting_reason_, .graceful = true}
                        : tracker_.notice(/*graceful=*/true);
  }

  condition_cause cause_of_obstacle() const {
    if (is_waiting()) return condition_cause::OPENING;
    return tracker_.is_confirmed() ? condition_cause::CANNOT_COMMIT : condition_cause::NO_LEADER;
  }

  /// Tells the proxy on the node `to` that this node has no replica, and who may lead instead.
  void send_not_here(node_id to) {
    send_leader_changed(*this, {to, key()}, {.leader = current_notice().leader, .graceful = true});
  }

  void send_held_transfer() {
    if (!held_transfer_) return;
    const auto request = std::exchange(held_transfer_, std::nullopt);
    (void)node().send(current_notice().leader, *request);
  }

  void reject_transfer(const frame& request, const std::string& reason) {
    (void)send_frame<message::TransferReply>(request.head().from, {},
                                             [&](auto reply) { reply.setReason(reason); });
  }

  service_config settings_;
  partition_id partition_;
  std::string waiting_reason_;       ///< Empty unless the proxy waits for the cluster view.
  leader_watchers watchers_{*this};  ///< The local clients that follow the leader.
  leader_tracker tracker_{*this, settings_.name, partition_.index, [this](bool graceful) {
                            if (tracker_.is_active()) watchers_.notify(tracker_.notice(graceful));
                          }};
  std::optional<frame> held_transfer_;  ///< A TransferRequest that waits for a confirmed leader.
  std::uint64_t transfer_count_ = 0;    ///< Numbers the held requests, for their timers.
};

}  // namespace

caf::actor spawn_partition_proxy(caf::actor_system& system, const node_ptr& node,
                                 const service_config& settings, const partition_id& partition,
                                 std::string waiting_reason) {
  return system.spawn<partition_proxy>(node, settings, partition, std::move(waiting_reason));
}

}  // namespace understudy
