// The life of the role supervisor, in order:
// 1. make_behavior() starts to load the lease file, which holds the node's last grant, its epoch
//    and its maintenance mode. No role runs yet, and `granter_` is empty.
// 2. start_with() creates the lease granter and starts the first role. on_lease_file_unreadable()
//    decides what happens if the file cannot be read.
// 3. While roles come and go (spawn_role(), on_role_exited()), the supervisor passes changed
//    conditions to the role (update_conditions()), answers lease requests, and reports the status.
//
// The *conditions* are the local facts that can keep a node from being active (node_conditions). A
// granter *counts* once it has *merged*, that is, learned the promises of the other granters
// (promise_merge.hpp). An *exclusion* is a reason, taken from the cluster view, why this node must
// not campaign.
#include "actors/failover/active_passive/role_supervisor.hpp"

#include "actors/failover/active_passive/active.hpp"
#include "actors/failover/active_passive/candidate.hpp"
#include "actors/failover/active_passive/condition.hpp"
#include "actors/failover/active_passive/ineligible.hpp"
#include "actors/failover/active_passive/passive.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/controller_client.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy::active_passive {

namespace {

/// Returns true if a granter without a lease record learns the last grant from other granters.
bool can_merge(const group& of, const cluster_view& view) {
  const auto* granters = view.find_assignment(of.name, /*partition=*/0);
  return of.safety == safety::lease && view.generation() > 0 && granters != nullptr &&
         granters->replicas.size() > 1;
}

/// Creates the state that each role passes on to the next.
std::unique_ptr<group_tracker> make_first_tracker(const group& of, const lease_record& record,
                                                  std::uint64_t random_number, time_point now) {
  auto tracker = std::make_unique<group_tracker>();
  tracker->highest_epoch = record.grant.epoch;
  tracker->damper = rules::flap_damper{of.timing.flap_max, of.timing.flap_window};
  tracker->backoff = rules::give_way_backoff{of.timing.give_way_backoff};
  tracker->nonce = random_number | 1;  // 0 stands for a peer that was never heard.
  tracker->started_at = now;

  // Begin the two waits that role_base::follow_startup() ends.
  if (of.timing.startup_listen > duration{0}) tracker->connected_at = now;
  tracker->has_met_group = !of.fence;
  return tracker;
}

}  // namespace

caf::actor spawn_role_supervisor(caf::actor_system& system, const node_ptr& node, group settings) {
  settings.supervisor_key = replica_key(settings.name);
  if (settings.directory.empty()) settings.directory = settings.name;
  return system.spawn<role_supervisor>(node, std::make_shared<const group>(std::move(settings)));
}

role_supervisor::role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group)
    : basic_role_supervisor(config, std::move(node), {"group", group->name}, role::passive),
      group_(std::move(group)),
      report_(shared_node(), group_) {
  set_stop_handler([this] { on_stop(); });
}

// -- Handlers

caf::behavior role_supervisor::make_behavior() {
  register_as(group_->supervisor_key);
  start_watching_conditions();
  if (group_->node_table) check_node_liveness();

  // The first role starts once the lease file is loaded (on_lease_file_loaded()).
  load_lease_file();
  if (group_->reports_obstacles)
    after(group_->timing.write_time_max, [this] { on_lease_file_timeout(); });
  post(node().registry->find(partition_manager_key()), watch_view{handle()});

  // Frames that have no handler here go to the current role.
  auto table = granter_handlers();
  table.add(on_frame<message::FailoverHeartbeat>([this](const frame& f, const understudy::sender&) {
    track_heartbeat(f);
    forward(local_message{f});
  }));
  table.add(on<message::StatusRequest>(
      [this](auto, const understudy::sender& from) { send_status(from); }));
  return supervise(
      std::move(table),
      {[this](const view_changed&) { on_view_changed(); },
       [this](const health_changed& health) { on_health_changed(health); },
       [this](const workload_changed& update) { on_workload_changed(update); },
       [this](const hook_progress& progress) { on_hook_progress(progress); },
       [this](const obstacle_changed& update) { report_.set_obstacle(update.current); },
       [this](const maintenance_changed& update) { on_maintenance_changed(update); },
       [this](const takeover_command& command) { on_takeover_command(command); },
       [this](const selection_changed& update) { on_selection_changed(update); }});
}

