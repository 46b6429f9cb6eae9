#include "actors/leader_follower/role_supervisor.hpp"

#include "actors/client/replica_loading.hpp"
#include "actors/leader_follower/candidate.hpp"
#include "actors/leader_follower/follower.hpp"
#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/membership/bootstrap.hpp"
#include "actors/leader_follower/open_store.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/partition.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>

namespace understudy {

namespace {

constexpr std::size_t stash_max = 1024;
constexpr std::uint64_t epochs_skipped_max = 1023;

}  // namespace

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, group spec) {
  spec.name = group_name(spec.service.name(), spec.partition);
  spec.directory = log_directory_of(spec.service.name(), spec.partition);
  spec.replica = replica_key(spec.service.name(), spec.partition);
  spec.views = node->views;
  spec.limits = partition_limits(spec.limits, spec.partition.count);
  return system.spawn<role_supervisor>(node, std::make_shared<const group>(std::move(spec)));
}

role_supervisor::role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group)
    : node_actor(config, std::move(node)), group_(std::move(group)) {
  set_down_handler([this](const caf::down_msg& down) { on_role_down(down); });
  set_stop_handler([this] { stop_role(); });
}

void role_supervisor::on_exit() {
  node_actor::on_exit();
  node().registry->remove(loading_key(group_->replica), handle());
  update_leader_gauge(false);
  if (role_) caf::anon_send_exit(role_, caf::exit_reason::kill);
  role_ = nullptr;  // Break the reference cycle: the role references the supervisor.
  pending_transition_.reset();
  stash_.clear();
  closing_store_.reset();
}

caf::behavior role_supervisor::make_behavior() {
  register_as(group_->replica);
  start_opening();
  dispatch_table table{{on<message::WatchLeader>([this](auto, const understudy::sender& from) {
    watchers_.add(from,
                  {.leader = leader_.leader, .epoch = leader_.epoch, .reason = leader_.reason});
  })}};
  return serve(std::move(table),
               {[this](const role_ended& ended) { on_role_ended(ended); },
                [this](const leader_update& update) { on_leader_update(update); }},
               [this](const frame& f) { forward_to_role(f); });
}

void role_supervisor::start_opening() {
  node().registry->add(loading_key(group_->replica), handle());
  run_job(
      lane::log,
      [ports = node().ports, spec = group_]() -> result<std::unique_ptr<replica_store>> {
        try {
          auto checked =
              ensure_partition_count(*ports.disk, spec->service.name(), spec->partition.count);
          if (!checked) return checked.error();
          return open_store(ports, spec->directory, spec->limits, spec->engine);
        } catch (const std::exception& e) {
          return failure{errc::corrupted,
                         std::string{"the change log cannot be applied: "} + e.what()};
        }
      },
      [this](auto store) { on_store_opened(std::move(store)); });
}

void role_supervisor::on_store_opened(result<std::unique_ptr<replica_store>> store) {
  node().registry->remove(loading_key(group_->replica), handle());
  if (is_stopping()) return store ? close_store(std::move(*store)) : quit();
  if (!store) {
    node().ports.log->write(severity::event, node().name + " cannot use its change log of " +
                                                 group_->name + ": " + store.error().text);
    return fail(store.error().text);
  }
  const bool fresh = (*store)->recovery.kind == recovery_kind::fresh;
  (*store)->opened_at = now();
  (*store)->incarnation = node().ports.random->next() | 1;
  // Skip a random number of epochs in the next election. If a majority of the disks were rolled
  // back, no replica remembers the epochs used since. A second leader in a reused epoch would write
  // different entries under the same index and epoch.
  if (!(*store)->epoch().is_none())
    (*store)->epochs_to_skip = (*store)->incarnation >> 1 & epochs_skipped_max;
  (*store)->last_leader_epoch = (*store)->epoch();
  // Lease grants are not persisted. Assume that the replica granted a full lease just before the
  // restart.
  if (!fresh && !mutant(bug::lease_grant_lost_on_restart))
    (*store)->lease_granted_until = now() + node().timing.election_timeout_min;
  start_role(fresh ? role::bootstrap : role::follower,
             std::make_shared<std::unique_ptr<replica_store>>(std::move(*store)),
             "the node started", false);
}

