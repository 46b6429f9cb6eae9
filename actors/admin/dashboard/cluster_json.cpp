// The input is a cluster_snapshot: the last report of each node, and the history that the dashboard
// actor has accumulated from these reports. cluster_renderer derives the health of the cluster from
// the reports (cluster_health.hpp), and then writes the document:
// 1. The present state: findings, nodes, services and availability.
// 2. Either each node's own status, or the history: request charts, outages, events and the
//    timeline of leaders. The document_form selects which, and whether the client is an operator.
//
// The *collecting node* is the one that has gathered the reports. A report is *current* if its node
// is alive and the report is recent. An older report is still shown, but does not decide the
// health.

#include "actors/admin/dashboard/cluster_json.hpp"

#include "actors/admin/dashboard/dashboard_actor.hpp"
#include "actors/admin/status/instance_status.hpp"
#include "actors/admin/status/verdict.hpp"
#include "actors/replication/replica/reporting.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <algorithm>
#include <cmath>
#include <deque>

namespace understudy {

namespace {

using document = message::ClusterStatus;
using report_reader = message::NodeReport::Reader;

/// The document has the history of this many request types, the most frequent types first.
constexpr std::size_t charted_types_max = 16;
constexpr std::size_t reported_text_bytes_max = 512;
constexpr std::size_t listed_status_bytes_max = 4u << 20;

/// Returns a bounded copy of a text from a report, which is untrusted input.
std::string reported_text(capnp::Text::Reader text) {
  return {text.begin(), std::min(text.size(), reported_text_bytes_max)};
}

unsigned count_of(const auto& items) {
  return static_cast<unsigned>(items.size());
}

// -- Requests

/// Returns a quantile of the latency in microseconds, or NaN if no latency was measured.
double quantile_us(const request_stats& stats, double fraction) {
  const auto latency = stats.latency.quantile(fraction);
  return latency ? static_cast<double>(*latency / std::chrono::microseconds{1}) : std::nan("");
}

void write_share(document::Share::Builder out, const request_stats& stats) {
  out.setRequests(stats.total());
  out.setAnswered(stats.answered());
  out.setOpen(stats.still_open());
  if (stats.total() > 0)
    out.setPercent(100 * static_cast<double>(stats.answered()) /
                   static_cast<double>(stats.total()));
  out.setP50Micros(quantile_us(stats, 0.5));
  out.setP99Micros(quantile_us(stats, 0.99));
}

/// The complete seconds for which the document shows requests.
struct request_window {
  explicit request_window(const cluster_snapshot& snapshot)
      : history(snapshot.record.requests()),
        end(snapshot.time_ms / 1000),
        first(
            std::clamp(snapshot.record.started_ms() / 1000, end - dashboard_window_seconds, end)) {}

  /// Returns the requests of the seconds `from` to `to`, exclusive, with the label `only`, or with
  /// any label if `only` is null.
  request_stats sum(std::int64_t from, std::int64_t to, const request_label* only = nullptr) const {
    request_stats total;
    for (auto it = history.lower_bound(from); it != history.end() && it->first < to; ++it)
      for (const auto& [label, stats] : *it->second)
        if (only == nullptr || label == *only) total += stats;
    return total;
  }

