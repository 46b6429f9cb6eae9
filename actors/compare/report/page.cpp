#include "actors/compare/report/page.hpp"

#include "actors/compare/data_files.hpp"
#include "actors/compare/report/terms.hpp"
#include "actors/compare/report/units.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <optional>
#include <string_view>

namespace us::compare {

namespace {

constexpr std::size_t steps = 200;
constexpr std::size_t lost_shown = 100;

/// A string that may also stand inside a script element; bytes that are no text become "?".
std::string json_text(std::string_view text) {
  std::string all = "\"";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x80 || byte == 0x7f)
      all += '?';
    else if (c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' || byte < 0x20)
      fmt::format_to(std::back_inserter(all), "\\u{:04x}", byte);
    else
      all += c;
  }
  return all + '"';
}

template <class List, class Write>
std::string list_of(List&& list, Write write) {
  std::string all = "[";
  for (auto& each : list) {
    if (all.size() > 1) all += ',';
    all += write(each);
  }
  return all + "]";
}

std::string json_of(const figures& of) {
  const auto latency = [&](auto... when) {
    return fmt::format("[{:.3f},{:.3f},{:.3f}]", in_ms(of.percentile(0.5, when...)),
                       in_ms(of.percentile(0.99, when...)), in_ms(of.percentile(0.999, when...)));
  };
  return fmt::format(
      "{{requests:{},answered:{},inTime:{},outage:{:.3f},reads:{},stale:{},stalest:{:.3f},lost:{},"
      "told:{},twice:{},conflicts:{},latency:[{},{},{},{}]}}",
      of.requests, of.answered, of.in_time, in_seconds(of.outage), of.reads, of.stale,
      in_seconds(of.stalest), of.lost, of.told, of.twice, of.conflicts, latency(),
      latency(phase::before), latency(phase::during), latency(phase::after));
}

std::string json_of(const costs& of) {
  const auto measured = [](const std::optional<double>& figure) {
    return figure ? fmt::format("{:.3f}", *figure) : "null";
  };
  return fmt::format("{{nodes:{},disk:{},memory:{},sent:{:.1f},syncs:{},cpu:{}}}", of.nodes,
                     of.disk_bytes, of.memory_bytes, of.sent_per_write,
                     measured(of.syncs_per_write), measured(of.cpu_us_per_write));
}

/// How the requests ended that were asked in one step of time, and how long answers took, in ms.
struct step {
  unsigned done = 0, slow = 0, rejected = 0, unknown = 0;
  double median = 0, longest = 0;
  std::vector<duration> latencies = {};
};

std::vector<step> steps_of(const run_record& run, duration bound) {
  std::vector<step> all(steps);
  for (const auto& each : run.requests) {
    if (each.asked < duration{0} || each.asked >= run.length) continue;
    const auto at = each.asked.count() * static_cast<std::int64_t>(steps) / run.length.count();
    auto& into = all[static_cast<std::size_t>(at)];
    if (!each.is_answered()) {
      ++(each.how == ending::rejected ? into.rejected : into.unknown);
      continue;
    }
    into.latencies.push_back(each.ended - each.asked);
    ++(into.latencies.back() > bound ? into.slow : into.done);
  }
  for (auto& each : all) {
    if (each.latencies.empty()) continue;
    std::ranges::sort(each.latencies);
    each.median = in_ms(each.latencies[each.latencies.size() / 2]);
    each.longest = in_ms(each.latencies.back());
  }
  return all;
}

/// One figure of all steps; nothing when it is 0 in each: most of a page would be noughts.
template <class Figure>
std::string series_of(const std::vector<step>& all, Figure step::*figure) {
  if (std::ranges::all_of(all, [&](const step& each) { return each.*figure == 0; })) return "[]";
  return list_of(all, [&](const step& each) { return fmt::format("{:.3g}", 1.0 * each.*figure); });
}

std::string json_of(const std::vector<step>& all) {
  return fmt::format("[{},{},{},{},{},{}]", series_of(all, &step::done),
                     series_of(all, &step::slow), series_of(all, &step::rejected),
                     series_of(all, &step::unknown), series_of(all, &step::median),
                     series_of(all, &step::longest));
}

std::string json_of(const run_record& run, duration bound) {
  auto lost = lost_writes(run);
  const auto count = lost.size();
  lost.resize(std::min(count, lost_shown));
  const auto lost_list = list_of(lost, [&](std::size_t i) {
    const auto& each = run.requests[i];
    return fmt::format("[{:.3f},{},{},{},{:.1f},{}]", in_seconds(each.asked), each.client,
                       json_text(std::string_view{run.keys[each.key]}.substr(0, 60)),
                       json_text(run.node_names[each.node]), in_ms(each.ended - each.asked),
                       run.told.contains({each.key, each.mark}) ? 1 : 0);
  });
  const auto nodes = list_of(run.nodes, [](const node_span& each) {
    return fmt::format("[{},{},{:.2f},{:.2f}]", each.node, json_text(each.what),
                       in_seconds(each.from), in_seconds(each.to));
  });
  return fmt::format("{{names:{},nodes:{},lostCount:{},lost:{},\nsteps:{}}}",
                     list_of(run.node_names, json_text), nodes, count, lost_list,
                     json_of(steps_of(run, bound)));
}

std::string json_of(const named_plan& plan, const run_record& run) {
  const auto faults = list_of(run.faults, [](const fault_span& each) {
    return fmt::format("[{},{:.3f},{:.3f}]", json_text(each.what), in_seconds(each.from),
                       in_seconds(each.to));
  });
  return fmt::format("{{name:{},what:{},length:{:.3f},faults:{}}}", json_text(plan.name),
                     json_text(plan.what), in_seconds(run.length), faults);
}

std::string json_of(const choice& of) {
  return "{name:" + json_text(of.name) + ",what:" + json_text(of.what) + "}";
}

std::string json_of(const report_section& section) {
  const auto& seen = *section.seen;
  std::string plans;
  for (std::size_t i = 0; i < seen.faults.size(); ++i)
    plans += (i == 0 ? "" : ",\n") + json_of(seen.faults[i], seen.rows.front().examples[i]);
  const auto rows = list_of(seen.rows, [&](const row& each) {
    const auto runs =
        list_of(each.examples, [&](const run_record& run) { return json_of(run, seen.bound); });
    const auto by_plan = list_of(each.by_faults, [](const figures& of) { return json_of(of); });
    return fmt::format(
        "\n{{name:{},records:{},clients:{},keeps:{},cost:{},all:{},\nplans:{},\nruns:{}}}",
        json_text(each.name), json_of(each.records), json_of(each.clients), each.keeps_records,
        json_of(each.all.cost), json_of(each.all), by_plan, runs);
  });
  const auto terms = list_of(column_terms(), [](const term& each) {
    return "[" + json_text(each.name) + "," + json_text(each.what) + "]";
  });
  return fmt::format("{{name:{},bound:{:.0f},made:{},terms:{},\nplans:[{}],\nrows:{}}}",
                     json_text(section.name), in_ms(seen.bound), json_text(section.made), terms, plans,
                     rows);
}

void fill_in(std::string& page, std::string_view place, std::string_view text) {
  page.replace(page.find(place), place.size(), text);
}

}  // namespace

std::string to_page(const std::vector<report_section>& sections) {
  std::string page{data_file("report/page.html")};
  fill_in(page, "@script@", data_file("report/page.js"));
  fill_in(page, "@data@", list_of(sections, [](const report_section& each) { return json_of(each); }));
  fill_in(page, "@style@", data_file("report/page.css"));
  return page;
}

}  // namespace us::compare
