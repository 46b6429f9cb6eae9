// The life of a replica, in order:
// 1. start_opening() reads the store from disk, off the event loop.
// 2. on_store_opened() starts the first role.
// 3. Whenever a role ends, on_role_exited() starts the next one on the same store. If a snapshot
//    from the leader has superseded the store, reopen() returns to step 1.
// 4. At a shutdown, close_store() syncs the log, and exits.
//
// The *watchers* are the clients and proxies that have subscribed to changes of the leader. The
// *tracker* finds the leader by asking other nodes. It is active only while the role cannot tell,
// for example because a move has removed this replica.
#include "actors/replication/leader_follower/role_supervisor.hpp"

#include "actors/replication/leader_follower/candidate.hpp"
#include "actors/replication/leader_follower/follower.hpp"
#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/membership/bootstrap.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "actors/replication/leader_follower/recovery/frozen.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "actors/replication/replica/replica_loading.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/findings/last_copy.hpp"
#include "runtime/node/former_member.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/storage/state/memory_state.hpp"

#include <caf/actor_system.hpp>

namespace understudy::raft {

namespace {

/// The most epochs that the first election after a start skips. Serves as a bit mask.
constexpr std::uint64_t epochs_skipped_max = 1023;

}  // namespace

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, group spec) {
  spec.name = group_name(spec.service.name(), spec.partition);
  spec.directory = log_directory_of(spec.service.name(), spec.partition);
  spec.replica = replica_key(spec.service.name(), spec.partition);
  spec.views = node->views;
  if (const auto assigned = spec.current_assignment()) spec.added_at = assigned->since(node->id);
  spec.limits = partition_limits(spec.limits, spec.partition.count);
  spec.handler_times = {*node, spec.service.name()};
  spec.commit_times = commit_histogram(*node->metrics, spec.service.name());
  return system.spawn<role_supervisor>(node, std::make_shared<const group>(std::move(spec)));
}

role_supervisor::role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group)
    : basic_role_supervisor(config, std::move(node), {"service", group->name}, role::follower),
      group_(std::move(group)) {
  const auto& registry = this->node().metrics;
  const metrics::labels labels{{"service", group_->service.name()}};
  elections_started_ =
      registry->make_counter("understudy_elections_started_total",
                             "Times that a replica of this node became a candidate", labels);
  elections_won_ =
      registry->make_counter("understudy_elections_won_total",
                             "Times that a replica of this node became the leader", labels);
  leader_partitions_ = registry->make_gauge(
      "understudy_leader_partitions", "Partitions of the service that this node leads", labels);
  // On a shutdown, ask the role to stop. If the store is still being opened, there is no role, and
  // on_store_opened() quits instead.
  set_stop_handler([this] { post(current_actor(), stop_request{}); });
}

caf::behavior role_supervisor::make_behavior() {
  register_as(group_->replica);

  // The first role starts once the store is open.
  start_opening(lane::log);

  using from_type = const understudy::sender&;
  dispatch_table table{{on<message::WatchLeader>([this](auto, from_type from) {
                          watchers_.add(from, current_notice());
                        }),
                        on<message::LeaderChanged>([this](auto notice, from_type from) {
                          tracker_.on_notice(notice, from);
                        })}};
  return supervise(std::move(table),
                   {[this](const leader_update& update) { on_leader_update(update); },
                    [this](const proxied_request& proxied) { on_proxied_request(proxied); }});
}

void role_supervisor::on_exit() {
  basic_role_supervisor::on_exit();
  // The clients subscribe again, to the actor that replaces this replica.
  if (is_stopping()) watchers_.notify({.epoch = leader_.epoch, .graceful = true});
  node().registry->remove(loading_key(group_->replica), handle());
  update_leader_gauge(false);
  closing_store_.reset();
}

// -- Replacing one role by the next

