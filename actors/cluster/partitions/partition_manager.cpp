// The manager is a reconciliation loop. For each partition, it compares what runs with what the
// view demands, and takes one step toward that:
//
// 1. adopt() publishes a new view, and calls reconcile() for the partitions that it concerns.
// 2. reconcile() compares the running actor with wanted_actor(). If they differ, it has the
//    supervisor restart the child, for which spawn_actor() then starts the wanted actor.
// 3. update_directory() creates or deletes the replica's directory, off the event loop, once no
//    replica uses it. on_directory_updated() then calls reconcile() again.
//
// A node can lose a partition and get it back later, and must then not reuse its old files. Each
// replica is therefore identified by `since`: the version of the assignment that has added it.

#include "actors/cluster/partitions/partition_manager.hpp"

#include "actors/cluster/partitions/partition_proxy.hpp"
#include "actors/cluster/partitions/replica_directory.hpp"
#include "actors/replication/replica/change_feed.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "runtime/node/cluster/node_discovered.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <optional>
#include <utility>

namespace understudy {

namespace {

constexpr duration directory_retry_delay = std::chrono::seconds{1};
/// After so many failures, a deletion no longer waits for the loss journal. A log with a bad
/// sector, or one that fills the disk, would otherwise stay forever.
constexpr unsigned loss_journal_attempts_max = 30;
/// After so many further I/O errors, a node that cannot start its replica gives up.
constexpr unsigned directory_attempts_max = 10;
constexpr duration hold_poll_interval = std::chrono::seconds{1};
/// The values of directory_target::since for a node without a replica, and for a replica that has
/// been there since the partition was created.
constexpr std::uint64_t not_assigned = 0;
constexpr std::uint64_t since_creation = 1;

/// Describes the actor that represents a partition on this node.
struct partition_actor {
  enum class kind : std::uint8_t {
    replica,           ///< The node stores the partition.
    proxy,             ///< Other nodes store it, and this node forwards the requests.
    awaits_view,       ///< No committed view has an assignment for the partition.
    awaits_directory,  ///< The node is involved, but its directory is not up to date yet.
  };
  kind type = kind::proxy;
  std::uint64_t since = 0;  ///< For a replica, the assignment version that created the replica.

  friend bool operator==(const partition_actor&, const partition_actor&) = default;
};

/// One partition of one service. The position in the list is the position of the supervised child.
struct managed_partition {
  const service* definition = nullptr;
  partition_id id;
  replication_pattern pattern = replication_pattern::leader_follower;
  std::string directory = {};
  /// Unset while a work item works on the directory, and after a disk error.
  std::optional<directory_state> stored = {};
  bool is_work_pending = false;
  bool is_deleting = false;  ///< True if the latest work item, with its retries, deletes the files.
  unsigned failed_attempts = 0;  ///< The number of work items that have failed in a row.
  std::optional<partition_actor> started = {};  ///< The actor that was started last.
  std::weak_ptr<const void> holder = {};        ///< See hold_replica.

  bool runs_replica() const { return started && started->type == partition_actor::kind::replica; }
  /// Returns true if the actor is a replica or a proxy of a pattern with several writers.
  bool runs_multi_writer() const {
    const bool has_view = started && started->type != partition_actor::kind::awaits_view;
    return has_view && has_several_writers(pattern);
  }
};

/// Lists the partitions of all services, each with the state of its directory on `storage`.
std::vector<managed_partition> list_partitions(const replica_environment& environment,
                                               disk& storage) {
  std::vector<managed_partition> partitions;
  for (const auto& definition : environment.services) {
    const auto settings = settings_of(*environment.config, definition.name());
    const auto& traits = traits_of(settings.replication);
    for (std::uint32_t i = 0; i < settings.partitions; ++i) {
      auto& added = partitions.emplace_back(
          managed_partition{&definition, {i, settings.partitions}, settings.replication});
      added.directory = parent_of(log_directory_of(traits.directory(definition.name()), added.id));
      if (const auto state = inspect_replica_directory(storage, added.directory))
        added.stored = *state;
    }
  }
  return partitions;
}

class partition_manager final : public supervisor {
 public:
  partition_manager(caf::actor_config& config, node_ptr context,
                    std::shared_ptr<const replica_environment> environment,
                    std::vector<managed_partition> partitions)
      : supervisor(config, std::move(context), make_spec(this, partitions),
                   std::make_shared<child_registry>()),
        environment_(std::move(environment)),
        partitions_(std::move(partitions)) {
    register_as(partition_manager_key());
  }

  const char* name() const override { return "partition manager"; }

 private:
  using kind = partition_actor::kind;

