// cluster_record::add() takes in one report. report_parser first copies it into bounded local
// values, and add() then merges its two kinds of data:
// - Totals and outages come in full, and replace those of the node's previous report.
// - Requests and events come as increments. The *cursor* of a node marks how far the record has
//   them, and a report is added only if it starts exactly there.
//
// A new incarnation counts from zero, so the record *retires* the figures of the previous one: it
// keeps them among the `former_` members.

#include "actors/admin/dashboard/cluster_record.hpp"

#include <algorithm>
#include <cstdlib>

namespace understudy {

namespace {

constexpr std::size_t label_bytes_max = 128;
/// Larger counts and times cannot occur. The bound keeps sums from overflowing.
constexpr std::int64_t reported_number_max = std::int64_t{1} << 50;
/// The limit per kind of event keeps the elections of many partitions from displacing their cause.
constexpr std::size_t same_kind_max = 60;
/// Observations of an outage are combined if their starts and their ends are this close.
constexpr std::int64_t same_outage_ms = 1500;
/// A smaller difference between two clocks is more likely a report's transit time.
constexpr std::int64_t wrong_clock_ms_min = 2000;

std::string bounded_text(capnp::Text::Reader text, std::size_t bytes_max) {
  return {text.begin(), std::min(text.size(), bytes_max)};
}

std::int64_t bounded_time(std::int64_t time) {
  return std::clamp<std::int64_t>(time, 0, reported_number_max);
}

/// Adds the reported counts `from` to `to`. The list may have any length and any values.
template <class List, std::size_t Size>
void add_counts(List from, std::array<std::uint64_t, Size>& to) {
  for (unsigned i = 0; i < std::min<std::size_t>(from.size(), Size); ++i)
    to[i] += std::min<std::uint64_t>(from[i], reported_number_max);
}

/// Converts the contents of one report to the local clock.
class report_parser {
 public:
  report_parser(message::NodeReport::Reader report, std::int64_t now_ms)
      : report_(report), now_ms_(now_ms) {
    const auto offset_ms = now_ms - bounded_time(report.getWallMillis());
    if (std::abs(offset_ms) >= wrong_clock_ms_min) shift_seconds_ = offset_ms / 1000;
  }

  /// Returns a local time that is not in the future, and never 0, which would mean "no time".
  std::int64_t local_ms(std::int64_t reported_ms) const {
    return std::clamp<std::int64_t>(bounded_time(reported_ms) + shift_seconds_ * 1000, 1, now_ms_);
  }

  std::map<std::int64_t, request_table> requests() const {
    std::map<std::int64_t, request_table> seconds;
    const auto rows = report_.getRequests();
    for (unsigned i = 0; i < std::min<std::size_t>(rows.size(), report_rows_max); ++i) {
      const auto second =
          std::min(bounded_time(rows[i].getSecond()) + shift_seconds_, now_ms_ / 1000);
      auto& stats = seconds[second][{bounded_text(rows[i].getService(), label_bytes_max),
                                     bounded_text(rows[i].getType(), label_bytes_max)}];
      add_counts(rows[i].getResults(), stats.results);
      add_counts(rows[i].getLatency(), stats.latency.buckets);
      stats.opened += rows[i].getOpened();
      stats.closed += rows[i].getClosed();
    }
    return seconds;
  }

  std::vector<cluster_event> events(const std::string& node) const {
    std::vector<cluster_event> listed;
    for (auto each : report_.getEvents()) {
      if (listed.size() == report_events_max) break;
      listed.push_back({local_ms(each.getWallMillis()), node,
                        bounded_text(each.getKind(), label_bytes_max),
                        bounded_text(each.getText(), telemetry::event_bytes_max)});
    }
    return listed;
  }

  std::vector<outage> outages() const {
    std::vector<outage> listed;
    for (auto each : report_.getOutages()) {
      if (listed.size() == outage_log::outages_max) break;
      const auto start_ms = local_ms(each.getStartMillis());
      // An outage that still lasts keeps the end 0.
      const auto end_ms =
          each.getEndMillis() == 0 ? 0 : std::max(start_ms, local_ms(each.getEndMillis()));
      listed.push_back({bounded_text(each.getService(), label_bytes_max), start_ms, end_ms,
                        each.getPartitions(),
                        bounded_text(each.getCause(), telemetry::event_bytes_max)});
    }
    return listed;
  }

