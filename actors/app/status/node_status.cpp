#include "actors/app/status/node_status.hpp"

#include "actors/app/admin/admin_api.hpp"
#include "actors/app/admin/json.hpp"
#include "actors/app/status/partition_status.hpp"

#include <capnp/message.h>

#include <algorithm>
#include <chrono>

namespace us {

namespace {

using std::chrono::milliseconds;

void fill_peer(message::NodeStatus::Peer::Builder into, const node_view& seen, const peer& subject,
               const node_context& by) {
  const bool self = subject.id == by.id;
  into.setName(subject.name);
  into.setState(self ? "alive" : "unknown");
  into.setLastHeardMillis(self ? 0 : -1);
  if (const auto reason = by.identity->foreign_reason(subject.id, seen.now); !reason.empty())
    into.setForeign(reason);
  for (const auto& heard : seen.peers) {
    if (heard.node != subject.id) continue;
    into.setState(to_string(heard.state));
    if (!heard.last_heard) continue;
    auto age = std::chrono::duration_cast<milliseconds>(seen.now - *heard.last_heard);
    into.setLastHeardMillis(age.count());
  }
}

void fill_services(message::NodeStatus::Builder into, const node_view& seen,
                   const std::vector<shown_service>& services, const std::string& node, bool each) {
  auto list = into.initServices(static_cast<unsigned>(services.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& service = services[i];
    const auto at = seen.services.find(service.name);
    const auto told = at == seen.services.end() ? service_view{} : at->second;
    if (service.partitions > 1) {
      fill_partitioned(list[i], service, told, node, each);
      continue;
    }
    if (told.empty()) {
      list[i].setName(service.name);
      list[i].setRole("unknown");
    } else {
      opened_frame opened{told.begin()->second};
      list.setWithCaveats(i, opened.body<message::ServiceStatus>());
    }
    fill_missing(list[i]);
  }
}

// Why this node's replicas of a service cannot answer now; empty when they can.
std::string unready_service(const node_view& seen, const std::string& service,
                            std::uint32_t partitions) {
  const auto at = seen.services.find(service);
  for (std::uint32_t i = 0; i < partitions; ++i) {
    const auto name = group_name(service, {i, partitions});
    if (at == seen.services.end() || !at->second.contains(i))
      return name + ": its seat does not answer";
    opened_frame opened{at->second.at(i)};
    if (auto reason = unready(name, opened.body<message::ServiceStatus>()); !reason.empty()) return reason;
  }
  return {};
}

}  // namespace

std::string status_of(const node_context& node, const node_view& seen,
                      const std::vector<shown_service>& services, bool each,
                      const status_extension& extension) {
  capnp::MallocMessageBuilder memory;
  auto status = memory.initRoot<message::NodeStatus>();
  status.setNode(node.name);
  status.setCluster(node.cluster);
  status.setVersion(std::string{version()});
  if (const auto id = node.identity->id(); !id.none()) status.setClusterId(shown(id));
  status.setUptimeMillis(
      static_cast<std::uint64_t>(std::chrono::duration_cast<milliseconds>(seen.uptime).count()));
  auto peers = node.nodes;
  for (const auto& learnt : seen.peers)
    if (!node.has_node(learnt.node)) peers.push_back({learnt.node, learnt.name});
  auto nodes = status.initNodes(static_cast<unsigned>(peers.size()));
  for (unsigned i = 0; i < nodes.size(); ++i) {
    fill_peer(nodes[i], seen, peers[i], node);
    nodes[i].setClockAheadMillis(node.clock_ahead_ms(peers[i].id));
  }
  fill_services(status, seen, services, node.name, each);
  if (extension) extension(node, status);
  return to_json(status.asReader());
}

std::string node_unready_reason(const node_view& seen, const std::vector<shown_service>& services) {
  for (const auto& service : services)
    if (auto reason = unready_service(seen, service.name, service.partitions); !reason.empty())
      return reason;
  return {};
}

std::string full_disks(const node_view& seen) {
  std::string names;
  for (const auto& [service, told] : seen.services) {
    const bool full = std::ranges::any_of(told, [](const auto& each) {
      opened_frame opened{each.second};
      const auto status = opened.body<message::ServiceStatus>();
      return status.getDiskFull() || status.getOthersFull();
    });
    if (full) names += (names.empty() ? "" : ", ") + service;
  }
  return names;
}

bool has_member(const node_view& seen, const std::string& service, std::string_view name) {
  const auto at = seen.services.find(service);
  if (at == seen.services.end()) return false;
  for (const auto& [partition, told] : at->second) {
    opened_frame opened{told};
    for (auto group_member : opened.body<message::ServiceStatus>().getMembers())
      if (group_member.getName().cStr() == name) return true;
  }
  return false;
}

}  // namespace us
