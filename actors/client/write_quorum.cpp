#include "actors/client/write_quorum.hpp"

#include "actors/replica/replies.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace us {

void write_quorum::become(const std::vector<node_id>& nodes, time_point now) {
  std::vector<replica> next;
  for (const auto node : nodes) {
    const auto before = std::ranges::find(replicas_, node, &replica::node);
    next.push_back(before == replicas_.end() ? replica{node, now} : *before);
  }
  replicas_ = std::move(next);
  for (auto& [request, of] : told_)
    std::erase_if(of.acks, [&](const ack& each) {
      return std::ranges::find(nodes, each.by) == nodes.end();
    });
}

bool write_quorum::had(node_id node, time_point sent) const {
  const auto at = std::ranges::find(replicas_, node, &replica::node);
  return at != replicas_.end() && at->since < sent;
}

bool write_quorum::enough(request_sequence request, std::uint64_t entry, node_id by,
                         std::size_t needed) {
  if (mutant(bug::first_disk_is_enough)) return true;
  if (std::ranges::find(replicas_, by, &replica::node) == replicas_.end()) return false;
  auto& of = told_[request];
  of.needed = needed;
  const ack now{entry, by};
  if (std::ranges::find(of.acks, now) == of.acks.end()) of.acks.push_back(now);
  return of.same(entry) >= needed;
}

std::size_t write_quorum::counted::same(std::uint64_t entry) const {
  if (mutant(bug::disks_of_two_entries_added)) return acks.size();
  return static_cast<std::size_t>(std::ranges::count(acks, entry, &ack::entry));
}

std::string write_quorum::told_of(request_sequence request) const {
  const auto at = told_.find(request);
  std::size_t most = 0;
  if (at != told_.end())
    for (const auto& each : at->second.acks) most = std::max(most, at->second.same(each.entry));
  if (most == 0) return {};
  return replica_acks_text(most, at->second.needed);
}

}  // namespace us