  const cluster_record::history& history;
  const std::int64_t end;
  const std::int64_t first;
};

/// Writes one chart: a value for each second of `window`. A null `only` sums up all request types.
void write_series(document::Series::Builder out, const request_window& window,
                  const request_label* only) {
  out.setService(only ? only->service : "");
  out.setType(only ? only->type : "");

  // One list for each kind of result, in the order of `request_stats::results`, and two for the
  // latency.
  const auto seconds = static_cast<unsigned>(window.end - window.first);
  std::array counts{out.initDone(seconds), out.initRejected(seconds), out.initUnavailable(seconds),
                    out.initUnknown(seconds), out.initError(seconds)};
  static_assert(counts.size() == request_result_names.size());
  auto p50 = out.initP50Micros(seconds);
  auto p99 = out.initP99Micros(seconds);

  request_stats total;
  for (unsigned i = 0; i < seconds; ++i) {
    const auto sum = window.sum(window.first + i, window.first + i + 1, only);
    for (std::size_t kind = 0; kind < counts.size(); ++kind) counts[kind].set(i, sum.results[kind]);
    p50.set(i, quantile_us(sum, 0.5));
    p99.set(i, quantile_us(sum, 0.99));
    total += sum;
  }
  write_share(out.initWindow(), total);
}

void write_availability(document::Availability::Builder out, const cluster_snapshot& snapshot) {
  const request_window window{snapshot};
  write_share(out.initLastMinute(),
              window.sum(std::max(window.first, window.end - 60), window.end));
  write_share(out.initLastFiveMinutes(), window.sum(window.first, window.end));
  write_share(out.initSinceStart(), snapshot.record.totals());
  out.setStartMillis(snapshot.record.started_ms());
}

void write_request_history(document::Requests::Builder out, const request_window& window) {
  // Only the most frequent types get a chart of their own.
  std::map<request_label, std::uint64_t> frequencies;
  for (const auto& [second, table] : window.history)
    if (second >= window.first && second < window.end)
      for (const auto& [label, stats] : *table) frequencies[label] += stats.total();
  std::vector<std::pair<request_label, std::uint64_t>> types{frequencies.begin(),
                                                             frequencies.end()};
  std::ranges::stable_sort(types, std::greater{}, [](const auto& each) { return each.second; });
  types.resize(std::min(types.size(), charted_types_max));

  out.setFirstSecond(window.first);
  write_series(out.initAll(), window, nullptr);
  auto charts = out.initTypes(count_of(types));
  for (unsigned i = 0; i < charts.size(); ++i) write_series(charts[i], window, &types[i].first);
}

// -- History

/// Returns true if the framework alone has worded the events of this kind.
bool is_public_event(std::string_view kind) {
  return kind == "leader" || kind.starts_with("node_") || kind == "singleton" ||
         kind == "takeover" || kind == "lost_writes";
}

void write_outage_history(document::Builder out, const cluster_snapshot& snapshot) {
  const auto outages = snapshot.record.outages(snapshot.current);
  auto list = out.initOutages(count_of(outages));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto each = list[i];
    const auto& [period, seen_by] = outages[i];
    each.setService(period.service);
    each.setStartMillis(period.start_ms);
    each.setLengthMillis((period.end_ms == 0 ? snapshot.time_ms : period.end_ms) - period.start_ms);
    each.setOngoing(period.end_ms == 0);
    each.setPartitions(period.partitions);
    each.setCause(period.cause);
    write_names(seen_by, each.initSeenBy(count_of(seen_by)));
  }
}

void write_event_history(document::Builder out, std::vector<cluster_event> events) {
  // The other events may quote messages or the audit log, which only an operator may see.
  if (!out.getCanOperate())
    std::erase_if(events, [](const auto& each) { return !is_public_event(each.kind); });

  auto list = out.initEvents(count_of(events));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto each = list[i];
    const auto& event = events[i];
    each.setTimeMillis(event.time_ms);
    each.setNode(event.node);
    each.setKind(event.kind);
    each.setText(event.text);
  }
}

void write_timeline(document::Builder out, const std::deque<timeline_phase>& phases) {
  auto list = out.initTimeline(count_of(phases));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& phase = phases[i];
    list[i].setStartMillis(phase.start_ms);
    auto nodes = list[i].initNodes(count_of(phase.tracks));
    for (unsigned position = 0; position < nodes.size(); ++position) {
      auto node = nodes[position];
      const auto& track = phase.tracks[position];
      node.setName(track.node);
      node.setReachable(track.is_reachable);
      node.setLeads(track.leads);
      node.setHolds(track.holds);
    }
  }
}

// -- Nodes and services

void write_node_facts(document::Node::Builder out, message::NodeStatus::Reader status) {
  out.setVersion(reported_text(status.getVersion()));
  out.setApplicationVersion(reported_text(status.getApplicationVersion()));
  out.setUptimeMillis(static_cast<double>(status.getUptimeMillis()));

  // A resource without a limit has not been measured.
  if (status.getMemory().getLimit() > 0) out.setMemory(status.getMemory());
  if (status.getDescriptors().getLimit() > 0) out.setDescriptors(status.getDescriptors());
  if (status.getDisk().getLimit() > 0) out.setDisk(status.getDisk());

  // The node's entry for itself has its clock offset and its speed.
  for (auto each : status.getNodes())
    if (each.getName() == status.getNode()) {
      out.setClockOffsetMillis(static_cast<double>(each.getClockOffsetMillis()));
      if (each.hasTimes()) out.setTimes(each.getTimes());
    }
}

void write_actor_tree(document::Node::Builder out, report_reader report) {
  const auto count = std::min<std::size_t>(report.getActors().size(), report_actors_max);
  auto list = out.initActors(static_cast<unsigned>(count));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto each = list[i];
    const auto actor = report.getActors()[i];
    each.setName(reported_text(actor.getName()));
    each.setDepth(actor.getDepth());
    each.setRunning(actor.getRunning());
    each.setRestarts(actor.getRestarts());
    each.setLastFailure(reported_text(actor.getLastFailure()));
    each.setOmittedChildren(actor.getOmittedChildren());
  }
}