  local_handlers make_handlers() override {
    return {[this](const cluster_view& next) { adopt(next); },
            [this](const conditions_changed&) { wake_replicas(); },
            [this](const hold_replica& request) { hold(request); },
            [this](const replica_stalled& report) { replace_stalled(report); },
            [this](const watch_view& request) { add_watcher(request.watcher); }};
  }

  /// Returns one child for each partition. spawn_actor() decides which actor that child is.
  static supervisor_spec make_spec(partition_manager* self,
                                   const std::vector<managed_partition>& partitions) {
    supervisor_spec spec;
    spec.name = "partitions";
    spec.stops_together = true;  // Otherwise a stop would take longer with each partition.
    for (const auto& each : partitions)
      spec.children.push_back(
          {.name = "replica " + group_name(each.definition->name(), each.id),
           .start = [self, index = spec.children.size()](
                        caf::actor_system&) { return self->spawn_actor(index); },
           .restart = restart::managed});
    return spec;
  }

  // -- Views

  void add_watcher(const caf::actor& watcher) {
    std::erase_if(watchers_, [](const caf::weak_actor_ptr& each) { return !each.lock(); });
    watchers_.push_back(caf::actor_cast<caf::weak_actor_ptr>(watcher));
    post(watcher, view_changed{node().view()});
  }

  /// Makes idle Raft replicas check whether another replica should lead, and free what space they
  /// can. Makes the actors of multi-writer partitions select their executors again.
  void wake_replicas() {
    for (std::size_t i = 0; i < partitions_.size(); ++i) {
      const auto& each = partitions_[i];
      if (each.runs_multi_writer())
        post(child_actor(i), conditions_changed{});
      else if (each.runs_replica() && has_total_order(each.pattern))
        post(child_actor(i), view_changed{node().view()});
    }
  }

  void adopt(const cluster_view& next) {
    // The partition count decides which partition has a key, so a view must not change it.
    const auto misplaced = std::ranges::find_if(partitions_, [&](const managed_partition& each) {
      const auto found = next.placements.find(each.definition->name());
      return found != next.placements.end() && found->second.partitions.size() != each.id.count;
    });
    if (misplaced != partitions_.end()) {
      node().ports.log->write(severity::error, "view_rejected",
                              {{"version", next.version},
                               {"service", misplaced->definition->name()},
                               {"reason", "the placement has another partition count"}});
      return;
    }

    // Publishing fails for a view that is not newer.
    const auto previous = node().view();
    if (!node().views->publish(next)) return;
    node().key_checks->follow(next);
    if (node().is_simulated()) next.check_invariants();
    node().ports.log->write(severity::info, "view_changed", {{"version", next.version}});
    for (const auto& each : next.nodes)
      if (const auto* known = previous->find(each.id); !known || known->address != each.address)
        announce(each);

    // Tell the actors that the change concerns. One that is being replaced needs no message,
    // because its successor starts with the new view.
    const local_message changed{view_changed{node().view()}};
    const bool concerns_all = next.nodes != previous->nodes ||
                              next.priorities != previous->priorities ||
                              next.is_provisional != previous->is_provisional;
    for (std::size_t i = 0; i < partitions_.size(); ++i) {
      const auto* before = assignment_in(*previous, partitions_[i]);
      const auto* now_assigned = assignment_in(next, partitions_[i]);
      const bool is_same =
          before && now_assigned ? *before == *now_assigned : before == now_assigned;
      if (is_same && !concerns_all) continue;
      const bool keeps_running = reconcile(i);
      if (keeps_running) post(child_actor(i), changed);
    }
    for (const auto& each : watchers_) post(caf::actor_cast<caf::actor>(each), changed);
  }

  /// Makes the links and the heartbeat monitor contact a node that is new or has a new address.
  void announce(const peer& other) const {
    for (const auto recipient : {links_key(), monitor_key()})
      post(node().registry->find(recipient), node_discovered{other.id, other.name, other.address});
  }

  static const assignment* assignment_in(const cluster_view& view,
                                         const managed_partition& partition) {
    return view.find_assignment(partition.definition->name(), partition.id.index);
  }

  // -- Actors

  /// Returns the actor that `partition` should have under the current view.
  partition_actor wanted_actor(const managed_partition& partition) const {
    const auto view = node().view();
    if (view->is_provisional) return {kind::awaits_view};
    // A service that an upgrade has added gets its placement at the request of the node announcer.
    if (assignment_in(*view, partition) == nullptr) return {kind::awaits_view};

    // A replica may start only in a directory that holds no files of an earlier replica.
    const auto target = target_of(partition);
    if (target.since == not_assigned) return {kind::proxy};
    if (!partition.stored || !is_up_to_date(*partition.stored, target))
      return {kind::awaits_directory};
    return {kind::replica, partition.stored->since};
  }

