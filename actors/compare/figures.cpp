#include "actors/compare/figures.hpp"

#include <algorithm>
#include <cmath>

namespace us::compare {

namespace {

using kind = seen_request::kind;

/// Between two answers, and from the first request to the first answer; until the last request at
/// the end.
duration longest_outage(const std::vector<seen_request>& requests) {
  struct client {
    std::vector<duration> reply_times;
    duration first = duration::max();
    duration last{0};
  };
  std::map<std::uint32_t, client> clients;
  for (const auto& each : requests) {
    auto& of = clients[each.client];
    of.first = std::min(of.first, each.asked);
    of.last = std::max(of.last, each.asked);
    if (each.is_answered()) of.reply_times.push_back(each.ended);
  }
  duration longest{0};
  for (auto& [name, of] : clients) {
    std::ranges::sort(of.reply_times);
    auto before = of.first;
    of.reply_times.push_back(std::max(of.last, before));
    for (const auto at : of.reply_times) {
      longest = std::max(longest, at - before);
      before = std::max(before, at);
    }
  }
  return longest;
}

/// The time in which there were faults.
std::pair<duration, duration> faulty_time(const std::vector<fault_span>& faults) {
  auto from = duration::max();
  duration to{0};
  for (const auto& each : faults) {
    from = std::min(from, each.from);
    to = std::max(to, each.to);
  }
  return {from, to};
}

bool has(const std::map<std::uint32_t, mark_set>& at_end, const seen_request& write) {
  const auto at = at_end.find(write.key);
  return at != at_end.end() && at->second.has(write.mark);
}

duration at_share(const std::vector<duration>& sorted, double share) {
  if (sorted.empty()) return duration{0};
  const auto rank = std::ceil(share * static_cast<double>(sorted.size()));
  return sorted[static_cast<std::size_t>(std::max(rank, 1.0)) - 1];
}

void merge(std::vector<duration>& into, const std::vector<duration>& sorted) {
  const auto middle = static_cast<std::ptrdiff_t>(into.size());
  into.insert(into.end(), sorted.begin(), sorted.end());
  std::inplace_merge(into.begin(), into.begin() + middle, into.end());
}

/// A write that is lost counts there, not against every read after it.
void count_reads(const run_record& run, figures& into) {
  std::map<std::uint32_t, std::vector<const seen_request*>> kept;
  for (const auto& each : run.requests)
    if (each.what == kind::write && each.is_answered() && has(run.at_end, each))
      kept[each.key].push_back(&each);
  for (const auto& each : run.requests) {
    if (each.what != kind::read || !each.is_answered()) continue;
    ++into.reads;
    duration missed{0};
    for (const auto* write : kept[each.key])
      if (write->ended < each.asked && !each.seen.has(write->mark))
        missed = std::max(missed, each.asked - write->ended);
    if (missed > duration{0}) ++into.stale;
    into.stalest = std::max(into.stalest, missed);
  }
}

std::uint64_t count_conflicts(const std::vector<seen_request>& requests) {
  std::map<std::uint32_t, std::vector<const seen_request*>> writes;
  for (const auto& each : requests)
    if (each.what == kind::write && each.is_answered()) writes[each.key].push_back(&each);
  std::uint64_t count = 0;
  for (const auto& [key, all] : writes)
    count += static_cast<std::uint64_t>(std::ranges::count_if(all, [&all = all](const auto* one) {
      return std::ranges::any_of(all, [one](const auto* other) {
        return one->ended < other->ended && !one->seen.has(other->mark) &&
               !other->seen.has(one->mark);
      });
    }));
  return count;
}

}  // namespace

std::vector<std::size_t> lost_writes(const run_record& run) {
  std::vector<std::size_t> lost;
  for (std::size_t i = 0; i < run.requests.size(); ++i) {
    const auto& each = run.requests[i];
    if (each.what == kind::write && each.is_answered() && !has(run.at_end, each)) lost.push_back(i);
  }
  return lost;
}

figures count(const run_record& run, duration bound) {
  figures all;
  all.cost = run.cost;
  all.requests = run.requests.size();
  all.outage = longest_outage(run.requests);
  const auto [from, to] = faulty_time(run.faults);
  for (const auto& each : run.requests) {
    if (!each.is_answered()) continue;
    ++all.answered;
    all.in_time += each.ended - each.asked <= bound ? 1 : 0;
    all.writes += each.what == kind::write ? 1 : 0;
    const auto when = each.ended < from ? phase::before
                      : each.asked > to ? phase::after
                                        : phase::during;
    all.latencies[static_cast<std::size_t>(when)].push_back(each.ended - each.asked);
  }
  for (auto& each : all.latencies) std::ranges::sort(each);
  count_reads(run, all);
  for (const auto i : lost_writes(run)) {
    ++all.lost;
    all.told += run.told.count({run.requests[i].key, run.requests[i].mark});
  }
  for (const auto& [key, marks] : run.at_end) all.twice += marks.repeated();
  all.conflicts = count_conflicts(run.requests);
  return all;
}

void costs::widen(const costs& other) {
  nodes = std::max(nodes, other.nodes);
  disk_bytes = std::max(disk_bytes, other.disk_bytes);
  memory_bytes = std::max(memory_bytes, other.memory_bytes);
  sent_per_write = std::max(sent_per_write, other.sent_per_write);
  syncs_per_write = std::max(syncs_per_write, other.syncs_per_write);
  cpu_us_per_write = std::max(cpu_us_per_write, other.cpu_us_per_write);
}

figures& figures::operator+=(const figures& other) {
  requests += other.requests;
  answered += other.answered;
  in_time += other.in_time;
  outage = std::max(outage, other.outage);
  for (std::size_t i = 0; i < phases; ++i) merge(latencies[i], other.latencies[i]);
  reads += other.reads;
  stale += other.stale;
  stalest = std::max(stalest, other.stalest);
  writes += other.writes;
  lost += other.lost;
  told += other.told;
  twice += other.twice;
  conflicts += other.conflicts;
  cost.widen(other.cost);
  return *this;
}

duration figures::percentile(double share) const {
  std::vector<duration> all;
  for (const auto& each : latencies) merge(all, each);
  return at_share(all, share);
}

duration figures::percentile(double share, phase when) const {
  return at_share(latencies[static_cast<std::size_t>(when)], share);
}

}  // namespace us::compare
