// describe_program() runs once, and registers the names under which requests are counted.
// send_metrics() answers each scrape, and gathers its text from three places:
// 1. The node's registry and the process, at once.
// 2. The admin actor, whose node_snapshot has the state of the local replicas.
// 3. On a few nodes, the dashboard actor, for the findings about the whole cluster.
//
// If the actors do not answer in time, the scrape still gets the first part.

#include "actors/admin/http/node_metrics.hpp"

#include <understudy/version.hpp>

#include "actors/admin/dashboard/cluster_json.hpp"
#include "actors/admin/dashboard/dashboard_actor.hpp"
#include "actors/admin/status/cluster_health.hpp"
#include "actors/admin/status/node_status.hpp"
#include "actors/admin/status/readiness.hpp"
#include "actors/admin/status/resource_status.hpp"
#include "actors/client/gateway.hpp"
#include "actors/entity/entity_host.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/live/process_metrics.hpp"
#include "runtime/node/findings/finding_code.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// A second each for the reports of the other nodes, and for the state of the local replicas.
constexpr std::chrono::milliseconds scrape_view_timeout{2000};
/// The findings need a report from every node. If every node counted them, the cost of a scrape
/// would grow with the square of the cluster's size.
constexpr std::ptrdiff_t counting_nodes_max = 3;

/// Gives `recorder` the names with which the metrics label the request types of a service.
void name_request_types(telemetry& recorder, const service& definition, bool is_plain_actor) {
  const auto& name = definition.name();
  // Create the series now, so that a service without requests appears in the metrics too.
  (void)recorder.series(name);
  for (const auto& each : definition.requests())
    if (!each.is_internal || is_plain_actor)
      recorder.name_type(name, each.id, each.request.getShortDisplayName().cStr());

  // An entity type has one name for the read of its state, and one for each request.
  for (const auto& entity : definition.receivers()) {
    if (entity.kind != detail::receiver_kind::entity) continue;
    recorder.name_type(name, entity_call_type(entity.name, 0), entity.name + ".read");
    for (const auto& each : entity.handlers)
      if (!each.is_answer)
        recorder.name_type(name, entity_call_type(entity.name, each.type()),
                           entity.name + "." + each.name());
  }
}

/// Adds the lag of each peer behind the local replicas: the maximum in seconds and the sum in
/// entries over all partitions. Only leaders and multi-writer replicas know the lag of their peers.
void add_replication_lag(metrics& registry, const std::string& local_node,
                         const std::string& service_name, const replica_statuses& replicas) {
  struct peer_lag {
    std::uint64_t millis = 0;
    std::uint64_t entries = 0;
  };
  std::map<std::string, peer_lag> lag_by_peer;
  for (const auto& [partition, status_frame] : replicas) {
    opened_frame opened{status_frame};
    for (const auto each : opened.body<message::ServiceStatus>().getReplicas()) {
      auto& [millis, entries] = lag_by_peer[each.getNode().cStr()];
      millis = std::max(millis, each.getLagMillis());
      entries += each.getLagEntries();
    }
  }

  // A replica's status also lists the replica itself, which is no peer.
  lag_by_peer.erase(local_node);
  for (const auto& [peer_name, lag] : lag_by_peer) {
    const metrics::labels labels{{"service", service_name}, {"peer", peer_name}};
    registry
        .make_gauge("understudy_replication_lag_seconds",
                    "Age of the oldest entry of this node that the peer lacks", labels)
        .set(static_cast<double>(lag.millis) / 1000);
    registry
        .make_gauge("understudy_replication_lag_entries",
                    "Entries of this node that the peer lacks", labels)
        .set(static_cast<double>(lag.entries));
  }
}

/// Adds the total size and the greatest age of the idempotency keys in the local replicas.
void add_key_metrics(metrics& registry, const std::string& service_name,
                     const replica_statuses& replicas) {
  std::uint64_t bytes = 0;
  std::uint64_t age_ms = 0;
  for (const auto& [partition, status_frame] : replicas) {
    opened_frame opened{status_frame};
    const auto replica = opened.body<message::ServiceStatus>();
    bytes += replica.getIdempotencyBytes();
    age_ms = std::max(age_ms, replica.getIdempotencyOldestMillis());
  }

  const metrics::labels labels{{"service", service_name}};
  registry
      .make_gauge("understudy_idempotency_bytes",
                  "Memory of the idempotency keys and their replies", labels)
      .set(static_cast<double>(bytes));
  registry
      .make_gauge("understudy_idempotency_oldest_seconds", "Age of the oldest idempotency key",
                  labels)
      .set(static_cast<double>(age_ms) / 1000);
}

