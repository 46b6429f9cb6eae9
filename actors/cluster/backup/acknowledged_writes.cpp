#include "actors/cluster/backup/acknowledged_writes.hpp"

#include <fmt/format.h>

namespace understudy::backup {

acknowledged_writes locate_acknowledged_writes(agent_client& agents,
                                               const partition_set& partitions,
                                               bool needs_all_replicas) {
  acknowledged_writes found;
  std::map<partition_name, std::uint32_t> answers;
  std::map<partition_name, std::string> errors;

  // Merges the positions that `replica` has reported. An empty name stands for the leaders.
  const auto add = [&](const step_results& results, const std::string& replica) {
    for (const auto& [partition, outcome] : results) {
      if (!outcome) {
        errors[partition] = outcome.error().text;
      } else if (const auto position = replica_position::decode(*outcome)) {
        found.positions[partition].merge(*position);
        if (replica.empty() || agents.is_current_replica(replica, partition)) ++answers[partition];
      }
    }
  };

  // Any node can reach a leader. With several writers, each replica is asked itself.
  const auto multi_writer = agents.with_several_writers(partitions);
  auto with_leader = partitions;
  std::erase_if(with_leader, [&](const auto& each) { return multi_writer.contains(each); });
  add(agents.run_anywhere(step::LOCATE, with_leader), {});
  for (const auto& node : agents.nodes())
    add(agents.run(node, step::LOCATE, agents.stored_on(node, multi_writer)), node);

  // Check that enough replicas have answered. A write is on W of the N replicas, so any N - W + 1
  // of them include one that has it. `needs_all_replicas` also demands the writes that are not
  // acknowledged yet, which may have only one copy. With a leader, one answer is enough.
  for (const auto& each : partitions) {
    const auto& layout = agents.services().at(each.service);
    const auto copies = needs_all_replicas ? 1 : layout.write_quorum;
    const auto needed = layout.is_multi_writer ? layout.replicas - copies + 1 : 1;
    if (answers[each] >= needed) continue;

    auto cause = errors[each];
    if (cause.empty() && !agents.unreachable().empty()) cause = agents.unreachable().front();
    if (layout.is_multi_writer)
      found.gap = fmt::format(
          "only {} of the {} replicas of {} have answered, and the others "
          "may have acknowledged writes ({})",
          answers[each], layout.replicas, each.text(), cause);
    else
      found.gap = cause;
    break;
  }
  return found;
}

status synchronize_replicas(agent_client& agents, const partition_set& partitions,
                            bool needs_all_replicas) {
  const auto multi_writer = agents.with_several_writers(partitions);
  const auto writes = locate_acknowledged_writes(agents, multi_writer, needs_all_replicas);
  if (!writes.gap.empty()) return failure{errc::unreachable, writes.gap};

  // Each node answers once its replicas have reached these positions.
  for (const auto& node : agents.nodes()) {
    const auto stored = agents.stored_on(node, multi_writer);
    if (auto reached = first_error(agents.run(node, step::CATCH_UP, stored, writes.positions));
        !reached)
      return reached;
  }
  return done{};
}

}  // namespace understudy::backup
