#include "actors/active_passive/role_actor.hpp"

#include "runtime/ensure.hpp"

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

void role_base::on_exit() {
  supervised_role::on_exit();
  view_.reset();
  args_ = {};
}

std::size_t role_base::own_rank() {
  return rules::rank({group_->priority, node().id},
                     view().contenders(now(), timing().heartbeat_timeout()));
}

node_id role_base::best_successor() {
  auto eligible = view().contenders(now(), timing().heartbeat_timeout());
  const auto is_draining = [cluster = node().view()](const rules::contender& each) {
    const auto* found = cluster->find(each.node);
    return found == nullptr || found->membership != node_membership::active;
  };
  if (!std::ranges::all_of(eligible, is_draining)) std::erase_if(eligible, is_draining);
  const auto cut_links = [this](const rules::contender& each) {
    return node().links->cut_links(each.node);
  };
  if (!eligible.empty())
    std::erase_if(eligible, [&, fewest = cut_links(std::ranges::min(eligible, {}, cut_links))](
                                const auto& each) { return cut_links(each) > fewest; });
  for (const auto& each : eligible)
    if (rules::rank(each, eligible) == 0) return each.node;
  return {};
}

std::string role_base::takeover_reason(const std::string& reason) const {
  const auto& selection_reason = view_->local.selection.reason;
  return selection_reason.empty() ? reason : selection_reason + "; " + reason;
}

std::string role_base::find_address_conflict(const std::vector<hardware_address>& holders) {
  for (const auto& mac : holders) {
    if (mac == vip().mac_address()) return "another program has added the address on this machine";
    if (!view().is_member_mac(mac))
      return "the address is in use by a foreign host, " + understudy::to_string(mac);
  }
  return {};
}

void role_base::log_event(const std::string& text) {
  node().ports.log->write(severity::event, group_->name + ": " + text);
}

rules::lease_tally role_base::make_lease_tally() const {
  return {rules::hold_time(timing().lease, timing().drift_ppm), node().ports.random->next() >> 2};
}

void role_base::request_lease(rules::lease_tally& tally) {
  const auto current = granters();
  const auto round = tally.start_round(now(), current);
  const auto fill = [&](message::LeaseRequest::Builder request) {
    request.setRound(round);
    request.setLeaseMicros(static_cast<std::uint64_t>(timing().lease / microseconds{1}));
    request.setAssignmentVersion(current.version);
  };
  send_to_each<message::LeaseRequest>(current.replicas, epoch_, fill);
}

void role_base::release_lease() {
  send_to_each<message::LeaseRelease>(granters().involved_nodes(), epoch_, [](auto) {});
}

void role_base::fill_heartbeat(message::FailoverHeartbeat::Builder heartbeat, bool leaving) {
  const bool is_unselected =
      advertised_role_ == message::FailoverRole::PASSIVE && !view_->local.selection.selected;
  heartbeat.setRole(leaving || is_unselected ? message::FailoverRole::INELIGIBLE
                                             : advertised_role_);
  heartbeat.setPriority(static_cast<std::uint16_t>(group_->priority));
  heartbeat.setLeaving(leaving);
  if (active_since_ && !leaving)
    heartbeat.setActiveMicros(
        static_cast<std::uint64_t>(duration_cast<microseconds>(now() - *active_since_).count()));
  const auto& previous = view_->previous;
  heartbeat.setLastActiveNode(previous.node.value);
  heartbeat.setLastActiveEpoch(previous.epoch.value);
  heartbeat.setLastActiveGraceful(previous.graceful);
  if (group_->vip) {
    const auto mac = group_->vip->mac_address();
    heartbeat.setMacAddress(kj::arrayPtr(mac.data(), mac.size()));
  }
}

// The active node advertises its own epoch. All other roles advertise the highest known epoch.
understudy::epoch role_base::heartbeat_epoch() const {
  return advertised_role_ == message::FailoverRole::ACTIVE ? epoch_ : view_->highest_epoch;
}

void role_base::send_heartbeat(node_id to) {
  send_to<message::FailoverHeartbeat>(to, heartbeat_epoch(),
                                      [this](auto heartbeat) { fill_heartbeat(heartbeat, false); });
}

/// Only the granters exchange heartbeats with each other, so that a large cluster needs no traffic
/// between all pairs of nodes. The active node and a selected node inform all nodes.
std::vector<node_id> role_base::heartbeat_recipients() const {
  const bool is_selected = !group_->selector_name.empty() && view_->local.selection.selected;
  std::vector<node_id> recipients;
  if (advertised_role_ == message::FailoverRole::ACTIVE || is_selected) {
    for (const auto cluster = node().view(); const auto& each : cluster->nodes)
      recipients.push_back(each.id);
  } else if (const auto current = granters(); current.involves(node().id)) {
    recipients = current.involved_nodes();
  }
  std::erase(recipients, node().id);
  return recipients;
}