/// Returns the handlers of the lease protocol, which work in every role.
dispatch_table role_supervisor::granter_handlers() {
  // Until the lease file is loaded, the node does not know what it has promised, and stays silent.
  const auto accepts = [this](const understudy::sender& from) {
    return granter_ && node().has_node(from.node);
  };
  return dispatch_table{
      {on<message::LeaseRequest>([this, accepts](auto request, const understudy::sender& from) {
         if (accepts(from)) granter_->handle_request(request, from);
       }),
       on<message::LeaseRelease>([this, accepts](auto, const understudy::sender& from) {
         if (accepts(from)) granter_->handle_release(from);
       }),
       on<message::PromiseQuery>([this, accepts](auto query, const understudy::sender& from) {
         if (accepts(from)) granter_->handle_query(query, from);
       }),
       on<message::PromiseReply>([this](auto reply, const understudy::sender& from) {
         if (sync_) sync_->handle_reply(reply, from);
       })}};
}

void role_supervisor::on_view_changed() {
  // Without a granter, on_lease_file_loaded() will read the view that is current by then.
  if (granter_) follow_view();
}

void role_supervisor::on_health_changed(const health_changed& health) {
  update_conditions([&](node_conditions& c) {
    c.health_error = health.health_error;
    c.checks_pending = false;
  });
}

void role_supervisor::on_workload_changed(const workload_changed& update) {
  // A late report about an earlier activation must not replace that of the current one.
  if (update.epoch < conditions_.workload.epoch) return;
  update_conditions([&](node_conditions& c) { c.workload = update; });
}

void role_supervisor::on_hook_progress(const hook_progress& progress) {
  if (progress == conditions_.hook) return;
  update_conditions([&](node_conditions& c) { c.hook = progress; });
}

void role_supervisor::on_maintenance_changed(const maintenance_changed& update) {
  // The granter stores the mode in the lease file, so that it survives a restart.
  if (granter_)
    granter_->set_maintenance(update.enabled);
  else
    pending_maintenance_ = update.enabled;
  update_conditions([&](node_conditions& c) { c.maintenance = update.enabled; });
}

void role_supervisor::on_takeover_command(const takeover_command& command) {
  // Until the lease file is loaded, no role runs, and the command would be queued. It could then
  // allow a takeover without a fence much later, when the operator's word may no longer hold.
  if (granter_)
    forward(local_message{command});
  else
    log_event("refuses to take over: its lease file is not loaded");
}

void role_supervisor::on_selection_changed(const selection_changed& update) {
  if (update.current == conditions_.selection) return;
  update_conditions([&](node_conditions& c) { c.selection = update.current; });
}

void role_supervisor::on_address_event(const vip_event& event) {
  // The link is a condition of the node in every role. The other events concern the current role.
  if (event.kind == vip_event_kind::link_down)
    update_conditions([&](node_conditions& c) { c.link_error = event.reason; });
  else if (event.kind == vip_event_kind::link_up)
    update_conditions([](node_conditions& c) { c.link_error.clear(); });
  else
    forward(local_message{address_notification{event}});
}

/// Starts a graceful shutdown. The role hands over if it is active, and then exits.
void role_supervisor::on_stop() {
  // No role runs before the lease file is loaded.
  if (!granter_) {
    quit();
    return;
  }
  update_conditions([](node_conditions& c) { c.stopping = true; });
}

void role_supervisor::on_exit() {
  basic_role_supervisor::on_exit();
  // Release the virtual IPs for every exit reason, because no role remains to manage the addresses.
  if (group_->vip) {
    group_->vip->watch({}, {});
    group_->vip->release({}, {});
  }
  sync_.reset();
  granter_.reset();
  report_.withdraw();
}

// -- Following the conditions, the cluster view and the granter

