// to_html() fills three placeholders of page.html: the style, the script and the data. Most of this
// file writes the data, from the smallest part (the metrics of one table cell) to the whole
// comparison. page.js draws the tables and timelines from it in the browser.
#include "actors/testkit/lab/report/html_report.hpp"

#include "actors/testkit/lab/data_file.hpp"
#include "actors/testkit/lab/report/columns.hpp"
#include "actors/testkit/lab/report/units.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

namespace understudy::compare {

namespace {

/// The number of time buckets in a timeline, whatever the length of the run.
constexpr std::size_t bucket_count = 200;
/// The report lists at most this many lost writes of a run, with this many bytes of each key.
constexpr std::size_t lost_shown_max = 100;
constexpr std::size_t lost_key_bytes_max = 60;

/// Quotes `text` as a JSON string that is safe inside an HTML script element. Replaces DEL and
/// non-ASCII bytes with "?".
std::string json_string(std::string_view text) {
  std::string json = "\"";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    const bool is_special_in_json = c == '"' || c == '\\' || byte < 0x20;
    const bool is_special_in_html = c == '<' || c == '>' || c == '&';
    if (is_special_in_json || is_special_in_html)
      json += fmt::format("\\u{:04x}", byte);
    else
      json += byte < 0x7f ? c : '?';
  }
  return json + '"';
}

/// Returns a JSON array with `write(element)` for each element of `list`.
template <class List, class Write>
std::string json_array(List&& list, Write write) {
  std::string json = "[";
  for (auto& each : list) {
    if (json.size() > 1) json += ',';
    json += write(each);
  }
  return json + "]";
}

// The overloads of json_of() write the data that page.js reads. It is a JavaScript literal, so the
// keys need no quotes.

/// Writes the metrics of one table cell. `latency` has the whole run, and then its three phases.
std::string json_of(const results& value) {
  // Formats three percentiles, either of one phase or, without an argument, of the whole run.
  const auto latency = [&](auto... fault_phase) {
    return fmt::format("[{:.3f},{:.3f},{:.3f}]", to_ms(value.percentile(0.5, fault_phase...)),
                       to_ms(value.percentile(0.99, fault_phase...)),
                       to_ms(value.percentile(0.999, fault_phase...)));
  };
  return fmt::format(
      "{{requests:{},answered:{},inTime:{},outage:{:.3f},reads:{},stale:{},maxAge:{:.3f},lost:{},"
      "journaled:{},duplicated:{},conflicts:{},latency:[{},{},{},{}]}}",
      value.requests, value.answered, value.within_target, to_seconds(value.longest_outage),
      value.reads, value.stale_reads, to_seconds(value.staleness_max), value.lost, value.journaled,
      value.duplicated, value.conflicts, latency(), latency(phase::before), latency(phase::during),
      latency(phase::after));
}

std::string json_of(const resource_usage& value) {
  return fmt::format("{{nodes:{},disk:{},memory:{},sent:{:.1f},syncs:{:.3f}}}", value.nodes,
                     value.disk_bytes, value.memory_bytes, value.bytes_sent_per_write,
                     value.syncs_per_write);
}

/// The outcomes and latencies of the requests that started in one time bucket. `median` and
/// `longest` are in milliseconds.
struct time_bucket {
  unsigned done = 0, slow = 0, rejected = 0, unknown = 0;
  double median = 0, longest = 0;
  std::vector<duration> latencies = {};
};

/// Sorts the requests of `run` into buckets by their start time.
std::vector<time_bucket> bucketize(const run_record& run, duration latency_target) {
  std::vector<time_bucket> buckets(bucket_count);
  for (const auto& each : run.requests) {
    if (each.started_at < duration{0} || each.started_at >= run.length) continue;
    const auto index =
        each.started_at.count() * static_cast<std::int64_t>(bucket_count) / run.length.count();
    auto& bucket = buckets[static_cast<std::size_t>(index)];
    if (each.outcome == request_outcome::rejected) {
      ++bucket.rejected;
    } else if (!each.is_answered()) {
      ++bucket.unknown;
    } else {
      const auto latency = each.completed_at - each.started_at;
      bucket.latencies.push_back(latency);
      if (latency > latency_target)
        ++bucket.slow;
      else
        ++bucket.done;
    }
  }

  for (auto& each : buckets) {
    if (each.latencies.empty()) continue;
    std::ranges::sort(each.latencies);
    each.median = to_ms(each.latencies[each.latencies.size() / 2]);
    each.longest = to_ms(each.latencies.back());
  }
  return buckets;
}

/// Returns one metric of all buckets as a JSON array. Returns an empty array if the metric is 0 in
/// every bucket, because zeros would otherwise make up most of the report.
template <class Metric>
std::string series_of(const std::vector<time_bucket>& buckets, Metric time_bucket::*metric) {
  if (std::ranges::all_of(buckets, [&](const time_bucket& each) { return each.*metric == 0; }))
    return "[]";
  return json_array(
      buckets, [&](const time_bucket& each) { return fmt::format("{:.3g}", 1.0 * each.*metric); });
}

/// Writes a timeline, as one series for each metric of time_bucket.
std::string json_of(const std::vector<time_bucket>& buckets) {
  return fmt::format(
      "[{},{},{},{},{},{}]", series_of(buckets, &time_bucket::done),
      series_of(buckets, &time_bucket::slow), series_of(buckets, &time_bucket::rejected),
      series_of(buckets, &time_bucket::unknown), series_of(buckets, &time_bucket::median),
      series_of(buckets, &time_bucket::longest));
}

/// Writes one run. A lost write is `[start in s, client, key, node, latency in ms, is journaled]`,
/// and a role is `[node, role, from, to]`, in seconds.
std::string json_of(const run_record& run, duration latency_target) {
  // List only the first lost writes, but report how many there are.
  auto lost = lost_writes(run);
  const auto count = lost.size();
  lost.resize(std::min(count, lost_shown_max));
  const auto lost_list = json_array(lost, [&](std::size_t i) {
    const auto& each = run.requests[i];
    return fmt::format(
        "[{:.3f},{},{},{},{:.1f},{}]", to_seconds(each.started_at), each.client,
        json_string(std::string_view{run.keys[each.key]}.substr(0, lost_key_bytes_max)),
        json_string(run.node_names[each.node]), to_ms(each.completed_at - each.started_at),
        run.journaled.contains({each.key, each.write_id}) ? 1 : 0);
  });

  // The timeline shows the role of each node, and the outcomes of the requests.
  const auto nodes = json_array(run.role_spans, [](const node_span& each) {
    return fmt::format("[{},{},{:.2f},{:.2f}]", each.node, json_string(each.role),
                       to_seconds(each.from), to_seconds(each.to));
  });
  return fmt::format("{{names:{},nodes:{},lostCount:{},lost:{},\nsteps:{}}}",
                     json_array(run.node_names, json_string), nodes, count, lost_list,
                     json_of(bucketize(run, latency_target)));
}

/// Writes a fault plan as `run` has played it. A fault is `[description, from, to]`, in seconds.
std::string json_of(const named_plan& plan, const run_record& run) {
  const auto faults = json_array(run.faults, [](const fault_span& each) {
    return fmt::format("[{},{:.3f},{:.3f}]", json_string(each.description), to_seconds(each.from),
                       to_seconds(each.to));
  });
  return fmt::format("{{name:{},description:{},length:{:.3f},faults:{}}}", json_string(plan.name),
                     json_string(plan.description), to_seconds(run.length), faults);
}

std::string json_of(const labeled_choice& value) {
  return "{name:" + json_string(value.name) + ",description:" + json_string(value.description) +
         "}";
}

std::string json_of(const comparison& result, const std::string& setup_text) {
  // The faults of each plan are taken from the runs of the first row.
  std::string plans;
  for (std::size_t i = 0; i < result.fault_plans.size(); ++i)
    plans +=
        (i == 0 ? "" : ",\n") + json_of(result.fault_plans[i], result.rows.front().sample_runs[i]);

  // Each row has its totals, its results for each plan, and one timeline for each plan.
  const auto rows = json_array(result.rows, [&](const comparison_row& each) {
    const auto runs = json_array(each.sample_runs, [&](const run_record& run) {
      return json_of(run, result.latency_target);
    });
    const auto by_plan =
        json_array(each.by_plan, [](const results& value) { return json_of(value); });
    return fmt::format(
        "\n{{name:{},replication:{},failover:{},stateful:{},cost:{},all:{},\nplans:{},\nruns:{}}}",
        json_string(each.name), json_of(each.replication_label), json_of(each.failover_label),
        each.is_stateful, json_of(each.total.usage), json_of(each.total), by_plan, runs);
  });

  // The glossary explains the columns.
  const auto terms = json_array(column_descriptions(), [](const column_info& each) {
    return "[" + json_string(each.name) + "," + json_string(each.description) + "]";
  });
  return fmt::format("{{latencyTarget:{:.0f},setup:{},terms:{},\nplans:[{}],\nrows:{}}}",
                     to_ms(result.latency_target), json_string(setup_text), terms, plans, rows);
}

void replace_placeholder(std::string& page, std::string_view placeholder, std::string_view text) {
  page.replace(page.find(placeholder), placeholder.size(), text);
}

}  // namespace

std::string to_html(const comparison& result, const std::string& setup_text) {
  std::string page{data_file("report/page.html")};

  // Fill the page from its end, so that inserted text is never mistaken for a placeholder.
  replace_placeholder(page, "@script@", data_file("report/page.js"));
  replace_placeholder(page, "@data@", json_of(result, setup_text));
  replace_placeholder(page, "@style@", data_file("report/page.css"));
  return page;
}

}  // namespace understudy::compare