void role_supervisor::start_role(role next, store_box store, std::string reason, bool transfer) {
  role_args args{shared_node(), group_, handle(), std::move(store), std::move(reason), transfer};
  current_role_ = next;
  node().ports.log->write(
      severity::info, "role_started",
      {{"service", group_->name}, {"role", to_string(next)}, {"reason", args.reason}});
  switch (next) {
    case role::bootstrap:
      role_ = system().spawn<bootstrap_actor>(std::move(args), bootstrap);
      break;
    case role::follower: role_ = system().spawn<follower_actor>(std::move(args), follower); break;
    case role::candidate:
      role_ = system().spawn<candidate_actor>(std::move(args), candidate);
      break;
    case role::leader:
      node().ports.log->write(
          group_->partition_event_severity(),
          node().name + " is leader" +
              (group_->partition.is_sole() && group_->is_only_service ? ""
                                                                      : " of " + group_->name) +
              ", epoch " + to_string((*args.store)->epoch()) + ": " + args.reason);
      role_ = system().spawn<leader_actor>(std::move(args), leader);
      break;
  }
  monitor(role_);
  for (auto& f : std::exchange(stash_, {})) post(role_, std::move(f));
  node().registry->redirect(group_->replica, role_);
}

void role_supervisor::on_role_ended(const role_ended& ended) {
  if (!is_stopping() && !is_valid_transition(current_role_, ended.next))
    return fail("no transition from " + to_string(current_role_) + " to " + to_string(ended.next));
  // Notify local clients that this node no longer leads, before the next role learns of a new
  // leader.
  if (current_role_ == role::leader) on_leader_update({{}, leader_.epoch});
  pending_transition_ = ended;
}

// Starts the next role only after the previous role actor has exited, because the previous role
// could still use the store until then.
void role_supervisor::on_role_down(const caf::down_msg& down) {
  if (!role_ || down.source != role_.address()) return;
  role_ = nullptr;
  if (!pending_transition_ || !pending_transition_->store) {
    if (is_stopping()) return quit();
    if (pending_transition_) return fail("reopening the replica: " + pending_transition_->reason);
    node().ports.log->write(severity::error, "role_crashed",
                            {{"service", group_->name},
                             {"role", to_string(current_role_)},
                             {"reason", caf::to_string(down.reason)}});
    return fail(to_string(current_role_) + " crashed: " + caf::to_string(down.reason));
  }
  auto ended = std::move(*pending_transition_);
  pending_transition_.reset();
  if (is_stopping()) return close_store(std::move(*ended.store));
  stash_.insert(stash_.begin(), ended.pending.begin(), ended.pending.end());
  start_role(ended.next, std::move(ended.store), std::move(ended.reason), ended.transfer);
}

void role_supervisor::stop_role() {
  if (role_)
    post(role_, stop_request{});
  else if (pending_transition_)
    quit();
  // Otherwise the store is still being opened, and on_store_opened() will stop the supervisor.
}

/// Syncs the log and records a clean shutdown, so that the next start does not have to assume lost
/// entries. If recording fails, the next start may go through recovery, which is slower but safe.
void role_supervisor::close_store(std::unique_ptr<replica_store> store) {
  if (!store || store->recovery.boot_id == 0) return quit();
  closing_store_ = std::move(store);
  auto& log = *closing_store_->log;
  log.attach(handle(), {[](log_index) {}, [this](const failure&) { quit(); }});
  log.store_vote(log.vote(), [this] {
    auto closed = closing_store_->recovery;
    closed.boot_id = 0;
    run_job(
        lane::bulk,
        [closed, storage = node().ports.disk, path = closing_store_->recovery_path] {
          return store_recovery_state(*storage, path, closed);
        },
        [this](const status&) { quit(); });
  });
}

void role_supervisor::forward_to_role(const frame& msg) {
  if (role_ && !pending_transition_) return post(role_, msg);
  if (stash_.size() < stash_max) stash_.push_back(msg);
}

void role_supervisor::on_leader_update(const leader_update& update) {
  leader_ = update;
  update_leader_gauge(update.leader == node().id);
  watchers_.notify({.leader = update.leader, .epoch = update.epoch, .reason = update.reason});
}

void role_supervisor::update_leader_gauge(bool is_leader) {
  if (is_leader == std::exchange(is_leader_, is_leader) || !node().metrics) return;
  node()
      .metrics
      ->make_gauge("understudy_leader_partitions", "Partitions of the service that this node leads",
                   {{"service", group_->service.name()}})
      .add(is_leader ? 1 : -1);
}

}  // namespace understudy