/// Adds the metrics about the cluster view and the metadata group.
void add_view_metrics(metrics& registry, const std::string& local_node,
                      const node_snapshot& snapshot) {
  const auto& cluster = *snapshot.cluster;
  if (!is_elastic(cluster)) return;
  const auto set = [&](const char* name, const char* help, std::uint64_t value,
                       const metrics::labels& labels = {}) {
    registry.make_gauge(name, help, labels).set(static_cast<double>(value));
  };

  // Count this node's replicas of each service, and find the move step that began first. If that
  // version stays the same for long, a move is stuck.
  std::uint64_t oldest_step = 0;
  for (const auto& [name, group] : cluster.placements) {
    if (cluster.is_dropped(name)) continue;
    std::uint64_t stored = 0;
    for (const auto& row : group.partitions) {
      if (row.involves(snapshot.node)) ++stored;
      if (row.is_moving() && (oldest_step == 0 || row.version < oldest_step))
        oldest_step = row.version;
    }
    if (!group.is_lease() && name != metadata_group_name)
      set("understudy_replicas", "Partitions of the service that this node stores", stored,
          {{"service", name}});
  }

  set("understudy_view_version", "Version of this node's cluster view within its generation",
      version_in_generation(cluster.version));
  set("understudy_moves_in_progress", "Moves in progress in the whole cluster",
      count_moves(cluster));
  set("understudy_oldest_move_version",
      "View version at which the oldest unfinished step of a move began, or 0",
      version_in_generation(oldest_step));
  set("understudy_metadata_leader", "1 while this node leads the metadata group, else 0",
      controller_of(snapshot) == local_node ? 1 : 0);
}

/// Returns true if `node` is among the first nodes of the view that it takes for running. Call on
/// the event loop.
bool counts_findings(const node_context& node) {
  const auto view = node.view();
  const auto own = std::ranges::find(view->nodes, node.id, &peer::id);
  return std::count_if(view->nodes.begin(), own, [&node](const peer& each) {
           return node.observed->links.is_running(each.id);
         }) < counting_nodes_max;
}

/// Includes the codes without a finding, so that a query can tell whether all nodes agree.
std::string finding_metrics(const cluster_snapshot& cluster) {
  const auto found = cluster_findings(cluster);
  metrics registry;
  for (const auto& kind : finding_kinds())
    if (kind.code != finding_code::ok)
      registry
          .make_gauge("understudy_findings", "Findings of the whole cluster, as this node sees it",
                      {{"code", kind.name}, {"level", name_of(kind.level)}})
          .set(static_cast<double>(std::ranges::count(found, kind.code, &finding::code)));
  return registry.text();
}

void add_thread_metrics(metrics& registry, const thread_clocks& threads) {
  for (const auto& [name, time] : threads.read())
    registry
        .make_counter("understudy_thread_cpu_seconds_total",
                      "User and system CPU time of the threads that serve clients",
                      {{"thread", name}})
        .add(std::chrono::duration<double>(time).count());
}

/// Returns the response with the metrics in `text`, followed by those that derive from `snapshot`.
http_response metrics_response(std::string text, const std::string& local_node,
                               const std::vector<reported_service>& services,
                               const node_snapshot& snapshot) {
  metrics registry;
  for (const auto& each : services)
    registry
        .make_gauge("understudy_service_ready", "1 while this node can serve the service",
                    {{"service", each.name}})
        .set(find_unready_partition(snapshot, {each}) ? 0 : 1);
  for (const auto& [name, replicas] : snapshot.services) {
    add_replication_lag(registry, local_node, name, replicas);
    if (name != metadata_group_name) add_key_metrics(registry, name, replicas);
  }
  add_view_metrics(registry, local_node, snapshot);
  return {200, std::move(text) + registry.text(), "text/plain; version=0.0.4; charset=utf-8"};
}

}  // namespace

void describe_program(const node_context& node, const std::string& name,
                      const std::string& application_version,
                      const std::vector<service>& services) {
  node.metrics
      ->make_gauge("understudy_build_info", "Always 1. The labels describe the node's program",
                   {{"node", node.name},
                    {"version", std::string{version_string}},
                    {"application", name},
                    {"application_version", application_version}})
      .set(1);
  for (const auto& each : services)
    name_request_types(*node.telemetry, each, node.entity_host->find_actor(each.name()) != nullptr);
}

void send_metrics(const node_context& node, const std::vector<reported_service>& services,
                  const http_reply& reply) {
  // First render what needs no actor, so that a scrape succeeds even if the event loop is stuck.
  update_resource_metrics(node);
  metrics process;
  add_process_metrics(process);
  add_thread_metrics(process, *node.ports.threads);
  const auto respond = [text = node.metrics->text() + process.text(), name = node.name,
                        services](const node_snapshot& snapshot) {
    return metrics_response(text, name, services, snapshot);
  };

  // The admin actor adds the state of the replicas. The fallback uses an empty snapshot instead.
  const auto admin = node.registry->find(admin_key());
  if (!admin) return reply.send(respond({}));
  reply.set_fallback(scrape_view_timeout, respond({}));

  // Runs on the event loop, whose admin actor keeps `node` alive.
  const auto on_view = [&node, reply,
                        respond](const std::shared_ptr<const node_snapshot>& snapshot) {
    const auto finish = [reply, respond,
                         snapshot](const std::shared_ptr<const cluster_snapshot>& cluster) {
      reply.run_on_worker([reply, respond, snapshot, cluster] {
        auto response = respond(*snapshot);
        if (cluster) response.body += finding_metrics(*cluster);
        reply.send(std::move(response));
      });
    };

    // A few nodes also ask their dashboard actor for the findings of the whole cluster.
    const auto dashboard = node.registry->find(dashboard_key());
    if (!dashboard || !counts_findings(node)) return finish(nullptr);
    post(dashboard, cluster_query{finish});
  };
  post(admin, node_snapshot_query{on_view});
}

}  // namespace understudy
