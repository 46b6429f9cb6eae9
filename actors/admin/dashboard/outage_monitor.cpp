#include "actors/admin/dashboard/outage_monitor.hpp"

#include "runtime/core/records/partition.hpp"

namespace understudy {

namespace {

/// How often the monitor asks who holds each lease. Outages of leases are measured this precisely.
constexpr std::chrono::milliseconds holder_poll_interval{250};

}  // namespace

outage_monitor::outage_monitor(node_actor& self, const cluster_layout& layout,
                               const node_status_table& node_table)
    : self_(self), node_table_(node_table), log_(layout, self.node().timing) {
  for (std::size_t position = 0; position < layout.services.size(); ++position) {
    const auto& service = layout.services[position];
    auto& watched = service.has_holder() ? held_ : replicated_;
    for (std::uint32_t i = 0; i < service.partitions; ++i)
      watched.emplace(replica_key(service.name, {i, service.partitions}),
                      watched_partition{position, i});
  }
}

void outage_monitor::start() {
  update_nodes();

  // A change of a leader arrives as a message, whereas the holder of a lease must be polled.
  for (const auto& each : replicated_)
    self_.node().observed->leaders.subscribe(each.first, self_.handle());
  if (!held_.empty()) poll_holders();
}

void outage_monitor::update_nodes() {
  const auto now_ms = self_.node().ports.clock->wall_ms();
  const auto view = self_.node().view();

  // The view comes first, so that a removed node is no longer a replica when the node disappears.
  const bool is_new_view = view != log_.layout().view;
  if (is_new_view) log_.update_view(view, self_.node().id, now_ms);

  // The heartbeat monitor may still list a node that the view has removed.
  auto peers = node_table_.snapshot();
  std::erase_if(peers, [&](const auto& each) { return !view->find(each.node); });

  // A node that the heartbeat monitor does not list counts as not alive. This node is always alive.
  std::vector<node_liveness> nodes;
  for (const auto& name : log_.layout().nodes)
    if (name != self_.node().name && std::ranges::count(peers, name, &node_status::name) == 0)
      nodes.push_back({name});
  nodes.push_back({self_.node().name, true, now_ms});

  // The log keeps wall time, so convert each last contact from the monotonic clock.
  for (const auto& each : peers) {
    std::int64_t last_contact_ms = 0;
    if (each.last_contact)
      last_contact_ms = now_ms - (self_.now() - *each.last_contact) / std::chrono::milliseconds{1};
    nodes.push_back({each.name, each.state == node_state::alive, last_contact_ms});
  }
  log_.update_nodes(nodes, now_ms);

  // The log has ignored the leaders of the partitions that the previous view did not assign here.
  if (is_new_view)
    for (const auto& [key, partition] : replicated_)
      log_.update_leader(partition.service, partition.index,
                         self_.node().observed->leaders.find(key).leader, now_ms);
}

void outage_monitor::on_leader_changed(const partition_leader& current) {
  update_leader(replicated_.at(current.replica), current.leader);
}

void outage_monitor::poll_holders() {
  for (const auto& [key, group] : held_)
    self_.ask<message::StatusRequest, message::ServiceStatus>(
        {self_.node().id, key}, holder_poll_interval, [](auto) {},
        [this, group = group](const auto& reply) {
          // Without a reply, the log keeps the last known holder until the next poll.
          if (!reply) return;
          const std::string holder = (*reply).body.getLeader();
          update_leader(group, holder.empty() ? node_id{} : node_id_of(holder));
        });
  self_.after(holder_poll_interval, [this] { poll_holders(); });
}

void outage_monitor::update_leader(const watched_partition& partition, node_id leader) {
  // The log explains a change of the leader by the state of the nodes, so refresh that first.
  update_nodes();
  log_.update_leader(partition.service, partition.index, leader,
                     self_.node().ports.clock->wall_ms());
}

}  // namespace understudy