/// Replaces the role that has ended by the next one. This is how a replica fails over.
void role_supervisor::on_role_exited(role_ended ended) {
  // Notify local clients that this node no longer leads, before the next role learns of a new
  // leader.
  if (current_role() == role::leader) on_leader_update({{}, leader_.epoch});
  if (is_stopping()) return close_store(ended.store ? std::move(*ended.store) : nullptr);

  // Two cases need the replica to be read from disk again. A role on a full disk cannot finish its
  // writes, and returns no store. And a snapshot from the leader may have superseded the store.
  if (!ended.store) return fail("reopening the replica: " + ended.reason);
  if ((*ended.store)->is_superseded) return reopen(std::move(ended));

  if (must_freeze(*group_, **ended.store)) ended.next = role::frozen;
  start_role(std::move(ended));
}

caf::actor role_supervisor::spawn_role(role_ended previous) {
  role_args args{shared_node(),  group_,          handle(),
                 previous.store, previous.reason, previous.transfer};
  caf::actor next;
  switch (previous.next) {
    case role::bootstrap: next = system().spawn<bootstrap_actor>(std::move(args), bootstrap); break;
    case role::frozen: next = system().spawn<frozen_actor>(std::move(args), frozen); break;
    case role::follower: next = system().spawn<follower_actor>(std::move(args), follower); break;
    case role::candidate:
      elections_started_.add();
      next = system().spawn<candidate_actor>(std::move(args), candidate);
      break;
    case role::leader:
      elections_won_.add();
      log_election(args);
      next = system().spawn<leader_actor>(std::move(args), leader);
      break;
  }

  // The frames that the previous role left go first. Later frames reach the role directly.
  for (auto& f : previous.pending) post(next, std::move(f));
  node().registry->redirect(group_->replica, next);
  return next;
}

void role_supervisor::log_election(const role_args& args) {
  const bool is_only_group = group_->partition.is_sole() && group_->is_only_service;
  const std::string of_group = is_only_group ? "" : " of " + group_->name;
  node().ports.log->write(group_->partition_event_severity(),
                          node().name + " is leader" + of_group + ", epoch " +
                              to_string((*args.store)->epoch()) + ": " + args.reason,
                          {{"event", "leader"}});
}

// -- Telling clients about the leader

void role_supervisor::on_leader_update(const leader_update& update) {
  // If this node leads as before, only the reason has changed, such as why it cannot commit. That
  // needs no notice, because the proxies read it when they renew their subscriptions.
  const bool is_same_leadership = update.leader == leader_.leader && update.epoch == leader_.epoch;
  if (is_same_leadership && update.leader == node().id) {
    leader_.reason = update.reason;
    return;
  }

  leader_ = update;
  update_leader_gauge(update.leader == node().id);
  if (!update.leader.is_none()) tracker_.reset(update.leader, update.epoch);
  watchers_.notify(current_notice());
}

/// Forwards a client's request that the role cannot serve to the leader, as a proxy would.
void role_supervisor::on_proxied_request(const proxied_request& proxied) {
  if (!tracker_.is_active()) tracker_.reset(leader_.leader, leader_.epoch);

  // An empty request comes from a role with a stalled disk, and only asks to track the leader.
  if (proxied.request.empty()) return tracker_.activate();

  // If the leader is not confirmed yet, subscribe the client, so that it learns of the right one.
  // Do not do so for OpenSession: a client without a session answers each notice with another
  // OpenSession, and the two would never stop.
  const bool opens_session = proxied.request.type() == capnp::typeId<message::OpenSession>();
  if (!tracker_.is_confirmed() && !opens_session)
    watchers_.add(proxied.client, current_notice(/*graceful=*/true));
  tracker_.forward(proxied.request, proxied.client);
}

/// Returns what clients should know of the leader. While the supervisor acts as a proxy, its
/// tracker knows better than the role.
leader_notice role_supervisor::current_notice(bool graceful) const {
  if (tracker_.is_active() && leader_.leader != node().id) return tracker_.notice(graceful);
  return {leader_.leader, leader_.epoch, leader_.reason, graceful};
}

void role_supervisor::update_leader_gauge(bool is_leader) {
  if (is_leader == is_leader_) return;
  is_leader_ = is_leader;
  leader_partitions_.add(is_leader ? 1 : -1);
}

// -- Opening and closing the store

