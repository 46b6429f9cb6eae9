// Terms:
// - view() is this node's record of the group (group_tracker.hpp). node().view() is the *cluster
//   view*, which lists the cluster's nodes.
// - A candidate fences each *rival*, a peer that could be active, unless the rival *consents* to
//   the takeover (takeover_rules.hpp).
// - An *obstacle* is a reason why this node could not take over.
// - A peer is *stopped* from its fence or its announced shutdown until it is heard again.
// - A *nonce* is a random number that identifies one start of a node.
// - The *hook* is the operator's program `active`, which draws the clients to a node that has
//   become active. The hook that ends last wins, so the active node repeats its own after a peer's.
#include "actors/failover/active_passive/role_actor.hpp"

#include <understudy/config.hpp>

#include "runtime/core/backoff.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <chrono>

namespace understudy::active_passive {

using std::chrono::duration_cast;
using std::chrono::microseconds;

role_base::role_base(caf::actor_config& config, role_args args,
                     message::FailoverRole advertised_role)
    : supervised_role(config, args.node, args.supervisor, args.group->supervisor_key),
      args_(std::move(args)),
      group_(args_.group),
      view_(std::move(*args_.view)),
      advertised_role_(advertised_role) {
  ensure(view_ != nullptr);
}

// -- Handlers

caf::behavior role_base::serve_role(dispatch_table extra_handlers) {
  // The first tick tells the peers of the new role at once.
  next_tick_at_ = now();
  tick();

  // The timers of the previous role have ended with it.
  if (!is_ending())
    for (const auto& [id, peer] : view().peers)
      if (peer.refusals) after(duration{0}, [this, refusing = id] { await_departure(refusing); });

  // Every role receives the peers' heartbeats, and these local messages through the supervisor.
  extra_handlers.add(
      on<message::FailoverHeartbeat>(std::bind_front(&role_base::handle_heartbeat, this)));
  return serve(
      std::move(extra_handlers),
      {[this](const node_conditions& current) { on_conditions(current); },
       [this](const fence_ended& outcome) { record_fence(outcome); },
       [this](const epoch_promised& promise) {
         view().highest_epoch = std::max(view().highest_epoch, promise.epoch);
       },
       [this](const hook_obstacle_changed& update) { view().hook_obstacle = update.current; },
       [this](const takeover_command& command) { on_takeover_command(command); },
       [this](handover_command) { on_handover_command(); },
       [this](const address_notification& notice) { on_address_event(notice.event); },
       [this](const peer_connection_refused& notice) { on_connection_refused(notice.node); }},
      [](const frame&) {});  // Drop frames that only another role handles.
}

void role_base::tick() {
  if (is_ending()) return;

  // Keep a steady rhythm, but do not catch up on the ticks that a pause has skipped.
  const auto lateness = now() - next_tick_at_;
  next_tick_at_ = std::max(next_tick_at_ + timing().heartbeat, now());
  after(next_tick_at_ - now(), [this] { tick(); });

  // The role acts first, because it may end, and must then not advertise itself any more.
  follow_startup();

  // A small delay is normal. Only a longer one is reported to the role as a pause of the process.
  const bool was_paused = lateness > takeover_timing().pause_max();
  on_tick(was_paused ? lateness : duration{0});
  if (is_ending()) return;
  broadcast_heartbeat();
  repeat_handover();
  report_obstacle();
}

void role_base::handle_heartbeat(message::FailoverHeartbeat::Reader heartbeat,
                                 const understudy::sender& from) {
  if (from.node == node().id || !node().has_node(from.node)) return;

  // Remove the records of nodes that have left the cluster. Doing so only when a record is added is
  // enough to bound the map.
  if (!view().peers.contains(from.node))
    std::erase_if(view().peers, [this](const auto& each) { return !node().has_node(each.first); });
  auto& peer = view().peers[from.node];

  // Datagrams can be reordered. Ignore a heartbeat from an older epoch of the active peer.
  if (peer.is_active() && from.epoch < peer.epoch) return;

  // Find out whether the peer has run its hook. That compares the heartbeat with the previous one,
  // so it must precede the recording. A witness never becomes active.
  const bool ran_hook =
      may_have_run_hook(peer, heartbeat) && std::ranges::count(group_->witnesses, from.node) == 0;
  record_heartbeat(peer, heartbeat, from.epoch);

  // Learn what the peer knows about the group.
  if (peer.is_active()) view().fence_error.clear();
  view().highest_epoch = std::max(view().highest_epoch, from.epoch);
  view().previous.merge({.node = {heartbeat.getLastActiveNode()},
                         .epoch = {heartbeat.getLastActiveEpoch()},
                         .graceful = heartbeat.getLastActiveGraceful()});
  view().highest_epoch = std::max(view().highest_epoch, view().previous.epoch);
  const auto peer_state = peer;  // Copy, because on_heartbeat() may modify the view.

  // Trust the peer's list of stopped nodes only if the peer hears this node. Otherwise the list may
  // name this node too, and two running nodes could take each other for stopped.
  if (peer.hears_this_node) adopt_stopped_peers(heartbeat);
  follow_startup();

  answer_candidacy(heartbeat, from);

  // The rest depends on the role.
  if (ran_hook) on_peer_ran_hook(from.node);
  on_heartbeat(from.node, peer_state);
}

/// Consents to the takeover of a candidate, which asks for that by a nonzero number in its
/// heartbeat. Consents only if this node certainly holds no address and is no candidate itself.
void role_base::answer_candidacy(message::FailoverHeartbeat::Reader heartbeat,
                                 const understudy::sender& from) {
  const auto candidacy = heartbeat.getCandidacy();
  const bool is_idle = advertised_role_ == message::FailoverRole::PASSIVE ||
                       advertised_role_ == message::FailoverRole::INELIGIBLE;
  if (candidacy == 0 || !is_idle || view().release_failed) return;
  send_to<message::TakeoverConsent>(from.node, from.epoch,
                                    [&](auto consent) { consent.setCandidacy(candidacy); });
}

void role_base::on_conditions(const node_conditions& current) {
  view().adopt(current, timing(), now());
  on_conditions_changed();
}

/// Handles `guard takeover`, by which an operator lets a node campaign although it has not heard
/// its peers since its start.
void role_base::on_takeover_command(const takeover_command& command) {
  // The command cannot make the node eligible, and an active node has no use for it.
  if (advertised_role_ == message::FailoverRole::INELIGIBLE) {
    log_event(node().name + " refuses to take over: " + view().ineligible_reason());
    return;
  }
  if (advertised_role_ == message::FailoverRole::ACTIVE) return;
  log_event("an operator allows " + node().name + " to take over" +
            (command.without_fence ? ", and vouches that the silent nodes are down" : ""));

  // The permission lasts for one campaign, in which every rival may have to be fenced.
  const auto current = takeover();
  const auto rivals = current.rivals();
  const auto fences = group_->fence ? rivals.size() : 0;
  auto& permission = view().last_overrule;
  permission = {.given_at = now(),
                .ends_at = now() + rules::overrule_time(timing(), timing().hook_timeout, fences)};

  // The operator's word that the nodes are down covers only those that are silent now.
  for (const auto each : rivals)
    if (command.without_fence && current.is_silent(each)) permission.vouched_down.push_back(each);

  // Do not wait for the backoff after a failed fence.
  view().fence_error.clear();
  on_conditions_changed();
}

void role_base::record_fence(const fence_ended& outcome) {
  view().is_fencing = false;

  // Back off exponentially while fences fail. The retry time is set after a success too, but the
  // passive role obeys it only while `fence_error` is not empty.
  const bool is_repeated = !view().fence_error.empty();
  view().fence_error = outcome.error;
  const auto first = timing().heartbeat_timeout();
  const backoff series{first, 2 * std::max(first, timing().hook_timeout)};
  view().fence_backoff = is_repeated ? series.next(view().fence_backoff) : series.first;
  view().fence_retry_at = now() + view().fence_backoff;

  // After a success, record the victim as stopped. If its nonce has changed since the fence began,
  // however, it may have restarted after the fence, and may be running.
  auto& peer = view().peers[outcome.victim];
  if (outcome.error.empty() && peer.nonce == outcome.victim_nonce) {
    peer.stopped_at = outcome.began_at;
    peer.is_hook_pending = false;
  }
  on_fence_ended(outcome);
}

void role_base::on_connection_refused(node_id node) {
  const auto it = view().peers.find(node);
  if (it == view().peers.end()) return;
  it->second.refusals = rules::add_refusal(it->second.refusals, now(), takeover_timing());
  await_departure(node);
}

/// Records that the process of `node` is gone, as soon as its refusals and its silence prove that.
void role_base::await_departure(node_id node) {
  if (is_ending()) return;
  const auto it = view().peers.find(node);
  if (it == view().peers.end()) return;
  auto& peer = it->second;
  if (peer.left_at || !peer.refusals || !peer.last_contact) return;

  const auto gone_at = rules::departure_time(*peer.refusals, *peer.last_contact, timing_for(peer));
  if (!gone_at) return;
  if (now() < *gone_at) {
    after(*gone_at - now(), [this, node] { await_departure(node); });
    return;
  }

  // If the peer has restarted, the peer's next heartbeat clears `left_at` again.
  peer.left_at = now();

  // To the role, this is the same as a heartbeat in which the peer announces its departure. Pass a
  // copy, because the role may modify the view.
  const auto peer_state = peer;
  on_heartbeat(node, peer_state);
}

/// Handles a message that arrives after the role has begun to end.
void role_base::on_late_message(const local_message& msg) {
  // Do not defer node_conditions: the supervisor passes the current value to the next role.
  if (msg.get<node_conditions>() == nullptr) defer_to_next_role(msg);
}

void role_base::transition_to(role next, std::string reason,
                              understudy::active_passive::role_handoff next_handoff) {
  if (!view_) return;  // The role has ended already.
  auto box = std::make_shared<std::unique_ptr<group_tracker>>(std::move(view_));
  hand_over(local_message{role_ended{next, std::move(reason), next_handoff, std::move(box)}});
}

void role_base::on_exit() {
  supervised_role::on_exit();
  view_.reset();
  args_ = {};
}

// -- Helpers for the roles

rules::takeover_rules role_base::takeover() {
  cluster_ = node().view();
  return {*group_, view(), *cluster_, node().id, now()};
}

unsigned role_base::priority() const {
  // A standby whose workload has failed ranks last, so that another node gets the next chance.
  constexpr unsigned lowest_priority = 0;
  const bool is_demoted =
      view_->has_workload_failed && advertised_role_ != message::FailoverRole::ACTIVE;
  return is_demoted ? lowest_priority : configured_priority();
}

unsigned role_base::configured_priority() const {
  if (!group_->follows_node_priority) return group_->priority;
  const auto cluster = node().view();
  const auto found = cluster->priorities.find(node().id);
  return found == cluster->priorities.end() ? node_config{}.priority : found->second;
}

std::size_t role_base::own_rank() {
  return rules::rank(own_contender(), view().contenders(now(), timing().heartbeat_timeout()));
}

node_id role_base::best_successor(handover_kind kind) {
  auto eligible = view().contenders(now(), timing().heartbeat_timeout());

  // A handover that is not needed is not worth a reluctant successor.
  if (kind == handover_kind::optional)
    std::erase_if(eligible, [](const auto& each) { return each.is_reluctant; });

  // For an operator's request, undo the demotion of the peers whose workload has failed.
  if (kind == handover_kind::requested)
    for (auto& each : eligible) each.priority = view().peers[each.node].configured_priority;

  // A node that is leaving the cluster is the last resort.
  const auto is_draining = [cluster = node().view()](const rules::contender& each) {
    const auto* found = cluster->find(each.node);
    return found == nullptr || found->membership != node_membership::active;
  };
  if (!std::ranges::all_of(eligible, is_draining)) std::erase_if(eligible, is_draining);

  // Keep only the peers that reach the most nodes (link_table.hpp).
  const auto cut_links = [this](const rules::contender& each) {
    return node().observed->links.cut_links(each.node);
  };
  if (!eligible.empty()) {
    const auto fewest = cut_links(std::ranges::min(eligible, {}, cut_links));
    std::erase_if(eligible, [&](const auto& each) { return cut_links(each) > fewest; });
  }

  // Among those, the takeover order decides.
  for (const auto& each : eligible)
    if (rules::rank(each, eligible) == 0) return each.node;
  return {};
}

std::string role_base::takeover_reason(const std::string& reason) const {
  const auto& selection_reason = view_->local.selection.reason;
  return selection_reason.empty() ? reason : selection_reason + "; " + reason;
}

std::optional<std::string> role_base::find_address_conflict(
    const std::vector<hardware_address>& holders) {
  for (const auto& mac : holders) {
    if (mac == vip().mac_address()) return "another program has added the address on this machine";
    if (!view().is_member_mac(mac))
      return "the address is in use by a foreign host, " + understudy::to_string(mac);
  }
  return std::nullopt;
}

void role_base::log_event(const std::string& text) {
  node().ports.log->write(severity::event, group_->name + ": " + text);
}

rules::lease_tally role_base::make_lease_tally() const {
  // Start at a random round, so that late replies to an earlier role match no round. Clearing the
  // top two bits leaves room to count the rounds without an overflow.
  const auto first_round = node().ports.random->next() >> 2;
  return {rules::hold_time(timing().lease, timing().drift_ppm), first_round};
}

frame role_base::request_lease(rules::lease_tally& tally) {
  // The round starts before the request is sent, so the holder's lease ends before any granter's.
  const auto current = granters();
  const auto round = tally.start_round(now(), current);
  const auto fill = [&](message::LeaseRequest::Builder request) {
    request.setRound(round);
    request.setLeaseMicros(static_cast<std::uint64_t>(timing().lease / microseconds{1}));
    request.setAssignmentVersion(current.version);
    request.setNonce(view_->nonce);
    request.setRenewal(advertised_role_ == message::FailoverRole::ACTIVE);
  };
  return send_to_each<message::LeaseRequest>(current.replicas, epoch_, fill);
}

void role_base::release_lease() {
  send_to_each<message::LeaseRelease>(granters().involved_nodes(), epoch_, [](auto) {});
}

// -- Sending and recording heartbeats

/// Writes this node's state into `heartbeat`.
void role_base::fill_heartbeat(message::FailoverHeartbeat::Builder heartbeat, farewell kind) {
  // The role and the rank. A node that would not take over advertises itself as ineligible, so that
  // no peer waits for it.
  const bool leaving = kind != farewell::none;
  const bool is_unselected =
      advertised_role_ == message::FailoverRole::PASSIVE && !view_->local.selection.selected;
  heartbeat.setRole(leaving || is_unselected ? message::FailoverRole::INELIGIBLE
                                             : advertised_role_);
  heartbeat.setPriority(static_cast<std::uint16_t>(priority()));
  heartbeat.setConfiguredPriority(static_cast<std::uint16_t>(configured_priority()));
  heartbeat.setLeaving(leaving);

  // The timing, by which the peers judge this node's silence.
  heartbeat.setIntervalMicros(static_cast<std::uint64_t>(timing().heartbeat / microseconds{1}));
  heartbeat.setMissedHeartbeats(static_cast<std::uint8_t>(timing().missed_heartbeats));
  if (group_->safety == safety::lease)
    heartbeat.setLeaseMicros(static_cast<std::uint64_t>(timing().lease / microseconds{1}));

  // The current and the last activation, from which the peers find overlaps and the newest epoch.
  if (active_since_ && !leaving)
    heartbeat.setActiveMicros(
        static_cast<std::uint64_t>(duration_cast<microseconds>(now() - *active_since_).count()));
  const auto& previous = view_->previous;
  heartbeat.setLastActiveNode(previous.node.value);
  heartbeat.setLastActiveEpoch(previous.epoch.value);
  heartbeat.setLastActiveGraceful(previous.graceful);

  // The MAC address, by which the peers tell this node from a foreign host.
  if (group_->vip) {
    const auto mac = group_->vip->mac_address();
    heartbeat.setMacAddress(kj::arrayPtr(mac.data(), mac.size()));
  }

  fill_takeover_state(heartbeat, kind);
}

/// Writes what the peers need for the takeover rules (takeover_rules.hpp). Also updates
/// `is_reluctant_`, so that this node ranks itself by the same value as its peers do.
void role_base::fill_takeover_state(message::FailoverHeartbeat::Builder heartbeat, farewell kind) {
  const bool is_active = advertised_role_ == message::FailoverRole::ACTIVE;
  const bool is_candidate = advertised_role_ == message::FailoverRole::CANDIDATE;
  const bool is_standby = is_candidate || advertised_role_ == message::FailoverRole::PASSIVE;
  is_reluctant_ = is_standby && takeover().is_reluctant();
  const auto& local = view_->local;
  heartbeat.setNonce(view_->nonce);
  heartbeat.setReluctant(is_reluctant_);
  heartbeat.setCannotGrant(!local.can_grant);
  heartbeat.setHearsActive(!current_active().is_none());
  heartbeat.setCandidacy(candidacy_);
  heartbeat.setStopped(kind == farewell::stopped && !view_->release_failed);

  // The progress of the hook. The hook is *pending* if it runs or is about to: on a candidate, and
  // on an active node whose hook has not succeeded yet. If this node then falls silent, the active
  // peer must assume that the hook has run, and repeat its own.
  const bool is_workload_working =
      local.workload.epoch == epoch_ && local.workload.state == workload_state::working;
  heartbeat.setHookRuns(local.hook.ended_runs);
  heartbeat.setHookPending(local.hook.is_running || is_candidate ||
                           (is_active && !is_workload_working));

  // Only fencing and the report of obstacles use the lists, which grow with the group.
  const bool elects_by_priority = group_->selector_name.empty();
  if (group_->fence || (group_->reports_obstacles && elects_by_priority))
    fill_peer_lists(heartbeat);
}

/// Lists the peers that this node hears and, if it is active, those that it knows to be stopped.
void role_base::fill_peer_lists(message::FailoverHeartbeat::Builder heartbeat) {
  std::vector<std::uint64_t> heard;
  std::vector<std::pair<node_id, time_point>> stopped;
  for (const auto& [id, peer] : view_->peers) {
    if (!peer.stopped_at && peer.was_heard_within(timing().heartbeat_timeout(), now()))
      heard.push_back(peer.nonce);
    if (peer.stopped_at && advertised_role_ == message::FailoverRole::ACTIVE)
      stopped.emplace_back(id, *peer.stopped_at);
  }
  heartbeat.setHeardNonces(kj::ArrayPtr<const std::uint64_t>{heard.data(), heard.size()});

  // The clocks of two nodes differ, so the heartbeat carries ages instead of times.
  auto list = heartbeat.initStoppedPeers(static_cast<unsigned>(stopped.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& [id, stopped_at] = stopped[i];
    list[i].setNode(id.value);
    list[i].setAgoMicros(static_cast<std::uint64_t>((now() - stopped_at) / microseconds{1}));
  }
}

// The active node advertises its own epoch. All other roles advertise the highest known epoch.
understudy::epoch role_base::heartbeat_epoch() const {
  return advertised_role_ == message::FailoverRole::ACTIVE ? epoch_ : view_->highest_epoch;
}

void role_base::send_heartbeat(node_id to) {
  send_to<message::FailoverHeartbeat>(
      to, heartbeat_epoch(), [this](auto heartbeat) { fill_heartbeat(heartbeat, farewell::none); });
}

/// Only the granters exchange heartbeats with each other, so that a large cluster needs no traffic
/// between all pairs of nodes. The active node and a selected node inform all nodes.
std::vector<node_id> role_base::heartbeat_recipients() const {
  const bool is_selected = !group_->selector_name.empty() && view_->local.selection.selected;
  std::vector<node_id> recipients;
  if (advertised_role_ == message::FailoverRole::ACTIVE || is_selected) {
    const auto cluster = node().view();
    for (const auto& each : cluster->nodes) recipients.push_back(each.id);
  } else if (const auto current = granters(); current.involves(node().id)) {
    recipients = current.involved_nodes();
  }
  std::erase(recipients, node().id);
  return recipients;
}

void role_base::broadcast_heartbeat(farewell kind) {
  send_to_each<message::FailoverHeartbeat>(
      heartbeat_recipients(), heartbeat_epoch(),
      [&](auto heartbeat) { fill_heartbeat(heartbeat, kind); });
}

/// Updates the record `peer` from the peer's latest heartbeat.
void role_base::record_heartbeat(tracked_peer& peer, message::FailoverHeartbeat::Reader heartbeat,
                                 understudy::epoch sender_epoch) {
  const bool was_active = peer.is_active();
  const bool has_restarted = peer.nonce != heartbeat.getNonce();

  // Record the peer's role and rank.
  peer.nonce = heartbeat.getNonce();
  peer.role = heartbeat.getRole();
  peer.epoch = sender_epoch;
  peer.priority = heartbeat.getPriority();
  peer.configured_priority = heartbeat.getConfiguredPriority();
  peer.last_contact = now();
  peer.left_at.reset();
  if (has_restarted) peer.refusals.reset();
  if (heartbeat.getLeaving()) peer.left_at = now();

  // Note when a peer has released the addresses, because a selected node may then campaign at once.
  // There are two signs. Either the peer was active and now has another role. Or it announces that
  // it is leaving without having stopped, which only the active role does, after its release.
  const bool has_changed_role = was_active && peer.role != message::FailoverRole::ACTIVE;
  const bool has_stepped_down = !was_active && heartbeat.getLeaving() && !heartbeat.getStopped();
  if (has_changed_role || has_stepped_down) view().peer_released_at = now();

  // A witness sends no MAC address.
  const auto mac = heartbeat.getMacAddress();
  if (mac.size() == peer.mac_address.size())
    std::copy(mac.begin(), mac.end(), peer.mac_address.begin());

  // Translate the start of the peer's active period to the local clock, once for each period.
  if (peer.role != message::FailoverRole::ACTIVE)
    peer.active_since.reset();
  else if (!was_active || !peer.active_since)
    peer.active_since = now() - microseconds{heartbeat.getActiveMicros()};

  // Copy what the takeover rules need. Within one start, a reordered heartbeat must not lower the
  // count of hook runs.
  peer.timing = timing_of(heartbeat);
  peer.is_reluctant = heartbeat.getReluctant();
  peer.can_grant = !heartbeat.getCannotGrant();
  peer.hears_active = heartbeat.getHearsActive();
  peer.is_hook_pending = heartbeat.getHookPending();
  peer.hook_runs = std::max(has_restarted ? 0 : peer.hook_runs, heartbeat.getHookRuns());

  // The peer hears this node if it lists the nonce of this node's current start.
  peer.hears_this_node = false;
  for (const auto each : heartbeat.getHeardNonces())
    if (each == view().nonce) peer.hears_this_node = true;
  peer.knows_this_node = peer.hears_this_node || (peer.knows_this_node && !has_restarted);

  record_claim(peer, heartbeat);
}

/// Records whether `peer` claims the group, and whether it has stopped. Call after its role and its
/// epoch have been recorded.
void role_base::record_claim(tracked_peer& peer, message::FailoverHeartbeat::Reader heartbeat) {
  // A *claim* is the epoch in which the peer campaigns or is active. It stays open until the peer
  // reports another role. A delayed heartbeat from before the claim also reports another role, but
  // has a lower epoch, and must not close the claim.
  if (peer.role == message::FailoverRole::ACTIVE || peer.role == message::FailoverRole::CANDIDATE)
    peer.open_claim = std::max(peer.open_claim, std::optional{peer.epoch});
  else if (peer.open_claim <= peer.epoch)
    peer.open_claim.reset();

  // A peer that is heard is running. The exception is the last heartbeat of a shutdown, after which
  // the peer need not be fenced.
  peer.stopped_at.reset();
  const bool has_shut_down = heartbeat.getStopped() && !peer.open_claim;
  if (has_shut_down && takeover().may_rely_on_shutdown(peer)) peer.stopped_at = now();
}

/// Returns true if the hook of `peer` may have run between its previous heartbeat and `heartbeat`.
bool role_base::may_have_run_hook(const tracked_peer& peer,
                                  message::FailoverHeartbeat::Reader heartbeat) {
  if (timing().hook_timeout == duration{0}) return false;

  // Each heartbeat counts the hook runs since the peer's start. Without a restart, compare the
  // counts.
  if (heartbeat.getNonce() == peer.nonce) return heartbeat.getHookRuns() > peer.hook_runs;

  // After a restart, the count begins at 0 again, and may hide a run. Suppose that node b was cut
  // off from the active node a, became active, ran its hook and crashed. Node a sees only the new
  // nonce. It must assume a run, unless it knows that b cannot have been active meanwhile:
  // - With a lease or fencing, two nodes are never active at once. It is enough that b was known to
  //   be stopped, or was last heard in the epoch in which a is still active, or in a newer one.
  // - Without either, b must have stopped so recently that it has only had time to listen, as a
  //   node does after its start before it campaigns.
  const bool excludes_overlaps = group_->fence || group_->safety == safety::lease;
  const bool was_kept_passive =
      excludes_overlaps ? peer.stopped_at || peer.epoch >= epoch_
                        : peer.stopped_at && now() - *peer.stopped_at < timing().startup_listen;

  // Even then, a hook may have been pending before the restart, or may have run since.
  return !was_kept_passive || peer.is_hook_pending || heartbeat.getHookRuns() > 0;
}

/// Takes over what the active node knows about stopped peers, also from before this node's start.
void role_base::adopt_stopped_peers(message::FailoverHeartbeat::Reader heartbeat) {
  constexpr std::uint64_t ago_micros_max = std::uint64_t{1} << 50;  // Fits into a time_point.
  for (const auto each : heartbeat.getStoppedPeers()) {
    const node_id id{each.getNode()};
    const bool is_peer = id != node().id && node().has_node(id);
    if (!is_peer || each.getAgoMicros() > ago_micros_max) continue;

    // A peer that this node has heard after that time is running again.
    const time_point stopped_at = now() - microseconds{each.getAgoMicros()};
    if (auto& peer = view().peers[id]; !peer.stopped_at && peer.last_contact < stopped_at)
      peer.stopped_at = stopped_at;
  }
}

// -- Work of each tick, and reports

/// Ends the two waits that keep a node from campaigning after its start (takeover_rules.hpp):
/// - `connected_at` is set while the node listens for an active node, for a limited time.
/// - `has_met_group` is false while the node may not fence, because it has not heard its peers.
void role_base::follow_startup() {
  auto& own = view();
  if (own.has_met_group && !own.connected_at) return;
  const auto current = takeover();
  const bool had_to_wait = static_cast<bool>(current.startup_obstacle());

  // The wait for the permission to fence ends only when the group has been heard.
  if (!own.has_met_group) own.has_met_group = current.has_heard_group(own.started_at);

  // The listening ends then too, or after its time.
  if (own.connected_at) {
    const bool has_listened_enough = now() - *own.connected_at >= timing().startup_listen;
    if (has_listened_enough || current.has_heard_group(*own.connected_at)) own.connected_at.reset();
  }

  // Peers stop waiting at about the same time, and must then campaign in the order of their ranks.
  if (had_to_wait) own.listening_since = now();
}

/// Sends the last Handover again until the successor campaigns, because the datagram may be lost.
///
/// A successor that takes over by a timeout instead would have to fence every silent peer.
void role_base::repeat_handover() {
  auto& sent = view().unconfirmed_handover;
  if (!sent || now() - sent->sent_at < timing().heartbeat / 2) return;

  // Stop once the successor campaigns in that epoch, or has had time enough to do so.
  const bool is_confirmed = view().highest_epoch >= sent->epoch;
  if (is_confirmed || now() - sent->sent_at > timing().heartbeat_timeout()) {
    sent.reset();
    return;
  }
  send_to<message::Handover>(sent->successor, sent->epoch, [&](auto handover) {
    handover.setReleased(true);
    handover.setGraceful(sent->graceful);
  });
}

/// Tells the supervisor when the reason why this node could not take over has changed.
void role_base::report_obstacle() {
  if (!group_->reports_obstacles) return;
  auto found = advertised_role_ == message::FailoverRole::ACTIVE ? obstacle{}
                                                                 : takeover().standby_obstacle();
  if (reported_obstacle_ == found) return;
  reported_obstacle_ = found;
  post(supervisor(), obstacle_changed{std::move(found)});
}

void role_base::report_overlap(node_id rival, const tracked_peer& peer_state) {
  auto& last = view().last_active_period;
  if (!last || !peer_state.active_since || peer_state.epoch < last->epoch) return;

  // The peer's heartbeat says for how long it has been active, so no clocks are compared.
  const auto length = rules::overlap_duration(
      last->ended_at - last->started_at, now() - last->ended_at, now() - *peer_state.active_since);
  last.reset();
  if (length <= duration{0}) return;

  const auto ms = std::to_string(duration_cast<std::chrono::milliseconds>(length).count());
  log_event(node().name + " and " + node().name_of(rival) + " were both active for " + ms + " ms");
  const metrics::labels labels{{"group", group_->name}};
  auto& registry = *node().metrics;
  registry
      .make_counter("understudy_vip_overlap_seconds_total",
                    "Time during which this node and another node were both active", labels)
      .add(std::chrono::duration<double>(length).count());
  registry
      .make_counter("understudy_vip_overlaps_total",
                    "Number of times that this node and another node were both active", labels)
      .add();
}

}  // namespace understudy::active_passive
