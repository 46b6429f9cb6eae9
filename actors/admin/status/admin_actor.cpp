#include "actors/admin/status/admin_actor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

#include "messages/leader_follower.capnp.h"
#include "messages/status.capnp.h"

namespace understudy {

namespace {

constexpr auto replica_reply_timeout = std::chrono::milliseconds{500};
constexpr std::size_t status_requests_per_batch = 32;

class admin_actor final : public node_actor {
 public:
  admin_actor(caf::actor_config& config, node_ptr node, std::vector<reported_service> services,
              std::shared_ptr<const node_status_table> node_table)
      : node_actor(config, std::move(node)),
        services_(std::move(services)),
        node_table_(std::move(node_table)),
        started_at_(now()) {}

  const char* name() const override { return "admin"; }

  caf::behavior make_behavior() override {
    register_as(admin_key());
    return serve({},
                 {[this](const node_snapshot_query& query) { collect_status(query); },
                  [this](const leader_transfer_command& command) { start_transfer(command); },
                  [this](const partition_leader& current) { check_transfers(current.replica); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    queries_.clear();
    transfers_.clear();
  }

 private:
  struct local_replica {
    std::string service;
    partition_id partition = {};
  };

  void collect_status(const node_snapshot_query& query) {
    // A query that arrives during a collection shares its result.
    queries_.push_back(query);
    if (queries_.size() > 1) return;

    // Ask for every partition, and for the metadata group. A replica that does not reply is left
    // out.
    for (const auto& service : services_)
      for (std::uint32_t i = 0; i < service.partitions; ++i)
        unasked_replicas_.push_back({service.name, {i, service.partitions}});
    unasked_replicas_.push_back({std::string{metadata_group_name}});
    outstanding_ = unasked_replicas_.size();
    ask_replicas();
  }

  /// Sends the status requests in small batches. A node can have thousands of replicas, and client
  /// requests must be able to run between the batches.
  void ask_replicas() {
    for (std::size_t i = 0; i < status_requests_per_batch && !unasked_replicas_.empty(); ++i) {
      const auto replica = std::move(unasked_replicas_.back());
      unasked_replicas_.pop_back();
      ask<message::StatusRequest, message::ServiceStatus>(
          {node().id, replica_key(replica.service, replica.partition)}, replica_reply_timeout,
          [](auto) {},
          [this, replica](const auto& reply) {
            if (reply) statuses_[replica.service][replica.partition.index] = (*reply).message;
            --outstanding_;
            if (outstanding_ == 0) publish_snapshot();
          });
    }
    if (!unasked_replicas_.empty()) after({}, [this] { ask_replicas(); });
  }

  /// Answers all waiting queries with the collected statuses and the node's own observations.
  void publish_snapshot() {
    node_snapshot next{node_table_->snapshot(),
                       std::exchange(statuses_, {}),
                       now(),
                       now() - started_at_,
                       node().id,
                       node().view()};

    // The metadata group was asked like a service, but has a field of its own.
    if (const auto group = next.services.extract(std::string{metadata_group_name}))
      next.metadata = group.mapped().begin()->second;
    next.first_view_version = node().views->first_version();

    // Add the links that are cut, and the partitions for which requests keep failing.
    if (node().observed->links.has_cut_links())
      for (const auto& each : next.cluster->nodes)
        next.deaf_to[each.id] = node().observed->links.deaf_to(each.id);
    for (const auto& each : node().observed->failures.current(now(), node().timing.request_timeout))
      if (each.is_unserved) next.unserved.push_back(each.group);

    // Take the queries out first, so that the next query starts a new collection.
    const auto snapshot = std::make_shared<const node_snapshot>(std::move(next));
    const auto queries = std::exchange(queries_, {});
    for (const auto& each : queries) each.callback(snapshot);
  }

  /// A transfer that the leader has started.
  struct started_transfer {
    leader_transfer_command command;
    node_id previous_leader;
    time_point deadline;
  };

  partition_leader leader_of(const leader_transfer_command& command) const {
    return node().observed->leaders.find(replica_key(command.service, command.partition));
  }

  /// Sends the TransferRequest to the leader. Without a known leader, the local replica receives
  /// the request and explains the rejection. A proxy forwards the request to the current leader.
  void start_transfer(const leader_transfer_command& command) {
    const auto known = leader_of(command);
    const auto view = node().view();
    const auto* assigned = view->find_assignment(command.service, command.partition.index);
    const bool has_proxy = assigned != nullptr && !assigned->involves(node().id);
    const auto receiver = known.leader.is_none() || has_proxy ? node().id : known.leader;
    ask<message::TransferRequest, message::TransferReply>(
        {receiver, known.replica}, command.timeout,
        [&](auto request) { request.setNode(command.target.value); },
        [this, command, deadline = now() + command.timeout](const auto& reply) {
          if (!reply) return report_timeout(command);
          if (!(*reply).body.getStarted())
            return command.callback({transfer_outcome::kind::rejected, (*reply).body.getReason()});

          // The transfer has only started. Check it whenever the leader changes, and at the
          // deadline.
          const auto replica = leader_of(command).replica;
          transfers_[replica].push_back({command, (*reply).message.head().from.node, deadline});
          node().observed->leaders.subscribe(replica, handle());
          after(std::max(deadline - now(), duration{0}),
                [this, replica] { check_transfers(replica); });
        });
  }

  /// Ends the transfers of one partition that have succeeded or timed out.
  void check_transfers(actor_key replica) {
    std::erase_if(transfers_[replica],
                  [this](const started_transfer& each) { return report_if_ended(each); });
  }

  /// Returns true if `transfer` has ended, and then reports its outcome.
  bool report_if_ended(const started_transfer& transfer) const {
    const auto current = leader_of(transfer.command);
    if (current.leader == transfer.command.target) {
      report_success(transfer, current.epoch);
      return true;
    }
    if (now() < transfer.deadline) return false;
    report_timeout(transfer.command);
    return true;
  }

  void report_success(const started_transfer& transfer, understudy::epoch epoch) const {
    const auto& command = transfer.command;
    auto text =
        node().name_of(command.target) + " leads " + group_name(command.service, command.partition);
    if (transfer.previous_leader == command.target)
      text += " already";
    else
      text +=
          " in epoch " + to_string(epoch) + ", after " + node().name_of(transfer.previous_leader);
    command.callback({transfer_outcome::kind::done, std::move(text)});
  }

  void report_timeout(const leader_transfer_command& command) const {
    const auto leader = leader_of(command).leader;
    command.callback({transfer_outcome::kind::unknown,
                      node().name_of(command.target) + " did not take over: " +
                          (leader.is_none() ? "no node" : node().name_of(leader)) + " leads " +
                          group_name(command.service, command.partition)});
  }

  std::vector<reported_service> services_;
  std::shared_ptr<const node_status_table> node_table_;
  time_point started_at_;
  std::vector<node_snapshot_query> queries_;  ///< Not empty while the actor collects the status.
  std::vector<local_replica> unasked_replicas_;
  std::size_t outstanding_ = 0;  ///< The replicas that have neither replied nor timed out.
  std::map<std::string, replica_statuses> statuses_;
  std::map<actor_key, std::vector<started_transfer>> transfers_;  ///< By replica_key().
};

}  // namespace

actor_key admin_key() {
  return actor_key_of("admin");
}

caf::actor spawn_admin(caf::actor_system& system, node_ptr node,
                       std::vector<reported_service> services,
                       std::shared_ptr<const node_status_table> node_table) {
  return system.spawn<admin_actor>(std::move(node), std::move(services), std::move(node_table));
}

}  // namespace understudy
