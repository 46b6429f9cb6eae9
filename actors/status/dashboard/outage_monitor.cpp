#include "actors/status/dashboard/outage_monitor.hpp"

#include "runtime/service/partition.hpp"

#include "messages/request.capnp.h"

namespace understudy {

namespace {

constexpr std::chrono::seconds subscription_tick{1};
constexpr unsigned ticks_per_subscription = 10;
constexpr std::chrono::milliseconds holder_poll_interval{250};

}  // namespace

outage_monitor::outage_monitor(node_actor& self, const cluster_layout& layout,
                               const node_status_table& node_table)
    : self_(self), node_table_(node_table), log_(layout, self.node().timing) {
  for (std::size_t position = 0; position < layout.services.size(); ++position) {
    const auto& service = layout.services[position];
    if (service.type == service_layout::kind::stateless) continue;  // The local worker serves.
    for (std::uint32_t i = 0; i < service.partitions; ++i)
      (service.has_holder() ? held_ : replicated_)
          .emplace(replica_key(service.name, {i, service.partitions}),
                   watched_partition{position, i});
  }
}

void outage_monitor::start(dispatch_table& table) {
  table.add(on<message::LeaderChanged>(
      [this](auto notice, const sender& from) { on_leader(from, node_id{notice.getLeader()}); }));
  table.add(on<message::ServiceStatus>([this](auto status, const sender& from) {
    const std::string holder = status.getLeader();
    on_leader(from, holder.empty() ? node_id{} : node_id_of(holder));
  }));
  update_nodes();
  subscribe(0);
  if (!held_.empty()) poll_holders();
}

void outage_monitor::update_nodes() {
  const auto now_ms = self_.node().ports.clock->wall_ms();
  const auto view = self_.node().view();
  // The view comes first, so that a removed node is no longer a replica when the node disappears.
  if (view != log_.layout().view) log_.update_view(view, self_.node().id, now_ms);
  auto peers = node_table_.snapshot();
  if (is_elastic(*view))
    std::erase_if(peers, [&](const auto& each) { return !view->find(each.node); });
  std::vector<node_liveness> nodes;
  for (const auto& name : log_.layout().nodes)
    if (name != self_.node().name && std::ranges::count(peers, name, &node_status::name) == 0)
      nodes.push_back({name});
  nodes.push_back({self_.node().name, true, now_ms});
  for (const auto& each : peers)
    nodes.push_back({each.name, each.state == node_state::alive,
                     each.last_contact ? now_ms - (self_.now() - *each.last_contact) /
                                                      std::chrono::milliseconds{1}
                                       : 0});
  log_.update_nodes(nodes, now_ms);
}

void outage_monitor::subscribe(unsigned round) {
  if (self_.node().view() != log_.layout().view) update_nodes();
  // A subscription would make an idle proxy track its partition's leader.
  for (const auto& [key, partition] : replicated_)
    if (log_.is_local(partition.service, partition.index) &&
        (round == 0 || !log_.is_served(partition.service, partition.index)) &&
        self_.node().registry->find(key))
      (void)self_.send_frame<message::WatchLeader>(
          {self_.node().id, key}, {}, [](auto) {}, 4);
  self_.after(subscription_tick,
              [this, round] { subscribe((round + 1) % ticks_per_subscription); });
}

void outage_monitor::poll_holders() {
  for (const auto& each : held_)
    if (self_.node().registry->find(each.first))
      (void)self_.send_frame<message::StatusRequest>(
          {self_.node().id, each.first}, {}, [](auto) {}, 4);
  self_.after(holder_poll_interval, [this] { poll_holders(); });
}

void outage_monitor::on_leader(const sender& from, node_id leader) {
  const auto& watched = held_.contains(from.actor) ? held_ : replicated_;
  const auto it = watched.find(from.actor);
  if (from.node != self_.node().id || it == watched.end()) return;
  update_nodes();
  log_.update_leader(it->second.service, it->second.index, leader,
                     self_.node().ports.clock->wall_ms());
}

}  // namespace understudy