void role_base::broadcast_heartbeat(bool leaving) {
  send_to_each<message::FailoverHeartbeat>(
      heartbeat_recipients(), heartbeat_epoch(),
      [&](auto heartbeat) { fill_heartbeat(heartbeat, leaving); });
}

void role_base::handle_heartbeat(message::FailoverHeartbeat::Reader heartbeat,
                                 const understudy::sender& from) {
  if (from.node == node().id || !node().has_node(from.node)) return;
  if (!view().peers.contains(from.node))
    std::erase_if(view().peers, [this](const auto& each) { return !node().has_node(each.first); });
  auto& peer = view().peers[from.node];
  const bool was_active = peer.is_active();
  // Datagrams can be reordered. Ignore a heartbeat from an older epoch of the active peer.
  if (was_active && from.epoch < peer.epoch) return;
  peer.role = heartbeat.getRole();
  peer.epoch = from.epoch;
  peer.priority = heartbeat.getPriority();
  peer.last_contact = now();
  peer.left_at.reset();
  if (heartbeat.getLeaving()) peer.left_at = now();
  if (was_active && peer.role != message::FailoverRole::ACTIVE) view().peer_released_at = now();
  const auto mac = heartbeat.getMacAddress();
  if (mac.size() == peer.mac_address.size())
    std::copy(mac.begin(), mac.end(), peer.mac_address.begin());
  if (peer.role != message::FailoverRole::ACTIVE)
    peer.active_since.reset();
  else if (!was_active || !peer.active_since)
    peer.active_since = now() - microseconds{heartbeat.getActiveMicros()};
  view().highest_epoch = std::max(view().highest_epoch, from.epoch);
  view().previous.merge({{heartbeat.getLastActiveNode()},
                         {heartbeat.getLastActiveEpoch()},
                         heartbeat.getLastActiveGraceful()});
  view().highest_epoch = std::max(view().highest_epoch, view().previous.epoch);
  const auto peer_state = peer;  // Copy, because the handler may modify the view.
  on_heartbeat(from.node, peer_state);
}

void role_base::on_connection_refused(node_id node) {
  const auto it = view().peers.find(node);
  if (it == view().peers.end() || it->second.left_at) return;
  // If the peer has restarted, the peer's next heartbeat clears `left_at` again.
  it->second.left_at = now();
  const auto peer_state = it->second;
  on_heartbeat(node, peer_state);
}

void role_base::tick() {
  if (is_ending()) return;
  const auto lateness = now() - next_tick_at_;
  next_tick_at_ = std::max(next_tick_at_ + timing().heartbeat, now());
  after(next_tick_at_ - now(), [this] { tick(); });
  on_tick(lateness > takeover_timing().pause_max() ? lateness : duration{0});
  if (!is_ending()) broadcast_heartbeat();
}

void role_base::report_overlap(node_id rival, const tracked_peer& peer_state) {
  auto& last = view().last_active_period;
  if (!last || !peer_state.active_since || peer_state.epoch < last->epoch) return;
  const auto length = rules::overlap_duration(
      last->ended_at - last->started_at, now() - last->ended_at, now() - *peer_state.active_since);
  last.reset();
  if (length <= duration{0}) return;
  const auto ms = std::to_string(duration_cast<microseconds>(length).count() / 1000);
  log_event(node().name + " and " + node().name_of(rival) + " were both active for " + ms + " ms");
  const metrics::labels labels{{"group", group_->name}};
  node()
      .metrics
      ->make_counter("understudy_vip_overlap_seconds_total",
                     "Time during which this node and another node were both active", labels)
      .add(std::chrono::duration<double>(length).count());
  node()
      .metrics
      ->make_counter("understudy_vip_overlaps_total",
                     "Number of times that this node and another node were both active", labels)
      .add();
}

void role_base::transition_to(role next, std::string reason,
                              understudy::active_passive::role_handoff next_handoff) {
  if (!view_) return;
  auto box = std::make_shared<std::unique_ptr<group_tracker>>(std::move(view_));
  hand_over(local_message{role_ended{next, std::move(reason), next_handoff, std::move(box)}});
}

void role_base::on_late_message(const local_message& msg) {
  // Do not defer node_conditions: the supervisor passes the current value to the next role.
  if (msg.get<node_conditions>() == nullptr) defer_to_next_role(msg);
}

caf::behavior role_base::serve_role(dispatch_table extra_handlers) {
  next_tick_at_ = now();
  tick();
  extra_handlers.add(
      on<message::FailoverHeartbeat>(std::bind_front(&role_base::handle_heartbeat, this)));
  return serve(
      std::move(extra_handlers),
      {[this](const node_conditions& current) {
         view().local = current;
         on_conditions_changed();
       },
       [this](handover_command) { on_handover_command(); },
       [this](const address_notification& notice) { on_address_event(notice.event); },
       [this](const peer_connection_refused& notice) { on_connection_refused(notice.node); }},
      [](const frame&) {});  // Drop frames that only another role handles.
}

}  // namespace understudy::active_passive
