#include "actors/status/admin_actor.hpp"

#include "actors/client/service_client.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"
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
    members_client_ = members_client::make(shared_node(), handle(), admin_key());
    dispatch_table table{
        {on_frame<message::ServiceStatus>(
             std::bind_front(&admin_actor::handle_service_status, this)),
         on<message::TransferReply>(std::bind_front(&admin_actor::handle_transfer_reply, this)),
         on<message::LeaderChanged>([this](auto changed, const understudy::sender& from) {
           on_leader_changed({changed.getLeader()}, from);
         }),
         members_client_->handler()}};
    return serve(std::move(table),
                 {[this](const node_snapshot_query& query) { collect_status(query); },
                  [this](const leader_transfer_command& command) { start_transfer(command); },
                  [this](const members_change_command& members_command) {
                    members_client_->submit(members_command.change, members_command.timeout,
                                            members_command.callback);
                  }});
  }

  void on_exit() override {
    node_actor::on_exit();
    members_client_.reset();
    view_callbacks_.clear();
    pending_transfers_.clear();
  }

 private:
  struct pending_transfer {
    leader_transfer_command command;
    bool started = false;
    node_id leader = {};  ///< The leader that the local replica last reported.
    node_id asked = {};   ///< The node that has received the TransferRequest.
  };
  using transfer_iterator = std::map<std::uint64_t, pending_transfer>::iterator;

  void collect_status(const node_snapshot_query& query) {
    view_callbacks_.push_back(query.callback);
    if (view_callbacks_.size() > 1) return;
    statuses_.clear();
    unqueried_replicas_.clear();
    for (const auto& service : services_)
      for (std::uint32_t i = 0; i < service.partitions; ++i)
        unqueried_replicas_.push_back(replica_key(service.name, {i, service.partitions}));
    unqueried_replicas_.push_back(replica_key(metadata_group_name));
    std::erase_if(unqueried_replicas_,
                  [this](actor_key each) { return !node().registry->find(each); });
    outstanding_ = unqueried_replicas_.size();
    if (outstanding_ == 0) return publish_view();
    send_status_requests();
    after(replica_reply_timeout, [this, round = round_] {
      if (round == round_) publish_view();
    });
  }

  /// Sends the status requests in small batches. A node can have thousands of replicas, and client
  /// requests must be able to run between the batches.
  void send_status_requests() {
    for (std::size_t i = 0; i < status_requests_per_batch && !unqueried_replicas_.empty(); ++i) {
      send_frame<message::StatusRequest>({node().id, unqueried_replicas_.back()}, {},
                                         [this](auto request) { request.setNonce(round_); });
      unqueried_replicas_.pop_back();
    }
    if (!unqueried_replicas_.empty()) after({}, [this] { send_status_requests(); });
  }

  void handle_service_status(const frame& f, const understudy::sender& from) {
    if (from.node != node().id || view_callbacks_.empty()) return;
    opened_frame opened{f};
    const auto status = opened.body<message::ServiceStatus>();
    const std::string name = status.getName();
    const auto it = std::ranges::find(services_, name, &reported_service::name);
    const auto partitions = it != services_.end()         ? it->partitions
                            : name == metadata_group_name ? 1u
                                                          : 0u;
    if (status.getPartition() >= partitions) return;
    if (!statuses_[name].insert_or_assign(status.getPartition(), f).second) return;
    if (--outstanding_ == 0) publish_view();
  }

  void publish_view() {
    ++round_;
    node_snapshot next{node_table_->snapshot(),
                       std::exchange(statuses_, {}),
                       now(),
                       now() - started_at_,
                       node().id,
                       node().view()};
    if (const auto group = next.services.extract(std::string{metadata_group_name}))
      next.metadata = group.mapped().begin()->second;
    const auto view = std::make_shared<const node_snapshot>(std::move(next));
    for (const auto& callback : std::exchange(view_callbacks_, {})) callback(view);
  }

  void start_transfer(const leader_transfer_command& command) {
    const auto id = ++last_transfer_id_;
    pending_transfers_.emplace(id, pending_transfer{command});
    const understudy::address replica{node().id, replica_key(command.service, command.partition)};
    (void)send_frame<message::WatchLeader>(
        replica, {}, [](auto) {}, 4);
    after(replica_reply_timeout, [this, id] {
      const auto it = pending_transfers_.find(id);
      if (it != pending_transfers_.end() && it->second.asked.is_none())
        finish_transfer(it, change_outcome::kind::unknown, "the local replica does not respond");
    });
    after(command.timeout, [this, id] {
      const auto it = pending_transfers_.find(id);
      if (it == pending_transfers_.end()) return;
      const auto& s = it->second;
      finish_transfer(it, change_outcome::kind::unknown,
                      s.command.target.name + " did not take over: " +
                          (s.leader.is_none() ? "no node leads " : name_of(s.leader) + " leads ") +
                          group_name(s.command.service, s.command.partition));
    });
  }

  /// Sends the TransferRequest to the leader. Without a known leader, the local replica receives
  /// the request and explains the rejection. A proxy forwards the request to the current leader.
  void request_transfer(std::uint64_t id, pending_transfer& transfer) {
    const auto& command = transfer.command;
    const auto view = node().view();
    const auto* assigned = view->find_assignment(command.service, command.partition.index);
    const bool has_proxy = assigned != nullptr && !assigned->involves(node().id);
    transfer.asked = transfer.leader.is_none() || has_proxy ? node().id : transfer.leader;
    (void)send_frame<message::TransferRequest>(
        {transfer.asked, replica_key(command.service, command.partition)}, {},
        [&](message::TransferRequest::Builder request) {
          request.setNode(command.target.id.value);
          request.setNonce(id);
        });
  }

  void handle_transfer_reply(message::TransferReply::Reader reply, const understudy::sender& from) {
    const auto it = pending_transfers_.find(reply.getNonce());
    if (it == pending_transfers_.end()) return;
    if (it->second.asked == node().id) it->second.asked = from.node;
    if (from.node != it->second.asked) return;
    if (!reply.getStarted())
      return finish_transfer(it, change_outcome::kind::rejected, reply.getReason());
    auto& s = it->second;
    s.started = true;
    if (s.leader == s.command.target.id)
      finish_transfer(it, change_outcome::kind::done,
                      s.command.target.name + " leads " +
                          group_name(s.command.service, s.command.partition) +
                          (s.asked == s.leader ? " already" : ""));
  }

  void on_leader_changed(node_id leader, const understudy::sender& from) {
    if (from.node != node().id) return;
    for (auto it = pending_transfers_.begin(); it != pending_transfers_.end();) {
      const auto current = it++;
      auto& s = current->second;
      if (from.actor != replica_key(s.command.service, s.command.partition)) continue;
      s.leader = leader;
      if (s.asked.is_none()) request_transfer(current->first, s);
      if (s.started && leader == s.command.target.id)
        finish_transfer(current, change_outcome::kind::done,
                        s.command.target.name + " leads " +
                            group_name(s.command.service, s.command.partition) + " in epoch " +
                            to_string(from.epoch) + ", after " + name_of(s.asked));
    }
  }

  /// Returns the name of a node, including nodes that joined a group later and are absent from the
  /// configuration file.
  std::string name_of(node_id id) const {
    if (!node().has_node(id))
      for (const auto& peer_status : node_table_->snapshot())
        if (peer_status.node == id) return peer_status.name;
    return node().name_of(id);
  }

  void finish_transfer(transfer_iterator it, change_outcome::kind kind, std::string text) {
    it->second.command.callback({kind, std::move(text)});
    pending_transfers_.erase(it);
  }

  std::vector<reported_service> services_;
  std::shared_ptr<members_client> members_client_;
  std::shared_ptr<const node_status_table> node_table_;
  time_point started_at_;
  std::uint64_t round_ = 1;
  std::map<std::string, replica_statuses> statuses_;
  std::vector<actor_key> unqueried_replicas_;  ///< Replicas that still need a StatusRequest.
  std::size_t outstanding_ = 0;                ///< The number of missing status replies.
  std::vector<decltype(node_snapshot_query::callback)> view_callbacks_;
  std::uint64_t last_transfer_id_ = 0;
  std::map<std::uint64_t, pending_transfer> pending_transfers_;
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
