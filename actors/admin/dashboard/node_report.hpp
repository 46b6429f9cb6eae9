#pragma once
/// Writes the report that a node sends to the dashboard actor of any node. The size of a report is
/// bounded. Requests and events are sent incrementally, from the collector's cursor on.

#include "actors/admin/dashboard/outage_log.hpp"
#include "actors/admin/status/admin_actor.hpp"
#include "runtime/supervision/child_registry.hpp"

#include "actors/admin/dashboard/node_report.capnp.h"

namespace understudy {

/// The period for which the dashboard shows requests, in seconds.
inline constexpr std::int64_t dashboard_window_seconds = 300;
/// The limits on the lists of one report. A collector ignores further elements.
inline constexpr std::size_t report_rows_max = 4096;
inline constexpr std::size_t report_events_max = 200;
inline constexpr std::size_t report_actors_max = 256;
/// A collector ignores a larger report. The status of 4,096 partitions takes about 2 MiB.
inline constexpr std::size_t report_bytes_max = 16u << 20;

/// See message::ReportCursor.
struct report_cursor {
  std::uint64_t incarnation = 0;
  std::int64_t second = 0;
  std::uint64_t event = 0;

  static report_cursor read(message::ReportCursor::Reader from) {
    return {from.getIncarnation(), from.getSecond(), from.getEvent()};
  }
  void write(message::ReportCursor::Builder out) const {
    out.setIncarnation(incarnation);
    out.setSecond(second);
    out.setEvent(event);
  }
  friend bool operator==(const report_cursor&, const report_cursor&) = default;
};

/// Writes the time and the status of the node. May block, like fill_node_status().
void write_report_status(message::NodeReport::Builder out, const node_context& node,
                         const node_snapshot& snapshot, const cluster_layout& layout);

/// Writes the requests and events from `cursor` on, the outages and the supervision tree.
void write_report_details(message::NodeReport::Builder out, const node_context& node,
                          report_cursor cursor, const std::vector<outage>& outages,
                          const child_registry& root);

}  // namespace understudy
