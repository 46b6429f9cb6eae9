// The status has fields that were made for a totally ordered log, such as the applied index and the
// commit index. A multi-writer partition has no such order, so these fields report counts of
// entries, which are computed from version vectors. The *lag* of a peer is what this replica has
// applied and the peer has not stored yet.
#include "actors/replication/multi_writer/reporting.hpp"

#include "runtime/node/telemetry/telemetry.hpp"

#include <algorithm>
#include <chrono>
#include <string_view>

namespace understudy::multi_writer {

namespace {

std::uint64_t in_ms(duration length) {
  return static_cast<std::uint64_t>(length / std::chrono::milliseconds{1});
}

/// Returns the number of entries that `all` covers and `some` does not.
std::uint64_t count_missing(const crdt::version_vector& some, const crdt::version_vector& all) {
  std::uint64_t sum = 0;
  for (const auto& last : all.difference(some).dots()) sum += last.number - some[last.origin];
  return sum;
}

std::string_view name_of(crdt::conflict_kind kind) {
  switch (kind) {
    case crdt::conflict_kind::created_both: return "created-both";
    case crdt::conflict_kind::updated_both: return "updated-both";
    case crdt::conflict_kind::erased_updated: return "erased-updated";
    case crdt::conflict_kind::cleared_updated: return "cleared-updated";
  }
  return "unknown";
}

/// A reachable peer that lags for this long causes an event.
constexpr duration lag_warning_threshold = std::chrono::seconds{10};

struct lag_gauges {
  metrics::gauge entries;
  metrics::gauge bytes;
  metrics::gauge seconds;
};

/// Returns the gauges of one peer, and registers them on the first call.
lag_gauges lag_gauges_of(const node_context& node, const group& replica_group, node_id peer) {
  const auto labels = replica_group.labels({{"peer", node.name_of(peer)}});
  const auto gauge = [&](const char* metric_name, const char* help) {
    return node.metrics->make_gauge(metric_name, help, labels);
  };
  return {gauge("understudy_peer_lag_entries", "Entries of this replica that the peer lacks"),
          gauge("understudy_peer_lag_bytes", "Bytes of retained log entries that the peer lacks"),
          gauge("understudy_peer_lag_seconds",
                "Seconds since the peer last had all entries of this replica")};
}

/// Sets the gauges of `peer`, and logs an event when its lag crosses the threshold either way.
void update_lag_metrics(const node_context& node, const group& replica_group,
                        const store& local_store, const peer_table& peers, const peer_state& peer) {
  const auto name = node.name_of(peer.id);
  auto gauges = lag_gauges_of(node, replica_group, peer.id);

  const auto entries = count_missing(peer.durable_vector, local_store.records().applied());
  gauges.entries.set(static_cast<double>(entries));
  gauges.bytes.set(
      static_cast<double>(local_store.log().directory().bytes_not_covered_by(peer.durable_vector)));

  // The gauge still holds the previous lag, which shows whether the threshold has been crossed.
  const auto threshold = std::chrono::duration<double>(lag_warning_threshold).count();
  const auto lag_seconds = std::chrono::duration<double>(peers.lag_of(peer)).count();
  const bool was_lagging = gauges.seconds.value() >= threshold;
  const bool is_lagging = lag_seconds >= threshold;
  gauges.seconds.set(lag_seconds);

  // The heartbeat monitor already reports an unreachable peer.
  if (!peers.is_reachable(peer) || was_lagging == is_lagging) return;
  const auto subject = node.name + " in " + replica_group.name();
  if (is_lagging)
    node.ports.log->write(severity::event, name + " has lagged behind " + subject +
                                               " for 10 s, now by " + std::to_string(entries) +
                                               " writes");
  else
    node.ports.log->write(severity::event, name + " has caught up with " + subject);
}

}  // namespace

std::uint64_t entry_count(const crdt::version_vector& applied) {
  return count_missing({}, applied);
}

std::string quorum_unavailable_text(std::size_t needed, std::size_t replicas,
                                    std::size_t reachable) {
  return std::to_string(needed) + " of " + std::to_string(replicas) + " replicas needed, " +
         std::to_string(reachable) + " reachable";
}

void fill_settings(message::ServiceStatus::Builder status, const node_context& node,
                   const group& replica_group) {
  understudy::fill_settings(status, replica_group.service.name(), replica_group.partition,
                            replica_group.acknowledge, replica_group.limits.log.sync_interval);

  // The members come from the cluster view, which is always committed.
  status.setMembersCommitted(true);
  auto members = status.initMembers(static_cast<unsigned>(replica_group.replicas().size()));
  for (unsigned i = 0; i < members.size(); ++i) {
    members[i].setName(node.name_of(replica_group.replicas()[i]));
    members[i].setKind(std::string{replica_group.words.follower_role});
  }
}

void fill_state(message::ServiceStatus::Builder status, const node_context& node,
                store& local_store, const peer_table& peers) {
  fill_storage(status, local_store.log().changes(), &local_store.losses(),
               local_store.requests().keys(), node.cluster_time_ms());

  // The log has no total order, so counts of entries stand in for the indexes.
  const auto& applied = local_store.records().applied();
  status.setAppliedIndex(entry_count(applied));
  status.setCommitIndex(entry_count(local_store.log().durable_vector()));
  status.setRecords(local_store.records().size());

  const auto count = std::ranges::count(peers.all(), replica_role::replica, &peer_state::role);
  auto list = status.initReplicas(static_cast<unsigned>(count));  // The replicas come first.
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& remote = peers.all()[i];
    list[i].setNode(node.name_of(remote.id));
    list[i].setInSync(peers.is_reachable(remote));
    list[i].setLagEntries(count_missing(remote.durable_vector, applied));
    list[i].setLagMillis(in_ms(peers.lag_of(remote)));
    list[i].setMatchIndex(entry_count(remote.durable_vector));
  }
}

void update_metrics(const node_context& node, const group& replica_group, store& local_store,
                    const peer_table& peers, std::size_t unresolved) {
  auto& metrics = *node.metrics;
  metrics
      .make_gauge("understudy_unresolved_conflicts",
                  "Records with a conflict whose lost writes are not determined yet",
                  replica_group.labels())
      .set(static_cast<double>(unresolved));
  update_loss_metrics(metrics, replica_group.labels(), local_store.losses());

  // A joining or retiring node is expected to lag, so it has no gauges.
  for (const auto& peer : peers.all())
    if (peer.role == replica_role::replica)
      update_lag_metrics(node, replica_group, local_store, peers, peer);
}

void clear_peer_metrics(const node_context& node, const group& replica_group, node_id peer) {
  auto gauges = lag_gauges_of(node, replica_group, peer);
  for (auto* each : {&gauges.entries, &gauges.bytes, &gauges.seconds}) each->set(0);
}

void count_conflict(const node_context& node, const group& replica_group,
                    const crdt::conflict& detected) {
  const std::string kind{name_of(detected.kind)};
  node.metrics
      ->make_counter("understudy_conflicts_total",
                     "Conflicts between concurrent writes to the same record",
                     replica_group.labels({{"kind", kind}}))
      .add();
  node.telemetry->record_conflict(replica_group.service.name());

  // Conflicts are normal with several writers, so each one is logged only for debugging.
  node.ports.log->write(severity::debug, "conflict",
                        {{"service", replica_group.name()},
                         {"kind", kind},
                         {"key", replica_group.service.kinds().display_key(detected.key)}});
}

}  // namespace understudy::multi_writer
