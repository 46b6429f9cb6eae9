// A report has two parts. write_report_status() writes the node's present status, and
// write_report_details() adds its history and its tree of actors.
//
// The *collector* is the node that has asked for the report. Its *cursor* names the first second of
// requests, and the last event, up to which it has this node's history. The report continues from
// there, and states the new cursor.

#include "actors/admin/dashboard/node_report.hpp"

#include "actors/admin/status/node_status.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Of the children of one supervisor that have never failed, a report lists this many.
constexpr std::size_t listed_children_max = 24;
constexpr std::size_t failure_bytes_max = 300;

template <std::size_t Size>
void write_counts(capnp::List<std::uint32_t>::Builder out,
                  const std::array<std::uint64_t, Size>& counts) {
  for (unsigned i = 0; i < Size; ++i) out.set(i, static_cast<std::uint32_t>(counts[i]));
}

/// Writes the complete seconds from `first` on, as far as the limit allows. Returns the first
/// second that the report lacks.
std::int64_t write_requests(message::NodeReport::Builder out, const telemetry& recorder,
                            std::int64_t first) {
  // Find the end of the range. It excludes the current second, which is incomplete, and the first
  // second that would not fit entirely.
  auto end = out.getWallMillis() / 1000;
  auto history = recorder.history(std::max(first, end - dashboard_window_seconds));
  std::size_t rows = 0;
  for (const auto& [second, table] : history) {
    if (rows + table.size() > report_rows_max) end = std::min(end, second);
    if (second >= end) break;
    rows += table.size();
  }
  history.erase(history.lower_bound(end), history.end());

  // Write one row for each second and label.
  auto list = out.initRequests(static_cast<unsigned>(rows));
  unsigned position = 0;
  for (const auto& [second, table] : history)
    for (const auto& [label, stats] : table) {
      auto row = list[position];
      ++position;
      row.setSecond(second);
      row.setService(label.service);
      row.setType(label.type);
      write_counts(row.initResults(request_result_names.size()), stats.results);
      write_counts(row.initLatency(latency_bounds_us.size() + 1), stats.latency.buckets);
      row.setOpened(static_cast<std::uint32_t>(stats.opened));
      row.setClosed(static_cast<std::uint32_t>(stats.closed));
    }
  return end;
}

/// Writes the newest events after number `after`. Returns the number of the last event.
std::uint64_t write_events(message::NodeReport::Builder out, const telemetry& recorder,
                           std::uint64_t after) {
  const auto all = recorder.events(after);
  const auto events = std::span{all}.last(std::min(all.size(), report_events_max));
  auto list = out.initEvents(static_cast<unsigned>(events.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setWallMillis(events[i].wall_ms);
    list[i].setKind(events[i].kind);
    list[i].setText(events[i].text);
  }
  return events.empty() ? after : events.back().number;
}

/// Writes the counts since the node's start: its requests, and the conflicts of each service.
void write_totals(message::NodeReport::Builder out, const telemetry& recorder) {
  out.setStartedMillis(recorder.started_ms());
  request_stats sum;
  for (const auto& each : recorder.totals()) sum += each.second;
  out.setTotals(kj::arrayPtr(sum.results.data(), sum.results.size()));
  out.setOpened(sum.opened);
  out.setClosed(sum.closed);

  const auto conflicts = recorder.conflicts();
  auto list = out.initConflicts(static_cast<unsigned>(conflicts.size()));
  unsigned position = 0;
  for (const auto& [service, count] : conflicts) {
    list[position].setService(service);
    list[position].setCount(count);
    ++position;
  }
}

struct listed_actor {
  child_registry::child_summary summary;
  std::uint8_t depth = 0;
  std::uint32_t omitted_children = 0;
};

/// Appends the subtree of `supervisor` in preorder. Returns the number of omitted children.
std::uint32_t list_actors(const child_registry& supervisor, std::uint8_t depth,
                          std::vector<listed_actor>& listed) {
  std::uint32_t omitted = 0;
  std::size_t position = 0;
  for (const auto& child : supervisor.summarize()) {
    // List the first children, and beyond them only those that have failed.
    ++position;
    const bool is_among_first = position <= listed_children_max;
    const bool is_notable = is_among_first || !child.last_failure.empty();
    // Half of the list stays free for the supervisors that follow the one with many partitions.
    const auto limit = is_among_first ? report_actors_max : report_actors_max / 2;
    if (!is_notable || listed.size() >= limit) {
      ++omitted;
      continue;
    }

    // The recursion grows `listed`, so keep the child's position and not a reference.
    const auto at = listed.size();
    listed.push_back({child, depth});
    if (!child.children) continue;
    const auto below = list_actors(*child.children, static_cast<std::uint8_t>(depth + 1), listed);
    listed[at].omitted_children = below;
  }
  return omitted;
}

void write_actors(message::NodeReport::Builder out, const child_registry& root) {
  std::vector<listed_actor> actors;
  list_actors(root, 0, actors);
  auto list = out.initActors(static_cast<unsigned>(actors.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& [summary, depth, omitted_children] = actors[i];
    list[i].setName(summary.name);
    list[i].setDepth(depth);
    list[i].setRunning(summary.is_running);
    list[i].setRestarts(summary.restarts);
    list[i].setLastFailure(summary.last_failure.substr(0, failure_bytes_max));
    list[i].setOmittedChildren(omitted_children);
  }
}

}  // namespace

void write_report_status(message::NodeReport::Builder out, const node_context& node,
                         const node_snapshot& snapshot, const cluster_layout& layout) {
  out.setWallMillis(node.ports.clock->wall_ms());
  std::vector<reported_service> services;
  for (const auto& each : layout.services) services.push_back({each.name, each.partitions});
  fill_node_status(out.initStatus(), node, snapshot, services, /*per_partition=*/true);
}

void write_report_details(message::NodeReport::Builder out, const node_context& node,
                          report_cursor cursor, const std::vector<outage>& outages,
                          const child_registry& root) {
  // A cursor from before this node's restart refers to data that is gone, so start over.
  if (cursor.incarnation != node.incarnation) cursor = {node.incarnation};

  // The report states the range that it covers, so that the collector adds nothing twice.
  cursor.write(out.initFrom());
  write_totals(out, *node.telemetry);
  cursor.second = write_requests(out, *node.telemetry, cursor.second);
  cursor.event = write_events(out, *node.telemetry, cursor.event);
  cursor.write(out.initTo());

  // The actors and the outages are sent in full each time.
  write_actors(out, root);
  auto list = out.initOutages(static_cast<unsigned>(outages.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setService(outages[i].service);
    list[i].setStartMillis(outages[i].start_ms);
    list[i].setEndMillis(outages[i].end_ms);
    list[i].setPartitions(outages[i].partitions);
    list[i].setCause(outages[i].cause);
  }
}

}  // namespace understudy