/// Returns the text of the cell for `replica` on `node` in the grid of partitions.
std::string grid_cell_text(const replica_health& replica, const node_health& node) {
  if (!replica.is_member && !replica.is_moving) return "none";
  if (node.presence == node_presence::unreachable) return "unreachable";
  return std::string{role_name(replica.role)};
}

/// Renders one snapshot.
class cluster_renderer {
 public:
  cluster_renderer(const cluster_snapshot& snapshot, document_form form)
      : snapshot_(snapshot), form_(form), layout_(snapshot.settings->layout) {
    layout_.adopt(snapshot.view);

    // Open the last report of every node, because the page also shows stale facts. Only the current
    // reports decide the health.
    const auto& current = form == document_form::with_status ? snapshot.replied : snapshot.current;
    std::vector<node_observation> observations;
    for (const auto& name : snapshot.nodes) {
      observations.push_back({name});
      const auto* known = snapshot.record.find(name);
      if (known == nullptr) continue;
      reports_[name] = opened_.emplace_back(known->report).body<message::NodeReport>();
      if (std::ranges::count(current, name) > 0)
        observations.back().status = reports_[name].getStatus();
    }
    health_ = assess_cluster(layout_, observations);
  }

  std::string render() const {
    return make_json<document>([this](document::Builder out) {
      out.setCluster(snapshot_.cluster);
      out.setNode(snapshot_.node);
      out.setTimeMillis(snapshot_.time_ms);
      out.setCanOperate(form_ == document_form::for_operator);

      // Every form has the present state of the cluster.
      write_findings(out, health_);
      auto nodes = out.initNodes(count_of(health_.nodes));
      for (unsigned i = 0; i < nodes.size(); ++i) write_node(nodes[i], health_.nodes[i]);
      auto services = out.initServices(count_of(health_.services));
      for (unsigned i = 0; i < services.size(); ++i)
        write_service(services[i], health_.services[i]);
      write_instances(out);
      if (is_elastic(*layout_.view)) write_membership(out.initMembership());
      write_availability(out.initAvailability(), snapshot_);

      // The rest is either the nodes' own statuses, or the history.
      if (form_ == document_form::with_status) {
        write_statuses(out);
      } else {
        write_request_history(out.initRequests(), request_window{snapshot_});
        write_outage_history(out, snapshot_);
        write_event_history(out, snapshot_.record.events());
        write_timeline(out, snapshot_.timeline);
      }
    });
  }

  std::string render_node_list() const {
    return make_json<message::NodeList>([this](auto out) { write_membership(out); });
  }

  std::vector<finding> findings() const { return findings_of(health_); }
  stop_advice advice() const { return advise_stop(*layout_.view, health_, snapshot_.node); }

 private:
  void write_membership(message::NodeList::Builder out) const {
    out.setCluster(snapshot_.cluster);
    out.setNode(snapshot_.node);
    write_node_list(out, *layout_.view, health_, snapshot_.controller.get());
  }

  void write_node(document::Node::Builder out, const node_health& node) const {
    out.setName(node.name);
    out.setState(name_of(node.presence));
    out.setMember(node.is_member);
    out.setReachable(node.status.has_value());
    out.setStale(!node.status);
    if (const auto* known = layout_.view->find(node_id_of(node.name));
        known && !known->admin.empty())
      out.setUrl(dashboard_url(contact_of(*known), snapshot_.settings->uses_tls));

    // What the node has last said about itself, however long ago.
    if (const auto report = reports_.find(node.name); report != reports_.end()) {
      out.setReportAgeMillis(
          static_cast<double>(snapshot_.time_ms - snapshot_.record.find(node.name)->received_ms));
      write_node_facts(out, report->second.getStatus());
      if (form_ != document_form::with_status) write_actor_tree(out, report->second);
    }

    // What the collecting node says about it.
    if (const auto own = reports_.find(snapshot_.node); own != reports_.end())
      for (auto each : own->second.getStatus().getNodes()) {
        if (each.getName() != node.name) continue;
        out.setLastContactMillis(static_cast<double>(each.getLastContactMillis()));
        if (each.hasDialError()) out.setDialError(reported_text(each.getDialError()));
      }
  }

  /// Adds each node's own status to its entry, until the statuses reach their size limit.
  void write_statuses(document::Builder out) const {
    std::size_t bytes = 0;
    auto list = out.getNodes();
    for (unsigned i = 0; i < list.size(); ++i) {
      auto each = list[i];
      const auto& node = health_.nodes[i];
      each.setNode(node.name);
      if (!node.status) continue;
      bytes += node.status->totalSize().wordCount * sizeof(capnp::word);
      if (bytes <= listed_status_bytes_max) each.setStatus(*node.status);
    }
  }

