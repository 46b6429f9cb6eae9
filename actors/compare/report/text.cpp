#include "actors/compare/report/text.hpp"

#include "actors/compare/report/terms.hpp"
#include "actors/compare/report/units.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <sstream>

namespace us::compare {

namespace {

std::size_t name_width(const comparison& seen) {
  std::size_t width = 33;
  for (const auto& row : seen.rows) width = std::max(width, row.name.size());
  return width;
}

/// What clients got, over all plans.
std::string gains(const comparison& seen, std::size_t width) {
  const auto in_time = fmt::format("<={:.0f}ms", in_ms(seen.bound));
  auto text =
      fmt::format("{:{}} {:>8} {:>8} {:>6} {:>5} {:>6} {:>6} {:>6} {:>7} {:>5} {:>5} {:>5} {:>9}\n",
                  "", width, "answered", in_time, "outage", "p50", "p99", "p99.9", "stale",
                  "stalest", "lost", "told", "twice", "conflicts");
  text += fmt::format("{:{}} {:>8} {:>8} {:>6} {:>5} {:>6} {:>6} {:>6} {:>7}\n", "", width, "%",
                      "%", "s", "ms", "ms", "ms", "%", "s");
  for (const auto& row : seen.rows) {
    const auto& of = row.all;
    text += fmt::format("{:{}} {:8.2f} {:8.2f} {:6.2f} {:5.1f} {:6.1f} {:6.1f}", row.name, width,
                        percent(of.answered, of.requests), percent(of.in_time, of.requests),
                        in_seconds(of.outage), in_ms(of.percentile(0.5)),
                        in_ms(of.percentile(0.99)), in_ms(of.percentile(0.999)));
    text +=
        row.keeps_records
            ? fmt::format(" {:6.2f} {:7.2f} {:5} {:5} {:5} {:9}\n", percent(of.stale, of.reads),
                          in_seconds(of.stalest), of.lost, of.told, of.twice, of.conflicts)
            : fmt::format(" {:>6} {:>7} {:>5} {:>5} {:>5} {:>9}\n", "-", "-", "-", "-", "-", "-");
  }
  return text;
}

/// The longest outage under each plan, and with a "!" where answered writes were lost.
std::string outages(const comparison& seen, std::size_t width) {
  auto text = fmt::format("{:{}}", "longest outage, s; ! writes lost", width);
  for (const auto& plan : seen.faults) text += fmt::format(" {:>{}}", plan.name, plan.name.size());
  text += '\n';
  for (const auto& row : seen.rows) {
    text += fmt::format("{:{}}", row.name, width);
    for (std::size_t i = 0; i < seen.faults.size(); ++i) {
      const auto& of = row.by_faults[i];
      text += fmt::format(" {:>{}}",
                          fmt::format("{}{:.2f}", of.lost > 0 ? "!" : "", in_seconds(of.outage)),
                          seen.faults[i].name.size());
    }
    text += '\n';
  }
  return text;
}

std::string latencies(const comparison& seen, std::size_t width) {
  auto text = fmt::format("{:{}} {:^20}  {:^20}  {:^20}\n", "time to an answer, ms", width,
                          "before the faults", "during", "after");
  text += fmt::format("{:{}}", "", width);
  for (std::size_t i = 0; i < phases; ++i)
    text += fmt::format("{} {:>6} {:>6} {:>6}", i == 0 ? "" : " ", "p50", "p99", "p99.9");
  text += '\n';
  for (const auto& row : seen.rows) {
    text += fmt::format("{:{}}", row.name, width);
    for (std::size_t i = 0; i < phases; ++i) {
      text += i == 0 ? "" : " ";
      for (const auto quantile : {0.5, 0.99, 0.999})
        text +=
            row.all.latencies[i].empty()
                ? fmt::format(" {:>6}", "-")
                : fmt::format(" {:6.1f}", in_ms(row.all.percentile(quantile, static_cast<phase>(i))));
    }
    text += '\n';
  }
  return text;
}

/// A figure, or "-" when it was not measured.
std::string measured(const std::optional<double>& figure, int digits) {
  return figure ? fmt::format("{:.{}f}", *figure, digits) : "-";
}

std::string prices(const comparison& seen, std::size_t width) {
  const bool cpu = std::ranges::any_of(
      seen.rows, [](const row& each) { return each.all.cost.cpu_us_per_write.has_value(); });
  auto text = fmt::format("{:{}} {:>5} {:>8} {:>10} {:>10} {:>11}{}\n", "what it takes", width,
                          "nodes", "disk KiB", "memory KiB", "sent/write", "syncs/write",
                          cpu ? " CPU us/write" : "");
  for (const auto& row : seen.rows) {
    const auto& cost = row.all.cost;
    text += fmt::format("{:{}} {:5} {:8} {:10} {:10.0f} {:>11}", row.name, width, cost.nodes,
                        cost.disk_bytes >> 10u, cost.memory_bytes >> 10u, cost.sent_per_write,
                        measured(cost.syncs_per_write, 2));
    text += cpu ? fmt::format(" {:>12}\n", measured(cost.cpu_us_per_write, 0)) : "\n";
  }
  return text;
}

}  // namespace

std::string to_text(const comparison& seen) {
  const auto width = name_width(seen);
  return gains(seen, width) + "\n" + outages(seen, width) + "\n" + latencies(seen, width) + "\n" +
         prices(seen, width);
}

std::string column_help() {
  constexpr std::size_t indent = 17, width = 100;
  std::string text;
  for (const auto& [name, what] : column_terms()) {
    auto line = fmt::format("  {:{}}", name, indent - 2);
    std::istringstream words{what};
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

}  // namespace us::compare
