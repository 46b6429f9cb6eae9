#include "actors/client/write_quorum.hpp"

#include "actors/replica/replies.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

void write_quorum::set_replicas(const std::vector<node_id>& nodes, time_point now) {
  std::vector<replica> next;
  for (const auto node : nodes) {
    const auto previous = std::ranges::find(replicas_, node, &replica::node);
    next.push_back(previous == replicas_.end() ? replica{node, now} : *previous);
  }
  replicas_ = std::move(next);
  for (auto& [request, progress] : requests_)
    std::erase_if(progress.acks, [&](const ack& each) {
      return std::ranges::find(nodes, each.replica_id) == nodes.end();
    });
}

bool write_quorum::was_serving_at(node_id node, time_point sent_at) const {
  const auto it = std::ranges::find(replicas_, node, &replica::node);
  return it != replicas_.end() && it->serving_since < sent_at;
}

bool write_quorum::record_ack(request_sequence request, std::uint64_t entry, node_id replica_id,
                              std::size_t needed) {
  if (mutant(bug::first_ack_is_enough)) return true;
  if (std::ranges::find(replicas_, replica_id, &replica::node) == replicas_.end()) return false;
  auto& progress = requests_[request];
  progress.needed = needed;
  const ack received{entry, replica_id};
  if (std::ranges::find(progress.acks, received) == progress.acks.end())
    progress.acks.push_back(received);
  return progress.count_for_entry(entry) >= needed;
}

std::size_t write_quorum::request_acks::count_for_entry(std::uint64_t entry) const {
  if (mutant(bug::acks_of_two_entries_added)) return acks.size();
  return static_cast<std::size_t>(std::ranges::count(acks, entry, &ack::entry));
}

std::string write_quorum::describe_progress(request_sequence request) const {
  const auto it = requests_.find(request);
  std::size_t best_count = 0;
  if (it != requests_.end())
    for (const auto& each : it->second.acks)
      best_count = std::max(best_count, it->second.count_for_entry(each.entry));
  if (best_count == 0) return {};
  return replica_acks_text(best_count, it->second.needed);
}

}  // namespace understudy