  void write_instances(document::Builder out) const {
    std::vector<std::string> names;
    std::vector<message::NodeStatus::Reader> statuses;
    for (const auto& node : health_.nodes) {
      names.push_back(node.name);
      if (node.status) statuses.push_back(*node.status);
    }
    const auto instances = summarize_instances(names, statuses);
    auto list = out.initInstances(count_of(instances));
    for (unsigned i = 0; i < list.size(); ++i) {
      auto each = list[i];
      const auto& instance = instances[i];
      each.setActor(reported_text(instance.actor.c_str()));
      each.setNode(instance.node);
      each.setHealth(reported_text(instance.health.c_str()));
      each.setRequests(instance.requests);
      each.setPercent(instance.percent);
    }
  }

  /// Returns the name of the replication pattern, or of what a node holds.
  static std::string kind_name(const service_layout& layout) {
    if (layout.type == service_layout::kind::singleton) return "singleton";
    if (layout.type == service_layout::kind::address) return "address";
    return std::string{traits_of(layout.pattern).name};
  }

  void write_service(document::Service::Builder out, const service_health& service) const {
    out.setName(service.layout->name);
    out.setKind(kind_name(*service.layout));

    // The document has one list for each property, with an element for each partition.
    auto levels = out.initLevels(count_of(service.partitions));
    auto leaders = out.initLeaders(levels.size());
    for (unsigned i = 0; i < levels.size(); ++i) {
      const auto& partition = service.partitions[i];
      levels.set(i, name_of(partition.level));
      leaders.set(i, partition.leader ? health_.nodes[*partition.leader].name : "");
    }

    auto replicas = out.initReplicas(count_of(health_.nodes));
    for (unsigned i = 0; i < replicas.size(); ++i) write_replicas(replicas[i], service, i);
    write_counts(out, service.layout->name);
  }

  /// Writes the replicas of `service` on the node at `position`.
  void write_replicas(document::Replicas::Builder out, const service_health& service,
                      std::size_t position) const {
    const auto& node = health_.nodes[position];
    out.setNode(node.name);
    auto roles = out.initRoles(count_of(service.partitions));
    auto lag = out.initLagEntries(roles.size());
    std::vector<std::uint32_t> behind;
    std::vector<std::uint32_t> moving;
    for (unsigned i = 0; i < roles.size(); ++i) {
      const auto& replica = service.partitions[i].replicas[position];
      if (replica.is_behind) behind.push_back(i);
      if (replica.is_moving) moving.push_back(i);
      roles.set(i, grid_cell_text(replica, node));
      lag.set(i, replica.lag_entries);
    }
    out.setBehind(kj::arrayPtr(behind.data(), behind.size()));
    out.setMoving(kj::arrayPtr(moving.data(), moving.size()));
  }

  /// Adds the facts that the nodes report for the service as a whole. The lost writes and the
  /// conflicts of a stale report still count.
  void write_counts(document::Service::Builder out, const std::string& service) const {
    std::set<std::string> addresses;
    for (const auto& [name, report] : reports_) {
      for (auto each : report.getConflicts())
        if (each.getService() == service)
          out.setConflicts(std::max(out.getConflicts(), each.getCount()));
      for (auto each : report.getStatus().getServices()) {
        if (each.getName() != service) continue;
        out.setLostWrites(out.getLostWrites() + each.getLostWrites());
        for (auto address : each.getAddresses())
          if (addresses.size() < report_actors_max) addresses.insert(reported_text(address));
      }
    }
    write_names({addresses.begin(), addresses.end()}, out.initAddresses(count_of(addresses)));

    // The background work changes quickly, so only current reports count.
    std::vector<message::NodeStatus::Reader> statuses;
    for (const auto& node : health_.nodes)
      if (node.status) statuses.push_back(*node.status);
    if (!sum_outboxes(statuses, service, out.initOutbox())) out.disownOutbox();
  }

  const cluster_snapshot& snapshot_;
  document_form form_;
  cluster_layout layout_;
  std::deque<opened_frame> opened_;
  std::map<std::string, report_reader> reports_;
  cluster_health health_;
};

}  // namespace

std::string cluster_json(const cluster_snapshot& snapshot, document_form form) {
  return cluster_renderer{snapshot, form}.render();
}

std::string node_list_json(const cluster_snapshot& snapshot) {
  return cluster_renderer{snapshot, document_form::for_reader}.render_node_list();
}

std::vector<finding> cluster_findings(const cluster_snapshot& snapshot) {
  return cluster_renderer{snapshot, document_form::for_reader}.findings();
}

stop_advice advise_stop(const cluster_snapshot& snapshot) {
  return cluster_renderer{snapshot, document_form::for_reader}.advice();
}

}  // namespace understudy
