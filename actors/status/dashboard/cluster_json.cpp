#include "actors/status/dashboard/cluster_json.hpp"

#include "actors/http/admin_client.hpp"
#include "actors/replica/reporting.hpp"
#include "actors/status/dashboard/dashboard_actor.hpp"
#include "actors/status/verdict.hpp"
#include "runtime/config/node_endpoints.hpp"
#include "runtime/json/json.hpp"

#include <capnp/dynamic.h>
#include <nlohmann/json.hpp>

#include <algorithm>

namespace understudy {

namespace {

using json_value = nlohmann::json;
using report_reader = message::NodeReport::Reader;
/// The last report of each node. Copied, because a frame limits how often a field may be read.
using report_copies = std::map<std::string, capnp::MallocMessageBuilder>;

/// The response has the history of this many request types, the most frequent types first.
constexpr std::size_t charted_types_max = 16;
constexpr std::size_t reported_text_bytes_max = 512;

std::string reported_text(capnp::Text::Reader text) {
  return {text.begin(), std::min(text.size(), reported_text_bytes_max)};
}

json_value finding_json(const finding& each) {
  return {{"level", name_of(each.level)}, {"reason", each.reason}, {"next_step", each.next_step}};
}

// -- Requests

json_value share_json(const request_stats& stats) {
  json_value percent;
  if (stats.total() > 0)
    percent = 100 * static_cast<double>(stats.answered()) / static_cast<double>(stats.total());
  return {{"requests", stats.total()}, {"answered", stats.answered()}, {"percent", percent}};
}

json_value quantile_us(const request_stats& stats, double fraction) {
  const auto latency = stats.latency.quantile(fraction);
  return latency ? json_value(*latency / std::chrono::microseconds{1}) : json_value();
}

/// Returns the history of the requests with the label `only`, or of all requests if null.
json_value series_json(const cluster_record::history& history, std::int64_t first, std::int64_t end,
                       const request_label* only) {
  json_value out{{"service", only ? only->service : ""}, {"type", only ? only->type : ""}};
  std::array<std::vector<std::uint64_t>, request_result_names.size()> counts;
  json_value::array_t p50;
  json_value::array_t p99;
  request_stats window;
  for (auto second = first; second < end; ++second) {
    request_stats sum;
    if (const auto it = history.find(second); it != history.end())
      for (const auto& [label, stats] : *it->second)
        if (only == nullptr || label == *only) sum += stats;
    for (std::size_t i = 0; i < counts.size(); ++i) counts[i].push_back(sum.results[i]);
    p50.push_back(quantile_us(sum, 0.5));
    p99.push_back(quantile_us(sum, 0.99));
    window += sum;
  }
  for (std::size_t i = 0; i < counts.size(); ++i) out[request_result_names[i]] = counts[i];
  out["p50_us"] = std::move(p50);
  out["p99_us"] = std::move(p99);
  out["window"] = share_json(window);
  out["window"]["p50_us"] = quantile_us(window, 0.5);
  out["window"]["p99_us"] = quantile_us(window, 0.99);
  return out;
}

void add_request_json(json_value& out, const cluster_snapshot& snapshot) {
  const auto& record = snapshot.record;
  const auto end = snapshot.time_ms / 1000;
  const auto first = std::max(end - dashboard_window_seconds, record.started_ms() / 1000);
  request_stats last_minute;
  request_stats window;
  std::map<request_label, std::uint64_t> frequencies;
  for (const auto& [second, table] : record.requests()) {
    if (second < first || second >= end) continue;
    for (const auto& [label, stats] : *table) {
      if (second >= end - 60) last_minute += stats;
      window += stats;
      frequencies[label] += stats.total();
    }
  }
  out["availability"] = {{"last_minute", share_json(last_minute)},
                         {"last_5_minutes", share_json(window)},
                         {"since_start", share_json(record.totals())},
                         {"start_ms", record.started_ms()}};
  std::vector<std::pair<request_label, std::uint64_t>> types{frequencies.begin(),
                                                             frequencies.end()};
  std::ranges::stable_sort(types, std::greater{}, [](const auto& each) { return each.second; });
  json_value::array_t series;
  for (std::size_t i = 0; i < std::min(types.size(), charted_types_max); ++i)
    series.push_back(series_json(record.requests(), first, end, &types[i].first));
  out["requests"] = {{"first_second", first},
                     {"all", series_json(record.requests(), first, end, nullptr)},
                     {"types", std::move(series)}};
}

// -- History

/// Returns true if the framework alone has worded the events of this kind.
bool is_public_event(std::string_view kind) {
  return kind == "leader" || kind.starts_with("node_") || kind == "singleton" ||
         kind == "takeover" || kind == "lost_writes";
}

void add_history_json(json_value& out, const cluster_snapshot& snapshot, bool for_operator) {
  auto& outages = out["outages"] = json_value::array();
  for (const auto& [period, seen_by] : snapshot.record.outages(snapshot.current))
    outages.push_back(
        {{"service", period.service},
         {"start_ms", period.start_ms},
         {"length_ms", (period.end_ms == 0 ? snapshot.time_ms : period.end_ms) - period.start_ms},
         {"ongoing", period.end_ms == 0},
         {"partitions", period.partitions},
         {"cause", period.cause},
         {"seen_by", seen_by}});
  auto& events = out["events"] = json_value::array();
  for (const auto& each : snapshot.record.events())
    if (for_operator || is_public_event(each.kind))
      events.push_back({{"time_ms", each.time_ms},
                        {"node", each.node},
                        {"kind", each.kind},
                        {"text", each.text}});
  auto& timeline = out["timeline"] = json_value::array();
  for (const auto& phase : snapshot.timeline) {
    auto lanes = json_value::object();
    for (const auto& lane : phase.lanes)
      lanes[lane.node] = {
          {"reachable", lane.is_reachable}, {"leads", lane.leads}, {"holds", lane.holds}};
    timeline.push_back({{"start_ms", phase.start_ms}, {"nodes", std::move(lanes)}});
  }
}

// -- Nodes

json_value usage_json(message::NodeStatus::Usage::Reader usage) {
  if (usage.getLimit() == 0) return nullptr;
  return {
      {"used", usage.getUsed()}, {"limit", usage.getLimit()}, {"exhausted", usage.getExhausted()}};
}

void add_report_json(json_value& out, report_reader report, bool for_operator) {
  const auto status = report.getStatus();
  out["version"] = reported_text(status.getVersion());
  out["application_version"] = reported_text(status.getApplicationVersion());
  out["uptime_ms"] = status.getUptimeMillis();
  out["memory"] = usage_json(status.getMemory());
  out["descriptors"] = usage_json(status.getDescriptors());
  out["disk"] = usage_json(status.getDisk());
  for (auto each : status.getNodes())
    if (each.getName() == status.getNode()) out["clock_offset_ms"] = each.getClockOffsetMillis();
  auto& actors = out["actors"] = json_value::array();
  for (auto each : report.getActors()) {
    if (actors.size() == report_actors_max) break;
    actors.push_back({{"name", reported_text(each.getName())},
                      {"depth", each.getDepth()},
                      {"running", each.getRunning()},
                      {"restarts", each.getRestarts()},
                      {"last_failure", for_operator ? reported_text(each.getLastFailure()) : ""},
                      {"omitted_children", each.getOmittedChildren()}});
  }
}

/// Renders one snapshot.
class cluster_renderer {
 public:
  cluster_renderer(const cluster_snapshot& snapshot, report_copies& reports, bool for_operator)
      : snapshot_(snapshot), for_operator_(for_operator), layout_(snapshot.settings->layout) {
    layout_.adopt(snapshot.view);
    for (auto& [name, copy] : reports) reports_[name] = copy.getRoot<message::NodeReport>();
    std::vector<node_observation> observations;
    for (const auto& name : snapshot.nodes) {
      observations.push_back({name});
      if (reports_.contains(name) && std::ranges::count(snapshot.current, name) > 0)
        observations.back().status = reports_[name].getStatus();
    }
    health_ = assess_cluster(layout_, observations);
  }