/// Opens the store off the event loop, and continues in on_store_opened().
void role_supervisor::start_opening(lane target_lane) {
  node().registry->add(loading_key(group_->replica), handle());
  const auto peers = group_->assignment_or_all_nodes().involved_nodes().size() > 1
                         ? peer_replicas::some
                         : peer_replicas::none;
  run_on_lane(
      target_lane,
      [ports = node().ports, spec = group_, peers]() -> result<std::unique_ptr<replica_store>> {
        try {
          auto checked =
              ensure_partition_count(*ports.disk, spec->service.name(), spec->partition.count);
          if (!checked) return checked.error();
          return open_store(ports, spec->directory, spec->limits, spec->engine, peers);
        } catch (const std::exception& e) {
          return failure{errc::corrupted,
                         std::string{"the change log cannot be applied: "} + e.what()};
        }
      },
      [this](auto store) { on_store_opened(std::move(store)); });
}

/// Prepares the opened store for this incarnation of the replica, and starts the first role.
void role_supervisor::on_store_opened(result<std::unique_ptr<replica_store>> store) {
  node().registry->remove(loading_key(group_->replica), handle());
  if (is_stopping()) return close_store(store ? std::move(*store) : nullptr);
  if (!store) {
    node().ports.log->write(severity::event, node().name + " cannot use its change log of " +
                                                 group_->name + ": " + store.error().text);
    return fail(store.error().text);
  }

  // Files that were set aside may hold the last copy of some writes, which an operator must see.
  for (const auto& each : (*store)->quarantines)
    if (each.files.state == quarantine_state::last_copy)
      watch_last_copies(node(), each.files.directory);

  const bool fresh = (*store)->recovery.kind == recovery_kind::fresh;
  (*store)->opened_at = now();
  (*store)->incarnation = node().ports.random->next() | 1;

  // Skip a random number of epochs in the next election. If a majority of the disks were rolled
  // back, no replica remembers the epochs used since. A second leader in a reused epoch would write
  // different entries under the same index and epoch.
  if (!(*store)->epoch().is_none())
    (*store)->epochs_to_skip = ((*store)->incarnation >> 1) & epochs_skipped_max;
  (*store)->last_leader_epoch = (*store)->epoch();

  // Lease grants are not persisted. Assume that the replica granted a full lease just before the
  // restart.
  if (!fresh) (*store)->lease_granted_until = now() + node().timing.election_timeout_min;

  // An empty replica must first find out whether its group exists.
  auto first_role = fresh ? role::bootstrap : role::follower;
  if (must_freeze(*group_, **store)) first_role = role::frozen;
  start_role({.next = first_role,
              .reason = "the node started",
              .pending = {},
              .store = std::make_shared<std::unique_ptr<replica_store>>(std::move(*store))});
}

/// Frees the superseded store, and only then loads the new store. Both steps stay off the log lane,
/// where they would delay the writes of the node's other partitions.
void role_supervisor::reopen(role_ended ended) {
  for (auto& f : ended.pending) forward(local_message{std::move(f)});

  // Take the records out of the store, because freeing them is slow.
  const auto records = std::make_shared<std::unique_ptr<understudy::state>>(
      std::exchange((*ended.store)->state, make_memory_state()));
  ended.store->reset();
  run_on_lane(
      lane::bulk,
      [records] {
        records->reset();
        return understudy::done{};
      },
      [this](understudy::done) {
        if (is_stopping()) return quit();
        node().memory->release_free_memory();
        start_opening(lane::bulk);
      });
}

/// Syncs the log and records a clean shutdown, so that the next start does not have to assume lost
/// entries. If recording fails, the next start may go through recovery, which is slower but safe.
void role_supervisor::close_store(std::unique_ptr<replica_store> store) {
  // Without a boot id, every acknowledged entry has been synced, and there is nothing to record.
  if (!store || store->recovery.boot_id == 0) return quit();
  closing_store_ = std::move(store);

  // Storing the vote again syncs the log.
  auto& log = *closing_store_->log;
  log.attach(handle(), {[](log_index) {}, [this](const failure&) { quit(); }});
  log.store_vote(log.vote(), [this] {
    auto closed = closing_store_->recovery;
    closed.boot_id = 0;
    run_on_lane(
        lane::bulk,
        [closed, storage = node().ports.disk, path = closing_store_->recovery_path] {
          return store_recovery_state(*storage, path, closed);
        },
        [this](const status&) { quit(); });
  });
}

}  // namespace understudy::raft