  /// Replaces the partition's actor and updates the directory, as far as the view demands. Returns
  /// true if the running actor is the wanted actor.
  bool reconcile(std::size_t index) {
    const auto& partition = partitions_[index];
    if (!partition.started) return false;
    const auto wanted = wanted_actor(partition);
    // A proxy keeps serving until the replica can start.
    const bool waits =
        wanted.type == kind::awaits_directory && partition.started->type == kind::proxy;
    // A replica keeps running while a backup reads it.
    const bool is_held =
        wanted.type == kind::proxy && partition.runs_replica() && !partition.holder.expired();
    if (wanted != *partition.started && !waits && !is_held) restart_child(index);
    update_directory(index);
    return wanted == *partition.started;
  }

  /// Kills a replica that has stopped making progress, and restarts it after a backoff.
  ///
  /// The backoff starts at about one election timeout. It grows while the stalls follow each other
  /// within the window. A restarted replica needs a whole stall timeout to stall again, so the
  /// window spans several such timeouts.
  void replace_stalled(const replica_stalled& report) {
    const auto found = std::ranges::find(partitions_, report.replica, [](const auto& each) {
      return replica_key(each.definition->name(), each.id);
    });
    if (found == partitions_.end()) return;
    node().ports.log->write(
        severity::error, "replica_stalled",
        {{"service", group_name(found->definition->name(), found->id)}, {"work", report.work}});
    const auto& timeouts = node().timing;
    replace_child(
        static_cast<std::size_t>(found - partitions_.begin()),
        "the replica has finished none of its " + report.work + " within stall_timeout_ms",
        {.window = 10 * timeouts.stall_timeout,
         .backoff_min = 2 * timeouts.election_timeout_min,
         .backoff_max = timeouts.stall_timeout});
  }

  /// Keeps the replica from being replaced by a proxy for as long as `request.holder` lives.
  void hold(const hold_replica& request) {
    // The partitions of one service are adjacent, and in order.
    const auto first = std::ranges::find_if(partitions_, [&](const managed_partition& each) {
      return each.definition->name() == request.service;
    });
    if (first == partitions_.end() || request.partition >= first->id.count) return;
    const auto index = static_cast<std::size_t>(first - partitions_.begin()) + request.partition;
    partitions_[index].holder = request.holder;
    await_release(index, request.holder);
  }

  /// Reconciles the partition once `holder` is gone. A weak pointer cannot notify, hence the poll.
  void await_release(std::size_t index, const std::weak_ptr<const void>& holder) {
    if (holder.expired())
      (void)reconcile(index);
    else
      after(hold_poll_interval, [this, index, holder] { await_release(index, holder); });
  }

  /// Reports that the partition's replica is gone, as soon as the commit hook is not parked.
  void tell_hook_of_deletion(std::size_t index) {
    const auto& partition = partitions_[index];
    if (report_deletion(node(), partition.definition->name(), partition.id,
                        environment_->on_commit))
      return;
    after(node().timing.heartbeat_timeout, [this, index] {
      // A new replica reports a reset of its own.
      if (!partitions_[index].runs_replica()) tell_hook_of_deletion(index);
    });
  }

  /// Spawns the actor that the partition should have now. The supervisor calls this for each start
  /// of a child, after the partition's previous actor has exited.
  caf::actor spawn_actor(std::size_t index) {
    auto& partition = partitions_[index];
    const auto& definition = *partition.definition;
    const auto wanted = wanted_actor(partition);
    const bool ends_replica = has_replica_ended(partition, wanted);
    partition.started = wanted;
    update_directory(index);

    // Make the rest of the node forget a replica that has moved away.
    if (ends_replica) {
      node().disk_space->erase_replica(replica_key(definition.name(), partition.id));
      if (definition.name() != metadata_group_name) tell_hook_of_deletion(index);
    }

    if (partition.runs_replica() && partition.stored) partition.stored->has_files = true;

    // The multi-writer patterns have proxies of their own, which spawn_partition() also starts.
    if (partition.runs_replica() || partition.runs_multi_writer())
      return spawn_partition(system(), shared_node(), *environment_, definition, partition.id,
                             wanted.since);

    const auto reason = waiting_reason(wanted);
    auto settings = settings_of(*environment_->config, definition.name());
    settings.name = definition.name();
    return spawn_partition_proxy(system(), shared_node(), settings, partition.id, reason);
  }

  /// Returns true if starting `wanted` ends a replica that this node has had.
  static bool has_replica_ended(const managed_partition& partition, const partition_actor& wanted) {
    if (partition.started) return partition.runs_replica() && wanted != *partition.started;

    // This is the first start, so only the directory can tell. The view may have changed between
    // the failure of an earlier manager and the start of this one.
    const bool may_have_files = !partition.stored || partition.stored->has_files;
    return wanted.type != kind::replica && may_have_files;
  }

