#include "tests/swarm/probes.hpp"

#include "actors/entity/dispatcher.hpp"
#include "actors/entity/entity_host.hpp"
#include "messages/text.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "tests/swarm/workload.hpp"

#include "tests/support/record_counter.capnp.h"

namespace understudy::swarm {
namespace {

struct probe_result {
  std::string node;
  std::string group;
  std::string error;  ///< Empty if the request is done.
  message::Reason reason = message::Reason::NONE;
  bool was_served = false;  ///< True if the same probe was served in the round before.

  /// A rejection for lack of room is a response: reads and deletes still work.
  bool is_served() const {
    return was_served || error.empty() || reason == message::Reason::DISK_FULL ||
           reason == message::Reason::OUT_OF_MEMORY || reason == message::Reason::OVERLOADED;
  }
  std::string describe() const { return fmt::format("{} through {}: {}", group, node, error); }
};

std::string key_in_partition(std::uint32_t index, std::uint32_t count) {
  for (int i = 0;; ++i)
    if (auto key = "probe" + std::to_string(i); partition_of(key, count) == index) return key;
}

/// Sends a request with `wanted` through each of `nodes` to each group for which `is_wanted`
/// holds. Leader-leader replication has no read quorum, and keeps its default reads.
std::deque<probe_result> probe_groups(deployment& cluster, const names& nodes,
                                      const std::function<bool(const std::string&)>& is_wanted,
                                      const submit_options& wanted) {
  const auto results = std::make_shared<std::deque<probe_result>>();
  const auto pending = std::make_shared<int>(0);
  for (const auto& node : nodes) {
    auto& client = cluster.client(node);
    const auto add = [&](const std::string& group, const auto& call) {
      ++*pending;
      call.then([results, pending,
                 &result = results->emplace_back(probe_result{node, group, "no outcome"})](
                    const auto& ended) {
        --*pending;
        result.error = ended.done() ? "" : ended.error_message() + ".";
        result.reason = ended.state()->result().reason;
      });
    };
    for (const auto& service : cluster.config().services)
      for (std::uint32_t i = 0; i < service.partitions; ++i) {
        const auto key = key_in_partition(i, service.partitions);
        const auto group = group_name(service.name, {i, service.partitions});
        if (!is_wanted(group)) continue;
        auto options = wanted;
        if (service.replication == replication_pattern::leader_leader) options.reads = {};
        if (service.name == "kv") add(group, call_kv(client, {"INCR", key}, options));
        if (service.name == "shop")
          add(group, client.call<Add>(
                         ref<tally>{key}, [](auto out) { out.setAmount(1); }, options));
        if (service.name == "depot")
          add(group, client.call<Deliver>(
                         ref<inbox>{key},
                         [&](auto out) { out.setMark(cluster.world().random().next()); }, options));
      }
    if (cluster.outside.has_echo && is_wanted("echo"))
      add("echo", client.call<Repeatable>(ref<echo>{}));
    if (cluster.config().find_singleton("desk") && is_wanted("desk"))
      add("desk", client.call<Once>(ref<desk>{}));
    if (cluster.config().find_singleton("chief") && is_wanted("chief"))
      add("chief", client.call<Chore>(ref<chief>{}, [](auto out) { out.setId(UINT64_MAX); }));
  }
  (void)cluster.world().run_until([&] { return *pending == 0; },
                                  5 * cluster.config().timing.request_timeout);
  return *results;
}

std::deque<probe_result> probe_all(deployment& cluster) {
  return probe_groups(cluster, cluster.reachable(), [](const auto&) { return true; }, {});
}

/// Probes a second time if a request fails. One failure on a lossy link rules out the verdict
/// healthy, but only a repeated failure shows that a node does not serve.
std::deque<probe_result> probe_and_confirm(deployment& cluster) {
  const auto first = probe_all(cluster);
  if (std::ranges::all_of(first, &probe_result::is_served)) return first;
  cluster.world().run_for(cluster.config().timing.request_timeout);
  auto second = probe_all(cluster);
  for (auto& probe : second)
    probe.was_served = std::ranges::any_of(first, [&](const auto& each) {
      return each.node == probe.node && each.group == probe.group && each.is_served();
    });
  return second;
}

/// Returns true if the service that the second version adds answers through every node.
bool serves_counter(deployment& cluster) {
  return std::ranges::all_of(cluster.reachable(), [&](const std::string& node) {
    if (!cluster.machines.at(node).file.shared.contains("service.counter") ||
        std::ranges::count(cluster.reachable(), node) == 0)
      return false;
    const auto call = cluster.client(node).call<::counter::Add, ::counter::Total>(
        service_ref{"counter"}, [](auto out) { out.setAmount(1); });
    const auto is_done = std::make_shared<bool>();
    call.then([is_done](const auto& ended) { *is_done = ended.done(); });
    return cluster.world().run_until([&] { return *is_done; },
                                     cluster.config().timing.request_timeout);
  });
}

const inspectable* replica_on(sim::node& node, const std::string& group) {
  if (!node.running()) return nullptr;
  for (const auto* each : node.context()->ports.inspector->replicas())
    if (each->view().service == group) return each;
  return nullptr;
}

std::string find_broken_replica_of(deployment& cluster, const std::string& group,
                                   const assignment& row, bool compares_records) {
  std::set<std::uint64_t> digests;
  for (const auto id : row.replicas) {
    // After `recover`, a group that has kept its majority lists the lost nodes until they are
    // replaced.
    if (!is_settled_replica(row, id) || !cluster.view()->find(id)) continue;
    const auto name = cluster.view()->find(id)->name;
    const auto* replica = replica_on(cluster.world().node(name), group);
    if (replica == nullptr) return name + " runs no replica of " + group;
    const auto state = replica->view();
    // If the recovery has interrupted a move, such a node may have stopped voting already.
    const auto voters = state.members.first(state.voters);
    auto assigned = row.replicas;
    std::erase_if(assigned, [&](node_id each) {
      return !cluster.view()->find(each) && std::ranges::count(voters, each) == 0;
    });
    if (!row.is_moving() && state.entries_digest == 0 &&
        !std::ranges::is_permutation(voters, assigned)) {
      cluster.damage.has_other_metadata_voters = group == metadata_group_name;
      return fmt::format("the voters of {} on {} differ from the assignment", group, name);
    }
    if (compares_records && state.role == "catching up")
      return name + " counts for no quorum of " + group;
    if (compares_records && !state.witness) digests.insert(replica->state_digest());
  }
  return digests.size() > 1 ? "the replicas of " + group + " hold different records" : "";
}

std::string find_broken_replica(deployment& cluster, bool compares_records) {
  cluster.damage.has_other_metadata_voters = false;
  const auto view = cluster.view();
  for (const auto& [name, placement] : view->placements) {
    const bool is_upgrading = std::ranges::any_of(view->nodes, [&, &name = name](const peer& each) {
      return each.membership == node_membership::draining &&
             std::ranges::count(each.missing_groups, name) > 0;
    });
    if (placement.is_lease() || view->is_missing_somewhere(name) || is_upgrading) continue;
    const auto count = static_cast<std::uint32_t>(placement.partitions.size());
    for (std::uint32_t i = 0; i < count; ++i)
      if (auto problem = find_broken_replica_of(cluster, group_name(name, {i, count}),
                                                placement.partitions[i], compares_records);
          !problem.empty())
        return problem;
  }
  return {};
}

/// Returns true if the cluster has a virtual address that no node holds.
bool lacks_address(deployment& cluster) {
  return std::ranges::any_of(cluster.config().services,
                             [](const auto& each) { return each.addresses.has_value(); }) &&
         cluster.addresses.holders().empty();
}

/// The verdict describes one moment, but a request retries until its timeout. Both are right if a
/// replica on a failing disk has come and gone in that time, or if the leaders or the holder of
/// `service` keep changing.
bool is_flapping(deployment& cluster, const std::string& service, finding_code outage) {
  const auto since = cluster.world().now() - cluster.config().timing.request_timeout;
  return std::ranges::any_of(cluster.world().timeline().entries(), [&](const auto& each) {
    const auto group = each.field("service");
    const bool is_new_leader =
        each.field("role") == "leader" && group.substr(0, group.find('/')) == service;
    const bool is_new_holder = each.name == "singleton" && each.message.starts_with(service + ": ");
    return each.time > since &&
           (is_framework_restart(each) || (outage == finding_code::no_holder && is_new_holder) ||
            (outage == finding_code::no_leader && is_new_leader));
  });
}

/// Returns true if `health` has outages, and is_flapping() explains each of them.
bool are_outages_flapping(deployment& cluster, const cluster_health& health) {
  bool has_outage = false;
  for (const auto& [service, partitions] : health.services)
    for (const auto& each : partitions) {
      if (each.outage && !is_flapping(cluster, service->name, each.outage->code)) return false;
      has_outage |= each.outage.has_value();
    }
  return has_outage;
}

/// Returns true if a slow handler has just occupied a node, as when the delivery of its message
/// keeps failing. A node then takes a timeout for overload (docs/reference/upgrades.md).
bool is_explained_by_slow_handler(deployment& cluster, const probe_result& probe) {
  const auto since = cluster.world().now() - cluster.config().timing.request_timeout;
  return probe.reason == message::Reason::TIMED_OUT &&
         std::ranges::any_of(cluster.world().timeline().entries(), [&](const auto& each) {
           return each.time > since && each.name == "heartbeat_late";
         });
}

/// Returns true if `probe` was forwarded to a partition that a backup has frozen. The freeze is a
/// record, so only the nodes with records know of it (docs/reference/upgrades.md).
bool is_frozen_elsewhere(deployment& cluster, const probe_result& probe) {
  const auto* replica = replica_on(cluster.world().node(probe.node), probe.group);
  return probe.reason == message::Reason::FROZEN && (replica == nullptr || replica->view().witness);
}

std::string find_false_verdict(deployment& cluster, const std::deque<probe_result>& probes) {
  auto health = cluster.console().health();
  auto verdict = verdict_of(findings_of(health));
  const auto counter = std::ranges::find_if(health.services, [](const service_health& each) {
    return each.layout->name == "counter" &&
           std::ranges::count(each.partitions, health_level::unavailable,
                              &partition_health::level) > 0;
  });
  // The probes cover only the services of the first version, so check the verdict about those.
  if (counter != health.services.end() && !serves_counter(cluster)) {
    health.services.erase(counter);
    verdict = verdict_of(findings_of(health));
    verdict.level = std::max(verdict.level, health_level::degraded);
  }
  const auto failed = std::ranges::find_if(probes, [&](const auto& each) {
    const auto* node = cluster.view()->find(node_id_of(each.node));
    // A healthy cluster does not depend on a drained node.
    return !each.error.empty() && (verdict.level != health_level::healthy ||
                                   (node && node->membership == node_membership::active));
  });
  if (verdict.level == health_level::unavailable)
    return failed == probes.end() && !lacks_address(cluster) &&
                   !are_outages_flapping(cluster, health)
               ? "the verdict is unavailable, but all requests succeed: " + verdict.reason
               : "";
  for (const auto& probe : probes)
    if (std::ranges::none_of(probes, [&](const auto& each) {
          return each.group == probe.group && each.is_served();
        }))
      return fmt::format("the verdict is {}, but no node serves {}", name_of(verdict.level),
                         probe.describe());
  if (verdict.level != health_level::healthy) return {};
  auto problem = failed != probes.end() ? failed->describe() : find_broken_replica(cluster, false);
  if (problem.empty()) problem = cluster.console().command([](auto out) { out.setDescribe(); });
  return problem.empty() ? "" : "the verdict is healthy, but " + problem;
}

/// Returns true if `found` is right although the node `name` serves, and its records equal those of
/// the other replicas.
bool is_rightly_unready(deployment& cluster, const std::string& name, const unreadiness& found) {
  // The probes cover only the services of the first version.
  if (found.service == "counter" && !serves_counter(cluster)) return true;
  auto& node = cluster.world().node(name);
  // A node with `--apply-settings` waits until the cluster has accepted its file, and one that has
  // fallen back to other settings stops the rollout.
  if (const auto context = node.context()) {
    const auto& settings = *context->access.settings;
    if (settings.step != file_action::none || settings.is_recording_start)
      return found.rule == readiness_rule::node_works;
  }
  // Such a node could not replace another voter, and cannot store the end of a move either.
  if (node.disk().hanging())
    return found.rule == readiness_rule::node_works || found.rule == readiness_rule::votes_current;
  if (found.rule != readiness_rule::votes_current) return false;
  if (found.condition.cause == condition_cause::DISK_FULL) return node.disk().capacity() != 0;
  // A node that has restarted during its move may be a voter, and so waits for the leader's word.
  const auto view = cluster.view();
  const auto* row = view->find_assignment(found.service, found.partition);
  return found.condition.vote == vote_state::UNKNOWN && row != nullptr && node.running() &&
         std::ranges::count(row->joining, node_id_of(name)) > 0 &&
         row->since(node_id_of(name)) <= node.context()->views->first_version();
}

/// Counts the jobs that must end by themselves, such as fan-outs. The status does not count jobs.
/// The other jobs only remember an operator's command for a day.
std::size_t count_jobs(const entities::hosted_service& service) {
  std::size_t count = 0;
  for (std::uint32_t i = 0; i < service.partitions; ++i)
    for (const auto& name : service.index.with(
             i, [](const auto& work) { return work.timers.due(INT64_MAX, SIZE_MAX); }))
      for (const auto* kind : {"table/", "cancel/", "close/", "resume/"})
        count += name.starts_with(entities::scheduled_name(entities::section::procedure, kind));
  return count;
}

}  // namespace

std::string find_failing_request(deployment& cluster) {
  for (const auto& name : cluster.members())
    if (std::ranges::count(cluster.reachable(), name) == 0)
      return name + " does not run: " + cluster.world().node(name).exit_message();
  for (const auto& each : probe_all(cluster))
    if (!each.error.empty()) return each.describe();
  if (cluster.addresses.holders().size() > 1) return "several nodes hold the virtual address";
  return lacks_address(cluster) ? "no node holds the virtual address" : "";
}

std::string find_unserved_group(deployment& cluster, names nodes,
                                const std::set<std::string>& groups) {
  std::erase_if(nodes, [&, reachable = cluster.reachable()](const auto& each) {
    return std::ranges::count(reachable, each) == 0 || cluster.damage.recovering.contains(each);
  });
  for (const auto& each :
       probe_groups(cluster, nodes, [&](const auto& group) { return groups.contains(group); },
                    {.acknowledge = acknowledgement::quorum, .reads = {read_policy::kind::quorum}}))
    if (!each.error.empty() && each.reason != message::Reason::FROZEN) return each.describe();
  return {};
}

void fill_logs(deployment& cluster) {
  constexpr int writes = 8;
  constexpr std::uint32_t partitions_max = 6;
  const std::string filler(40'000, 'x');
  const submit_options options{.acknowledge = acknowledgement::async,
                               .reads = {read_policy::kind::local}};
  for (int i = 0; i < writes && !cluster.reachable().empty(); ++i) {
    auto& client = cluster.client(one_of(cluster.world().random(), cluster.reachable()));
    for (const auto& service : cluster.config().services)
      for (std::uint32_t index = 0; index < std::min(service.partitions, partitions_max); ++index) {
        const auto key = key_in_partition(index, service.partitions);
        const bool is_leaderless = service.replication == replication_pattern::leaderless;
        const auto chosen =
            is_leaderless ? options : submit_options{.acknowledge = options.acknowledge};
        if (service.name == "kv")
          (void)call_kv(client, {"SET", "{" + key + "}filler", filler}, chosen);
        // The log has the bytes of an asynchronous request, for the loss journal.
        const auto fill = [&](Add::Builder out) {
          out.setAmount(1);
          out.initJob().setPadding(data_of(filler));
        };
        if (service.name == "shop") (void)client.call<Add>(ref<tally>{key}, fill, chosen);
      }
    cluster.world().run_for(cluster.config().timing.election_timeout_min);
  }
}

std::string find_broken_replica(deployment& cluster) {
  return find_broken_replica(cluster, true);
}

std::string find_background_work(deployment& cluster) {
  std::string found;
  for (const auto& name : cluster.reachable())
    for (const auto& each : cluster.world().node(name).context()->entity_host->services()) {
      const auto total = each.index.status();
      if (total.is_rebuilding) return name + " is still indexing the records of " + each.name();
      if (const auto jobs = count_jobs(each); total.messages + total.timers + jobs > 0)
        found += fmt::format("{} on {} holds {} messages, {} timers and {} jobs {}; ", each.name(),
                             name, total.messages, total.timers, jobs, total.blocked);
    }
  return found;
}

std::string find_false_signal(deployment& cluster) {
  const auto probes = probe_and_confirm(cluster);
  if (probes.empty()) return {};
  // A node forgets failed requests, so ask all nodes before any check that takes time.
  std::map<std::string, std::optional<unreadiness>> signals;
  for (const auto& name : cluster.reachable())
    signals[name] = cluster.console().find_unreadiness(name);
  if (auto problem = find_false_verdict(cluster, probes); !problem.empty()) return problem;
  const bool is_flawless =
      std::ranges::all_of(probes, [](const auto& each) { return each.error.empty(); });
  for (auto& [name, unready] : signals) {
    // A proxy forgets its leader if the probes of other partitions have taken long.
    if (is_flawless && unready && unready->rule == readiness_rule::reaches_quorum) {
      (void)probe_all(cluster);
      unready = cluster.console().find_unreadiness(name);
    }
    for (const auto& each : probes)
      if (!unready && each.node == name && !cluster.config().find_singleton(each.group) &&
          !each.is_served() && !is_frozen_elsewhere(cluster, each) &&
          !is_explained_by_slow_handler(cluster, each))
        return "a node is ready, but does not serve " + each.describe();
    if (unready && is_flawless && !is_rightly_unready(cluster, name, *unready) &&
        !lacks_address(cluster) && find_broken_replica(cluster).empty())
      return "a node serves and has caught up, but is not ready: " + name + ": " + unready->reason;
  }
  return {};
}

std::string find_overdraft(deployment& cluster, duration limit) {
  constexpr auto use = memory_use::replication;
  constexpr std::size_t room = 128u << 10;
  if (cluster.config().find_service("kv") == nullptr) return {};
  // Asynchronous writes that were accepted earlier may not be committed yet.
  for (const auto& name : cluster.reachable()) {
    const auto account = memory_account_of(&*cluster.world().node(name).context());
    if (!cluster.world().run_until([&] { return account->held(use) == 0; }, limit))
      return name + " does not commit its writes";
  }
  const auto nodes = cluster.reachable();
  std::deque<memory_claim> ballasts;
  for (const auto& name : nodes) {
    auto& ballast = ballasts.emplace_back(&*cluster.world().node(name).context(), use);
    ballast.set(ballast.limit() - room);
  }
  std::vector<call_result<kv::Reply>> calls;
  for (std::size_t i = 0; i < 48; ++i)
    calls.push_back(call_kv(cluster.client(nodes[i % nodes.size()]),
                            {"SET", "flood", std::string(room / 16, 'x')}));
  std::string finding;
  const auto has_ended = [&] {
    // A full buffer has a reserve of half its size (user_reserve.hpp).
    for (std::size_t i = 0; i < nodes.size(); ++i)
      if (const auto held = ballasts[i].account().held(use) - ballasts[i].bytes();
          held > room + room / 2)
        finding = fmt::format("the writes have exceeded the memory account\n  {} of {} bytes on {}",
                              held, room, nodes[i]);
    return !finding.empty() ||
           std::ranges::all_of(calls, [](const auto& each) { return each.outcome().has_value(); });
  };
  return cluster.world().run_until(has_ended, limit) ? finding : "a write has no outcome";
}

std::string find_leftover(deployment& cluster, duration limit) {
  std::vector<std::pair<std::string, std::weak_ptr<const backlog_gauge>>> occupied;
  for (const auto& name : cluster.reachable())
    for (const auto& each : cluster.world().node(name).context()->ports.inspector->backlogs())
      occupied.emplace_back(name, each);
  std::vector<backlog_registration> uses;
  for (const auto& name : cluster.reachable())
    for (std::size_t i = 0; i < memory_use_count; ++i) {
      const auto use = static_cast<memory_use>(i);
      if (use == memory_use::idempotency_keys) continue;  // Keys outlast the run.
      // A simulated link keeps the frames that it holds back, even after the fault is healed.
      if (use == memory_use::replies && cluster.damage.faults.contains(fault_kind::hold_large))
        continue;
      const auto account = memory_account_of(&*cluster.world().node(name).context());
      uses.push_back(std::make_shared<backlog_gauge>(
          backlog_gauge{fmt::format("memory of {}", memory_use_name(use)),
                        [account, use] { return account->held(use); }}));
      occupied.emplace_back(name, uses.back());
    }
  return cluster.await(
      [&]() -> std::string {
        std::erase_if(occupied, [](const auto& each) {
          return each.second.expired() || each.second.lock()->size() == 0;
        });
        if (occupied.empty()) return {};
        const auto gauge = occupied.front().second.lock();
        return fmt::format("{}: {} on {}", gauge->name, gauge->size(), occupied.front().first);
      },
      limit);
}

}  // namespace understudy::swarm
