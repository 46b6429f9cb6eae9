#include "actors/replication/multi_writer/crdt/counters/counter_compaction.hpp"

#include <algorithm>
#include <span>
#include <tuple>

namespace understudy::crdt {
namespace {

/// A contribution, with the entry of its latest increment.
struct candidate {
  const contribution* contributed;
  record_store::entry_info writer;

  auto sort_key() const { return std::tie(writer.node, contributed->generation, writer.id.origin); }
};

/// Compacts the contributions of one node, which are sorted oldest first.
///
/// An unstable newest contribution is left out. If an older one is unstable, nothing is compacted.
/// Two replicas may disagree about which contributions are stable, and if they could skip one, they
/// might move the same contribution into two different receivers, where it would count twice.
void compact_node(std::span<const candidate> of_node, cell_change& change) {
  const auto is_stable = [](const candidate& each) { return each.writer.is_stable; };
  if (!is_stable(of_node.back())) of_node = of_node.first(of_node.size() - 1);
  if (of_node.size() < 2 || !std::ranges::all_of(of_node, is_stable)) return;

  // The newest stable contribution receives the values of all older ones.
  const auto& receiver = of_node.back();
  const auto older = of_node.first(of_node.size() - 1);
  auto sum = receiver.contributed->carried;
  sum.number = receiver.writer.id.number;
  auto receiver_value = receiver.contributed->net_value();
  for (const auto& each : older) {
    const auto value = each.contributed->net_value();

    // On overflow, leave the counter as it is. The compaction must not change its value.
    if (__builtin_add_overflow(sum.amount, value, &sum.amount)) return;
    if (__builtin_add_overflow(receiver_value, value, &receiver_value)) return;
    sum.rank += each.contributed->carried.rank + each.writer.id.number;
  }

  // Cancel the older contributions, and carry their sum, in one change.
  for (const auto& each : older)
    change.observed_totals.push_back({each.writer.id.origin, each.contributed->total});
  change.carries.push_back({receiver.writer.id.origin, sum});
}

}  // namespace

void compact_counter(const cell& counter, const record_store& records, cell_change& change) {
  if (counter.contributions.size() < 2) return;

  // Group the contributions by node, oldest first, and compact each group.
  std::vector<candidate> all;
  all.reserve(counter.contributions.size());
  for (const auto& each : counter.contributions) all.push_back({&each, records.info_of(each.tag)});
  std::ranges::sort(all, {}, &candidate::sort_key);
  for (auto begin = all.begin(); begin != all.end();) {
    const auto end = std::find_if(begin, all.end(), [&](const candidate& each) {
      return each.writer.node != begin->writer.node;
    });
    compact_node({begin, end}, change);
    begin = end;
  }
}

}  // namespace understudy::crdt