  std::string render() const {
    json_value out{{"cluster", snapshot_.cluster},
                   {"node", snapshot_.node},
                   {"time_ms", snapshot_.time_ms},
                   {"can_operate", for_operator_},
                   {"services", json_value::array()}};
    for (const auto& each : findings_of(health_)) out["findings"].push_back(finding_json(each));
    out["verdict"] = out["findings"][0];
    for (const auto& each : health_.nodes) out["nodes"].push_back(node_json(each));
    for (const auto& each : health_.services) out["services"].push_back(service_json(each));
    if (is_elastic(*layout_.view))
      out["membership"] = json_value::parse(render_node_list(), nullptr, false);
    add_request_json(out, snapshot_);
    add_history_json(out, snapshot_, for_operator_);
    return out.dump(-1, ' ', false, json_value::error_handler_t::replace);
  }

  std::string render_node_list() const {
    capnp::MallocMessageBuilder arena;
    auto list = arena.initRoot<message::NodeList>();
    list.setCluster(snapshot_.cluster);
    list.setNode(snapshot_.node);
    write_node_list(list, *layout_.view, health_, snapshot_.controller.get());
    return to_json(list.asReader());
  }

 private:
  /// Returns the address of the node's dashboard, or an empty string.
  std::string url_of(const std::string& name) const {
    const auto& settings = *snapshot_.settings;
    const auto* known = layout_.view->find(node_id_of(name));
    if (const auto contact = known ? contact_of(*known) : node_config{}; contact.admin.port != 0)
      return (settings.uses_tls ? "https://" : "http://") + to_string(admin_endpoint(contact)) +
             "/";
    const auto url = settings.urls.find(name);
    return url == settings.urls.end() ? "" : url->second;
  }

