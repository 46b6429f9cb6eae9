#include "actors/app/admin/admin_actor.hpp"

#include "actors/client/service_client.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"
#include "messages/status.capnp.h"

namespace us {

namespace {

constexpr auto replica_reply_timeout = std::chrono::milliseconds{500};
constexpr std::size_t asked_at_once = 32;

class admin_actor final : public node_actor {
 public:
  admin_actor(caf::actor_config& config, node_ptr node, std::vector<shown_service> services,
              std::shared_ptr<const node_status_table> node_table)
      : node_actor(config, std::move(node)),
        services_(std::move(services)),
        node_table_(std::move(node_table)),
        started_(now()) {}

  const char* name() const override { return "admin"; }

  caf::behavior make_behavior() override {
    listen_as(admin_key());
    changes_ = members_client::make(shared_node(), handle(), admin_key());
    dispatch_table table{
        {on_frame<message::ServiceStatus>(std::bind_front(&admin_actor::take, this)),
         on<message::TransferReply>(std::bind_front(&admin_actor::take_transfer, this)),
         on<message::LeaderChanged>([this](auto changed, const us::sender& from) {
           take_leader({changed.getLeader()}, from);
         }),
         changes_->handler()}};
    return serve(std::move(table), {[this](const collect_view& query) { ask(query); },
                                    [this](const ask_leader& what) { transfer(what); },
                                    [this](const members_change_command& change) {
                                      changes_->submit(change.what, change.timeout, change.into);
                                    }});
  }

  void on_exit() override {
    node_actor::on_exit();
    changes_.reset();
    waiting_.clear();
    asked_.clear();
  }

 private:
  struct transfer_asked {
    ask_leader what;
    bool begun = false;
    node_id leader = {};  ///< as the seat said last
  };
  using asked_place = std::map<std::uint64_t, transfer_asked>::iterator;

  void ask(const collect_view& query) {
    waiting_.push_back(query.into);
    if (waiting_.size() > 1) return;
    statuses_.clear();
    unqueried_replicas_.clear();
    for (const auto& service : services_)
      for (std::uint32_t i = 0; i < service.partitions; ++i)
        unqueried_replicas_.push_back(replica_key(service.name, {i, service.partitions}));
    missing_ = unqueried_replicas_.size();
    if (missing_ == 0) return publish_view();
    send_status_requests();
    after(replica_reply_timeout, [this, round = round_] {
      if (round == round_) publish_view();
    });
  }

  /// A few at a time: a node may have thousands, and clients' requests come between.
  void send_status_requests() {
    for (std::size_t i = 0; i < asked_at_once && !unqueried_replicas_.empty(); ++i) {
      send_frame<message::StatusRequest>({node().id, unqueried_replicas_.back()}, {},
                                         [this](auto request) { request.setNonce(round_); });
      unqueried_replicas_.pop_back();
    }
    if (!unqueried_replicas_.empty()) after({}, [this] { send_status_requests(); });
  }

  void take(const frame& f, const us::sender& from) {
    if (from.node != node().id || waiting_.empty()) return;
    opened_frame opened{f};
    const auto status = opened.body<message::ServiceStatus>();
    const std::string name = status.getName();
    const auto at = std::ranges::find(services_, name, &shown_service::name);
    if (at == services_.end() || status.getPartition() >= at->partitions) return;
    if (!statuses_[name].insert_or_assign(status.getPartition(), f).second) return;
    if (--missing_ == 0) publish_view();
  }

  void publish_view() {
    ++round_;
    const auto view = std::make_shared<const node_view>(
        node_view{node_table_->snapshot(), std::exchange(statuses_, {}), now(), now() - started_});
    for (const auto& into : std::exchange(waiting_, {})) into(view);
  }

  void transfer(const ask_leader& what) {
    const auto number = ++transfers_;
    asked_.emplace(number, transfer_asked{what});
    const us::address replica{node().id, replica_key(what.service, what.partition)};
    (void)send_frame<message::WatchLeader>(
        replica, {}, [](auto) {}, 4);
    (void)send_frame<message::TransferRequest>(replica, {},
                                               [&](message::TransferRequest::Builder request) {
                                                 request.setNode(what.to.id.value);
                                                 request.setNonce(number);
                                               });
    after(replica_reply_timeout, [this, number] {
      const auto at = asked_.find(number);
      if (at != asked_.end() && !at->second.begun)
        finish(at, change_outcome::kind::unknown, "its seat does not answer");
    });
    after(what.timeout, [this, number] {
      const auto at = asked_.find(number);
      if (at == asked_.end()) return;
      const auto& s = at->second;
      finish(at, change_outcome::kind::unknown,
             s.what.to.name + " did not take over: " +
                 (s.leader.none() ? "nobody leads " : name_of(s.leader) + " leads ") +
                 group_name(s.what.service, s.what.partition));
    });
  }

  void take_transfer(message::TransferReply::Reader reply, const us::sender& from) {
    const auto at = asked_.find(reply.getNonce());
    if (from.node != node().id || at == asked_.end()) return;
    if (!reply.getStarted()) return finish(at, change_outcome::kind::rejected, reply.getReason());
    auto& s = at->second;
    s.begun = true;
    if (s.leader == s.what.to.id)  // it did so before
      finish(at, change_outcome::kind::done,
             s.what.to.name + " leads " + group_name(s.what.service, s.what.partition) +
                 " already, and stays");
  }

  void take_leader(node_id leader, const us::sender& from) {
    if (from.node != node().id) return;
    for (auto at = asked_.begin(); at != asked_.end();) {
      const auto now = at++;
      auto& s = now->second;
      if (from.actor != replica_key(s.what.service, s.what.partition)) continue;
      s.leader = leader;
      if (s.begun && leader == s.what.to.id)
        finish(now, change_outcome::kind::done,
               s.what.to.name + " leads " + group_name(s.what.service, s.what.partition) +
                   " in epoch " + to_string(from.epoch) + ", after " + node().name);
    }
  }

  /// Of a node that was added to a group, too, which the configuration does not have.
  std::string name_of(node_id who) const {
    if (!node().has_node(who))
      for (const auto& learnt : node_table_->snapshot())
        if (learnt.node == who) return learnt.name;
    return node().name_of(who);
  }

  void finish(asked_place which, change_outcome::kind what, std::string text) {
    which->second.what.into({what, std::move(text)});
    asked_.erase(which);
  }

  std::vector<shown_service> services_;
  std::shared_ptr<members_client> changes_;
  std::shared_ptr<const node_status_table> node_table_;
  time_point started_;
  std::uint64_t round_ = 1;
  std::map<std::string, service_view> statuses_;
  std::vector<actor_key> unqueried_replicas_;  ///< to be asked
  std::size_t missing_ = 0;       ///< that have not answered yet
  std::vector<decltype(collect_view::into)> waiting_;
  std::uint64_t transfers_ = 0;
  std::map<std::uint64_t, transfer_asked> asked_;
};

}  // namespace

actor_key admin_key() {
  return actor_key_of("admin");
}

caf::actor spawn_admin(caf::actor_system& system, node_ptr node,
                       std::vector<shown_service> services,
                       std::shared_ptr<const node_status_table> node_table) {
  return system.spawn<admin_actor>(std::move(node), std::move(services), std::move(node_table));
}

}  // namespace us
