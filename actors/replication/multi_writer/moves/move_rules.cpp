#include "actors/replication/multi_writer/moves/move_rules.hpp"

#include <algorithm>

namespace understudy::multi_writer {

namespace {

/// Counts the members of `nodes` that are `known`, and for which `holds` returns true.
template <class Predicate>
std::size_t count_among(const std::vector<node_id>& nodes, std::span<const replica_entries> known,
                        Predicate holds) {
  return static_cast<std::size_t>(std::ranges::count_if(known, [&](const replica_entries& each) {
    return std::ranges::count(nodes, each.node) > 0 && holds(each);
  }));
}

}  // namespace

replica_role role_in(const assignment& nodes, node_id node) {
  // After the switch, the new node is still listed as joining, but is already a replica.
  if (nodes.has_replica(node)) return replica_role::replica;
  if (std::ranges::count(nodes.joining, node) > 0) return replica_role::joining;
  return nodes.involves(node) ? replica_role::retiring : replica_role::none;
}

bool is_source(const assignment& nodes, node_id node) {
  return nodes.has_replica(node) || std::ranges::count(nodes.previous, node) > 0;
}

bool has_merged_with_previous(const assignment& nodes, const crdt::version_vector& durable,
                              std::span<const replica_entries> known) {
  // A previous replica counts once everything that it had at the adoption is durable here.
  const auto merged = count_among(nodes.previous, known, [&](const replica_entries& each) {
    return durable.covers(each.at_adoption);
  });
  return merged >= intersecting_count(nodes.previous.size());
}

bool is_on_majority(const assignment& nodes, const crdt::version_vector& entries,
                    std::span<const replica_entries> known) {
  // Joining and retiring nodes may have the entries too, but are part of no quorum.
  const auto copies = count_among(nodes.replicas, known, [&](const replica_entries& each) {
    return each.durable.covers(entries);
  });
  return 2 * copies > nodes.replicas.size();
}

bool are_earlier_writes_on_majority(const assignment& nodes,
                                    std::span<const replica_entries> known) {
  // Count the replicas whose entries at the adoption have reached a majority.
  const auto spread = count_among(nodes.replicas, known, [&](const replica_entries& each) {
    return is_on_majority(nodes, each.at_adoption, known);
  });
  return 2 * spread > nodes.replicas.size();
}

}  // namespace understudy::multi_writer