 private:
  message::NodeReport::Reader report_;
  std::int64_t now_ms_;
  std::int64_t shift_seconds_ = 0;
};

/// Adds the observation `seen` of `node` to a matching element of `all`, or as a new element.
void add_observation(std::vector<cluster_outage>& all, const outage& seen,
                     const std::string& node) {
  const auto same = std::ranges::find_if(all, [&](const cluster_outage& each) {
    // Two observations of one node are two outages, however close they are.
    if (each.period.service != seen.service || std::ranges::count(each.seen_by, node) > 0)
      return false;
    return std::abs(each.period.start_ms - seen.start_ms) <= same_outage_ms &&
           std::abs(each.period.end_ms - seen.end_ms) <= same_outage_ms;
  });
  if (same == all.end()) {
    all.push_back({seen, {node}});
    return;
  }

  // The combined outage covers all observations.
  same->seen_by.push_back(node);
  same->period.start_ms = std::min(same->period.start_ms, seen.start_ms);
  same->period.end_ms = std::max(same->period.end_ms, seen.end_ms);
  same->period.partitions = std::max(same->period.partitions, seen.partitions);
}

template <class Element>
void keep_last(std::vector<Element>& all, std::size_t count) {
  if (all.size() > count) all.erase(all.begin(), all.end() - static_cast<std::ptrdiff_t>(count));
}

}  // namespace

bool cluster_record::add(const std::string& node, const frame& report, std::uint64_t round,
                         std::int64_t now_ms) {
  opened_frame opened{report};
  const auto body = opened.body<message::NodeReport>();
  const auto* known = find(node);
  const bool is_outdated = known != nullptr && round <= known->round;
  if (report.size() > report_bytes_max || is_outdated || body.getStatus().getNode() != node)
    return false;

  // Read the whole report before changing the record, because a malformed one makes a read throw.
  const report_parser parser{body, now_ms};
  const auto from = report_cursor::read(body.getFrom());
  const auto to = report_cursor::read(body.getTo());
  const auto added_requests = parser.requests();
  auto added_events = parser.events(node);
  auto seen_outages = parser.outages();
  request_stats node_totals;
  add_counts(body.getTotals(), node_totals.results);
  node_totals.opened = std::min<std::uint64_t>(body.getOpened(), reported_number_max);
  node_totals.closed = std::min<std::uint64_t>(body.getClosed(), reported_number_max);

  auto& record = nodes_[node];
  record.report = report;
  record.received_ms = now_ms;
  record.round = round;
  if (from.incarnation == 0) return true;  // The report has only the status.

  // A restarted node counts from zero again, so set its earlier figures aside.
  if (from.incarnation != record.cursor.incarnation) {
    retire(node, record);
    record.cursor = {from.incarnation};
  }

  // Each report has the node's totals and outages in full, so they replace the previous ones.
  record.totals = node_totals;
  record.outages = std::move(seen_outages);
  const auto node_started_ms = parser.local_ms(body.getStartedMillis());
  started_ms_ = started_ms_ == 0 ? node_started_ms : std::min(started_ms_, node_started_ms);

  // Requests and events are increments. If the report does not begin at the cursor, an earlier
  // report has covered a part of its range, and adding it would count that part twice.
  if (from != record.cursor) return true;
  record.cursor = {from.incarnation, to.second, to.event};
  add_requests(added_requests, now_ms);
  add_events(std::move(added_events));
  return true;
}

void cluster_record::forget_removed_nodes(const cluster_view& view) {
  for (auto it = nodes_.begin(); it != nodes_.end();) {
    if (view.find(node_id_of(it->first)) != nullptr) {
      ++it;
      continue;
    }
    retire(it->first, it->second);
    it = nodes_.erase(it);
  }
}

const cluster_record::node_record* cluster_record::find(const std::string& node) const {
  const auto it = nodes_.find(node);
  return it == nodes_.end() ? nullptr : &it->second;
}

request_stats cluster_record::totals() const {
  auto sum = former_totals_;
  for (const auto& each : nodes_) sum += each.second.totals;
  return sum;
}

std::vector<cluster_outage> cluster_record::outages(const std::vector<std::string>& current) const {
  auto all = former_outages_;
  // A node that no longer reports cannot tell whether its unfinished outage has ended.
  for (const auto& [name, node] : nodes_)
    for (const auto& each : node.outages)
      if (each.end_ms != 0 || std::ranges::count(current, name) > 0)
        add_observation(all, each, name);
  std::ranges::stable_sort(all, {}, [](const auto& each) { return each.period.start_ms; });
  keep_last(all, outage_log::outages_max);
  return all;
}

/// Keeps the totals and the finished outages of a node that has restarted or has been removed.
void cluster_record::retire(const std::string& name, node_record& node) {
  former_totals_ += node.totals;
  for (const auto& each : node.outages)
    if (each.end_ms != 0) add_observation(former_outages_, each, name);
  keep_last(former_outages_, outage_log::outages_max);
}

void cluster_record::add_requests(const std::map<std::int64_t, request_table>& added,
                                  std::int64_t now_ms) {
  for (const auto& [second, table] : added) {
    // Copy on write: another thread may be reading this table through a copy of the record.
    auto& shared = requests_[second];
    auto merged = shared ? *shared : request_table{};
    for (const auto& [label, stats] : table) {
      // Beyond the limit, further labels share one series.
      const bool fits = merged.size() < telemetry::series_max || merged.contains(label);
      merged[fits ? label : request_label{"", std::string{telemetry::other_type}}] += stats;
    }
    shared = std::make_shared<const request_table>(std::move(merged));
  }

  // Drop the seconds that have left the window. A second is in the future after the clock was set
  // back.
  const auto now = now_ms / 1000;
  std::erase_if(requests_, [&](const auto& each) {
    return each.first < now - dashboard_window_seconds || each.first > now;
  });
}

void cluster_record::add_events(std::vector<cluster_event> added) {
  if (added.empty()) return;
  added.insert(added.begin(), events_->begin(), events_->end());
  std::ranges::stable_sort(added, {}, &cluster_event::time_ms);

  // Of each kind, keep only the newest events. `remaining` counts an event and its successors.
  std::map<std::string, std::size_t> remaining;
  for (const auto& each : added) ++remaining[each.kind];
  std::erase_if(added, [&](const auto& each) {
    auto& count = remaining[each.kind];
    const bool is_surplus = count > same_kind_max;
    --count;
    return is_surplus;
  });

  keep_last(added, report_events_max);
  events_ = std::make_shared<const std::vector<cluster_event>>(std::move(added));
}

}  // namespace understudy