/// Sets the conditions with which the node starts, and subscribes to the events of its interface.
void role_supervisor::start_watching_conditions() {
  conditions_.witness = group_->witness;
  conditions_.selection = group_->initial_selection;
  conditions_.health_error = group_->pending_checks;
  conditions_.checks_pending = !group_->pending_checks.empty();
  if (!group_->selector_name.empty())
    conditions_.selection = {.selected = false,
                             .reason = group_->selector_name + " is not known yet"};

  // A witness has no addresses, and so no interface.
  if (group_->vip) {
    group_->vip->watch(handle(), [this](const vip_event& event) { on_address_event(event); });
    if (!group_->vip->is_link_up()) conditions_.link_error = "the network link is down";
  }
}

/// Adopts the group's assignment from the current cluster view.
void role_supervisor::follow_view() {
  const auto view = node().view();
  const bool has_changed = granter_->follow(*view);

  // Only granters campaign, unless another component selects the active node.
  std::string exclusion;
  if (view->is_provisional)
    exclusion = "the node waits for the cluster view";
  else if (group_->is_singleton && view->hold.holds_work())
    exclusion = view->hold.is_frozen ? "the cluster is frozen" : "the restored cluster is on hold";
  else if (group_->is_singleton && node().observed->distrusted->is_apart_from(*view))
    exclusion = "the node may be a copy, because the cluster view lacks its new address";
  else if (group_->selector_name.empty() && !granter_->granters().has_replica(node().id))
    exclusion = "the node is not one of the granters";
  if (exclusion != conditions_.exclusion)
    update_conditions([&](node_conditions& c) { c.exclusion = exclusion; });
  follow_granter();

  // A new assignment may require a merge of promises, or a report on a move (granter_sync.hpp).
  if (!has_changed || view->generation() == 0) return;
  sync_.emplace(*this, group_, *granter_);
  sync_timer_.cancel();
  sync_granter();
}

/// Runs granter_sync once per heartbeat until it has no work left, or the assignment has changed.
void role_supervisor::sync_granter() {
  const bool has_work_left = sync_->tick();
  if (has_work_left)
    sync_timer_.restart(*this, group_->timing.heartbeat, [this] { sync_granter(); });
}

/// Passes the granter's state on to the operator and to the role.
void role_supervisor::follow_granter() {
  report_.set_disk_error(granter_->disk_error());

  // The role must not campaign in an epoch that this node has promised already.
  const auto promised = granter_->durable_record().grant.epoch;
  const bool is_newer = promised > promised_epoch_;
  promised_epoch_ = promised;
  if (is_newer) forward(local_message{epoch_promised{promised}});

  // The heartbeats tell the peers whether they can count on this node's grant.
  const bool can_grant = granter_->counts() && granter_->disk_error().empty();
  if (can_grant != conditions_.can_grant)
    update_conditions([&](node_conditions& c) { c.can_grant = can_grant; });
}

/// Rewrites the lease file periodically, to notice a bad disk before a takeover needs it.
void role_supervisor::probe_disk() {
  granter_->persist();
  after(group_->timing.disk_probe_interval, [this] { probe_disk(); });
}

// -- Loading the lease file

void role_supervisor::load_lease_file() {
  run_on_lane(
      lane::log,
      [disk = node().ports.disk, directory = group_->directory] {
        return load_lease_record(*disk, directory);
      },
      [this](const result<lease_record>& record) {
        has_disk_responded_ = true;
        // After a timeout, the node may have started without the file.
        if (!granter_) on_lease_file_loaded(record);
      });
}

void role_supervisor::on_lease_file_timeout() {
  if (has_disk_responded_) return;

  // A lease is unsafe without the stored promise, so only a node in heartbeat mode starts anyway.
  constexpr auto error = "the disk does not respond";
  if (group_->safety == safety::lease)
    report_.set_disk_error(error);
  else
    on_lease_file_loaded(failure{errc::io_failed, error});
}

void role_supervisor::on_lease_file_loaded(const result<lease_record>& record) {
  if (record)
    start_with(*record);
  else
    on_lease_file_unreadable(record.error());
}

