#include "actors/testkit/lab/results.hpp"

#include <algorithm>
#include <cmath>

namespace understudy::compare {

namespace {

using kind = request_record::kind;

/// Returns the longest gap between two consecutive replies to the same client. The gaps from a
/// client's first request to the first reply, and from the last reply to the last request, also
/// count.
duration find_longest_outage(const std::vector<request_record>& requests) {
  struct client_activity {
    std::vector<duration> reply_times;
    duration first = duration::max();
    duration last{0};
  };
  std::map<std::uint32_t, client_activity> clients;
  for (const auto& each : requests) {
    // Collect the period in which each client was sending, and the times of its replies.
    auto& activity = clients[each.client];
    activity.first = std::min(activity.first, each.started_at);
    activity.last = std::max(activity.last, each.started_at);
    if (each.is_answered()) activity.reply_times.push_back(each.completed_at);
  }

  // Find the longest gap. The client's last request ends the last gap.
  duration longest{0};
  for (auto& [name, activity] : clients) {
    std::ranges::sort(activity.reply_times);
    auto previous = activity.first;
    activity.reply_times.push_back(std::max(activity.last, previous));
    for (const auto time : activity.reply_times) {
      longest = std::max(longest, time - previous);
      previous = std::max(previous, time);
    }
  }
  return longest;
}

/// Returns the start of the first fault and the end of the last fault.
std::pair<duration, duration> fault_window(const std::vector<fault_span>& faults) {
  auto from = duration::max();
  duration to{0};
  for (const auto& each : faults) {
    from = std::min(from, each.from);
    to = std::max(to, each.to);
  }
  return {from, to};
}

/// Returns true if the final state of the records contains `write`.
bool survived(const std::map<std::uint32_t, write_id_set>& final_writes,
              const request_record& write) {
  const auto it = final_writes.find(write.key);
  return it != final_writes.end() && it->second.contains(write.write_id);
}

/// Returns the value at `quantile` by the nearest-rank method, or 0 if `sorted` is empty.
duration quantile_of(const std::vector<duration>& sorted, double quantile) {
  if (sorted.empty()) return duration{0};
  const auto rank = std::ceil(quantile * static_cast<double>(sorted.size()));
  return sorted[static_cast<std::size_t>(std::max(rank, 1.0)) - 1];
}

void merge_sorted(std::vector<duration>& into, const std::vector<duration>& sorted) {
  const auto middle = static_cast<std::ptrdiff_t>(into.size());
  into.insert(into.end(), sorted.begin(), sorted.end());
  std::inplace_merge(into.begin(), into.begin() + middle, into.end());
}

/// Counts the answered reads and the stale reads. Only writes that survived to the end can make a
/// read stale, so that a lost write is not counted again for every later read.
void count_reads(const run_record& run, results& summary) {
  std::map<std::uint32_t, std::vector<const request_record*>> surviving;
  for (const auto& each : run.requests)
    if (each.operation == kind::write && each.is_answered() && survived(run.final_writes, each))
      surviving[each.key].push_back(&each);

  // A read is as stale as the oldest write that it missed.
  for (const auto& each : run.requests) {
    if (each.operation != kind::read || !each.is_answered()) continue;
    ++summary.reads;
    duration staleness{0};
    for (const auto* write : surviving[each.key])
      if (write->completed_at < each.started_at && !each.observed_writes.contains(write->write_id))
        staleness = std::max(staleness, each.started_at - write->completed_at);
    if (staleness > duration{0}) ++summary.stale_reads;
    summary.staleness_max = std::max(summary.staleness_max, staleness);
  }
}

/// Returns true if `later` completed after `earlier`, and neither write has observed the other.
bool is_later_conflicting_write(const request_record& earlier, const request_record& later) {
  return earlier.completed_at < later.completed_at &&
         !earlier.observed_writes.contains(later.write_id) &&
         !later.observed_writes.contains(earlier.write_id);
}

/// Counts the acknowledged writes that conflict with a later write to the same record.
std::uint64_t count_conflicts(const std::vector<request_record>& requests) {
  std::map<std::uint32_t, std::vector<const request_record*>> writes;
  for (const auto& each : requests)
    if (each.operation == kind::write && each.is_answered()) writes[each.key].push_back(&each);
  std::uint64_t count = 0;
  for (const auto& [key, key_writes] : writes) {
    for (const auto* write : key_writes) {
      const auto conflicts = [write](const request_record* other) {
        return is_later_conflicting_write(*write, *other);
      };
      if (std::ranges::any_of(key_writes, conflicts)) ++count;
    }
  }
  return count;
}

/// Returns when `request` ran, relative to the faults that lasted from `from` to `to`.
phase fault_phase_of(const request_record& request, duration from, duration to) {
  if (request.completed_at < from) return phase::before;
  if (request.started_at > to) return phase::after;
  return phase::during;
}

}  // namespace

void write_id_set::add(std::uint64_t id) {
  // Extend the range that ends just before `id`. A duplicate gets a range of its own, so that
  // duplicate_count() finds it as an overlap.
  const auto preceding = std::ranges::find(id_ranges, id - 1, &id_range::last);
  if (preceding != id_ranges.end() && !contains(id))
    preceding->last = id;
  else
    id_ranges.push_back({id, id});
}

bool write_id_set::contains(std::uint64_t id) const {
  return std::ranges::any_of(
      id_ranges, [&](const id_range& each) { return each.first <= id && id <= each.last; });
}

std::uint64_t write_id_set::duplicate_count() const {
  auto sorted = id_ranges;
  std::ranges::sort(sorted, {}, &id_range::first);
  std::uint64_t count = 0;
  std::uint64_t next = 0;  // One past the highest ID in the ranges visited so far.
  for (const auto& each : sorted) {
    if (each.first < next) count += std::min(each.last + 1, next) - each.first;
    next = std::max(next, each.last + 1);
  }
  return count;
}

std::vector<std::size_t> lost_writes(const run_record& run) {
  std::vector<std::size_t> lost;
  for (std::size_t i = 0; i < run.requests.size(); ++i) {
    const auto& each = run.requests[i];
    if (each.operation == kind::write && each.is_answered() && !survived(run.final_writes, each))
      lost.push_back(i);
  }
  return lost;
}

results summarize(const run_record& run, duration latency_target) {
  results summary;
  summary.usage = run.usage;
  summary.requests = run.requests.size();
  summary.longest_outage = find_longest_outage(run.requests);

  // Availability and latency count only the answered requests.
  const auto [from, to] = fault_window(run.faults);
  for (const auto& each : run.requests) {
    if (!each.is_answered()) continue;
    ++summary.answered;
    const auto latency = each.completed_at - each.started_at;
    if (latency <= latency_target) ++summary.within_target;
    if (each.operation == kind::write) ++summary.writes;
    summary.latencies[static_cast<std::size_t>(fault_phase_of(each, from, to))].push_back(latency);
  }
  for (auto& each : summary.latencies) std::ranges::sort(each);

  // Consistency: stale reads, and lost, duplicated and conflicting writes.
  count_reads(run, summary);
  for (const auto i : lost_writes(run)) {
    ++summary.lost;
    summary.journaled += run.journaled.count({run.requests[i].key, run.requests[i].write_id});
  }
  for (const auto& [key, ids] : run.final_writes) summary.duplicated += ids.duplicate_count();
  summary.conflicts = count_conflicts(run.requests);
  return summary;
}

void resource_usage::merge_max(const resource_usage& other) {
  nodes = std::max(nodes, other.nodes);
  disk_bytes = std::max(disk_bytes, other.disk_bytes);
  memory_bytes = std::max(memory_bytes, other.memory_bytes);
  bytes_sent_per_write = std::max(bytes_sent_per_write, other.bytes_sent_per_write);
  syncs_per_write = std::max(syncs_per_write, other.syncs_per_write);
}

results& results::operator+=(const results& other) {
  requests += other.requests;
  answered += other.answered;
  within_target += other.within_target;
  longest_outage = std::max(longest_outage, other.longest_outage);
  for (std::size_t i = 0; i < phase_count; ++i) merge_sorted(latencies[i], other.latencies[i]);
  reads += other.reads;
  stale_reads += other.stale_reads;
  staleness_max = std::max(staleness_max, other.staleness_max);
  writes += other.writes;
  lost += other.lost;
  journaled += other.journaled;
  duplicated += other.duplicated;
  conflicts += other.conflicts;
  usage.merge_max(other.usage);
  return *this;
}

duration results::percentile(double quantile) const {
  std::vector<duration> merged;
  for (const auto& each : latencies) merge_sorted(merged, each);
  return quantile_of(merged, quantile);
}

duration results::percentile(double quantile, phase fault_phase) const {
  return quantile_of(latencies[static_cast<std::size_t>(fault_phase)], quantile);
}

}  // namespace understudy::compare
