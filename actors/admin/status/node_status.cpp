// fill_node_status() writes the document, and the functions before it each write one section. They
// read two sources: the node_snapshot, which the admin actor has collected from the replicas, and
// the node's context, which is read directly.

#include "actors/admin/status/node_status.hpp"

#include <understudy/version.hpp>

#include "actors/admin/status/instance_status.hpp"
#include "actors/admin/status/partition_status.hpp"
#include "actors/admin/status/resource_status.hpp"
#include "actors/entity/status/entity_status.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/records/key_set.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/settings/node_settings.hpp"

#include <capnp/message.h>

#include <algorithm>
#include <chrono>

namespace understudy {

namespace {

using std::chrono::milliseconds;

static_assert(version_string == UNDERSTUDY_VERSION && version_major == UNDERSTUDY_VERSION_MAJOR &&
                  version_minor == UNDERSTUDY_VERSION_MINOR &&
                  version_patch == UNDERSTUDY_VERSION_PATCH,
              "<understudy/version.hpp> must match project(VERSION) in CMakeLists.txt");

std::string dial_error_of(const node_context& node, node_id other) {
  return node.ports.network ? node.ports.network->dial_error(other) : std::string{};
}

/// Writes what this node knows about the node `subject`, which may be this node itself.
void fill_peer(message::NodeStatus::Peer::Builder out, const node_snapshot& snapshot,
               const peer& subject, const node_context& context) {
  // These values stay unless the heartbeat monitor knows better. -1 means no contact so far.
  const bool is_self = subject.id == context.id;
  out.setName(subject.name);
  out.setState(is_self ? "alive" : "unknown");
  out.setLastContactMillis(is_self ? 0 : -1);

  // Explain why there may be no link.
  if (const auto reason = context.identity->foreign_reason(subject.id, snapshot.now);
      !reason.empty())
    out.setForeign(reason);
  if (const auto error = dial_error_of(context, subject.id); !error.empty())
    out.setDialError(error);

  for (const auto& peer_status : snapshot.peers) {
    if (peer_status.node != subject.id) continue;
    out.setState(to_string(peer_status.state));
    if (!peer_status.last_contact) continue;
    auto age = std::chrono::duration_cast<milliseconds>(snapshot.now - *peer_status.last_contact);
    out.setLastContactMillis(age.count());
  }
}

/// Lists the peers that have fallen silent so recently that they may still be running.
///
/// On a link that drops large packets, heartbeats stop behind the first large frame, and resume on
/// the next connection. The kernel gives up a connection after 2.5 heartbeat timeouts.
void add_recently_heard(message::NodeStatus::Builder out, const node_context& node,
                        const node_snapshot& snapshot) {
  constexpr std::chrono::seconds redial_time{2};
  const auto since = snapshot.now - 3 * node.timing.heartbeat_timeout - redial_time;
  std::vector<std::string> names;
  for (const auto& each : snapshot.peers)
    if (each.cause == status_cause::silence && each.last_contact && *each.last_contact > since)
      names.push_back(each.name);
  if (!names.empty())
    write_names(names, out.initRecentlyHeard(static_cast<unsigned>(names.size())));
}

void fill_certificate(message::NodeStatus::Certificate::Builder out, const node_context& node) {
  const auto now = node.ports.clock->wall_ms() / 1000;
  const auto expires_at = node.access.certificates->current()->validity().not_after;
  out.setExpires(utc_text(expires_at));
  out.setSecondsLeft(expires_at - now);

  // A failed reload is a warning too, because the node keeps a certificate that will expire.
  auto warning = node.access.certificates->expiry_warning(now);
  if (const auto error = node.access.certificates->reload_error(); !error.empty())
    warning += (warning.empty() ? "" : "; ") + ("the previous files stay in use: " + error);
  out.setWarning(warning);
}

void fill_services(message::NodeStatus::Builder out, const node_snapshot& snapshot,
                   const std::vector<reported_service>& services, const std::string& node,
                   bool per_partition) {
  auto list = out.initServices(static_cast<unsigned>(services.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& service = services[i];
    if (service.partitions > 1) {
      fill_partitioned(list[i], service, snapshot, node, per_partition);
      continue;
    }

    // With one partition, the replica's own status is the summary. Without a reply, only the name
    // is known.
    const bool is_stored = stores_partition(snapshot, service.name, 0);
    if (const auto it = snapshot.services.find(service.name); it == snapshot.services.end()) {
      list[i].setName(service.name);
      list[i].setRole(is_stored ? message::Role::UNKNOWN : message::Role::PROXY);
    } else {
      opened_frame opened{it->second.begin()->second};
      list.setWithCaveats(i, opened.body<message::ServiceStatus>());
    }
    list[i].setStoredPartitions(is_stored ? 1 : 0);
    fill_defaults(list[i]);
  }
}

/// Adds the status of the local replica of the metadata group. A proxy has nothing to report.
void add_metadata(message::NodeStatus::Builder out, const frame& reported) {
  opened_frame opened{reported};
  if (const auto replica = opened.body<message::ServiceStatus>();
      replica.getRole() != message::Role::PROXY)
    out.setMetadata(replica);
}

void add_times(message::NodeStatus::Peer::Builder out, const node_speed& speed) {
  // Nothing has been measured yet.
  if (speed.round_trip + speed.sync == duration{}) return;
  constexpr std::chrono::microseconds unit{1};
  auto times = out.initTimes();
  times.setRoundTripMicros(static_cast<std::uint32_t>(speed.round_trip / unit));
  times.setSyncMicros(static_cast<std::uint32_t>(speed.sync / unit));
}

void add_notices_of(message::NodeStatus::Builder out, const node_context& node) {
  auto notices = node.notices->all(node.ports.clock->now());
  // A blocked node cannot report its status, so its peers speak for it.
  for (const auto& each : node.ports.busy_heartbeat->blocking_handlers()) {
    if (each.node == node.id || each.length < node.timing.election_timeout_min) continue;
    const findings::handler_run run{each.handler, escape_key(each.subject.shown_key())};
    notices.push_back(
        findings::node_blocked({node.name_of(each.node)}, run, node.timing.handler_timeout()));
  }

  if (notices.empty()) return;
  auto list = out.initNotices(static_cast<unsigned>(notices.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto each = list[i];
    const auto& found = notices[i];
    each.setReason(found.reason);
    each.setNextStep(found.next_step);
    each.setIsWarning(found.level == health_level::healthy);
    each.setCode(name_of(found.code));
    write_names(found.nodes, each.initNodes(static_cast<unsigned>(found.nodes.size())));
    write_names(found.values, each.initValues(static_cast<unsigned>(found.values.size())));
  }
}

/// Lists the partitions for which this node's requests have failed recently.
void add_failing_groups(message::NodeStatus::Builder out, const node_context& node) {
  constexpr unsigned errors_max = 8;  // Thousands of partitions may fail for the same reason.
  const auto groups =
      node.observed->failures.current(node.ports.clock->now(), node.timing.request_timeout);
  if (groups.empty()) return;
  auto list = out.initFailing(static_cast<unsigned>(groups.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto each = list[i];
    each.setName(groups[i].group);
    if (i < errors_max) each.setError(groups[i].error);
    each.setLacksRoom(groups[i].lacks_room);
    each.setUnserved(groups[i].is_unserved);
  }
}

}  // namespace

void fill_node_status(message::NodeStatus::Builder status, const node_context& node,
                      const node_snapshot& snapshot, const std::vector<reported_service>& services,
                      bool per_partition) {
  // The node itself.
  status.setNode(node.name);
  status.setCluster(node.cluster);
  status.setVersion(std::string{version_string});
  if (!node.machine.empty()) status.setMachine(node.machine);
  if (const auto id = node.identity->id(); !id.is_none())
    status.setClusterId(format_cluster_id(id));
  status.setUptimeMillis(static_cast<std::uint64_t>(
      std::chrono::duration_cast<milliseconds>(snapshot.uptime).count()));
  status.setStoppingSinceMillis(node.departure->stopping_since_ms);
  status.setViewVersion(snapshot.cluster->version);
  if (const auto controller = controller_of(snapshot); !controller.empty())
    status.setController(controller);

  // What it knows about each node of the cluster.
  const auto peers = node.nodes();
  auto nodes = status.initNodes(static_cast<unsigned>(peers.size()));
  for (unsigned i = 0; i < nodes.size(); ++i) {
    fill_peer(nodes[i], snapshot, peers[i], node);
    nodes[i].setClockOffsetMillis(node.clock_offset_ms(peers[i].id));
    add_times(nodes[i], node.observed->speeds.of(peers[i].id));
  }
  add_recently_heard(status, node, snapshot);

  // Its replicas, its certificate, and the settings that it applies only after a restart.
  fill_services(status, snapshot, services, node.name, per_partition);
  if (node.access.uses_tls()) fill_certificate(status.initCertificate(), node);
  const auto settings = node.access.settings ? node.access.settings->current() : nullptr;
  // A node that runs its own file on purpose would gain nothing from a restart.
  if (settings && !settings->restart_keys.empty() && !node.access.settings->runs_unstored_file()) {
    const auto& keys = settings->restart_keys;
    write_names(keys, status.initRestartKeys(static_cast<unsigned>(keys.size())));
    status.setSettingsOutdated(true);
  }
  if (per_partition && snapshot.metadata) add_metadata(status, *snapshot.metadata);

  // Its problems and its work. The resources come last, because they read the services above.
  add_notices_of(status, node);
  add_failing_groups(status, node);
  add_instance_status(node, status);
  add_entity_status(node, status, per_partition);
  add_resource_status(node, status);
}

std::string node_status_json(const node_context& node, const node_snapshot& snapshot,
                             const std::vector<reported_service>& services, bool per_partition,
                             const status_extension& extension) {
  return make_json<message::NodeStatus>([&](auto status) {
    fill_node_status(status, node, snapshot, services, per_partition);
    if (extension) extension(node, status);
  });
}

std::string controller_of(const node_snapshot& snapshot) {
  if (!snapshot.metadata) return {};
  opened_frame opened{*snapshot.metadata};
  const auto status = opened.body<message::ServiceStatus>();
  return status.getRole() == message::Role::PROXY ? "" : status.getLeader().cStr();
}

std::string dial_errors_text(const node_context& node) {
  std::string text;
  for (const auto& each : node.nodes())
    if (const auto error = dial_error_of(node, each.id); !error.empty())
      text += "; cannot reach " + each.name + " at " + error;
  return text;
}

std::string services_with_full_disk(const node_snapshot& snapshot) {
  std::string names;
  for (const auto& [service, statuses] : snapshot.services) {
    const bool full = std::ranges::any_of(statuses, [](const auto& each) {
      opened_frame opened{each.second};
      const auto status = opened.body<message::ServiceStatus>();
      return status.getDiskFull() || status.getPeerDisksFull();
    });
    if (full) names += (names.empty() ? "" : ", ") + service;
  }
  return names;
}

}  // namespace understudy