  /// Returns why the proxy `wanted` cannot forward requests yet, or an empty string.
  std::string waiting_reason(const partition_actor& wanted) const {
    if (node().view()->is_provisional) {
      const auto waiting = findings::not_initialized({node().name}, /*obstacle=*/"");
      return waiting.reason + "; " + waiting.next_step;
    }
    if (wanted.type == kind::awaits_view)
      return node().name + " is waiting for the cluster view: start a majority of the nodes";
    return {};
  }

  // -- Directories

  /// Returns the state that the current view demands of the partition's directory.
  directory_target target_of(const managed_partition& partition) const {
    const auto view = node().view();
    const auto* assigned = assignment_in(*view, partition);
    if (assigned == nullptr) return {.since = since_creation};
    return {assigned->involves(node().id) ? assigned->since(node().id) : not_assigned,
            assigned->version};
  }

  /// Starts a work item that brings the directory up to date, unless a replica still uses the
  /// directory.
  void update_directory(std::size_t index) {
    auto& partition = partitions_[index];
    if (partition.runs_replica() || partition.is_work_pending) return;
    const auto target = target_of(partition);
    if (partition.stored && is_up_to_date(*partition.stored, target)) return;

    // The directory's state is unknown until the work item has ended, so no replica starts
    // meanwhile.
    if (partition.stored) partition.is_deleting = needs_deletion(*partition.stored, target);
    partition.stored.reset();
    partition.is_work_pending = true;
    const auto journal_losses =
        make_loss_journal_work(node(), *environment_, *partition.definition, partition.id,
                               partition.failed_attempts >= loss_journal_attempts_max);
    const auto item = [storage = node().ports.disk, target, partition, journal_losses,
                       service = partition.definition->name()]() -> result<directory_state> {
      // A Raft replica refuses to start in a directory that exists without a recorded partition
      // count. A replica that a move adds gets its directory here, so the count is recorded first.
      if (target.since > since_creation && has_total_order(partition.pattern))
        if (auto counted = ensure_partition_count(*storage, service, partition.id.count); !counted)
          return counted.error();
      return update_replica_directory(storage, partition.directory, target, journal_losses);
    };

    // A replica that was killed may still have a work item on the log lane that opens its files.
    // An empty work item queues behind that one, and only then does the real one go to the bulk
    // lane.
    run_on_lane(
        lane::log, [] { return understudy::done{}; },
        [this, index, item](understudy::done) {
          run_on_lane(lane::bulk, item, [this, index](const result<directory_state>& state) {
            on_directory_updated(index, state);
          });
        });
  }

  /// Returns true if the node must end, so that the other nodes rebuild its replicas. A dead disk
  /// usually crashes the replicas until their supervisor gives up. But XFS then fails even the
  /// listing of a directory, so no replica starts, and none crashes.
  bool has_dead_disk(const managed_partition& partition, const failure& error) const {
    if (error.code != errc::io_failed) return false;
    if (wanted_actor(partition).type != kind::awaits_directory) return false;
    const auto journal_attempts = partition.is_deleting ? loss_journal_attempts_max : 0;
    return partition.failed_attempts >= journal_attempts + directory_attempts_max;
  }

  void on_directory_updated(std::size_t index, const result<directory_state>& state) {
    auto& partition = partitions_[index];
    if (state) {
      if (partition.is_deleting)
        node().ports.log->write(severity::info, "replica_deleted",
                                {{"directory", partition.directory}});
      partition.stored = *state;
      partition.failed_attempts = 0;
    } else {
      node().ports.log->write(severity::warning, "replica_directory_not_updated",
                              {{"directory", partition.directory}, {"reason", state.error().text}});
      ++partition.failed_attempts;
      if (has_dead_disk(partition, state.error())) {
        stop_all(permanent_failure("the disk of " + node().name +
                                   " keeps failing: " + state.error().text));
        return;
      }
    }

    // Start the replica, or retry. The view may also have changed during the work item.
    after(state ? duration{0} : directory_retry_delay, [this, index] {
      partitions_[index].is_work_pending = false;
      (void)reconcile(index);
    });
  }

  std::shared_ptr<const replica_environment> environment_;
  std::vector<managed_partition> partitions_;
  std::vector<caf::weak_actor_ptr> watchers_;
};

}  // namespace

caf::actor spawn_partition_manager(caf::actor_system& system, const node_ptr& node,
                                   replica_environment environment) {
  auto shared = std::make_shared<const replica_environment>(std::move(environment));
  auto partitions = list_partitions(*shared, *node->ports.disk);
  return system.spawn<partition_manager>(node, std::move(shared), std::move(partitions));
}

void change_view(const node_context& node, cluster_view next) {
  post(node.registry->find(partition_manager_key()), std::move(next));
}

}  // namespace understudy