/// Decides how to go on without the lease file. The first case that applies wins:
/// 1. The group uses no lease, and the file is corrupted or the group reports obstacles: start
///    anyway.
/// 2. The disk has failed, but the file is not corrupted: exit, and be restarted.
/// 3. Other granters know the last grant: start, and ask them.
/// 4. Otherwise only the operator can help.
void role_supervisor::on_lease_file_unreadable(const failure& error) {
  // Without a lease, the file holds no promise, and the group needs an active node.
  const bool is_corrupted = error.code == errc::corrupted;
  if (group_->safety == safety::heartbeat && (is_corrupted || group_->reports_obstacles)) {
    log_event(
        "starts without its epoch and maintenance mode, because its lease file is unreadable");
    start_with(lease_record{});
    return;
  }

  // Any other error of the disk may pass, so let the parent supervisor restart this actor.
  if (!is_corrupted) {
    node().ports.log->write(severity::event, group_->name + ": " + error.text);
    fail(error.text);
    return;
  }

  // As after the loss of its disk, the node grants nothing until it has merged (promise_merge.hpp).
  if (can_merge(*group_, *node().view())) {
    log_event("asks the other granters for the last grant, because its lease file is corrupted");
    start_with(lease_record{});
    return;
  }

  // Report the corruption. If the process also runs services, keep reading the file until it is
  // repaired, because repeated failures of this actor would end the whole node.
  report_.set_corruption(error.text);
  if (group_->is_standalone)
    fail(error.text);
  else
    after(group_->timing.lease, [this] { load_lease_file(); });
}

// -- Starting roles

/// Starts the granter with the stored `record`, and then the first role.
void role_supervisor::start_with(const lease_record& record) {
  granter_.emplace(*this, group_, record, [this] { follow_granter(); });
  // For a short time, the node reports that the group cannot count on it (update_vote()).
  behind_until_ = now() + (group_->safety == safety::lease ? group_->timing.lease
                                                           : group_->timing.heartbeat_timeout());
  follow_view();
  if (group_->timing.disk_probe_interval > duration{0}) probe_disk();

  // A mode that the operator has set since the start is newer than the stored one.
  conditions_.maintenance = pending_maintenance_.value_or(record.maintenance);
  granter_->set_maintenance(conditions_.maintenance);

  // Choose the first role. Every node is excluded until it has the cluster view, so an exclusion is
  // not worth giving as the reason.
  auto view = make_first_tracker(*group_, record, node().ports.random->next(), now());
  const auto cause = conditions_.ineligibility();
  const auto first_role = cause ? role::ineligible : role::passive;
  const bool is_cause_notable = cause && conditions_.exclusion.empty();
  start_role({first_role, is_cause_notable ? cause.reason : "the node started",
              /*handoff=*/{}, std::make_shared<std::unique_ptr<group_tracker>>(std::move(view))});
}

caf::actor role_supervisor::spawn_role(role_ended previous) {
  const auto& reason = previous.reason;
  transition_reason_ = reason;

  // The conditions may have changed while no role was running.
  (*previous.view)->adopt(conditions_, group_->timing, now());
  ineligible_cause_ = previous.next == role::ineligible ? (*previous.view)->ineligibility().kind
                                                        : obstacle_kind::none;
  report_.set_role(previous.next);

  // An active node reports the epoch that it has won, and any other node the highest known one.
  epoch_ = previous.handoff.epoch;
  if (previous.next != role::active) epoch_ = std::max(epoch_, (*previous.view)->highest_epoch);

  role_args args{shared_node(), group_, handle(), previous.view, reason, previous.handoff};
  caf::actor next;
  switch (previous.next) {
    case role::passive: next = spawn_passive(system(), std::move(args)); break;
    case role::candidate: next = spawn_candidate(system(), std::move(args)); break;
    case role::active:
      // Without a lease, no promise records the epoch, which a restart must not use again.
      if (group_->safety == safety::heartbeat) granter_->persist_epoch(epoch_);
      log_event("is active, epoch " + to_string(epoch_) + ": " + reason);
      next = spawn_active(system(), std::move(args));
      break;
    case role::ineligible:
      // Log only what the operator would not expect.
      if (!group_->witness && conditions_.exclusion.empty() && !conditions_.checks_pending)
        log_event("is ineligible: " + reason);
      next = spawn_ineligible(system(), std::move(args));
      break;
  }

  post(group_->listener,
       role_changed{group_->name, previous.next, epoch_, reason, ineligible_cause_});
  return next;
}

