// spawn_partition() first builds a `group`, which is everything that a replica needs to know about
// its partition: the service, the limits and the storage. It then spawns one of these actors:
//
//   leader-follower              a Raft replica
//   the metadata group           a Raft replica with a small log and a context of its own
//   leader-leader, leaderless    a multi-writer replica, or a proxy if the node has no replica

#include "actors/cluster/partitions/replica_factory.hpp"

#include "actors/replication/leader_follower/recovery/deletion_journal.hpp"
#include "actors/replication/leader_follower/role_supervisor.hpp"
#include "actors/replication/leader_leader/leader.hpp"
#include "actors/replication/leaderless/coordinator.hpp"
#include "actors/replication/leaderless/quorum_levels.hpp"
#include "actors/replication/multi_writer/routing/proxy.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "actors/replication/replica/requests/request_runner.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/settings/node_settings.hpp"

#include <stdexcept>

namespace understudy {

namespace {

/// Returns true if the group `name` existed before the node got its data directory. The other
/// replicas may then have data, so an empty replica must not act as if the group were new.
///
/// The metadata group is exempt. If it starts empty, its controller commits the node's view.
bool predates_directory(const node_context& node, const std::string& name) {
  return name != metadata_group_name &&
         std::ranges::count(node.identity->origin().found_groups, name) > 0;
}

/// Returns the limits of a whole service for its replica of `partition` on the running `node`,
/// whose current settings and memory they follow.
replica_limits limits_on(const node_context& node, const replica_environment& environment,
                         const service& definition, const service_config& settings,
                         const partition_id& partition) {
  auto limits = limits_of(*environment.config, settings);
  if (node.access.settings) limits.snapshot_rate = node.access.settings->snapshot_rate();
  limits.uncommitted_bytes = node.memory->buffer_bytes(limits.uncommitted_bytes);
  limits.pending_request_bytes = node.memory->buffer_bytes(limits.pending_request_bytes);
  limits.request_bytes = request_bytes_max(node, limits.frame_bytes);
  limits.log.redo = environment.redo;
  limits.snapshot_phase =
      actor_key_of(node.name + "/" + group_name(definition.name(), partition)).value;
  return limits;
}

/// Makes each merge function of `definition` run under a name of its own, with the record's key and
/// the caller of the current work. A read throws parked_error while the function is parked.
crdt::merge_wrapper name_merges(const node_context& node, const service& definition) {
  return [&node, &definition](const record_kinds::kind& kind) -> crdt::keyed_merger {
    const auto* label =
        intern_handler_label("merge of " + kind.display_name() + " of " + definition.name());
    return [&node, label, merge = kind.merge, prefix_bytes = kind.prefix().size()](
               std::string_view stored_key, const std::vector<std::string_view>& versions) {
      // Outside any work, it is the replica that reads the record, for the commit hook.
      const auto* outer = work_of_this_thread();
      const auto sender = outer != nullptr ? outer->work.subject.sender : sender_id::commits;
      auto work = running_work::of_request(label, stored_key.substr(prefix_bytes), sender);
      work.is_subroutine = outer != nullptr;
      const unparked_scope running{node, work};
      return merge(versions);
    };
  };
}

/// Collects what the roles of a leader-follower replica need to know about their partition.
raft::group make_raft_group(const node_context& node, const replica_environment& environment,
                            const service& definition, const service_config& settings,
                            const partition_id& partition) {
  raft::group made{
      .service = definition,
      .partition = partition,
      .monitor = node.registry->find(monitor_key()),
      .limits = limits_on(node, environment, definition, settings, partition),
      .acknowledge = {settings.acknowledge, settings.in_sync_lag, settings.read_lease,
                      settings.clock_drift_ppm},
      .engine = settings.state == state_kind::rocksdb ? environment.rocks : memory_engine(),
      .existing = predates_directory(node, definition.name()),
      .is_only_service = environment.services.size() <= 2,  // One is the metadata group.
      .on_commit = environment.on_commit,
      .move_budget = environment.move_budget};

  // A simulation may shrink the limits of the services.
  if (environment.adjust_limits && definition.name() != metadata_group_name)
    environment.adjust_limits(made.limits);
  return made;
}

/// Lowers the severity of events to `debug`, and passes all records to another sink.
class quiet_sink final : public log_sink {
 public:
  explicit quiet_sink(std::shared_ptr<log_sink> next) : next_(std::move(next)) {}

  void write(severity level, std::string_view text,
             std::initializer_list<log_field> fields) override {
    if (level == severity::event)
      next_->write(severity::debug, "metadata_group", {{"text", std::string{text}}});
    else
      next_->write(level, text, fields);
  }

