#include "actors/cluster/backup/hold.hpp"

#include "actors/cluster/backup/acknowledged_writes.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/service/import_records.hpp"

#include <algorithm>

#include "messages/snapshot.capnp.h"

namespace understudy::backup {

namespace {

/// How long a command waits for a singleton, which first drains its requests.
constexpr std::chrono::seconds singleton_wait_max{60};
constexpr std::chrono::milliseconds singleton_poll_interval{50};

/// Names what the nodes' programs must hold. During an upgrade, only some may have such work.
std::string work_of_programs(const agent_client& agents) {
  std::string work;
  for (const auto& [node, hold] : agents.holds())
    if (hold.program_work.size() > work.size()) work = hold.program_work;
  return work;
}

/// Commits a change of the hold through the first node that succeeds, and returns its version.
result<std::uint64_t> change_hold(agent_client& agents, step action, const request_filler& fill) {
  std::uint64_t version = 0;
  const auto changed = agents.retry([&]() -> status {
    failure last_error;
    for (const auto& node : agents.nodes()) {
      const auto reply = agents.call(node, action, fill);
      if (!reply) {
        last_error = reply.error();
        continue;
      }
      version = entities::stored_record<message::BackupReply>(*reply)->getHold().getVersion();
      return done{};
    }
    return last_error;
  });
  if (!changed) return changed.error();
  return version;
}

/// Returns the name of a singleton that runs on `node`, or an empty string. Fails unless the node
/// has the hold `version`.
result<std::string> find_singleton(agent_client& agents, const std::string& node,
                                   std::uint64_t version) {
  const auto bytes = agents.call(node, step::FIND_SINGLETON, [](auto) {});
  if (!bytes) return bytes.error();
  const entities::stored_record<message::BackupReply> reply{*bytes};
  if (reply->getHold().getVersion() < version)
    return failure{errc::unreachable, "node " + node + " has not stored the cluster view"};
  return std::string{reply->getSingleton()};
}

/// Waits until `node` has the hold `version`, and runs no singleton.
status await_hold(agent_client& agents, const std::string& node, std::uint64_t version) {
  std::string running;
  for (auto rounds = singleton_wait_max / singleton_poll_interval; rounds > 0; --rounds) {
    auto asked = agents.retry([&]() -> status {
      const auto found = find_singleton(agents, node, version);
      if (!found) return found.error();
      running = *found;
      return done{};
    });
    if (!asked || running.empty()) return asked;
    agents.wait(singleton_poll_interval);
    agents.keep_alive();
  }
  return failure{errc::unreachable,
                 "the singleton " + running + " on node " + node + " does not stop"};
}

/// Commits a hold, and waits until all nodes obey it.
status enforce_hold(agent_client& agents, step action, const request_filler& fill) {
  const auto version = change_hold(agents, action, fill);
  if (!version) return version.error();
  for (const auto& node : agents.nodes())
    if (auto obeys = await_hold(agents, node, *version); !obeys) return obeys;
  return agents.refresh_placement();  // Also brings the new hold.
}

status require_finished_restore(agent_client& agents) {
  using state = message::ImportRecords::State;
  const auto all = agents.partitions([](auto&, auto&) { return true; });
  for (const auto& [partition, outcome] : agents.run_anywhere(step::INSPECT, all)) {
    if (!outcome) return outcome.error();
    const auto found = entities::stored_record<message::ImportRecords::Reply>(*outcome)->getState();
    if (found == state::LOADING || found == state::LOADED)
      return failure{errc::invalid_input, unfinished_restore_reason};
  }
  return done{};
}

partition_set partitions_with_limits(const agent_client& agents) {
  return agents.partitions([](auto&, auto& layout) { return layout.has_entities; });
}

/// With several writers, the replica that extends a limit must have it, and the one that runs the
/// work must have the extension.
status synchronize_limits(agent_client& agents) {
  return synchronize_replicas(agents, partitions_with_limits(agents));
}

/// Extends the time limits of all partitions, each in as many steps as it needs.
status extend_limits(agent_client& agents, std::int64_t since_ms) {
  auto remaining = partitions_with_limits(agents);
  const auto run_round = [&] {
    const auto results =
        agents.run_anywhere(step::EXTEND_LIMITS, remaining,
                            [since_ms](auto request) { request.setSinceMillis(since_ms); });
    for (const auto& [partition, outcome] : results)
      if (outcome && (*outcome).empty()) remaining.erase(partition);
    agents.keep_alive();
    return first_error(results);
  };
  while (!remaining.empty())
    if (auto extended = agents.retry(run_round); !extended) return extended;
  return done{};
}

}  // namespace

status require_upgraded_nodes(const agent_client& agents) {
  for (const auto& node : agents.nodes())
    if (!agents.holds().contains(node))
      return failure{
          errc::invalid_config,
          "node " + node + " runs an older version than this command; upgrade all nodes first"};
  return done{};
}

node_hold newest_hold(const agent_client& agents) {
  node_hold newest;
  for (const auto& [node, hold] : agents.holds())
    if (std::pair{hold.version, hold.unused_epoch} >=
        std::pair{newest.version, newest.unused_epoch})
      newest = hold;
  return newest;
}

status hold_work(agent_client& agents, const manifest& content, bool has_stored_work) {
  auto work = work_of_programs(agents);
  if (work.empty() && has_stored_work) work = "the timers and effects of the backup";

  // The work of a frozen cluster has been held since the freeze.
  auto since_ms = content.held_since_ms;
  if (since_ms == 0 && content.is_frozen) since_ms = content.created_ms;
  return enforce_hold(agents, step::HOLD, [&](auto request) {
    request.setBytes(data_of(work));
    request.setSinceMillis(since_ms);
    request.setEpochMin(content.epoch_min);
  });
}

result<std::string> resume_work(agent_client& agents) {
  const auto hold = newest_hold(agents);
  if (hold.work.empty()) return hold.work;
  const auto synchronize = [&] { return synchronize_limits(agents); };
  auto extended = agents.retry(synchronize);
  if (extended) extended = extend_limits(agents, hold.since_ms);
  if (extended) extended = agents.retry(synchronize);
  if (!extended) return extended.error();
  if (const auto ended = change_hold(agents, step::RELEASE, [](auto) {}); !ended)
    return ended.error();
  return hold.work;
}

result<std::string> resume_cluster(const transport& nodes, std::uint64_t attempt_id) {
  agent_client agents{nodes, attempt_id};
  if (auto connected = agents.connect(); !connected) return connected.error();
  if (!newest_hold(agents).is_copy)
    return failure{errc::invalid_input,
                   "no backup has been restored into this cluster; name the restored cluster, or "
                   "add --from"};
  if (auto finished = agents.retry([&] { return require_finished_restore(agents); }); !finished)
    return finished.error();
  return resume_work(agents);
}

status freeze_work(agent_client& agents) {
  if (work_of_programs(agents).empty()) return done{};
  return enforce_hold(agents, step::FREEZE_WORK, [](auto) {});
}

status unfreeze_work(agent_client& agents) {
  const auto hold = newest_hold(agents);
  if (hold.since_ms == 0) return done{};
  if (auto extended = extend_limits(agents, hold.since_ms); !extended) return extended;
  // The work must continue even while a node is down, which the caller reports.
  (void)synchronize_limits(agents);
  const auto changed = change_hold(agents, step::UNFREEZE_WORK, [](auto) {});
  return changed ? status{done{}} : changed.error();
}

}  // namespace understudy::backup