  json_value node_json(const node_health& node) const {
    json_value out{{"name", node.name},
                   {"state", name_of(node.presence)},
                   {"member", node.is_member},
                   {"stale", !node.status}};
    if (const auto url = url_of(node.name); !url.empty()) out["url"] = url;
    if (const auto report = reports_.find(node.name); report != reports_.end()) {
      out["report_age_ms"] = snapshot_.time_ms - snapshot_.record.find(node.name)->received_ms;
      add_report_json(out, report->second, for_operator_);
    }
    if (const auto own = reports_.find(snapshot_.node); own != reports_.end())
      for (auto each : own->second.getStatus().getNodes()) {
        if (each.getName() != node.name) continue;
        out["last_contact_ms"] = each.getLastContactMillis();
        if (each.hasDialError()) out["dial_error"] = reported_text(each.getDialError());
      }
    return out;
  }

  json_value service_json(const service_health& service) const {
    constexpr const char* kinds[] = {"leader-follower", "leader-leader", "leaderless",
                                     "stateless",       "singleton",     "address"};
    json_value out{{"name", service.layout->name},
                   {"kind", kinds[static_cast<std::size_t>(service.layout->type)]}};
    json_value::array_t levels;
    json_value::array_t leaders;
    for (const auto& each : service.partitions) {
      levels.emplace_back(name_of(each.level));
      leaders.emplace_back(each.leader ? health_.nodes[*each.leader].name : "");
    }
    out["levels"] = std::move(levels);
    out["leaders"] = std::move(leaders);
    for (std::size_t i = 0; i < health_.nodes.size(); ++i)
      out["replicas"].push_back(replicas_json(service, i));
    add_counts_json(out, service.layout->name);
    return out;
  }

  /// Returns the roles and the lag of the replicas on one node, by partition.
  json_value replicas_json(const service_health& service, std::size_t position) const {
    const auto& node = health_.nodes[position];
    json_value::array_t roles;
    std::vector<std::uint64_t> lag;
    std::vector<std::uint32_t> behind;
    std::vector<std::uint32_t> moving;
    for (const auto& partition : service.partitions) {
      const auto& replica = partition.replicas[position];
      if (replica.is_behind) behind.push_back(static_cast<std::uint32_t>(roles.size()));
      if (replica.is_moving) moving.push_back(static_cast<std::uint32_t>(roles.size()));
      roles.emplace_back(!replica.is_member && !replica.is_moving      ? "none"
                         : node.presence == node_presence::unreachable ? "unreachable"
                                                                       : role_name(replica.role));
      lag.push_back(replica.lag_entries);
    }
    return {{"node", node.name},
            {"roles", std::move(roles)},
            {"lag_entries", lag},
            {"behind", behind},
            {"moving", moving}};
  }