 private:
  std::shared_ptr<log_sink> next_;
};

/// Returns the context for the replica of the metadata group on `node`. The replica is exempt from
/// the limits on memory and disk, so that a full cluster can grow. Its metrics are not exported,
/// and its events have the level `debug`, because they would duplicate those of the services.
node_ptr metadata_context(const node_context& node) {
  auto context = std::make_shared<node_context>(node);
  context->ports.log = std::make_shared<quiet_sink>(node.ports.log);
  context->metrics = std::make_shared<metrics>();
  context->memory = std::make_shared<memory_limit>();
  context->disk_space = std::make_shared<disk_limit>();
  // The slot is copied, so the replica uses the node's scheduler if that exists already. A
  // scheduler that the replica creates stays private, like the rest of this context.
  context->scheduler = std::make_shared<scheduler_holder>(*node.scheduler);
  return context;
}

/// Spawns the replica of the metadata group, whose log stays small. It has no commit hook, and
/// moves without a budget.
caf::actor spawn_metadata_replica(caf::actor_system& system, const node_context& node,
                                  raft::group made) {
  made.limits.log.segment_bytes = 256u << 10;
  made.limits.snapshot_bytes = 1u << 20;
  made.limits.retention.bytes = 1u << 20;
  made.on_commit = {};
  made.move_budget = nullptr;

  // An idle follower is heard once per heartbeat, so the allowed lag must span several. The
  // configuration ensures that for a service, but the metadata group has no table there.
  made.acknowledge.in_sync_lag =
      std::max<duration>(made.acknowledge.in_sync_lag, 4 * node.timing.leader_heartbeat);
  return raft::spawn_replica(system, metadata_context(node), std::move(made));
}

/// Spawns the actor of a leader-leader or leaderless partition. See spawn_partition() for `since`.
caf::actor spawn_multi_writer(caf::actor_system& system, const node_ptr& node,
                              const replica_environment& environment, const service& definition,
                              const service_config& settings, const partition_id& partition,
                              std::uint64_t since) {
  const auto& traits = traits_of(settings.replication);
  const auto limits = limits_on(*node, environment, definition, settings, partition);
  multi_writer::group made{
      .service = definition,
      .partition = partition,
      .limits = partition_limits(limits, partition.count),
      .assignment = node->view()->assignment_of(definition.name(), partition.index),
      .words = traits.labels,
      .acknowledge = settings.acknowledge,
      .plans = merge_plans_of(definition, settings.conflicts, name_merges(*node, definition)),
      .directory = log_directory_of(traits.directory(definition.name()), partition),
      .on_commit = environment.on_commit,
      .move_budget = environment.move_budget,
      .record_cache = environment.record_cache};

  // The other replicas may have data that an empty replica lacks if the group is older than this
  // directory, or if a move has added this replica.
  made.existing = predates_directory(*node, definition.name()) || since > 1;

  const bool is_proxy = since == 0;
  const bool is_leaderless = settings.replication == replication_pattern::leaderless;
  made.client_coordinates = is_leaderless && settings.client_coordinated;
  if (is_proxy && is_leaderless)
    return multi_writer::spawn_proxy(system, node, std::move(made),
                                     leaderless::read_level(settings.reads, settings.acknowledge),
                                     settings.acknowledge);
  if (is_proxy)
    return multi_writer::spawn_proxy(system, node, std::move(made), acknowledgement::async,
                                     std::min(settings.acknowledge, acknowledgement::quorum));
  if (is_leaderless)
    return leaderless::spawn_coordinator(system, node, std::move(made), settings.reads);
  return leader_leader::spawn_replica(system, node, std::move(made));
}

}  // namespace

service_config settings_of(const cluster_config& config, const std::string& name) {
  const auto* found = config.find_service(name);
  return found != nullptr ? *found : service_config{};
}

crdt::merge_plans merge_plans_of(const service& definition, conflict_policy conflicts,
                                 const crdt::merge_wrapper& wrap) {
  const auto plans = crdt::merge_plans::from_service(definition, conflicts, wrap);
  if (!plans) throw std::invalid_argument{plans.error().text};
  return *plans;
}

caf::actor spawn_partition(caf::actor_system& system, const node_ptr& node,
                           const replica_environment& environment, const service& definition,
                           const partition_id& partition, std::uint64_t since) {
  const auto settings = settings_of(*environment.config, definition.name());
  if (settings.replication != replication_pattern::leader_follower)
    return spawn_multi_writer(system, node, environment, definition, settings, partition, since);

  auto made = make_raft_group(*node, environment, definition, settings, partition);
  if (definition.name() == metadata_group_name)
    return spawn_metadata_replica(system, *node, std::move(made));
  return raft::spawn_replica(system, node, std::move(made));
}

std::function<status()> make_loss_journal_work(const node_context& node,
                                               const replica_environment& environment,
                                               const service& definition,
                                               const partition_id& partition,
                                               bool is_last_attempt) {
  const auto settings = settings_of(*environment.config, definition.name());
  if (settings.replication != replication_pattern::leader_follower) return {};
  auto limits = limits_of(*environment.config, settings);
  limits.log.redo = environment.redo;
  return raft::make_deletion_journal_work(node, definition.name(), partition, limits,
                                          is_last_attempt);
}

}  // namespace understudy
