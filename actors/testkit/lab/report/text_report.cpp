#include "actors/testkit/lab/report/text_report.hpp"

#include "actors/testkit/lab/report/columns.hpp"
#include "actors/testkit/lab/report/units.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

namespace understudy::compare {

namespace {

/// Returns the width of the first column, which holds the names of the rows and the table's title.
std::size_t name_width(const comparison& result) {
  constexpr std::size_t title_width = 33;
  std::size_t width = title_width;
  for (const auto& row : result.rows) width = std::max(width, row.name.size());
  return width;
}

/// Returns the table of availability, latency and consistency, totaled over all fault plans.
std::string summary_table(const comparison& result, std::size_t width) {
  // The header has one line of names and one of units.
  const auto target_header = fmt::format("<={:.0f}ms", to_ms(result.latency_target));
  auto text = fmt::format(
      "{:{}} {:>8} {:>8} {:>6} {:>5} {:>6} {:>6} {:>6} {:>7} {:>5} {:>9} {:>10} {:>9}\n", "", width,
      "answered", target_header, "outage", "p50", "p99", "p99.9", "stale", "max-age", "lost",
      "journaled", "duplicated", "conflicts");
  text += fmt::format("{:{}} {:>8} {:>8} {:>6} {:>5} {:>6} {:>6} {:>6} {:>7}\n", "", width, "%",
                      "%", "s", "ms", "ms", "ms", "%", "s");
  for (const auto& row : result.rows) {
    const auto& summary = row.total;
    text += fmt::format("{:{}} {:8.2f} {:8.2f} {:6.2f} {:5.1f} {:6.1f} {:6.1f}", row.name, width,
                        percent(summary.answered, summary.requests),
                        percent(summary.within_target, summary.requests),
                        to_seconds(summary.longest_outage), to_ms(summary.percentile(0.5)),
                        to_ms(summary.percentile(0.99)), to_ms(summary.percentile(0.999)));

    // A stateless actor has no records, so the consistency columns do not apply.
    if (row.is_stateful)
      text += fmt::format(" {:6.2f} {:7.2f} {:5} {:9} {:10} {:9}\n",
                          percent(summary.stale_reads, summary.reads),
                          to_seconds(summary.staleness_max), summary.lost, summary.journaled,
                          summary.duplicated, summary.conflicts);
    else
      text += fmt::format(" {:>6} {:>7} {:>5} {:>9} {:>10} {:>9}\n", "-", "-", "-", "-", "-", "-");
  }
  return text;
}

/// Returns the table of the longest outage under each fault plan. A "!" marks the runs that lost
/// acknowledged writes.
std::string outage_table(const comparison& result, std::size_t width) {
  auto text = fmt::format("{:{}}", "longest outage, s; ! writes lost", width);
  for (const auto& plan : result.fault_plans)
    text += fmt::format(" {:>{}}", plan.name, plan.name.size());
  text += '\n';

  // Each column is as wide as the name of its plan.
  for (const auto& row : result.rows) {
    text += fmt::format("{:{}}", row.name, width);
    for (std::size_t i = 0; i < result.fault_plans.size(); ++i) {
      const auto& summary = row.by_plan[i];
      const auto cell =
          fmt::format("{}{:.2f}", summary.lost > 0 ? "!" : "", to_seconds(summary.longest_outage));
      text += fmt::format(" {:>{}}", cell, result.fault_plans[i].name.size());
    }
    text += '\n';
  }
  return text;
}

/// Returns the table of latency percentiles before, during and after the faults.
std::string latency_table(const comparison& result, std::size_t width) {
  auto text = fmt::format("{:{}} {:^20}  {:^20}  {:^20}\n", "latency, ms", width,
                          "before the faults", "during", "after");
  text += fmt::format("{:{}}", "", width);
  for (std::size_t i = 0; i < phase_count; ++i)
    text += fmt::format("{} {:>6} {:>6} {:>6}", i == 0 ? "" : " ", "p50", "p99", "p99.9");
  text += '\n';

  // A phase without answered requests shows dashes.
  for (const auto& row : result.rows) {
    text += fmt::format("{:{}}", row.name, width);
    for (std::size_t i = 0; i < phase_count; ++i) {
      if (i > 0) text += " ";
      for (const auto quantile : {0.5, 0.99, 0.999}) {
        if (row.total.latencies[i].empty())
          text += fmt::format(" {:>6}", "-");
        else
          text +=
              fmt::format(" {:6.1f}", to_ms(row.total.percentile(quantile, static_cast<phase>(i))));
      }
    }
    text += '\n';
  }
  return text;
}

/// Returns the table of disk, memory and network usage.
std::string usage_table(const comparison& result, std::size_t width) {
  auto text = fmt::format("{:{}} {:>5} {:>8} {:>10} {:>10} {:>11}\n", "resource usage", width,
                          "nodes", "disk KiB", "memory KiB", "sent/write", "syncs/write");
  for (const auto& row : result.rows) {
    const auto& cost = row.total.usage;
    text += fmt::format("{:{}} {:5} {:8} {:10} {:10.0f} {:11.2f}\n", row.name, width, cost.nodes,
                        cost.disk_bytes >> 10u, cost.memory_bytes >> 10u, cost.bytes_sent_per_write,
                        cost.syncs_per_write);
  }
  return text;
}

}  // namespace

std::string to_text(const comparison& result) {
  const auto width = name_width(result);
  return summary_table(result, width) + "\n" + outage_table(result, width) + "\n" +
         latency_table(result, width) + "\n" + usage_table(result, width);
}

std::string column_help() {
  constexpr std::size_t indent = 17, width = 100;
  std::string text;
  for (const auto& [name, description] : column_descriptions()) {
    // Print the name, and wrap the description with a hanging indent.
    auto line = fmt::format("  {:{}}", name, indent - 2);
    std::istringstream words{description};
    for (std::string word; words >> word;) {
      if (line.size() + 1 + word.size() > width) {
        text += line + "\n";
        line = std::string(indent, ' ');
      }
      line += (line.size() > indent ? " " : "") + word;
    }
    text += line + "\n";
  }
  return text;
}

}  // namespace understudy::compare