  /// Adds the facts that the nodes report for the service as a whole. The lost writes and the
  /// conflicts of a stale report still count.
  void add_counts_json(json_value& out, const std::string& service) const {
    std::uint64_t lost_writes = 0;
    std::uint64_t conflicts = 0;
    std::set<std::string> addresses;
    for (const auto& [name, report] : reports_) {
      for (auto each : report.getConflicts())
        if (each.getService() == service) conflicts = std::max(conflicts, each.getCount());
      for (auto each : report.getStatus().getServices()) {
        if (each.getName() != service) continue;
        lost_writes += each.getLostWrites();
        for (auto address : each.getAddresses())
          if (addresses.size() < report_actors_max) addresses.insert(reported_text(address));
      }
    }
    out["lost_writes"] = lost_writes;
    out["conflicts"] = conflicts;
    out["addresses"] = addresses;
    std::optional<message::NodeStatus::Outbox::Reader> oldest;
    for (const auto& node : health_.nodes)
      for (auto each : node.status.value_or(message::NodeStatus::Reader{}).getOutboxes())
        if (each.getService() == service &&
            (!oldest || each.getOldestMillis() > oldest->getOldestMillis()))
          oldest = each;
    if (oldest)
      out["outbox"] = {{"messages", oldest->getMessages()},
                       {"oldest_ms", oldest->getOldestMillis()},
                       {"timers", oldest->getTimers()},
                       {"dead_letters", oldest->getDeadLetters()}};
  }

  const cluster_snapshot& snapshot_;
  bool for_operator_;
  cluster_layout layout_;
  std::map<std::string, report_reader> reports_;
  cluster_health health_;
};

/// Reads every field of `value`. Throws kj::Exception if a pointer does not match the schema.
void read_all_fields(const capnp::DynamicValue::Reader& value) {
  if (value.getType() == capnp::DynamicValue::LIST)
    for (auto each : value.as<capnp::DynamicList>()) read_all_fields(each);
  if (value.getType() != capnp::DynamicValue::STRUCT) return;
  const auto fields = value.as<capnp::DynamicStruct>();
  const auto declared = fields.getSchema().getNonUnionFields();
  for (auto field : declared)
    if (fields.has(field)) read_all_fields(fields.get(field));
}

/// Copies the reports of `snapshot`. With `validates`, omits the malformed reports.
report_copies copy_reports(const cluster_snapshot& snapshot, bool validates) {
  report_copies copies;
  for (const auto& name : snapshot.nodes) {
    const auto* known = snapshot.record.find(name);
    if (known == nullptr) continue;
    try {
      copies[name].setRoot(opened_frame{known->report}.body<message::NodeReport>());
      if (validates) read_all_fields(copies[name].getRoot<message::NodeReport>().asReader());
    } catch (const kj::Exception&) {
      copies.erase(name);
    }
  }
  return copies;
}

std::string render_snapshot(const cluster_snapshot& snapshot, bool for_operator,
                            std::string (cluster_renderer::*render)() const) {
  try {
    auto reports = copy_reports(snapshot, false);
    return (cluster_renderer{snapshot, reports, for_operator}.*render)();
  } catch (const kj::Exception&) {  // Validation costs more than rendering, and is rarely needed.
    auto reports = copy_reports(snapshot, true);
    return (cluster_renderer{snapshot, reports, for_operator}.*render)();
  }
}

}  // namespace

std::string cluster_json(const cluster_snapshot& snapshot, bool for_operator) {
  return render_snapshot(snapshot, for_operator, &cluster_renderer::render);
}

std::string node_list_json(const cluster_snapshot& snapshot) {
  return render_snapshot(snapshot, false, &cluster_renderer::render_node_list);
}

}  // namespace understudy