void role_supervisor::on_role_exited(role_ended ended) {
  if (current_role() == role::active) log_event("is no longer active: " + ended.reason);
  start_role(std::move(ended));
}

void role_supervisor::log_event(const std::string& text) {
  node().ports.log->write(severity::event, group_->name + ": " + node().name + " " + text,
                          {{"event", "takeover"}});
}

/// Applies `update` to the node's conditions, and sends the result to the current role.
void role_supervisor::update_conditions(const std::function<void(node_conditions&)>& update) {
  update(conditions_);
  post(current_actor(), conditions_);

  // An ineligible node may stay so for another cause. No role change tells the listener of that.
  if (current_role() != role::ineligible) return;
  const auto cause = conditions_.ineligibility();
  if (!cause) return;  // The role is about to change, unless there is an address conflict.
  transition_reason_ = cause.reason;
  if (ineligible_cause_ == cause.kind) return;
  ineligible_cause_ = cause.kind;
  post(group_->listener,
       role_changed{group_->name, role::ineligible, epoch_, cause.reason, cause.kind});
}

// -- Reporting the status

/// Records the active node and the liveness of the sender for status reports.
void role_supervisor::track_heartbeat(const frame& f) {
  const auto from = f.head().from.node;
  if (from == node().id || !node().has_node(from)) return;
  opened_frame opened{f};
  const auto heartbeat = opened.body<message::FailoverHeartbeat>();

  // Store the epochs that the peers use. With a lease, that is not needed, because the promises of
  // a majority keep an epoch from being used twice.
  if (granter_ && group_->safety == safety::heartbeat) granter_->persist_epoch(f.head().epoch);

  // A peer with a slower timing is judged by its own timeout.
  const auto advertised = timing_of(heartbeat);
  report_.compare_timing(from, advertised);
  const auto timeout = std::max(group_->timing.heartbeat_timeout(), advertised.takeover.timeout());

  // Believe an active peer even in an older epoch if no other is heard. After a failed candidacy,
  // this node knows a higher epoch than that of the active node.
  const bool is_credible =
      f.head().epoch >= epoch_ || active_node_ == from || now() > active_silent_at_;
  if (heartbeat.getRole() == message::FailoverRole::ACTIVE && is_credible) {
    active_node_ = from;
    active_silent_at_ = now() + timeout;
    if (current_role() != role::active) epoch_ = std::max(epoch_, f.head().epoch);
  } else if (active_node_ == from) {
    active_node_ = {};
  }

  if (group_->node_table) publish_liveness(from, timeout, heartbeat.getLeaving());
}

/// Records a heartbeat in the node table, which the owner of the group may have given it. The peer
/// `from` is suspected after a silence of `timeout`, or at once if it is leaving.
void role_supervisor::publish_liveness(node_id from, duration timeout, bool is_leaving) {
  peer_timeouts_[from] = timeout;
  auto& status = nodes_[from];
  const bool stays_alive = status.state == node_state::alive && !is_leaving;
  status.node = from;
  status.name = node().name_of(from);
  status.state = is_leaving ? node_state::suspected : node_state::alive;
  status.last_contact = now();
  if (stays_alive)
    group_->node_table->record_contact(from, now());
  else
    group_->node_table->put(status);
}

/// Marks the peers that have fallen silent as suspected, once per heartbeat timeout.
void role_supervisor::check_node_liveness() {
  const auto timeout = group_->timing.heartbeat_timeout();
  for (auto& [id, status] : nodes_) {
    if (status.state != node_state::alive) continue;
    if (now() - *status.last_contact < peer_timeouts_[id]) continue;
    status.state = node_state::suspected;
    group_->node_table->put(status);
  }
  after(timeout, [this] { check_node_liveness(); });
}

/// Returns why the node could not take over or, if the node is active, why it does not serve.
obstacle role_supervisor::current_obstacle() const {
  if (current_role() != role::active) return report_.current_obstacle();
  const auto& workload = conditions_.workload;
  if (workload.epoch != epoch_ || workload.state == workload_state::working) return {};
  return {obstacle_kind::workload, workload.error};
}

/// Returns whether the group can count on this node if the node `active` stops.
///
/// After a start, the node is behind until it hears the active node and grants the lease to it.
/// Before that, it would miss the handover, or reject the successor for the sake of its stored
/// grant. The state ends for good when that grant expires or, without a lease, after a heartbeat
/// timeout, so readiness never depends on an election.
vote_state role_supervisor::update_vote(node_id active) {
  if (!granter_) return vote_state::UNKNOWN;
  const bool follows_active = !active.is_none() && (group_->safety == safety::heartbeat ||
                                                    granter_->current_holder() == active);
  if (follows_active || !granter_->counts()) behind_until_ = {};

  // A granter that has not merged the promises of the others is of no use in an election.
  if (granter_->granters().has_replica(node().id) && !granter_->counts())
    return vote_state::ABSTAINS;
  return now() < behind_until_ ? vote_state::BEHIND : vote_state::CURRENT;
}

void role_supervisor::send_status(const understudy::sender& from) {
  // Forget an active node that has fallen silent. A node that is not a granter needs this timeout,
  // because a peer sends it heartbeats only while active, and so never reports its next role.
  const bool may_miss_step_down = !granter_ || !granter_->granters().involves(node().id);
  if ((may_miss_step_down || group_->reports_obstacles) && now() > active_silent_at_)
    active_node_ = {};

  constexpr std::size_t status_words = 64;
  (void)send_frame<message::ServiceStatus>(
      from.reply_address(), epoch_,
      [this](message::ServiceStatus::Builder status) { fill_status(status); }, status_words);
}

void role_supervisor::fill_status(message::ServiceStatus::Builder status) {
  // The group appears as a service without a log, whose leader is the active node.
  status.setName(group_->name);
  status.setRole(reported_role());
  status.setEpoch(epoch_.value);
  status.setCaughtUp(true);
  const auto active = current_role() == role::active ? node().id : active_node_;
  const auto vote = update_vote(active);
  status.setIncomplete(vote == vote_state::ABSTAINS);
  if (!active.is_none()) status.setLeader(node().name_of(active));

  // Say why the node has its role. Each later reason is more specific, and replaces the earlier.
  const bool is_ineligible = current_role() == role::ineligible;
  const auto& selection_reason = conditions_.selection.reason;
  status.setReason(selection_reason.empty() || is_ineligible ? transition_reason_
                                                             : selection_reason);
  if (vote == vote_state::BEHIND && current_role() == role::passive)
    status.setReason("the node has just started, and does not follow an active node yet");
  if (is_ineligible && !conditions_.exclusion.empty()) status.setReason(conditions_.exclusion);

  // A witness never takes over, so nothing is an obstacle to it.
  const auto found = current_obstacle();
  if (found && group_->reports_obstacles && !group_->witness) {
    status.setObstacle(found.reason);
    status.setObstacleAdvice(found.next_step);
  }
  write_condition(status, condition_of({.role = current_role(),
                                        .grant = vote,
                                        .is_witness = group_->witness,
                                        .has_obstacle = status.hasObstacle(),
                                        .hears_holder = !active.is_none()}));

  // List the group's addresses, whether or not this node holds them.
  if (!group_->vip || group_->vip->addresses().empty()) return;
  const auto& configured = group_->vip->addresses();
  auto addresses = status.initAddresses(static_cast<unsigned>(configured.size()));
  for (unsigned i = 0; i < addresses.size(); ++i) addresses.set(i, to_string(configured[i]));
}

message::Role role_supervisor::reported_role() const {
  if (!granter_) return message::Role::OPENING;
  if (group_->witness) return message::Role::WITNESS;
  return static_cast<message::Role>(current_role());
}

}  // namespace understudy::active_passive
