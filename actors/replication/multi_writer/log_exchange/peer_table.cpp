// A peer is *reachable* if it was heard recently, and *in touch* if it also acknowledges this
// replica's heartbeats. It is *current* if it follows the same assignment, and *trusted* if it is
// reachable, current and initialized.
#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// An offer is accepted only after this delay. Until then, another peer may still supply the
/// missing entries from its log.
constexpr int offer_delay_heartbeats = 25;

void read_horizons(message::SyncStatus::Reader status, horizon_report& into) {
  into.time_ms = status.getTimeMillis();
  into.of_peers.clear();
  for (const auto each : status.getHorizons())
    into.of_peers.push_back(
        {node_id{each.getNode()}, {each.getSynchronizedMillis(), each.getSharedUntilMillis()}});
}

}  // namespace

peer_table::peer_table(const node_context& node, const group& replica_group,
                       const store& local_store, const heartbeat_history& history)
    : node_(node),
      group_(replica_group),
      store_(local_store),
      history_(history),
      incarnation_(node.ports.random->next() | 1),
      opened_at_(now()) {
  on_assignment_changed();
}

void peer_table::on_assignment_changed() {
  const auto& nodes = group_.assignment;
  local_role_ = role_in(nodes, node_.id);
  // The peers that stay keep their vectors, but must answer again under the new assignment.
  std::vector<peer_state> next;
  for (const auto each : nodes.involved_nodes()) {
    if (each == node_.id) continue;
    const auto known = index_of(each);
    auto& remote = next.emplace_back(known ? std::move(peers_[*known]) : peer_state{each});
    remote.role = role_in(nodes, each);
    remote.answered_round = 0;
    remote.adoption_vector.reset();
  }
  peers_ = std::move(next);
}

std::optional<std::size_t> peer_table::index_of(node_id node) const {
  const auto at = std::ranges::find(peers_, node, &peer_state::id);
  if (at == peers_.end()) return std::nullopt;
  return at - peers_.begin();
}

// -- Updates

bool peer_table::update(std::size_t index, message::SyncStatus::Reader status) {
  auto durable_bytes = text_of(status.getDurableVector());
  auto unsynced_bytes = text_of(status.getUnsyncedVector());
  const auto durable = crdt::version_vector::decode(durable_bytes);
  const auto unsynced = crdt::version_vector::decode(unsynced_bytes);
  if (!durable || !unsynced || status.getIncarnation() == 0) return false;

  auto& remote = peers_[index];
  if (remote.incarnation != status.getIncarnation()) reset(remote, status.getIncarnation());
  // Drop a delayed status. Any other proves that the peer is reachable.
  if (status.getAssignmentVersion() < remote.assignment_version) return false;
  remote.assignment_version = status.getAssignmentVersion();
  if (!is_reachable(remote)) remote.acked_at = now();
  remote.last_contact = now();

  // The status may carry its vector as a delta to an earlier heartbeat. If a reset has made this
  // replica forget that heartbeat, the delta is not enough, and a full vector must come first.
  if (status.getBaseHeartbeat() > remote.heartbeat)
    remote.vector_known_since.reset();
  else
    remote.heartbeat = std::max(remote.heartbeat, status.getHeartbeat());
  if (status.getFullVector() && !remote.vector_known_since) remote.vector_known_since = now();

  // Within an incarnation, the vectors only grow, so a delta and a full vector merge alike.
  for (const auto& last : durable->dots())
    if (!remote.durable_vector.covers(last)) remote.last_advance_at[last.origin] = now();
  remote.durable_vector.merge(*durable);
  remote.applied_vector.merge(*durable);
  remote.applied_vector.merge(*unsynced);
  // Vectors that share the base of the local vector are stored as small deltas.
  for (auto* vector : {&remote.durable_vector, &remote.applied_vector})
    vector->rebase(store_.records().applied().base());

  update_flags(remote, status);
  update_acks(remote, status);
  update_times(remote);
  read_horizons(status, remote.horizons);
  return true;
}

/// Forgets what the peer's previous incarnation has reported, except what reveals a rollback.
///
/// Incarnations are random, so it is unknown which of two is newer. A delayed message from the old
/// one therefore also causes a reset, and the next message of the current one causes another.
void peer_table::reset(peer_state& remote, std::uint64_t new_incarnation) const {
  peer_state fresh{.id = remote.id,
                   .role = remote.role,
                   .incarnation = new_incarnation,
                   .previous_vector = std::move(remote.previous_vector),
                   .caught_up_at = remote.caught_up_at,
                   .replicated_until = remote.replicated_until};
  fresh.previous_vector.merge(remote.durable_vector);

  // A starting replica waits until it has the peer's `first_contact_vector`. If it does not have
  // these entries yet, the restart may have destroyed them, so the vector is taken anew.
  if (remote.first_contact_vector &&
      store_.records().applied().covers(*remote.first_contact_vector))
    fresh.first_contact_vector = std::move(remote.first_contact_vector);
  remote = std::move(fresh);
}

void peer_table::update_flags(peer_state& remote, message::SyncStatus::Reader status) const {
  remote.origin = {status.getOrigin()};
  remote.directory_id = status.getDirectoryId();
  if (remote.initialized != status.getInitialized()) remote.adoption_vector.reset();
  remote.initialized = status.getInitialized();
  remote.group_has_served = status.getGroupHasServed();
  remote.serving = status.getServing();
  remote.disk_full = status.getDiskFull();
  remote.reserve_exhausted = status.getReserveExhausted();
  remote.quiescent = status.getQuiescent();
  remote.snapshot_ticket = status.getSnapshotTicket();
  remote.outdated = status.getOutdated();

  // The age of an offer counts from the first status that made it.
  if (!status.getOffersSnapshot())
    remote.snapshot_offered_at.reset();
  else if (!remote.snapshot_offered_at)
    remote.snapshot_offered_at = now();

  // A peer whose full vector lacks entries that it once reported as durable has been rolled back.
  // An uninitialized peer already knows that it may lack entries, so its history is forgotten.
  if (!remote.initialized) remote.previous_vector = {};
  if (!remote.initialized || status.getFullVector())
    remote.rolled_back =
        group_.recovers_from_rollbacks && !remote.durable_vector.covers(remote.previous_vector);
}

/// Records what the peer has acknowledged. The function passes four stages, each of which needs
/// more:
/// 1. The status is meant for this incarnation: its acknowledgements count.
/// 2. The peer's full vector is known: it becomes `first_contact_vector`.
/// 3. Both follow the same assignment: it becomes `adoption_vector`.
/// 4. The peer serves, and neither side was rolled back: it answers a round of a read quorum.
void peer_table::update_acks(peer_state& remote, message::SyncStatus::Reader status) const {
  remote.round = std::max(remote.round, status.getRound());

  // Acknowledgements count only if they are meant for this incarnation of the local replica.
  const bool knows_incarnation = status.getAckedIncarnation() == incarnation_;
  const bool knows_vector = knows_incarnation && status.getAckedHeartbeat() > 0;
  remote.reports_rollback = knows_incarnation && status.getRollbackDetected();
  if (knows_vector && status.getAckedHeartbeat() > remote.acked_heartbeat) remote.acked_at = now();
  remote.acked_heartbeat =
      knows_vector ? std::max(remote.acked_heartbeat, status.getAckedHeartbeat()) : 0;
  if (!knows_incarnation) return;
  remote.acked_round = std::max(remote.acked_round, status.getAckedRound());
  if (!remote.vector_known_since) return;

  // The peer knows this incarnation, and so no longer counts the acknowledgements of earlier ones.
  // Its vector therefore covers every write that it has completed with their help.
  if (!remote.first_contact_vector) remote.first_contact_vector = remote.durable_vector;
  if (!is_current(remote)) return;
  if (!remote.adoption_vector) remote.adoption_vector = remote.durable_vector;

  // An answer counts only after both replicas have checked each other for a disk rollback.
  const bool trusted = knows_vector && !remote.rolled_back && !remote.reports_rollback;
  if (!trusted || !remote.serving || status.getAckedRound() <= remote.answered_round) return;
  remote.answered_round = status.getAckedRound();
  remote.answer_vector = remote.durable_vector;
}

/// Advances the two times from which the local staleness and the peer's lag are computed.
void peer_table::update_times(peer_state& remote) const {
  // The peer reported its vector after it had received that heartbeat. If the vector is applied
  // here, this replica has all that the peer had at the time of the heartbeat.
  const auto* acked = history_.find(remote.acked_heartbeat);
  if (acked != nullptr && remote.vector_known_since && is_current(remote) &&
      store_.records().applied().covers(remote.durable_vector))
    remote.caught_up_at = std::max(remote.caught_up_at, acked->recorded_at);

  // The other direction: find the newest heartbeat whose entries the peer has stored.
  for (const auto& each : history_.newest_first()) {
    if (each.recorded_at <= remote.replicated_until) break;
    if (remote.durable_vector.covers(each.durable_vector))
      remote.replicated_until = each.recorded_at;
  }
}

// -- Reachability

void peer_table::set_quiescent(bool quiescent) {
  if (quiescent != quiescent_) quiescence_changed_at_ = now();
  quiescent_ = quiescent;
}

duration peer_table::quiescent_interval() const {
  return std::max<duration>(std::chrono::seconds{1}, duration{node_.timing.heartbeat_timeout} / 3);
}

duration contact_timeout(const timing& intervals) {
  return std::max(intervals.heartbeat_timeout, 10 * intervals.leader_heartbeat);
}

bool peer_table::is_recent(time_point when) const {
  return when != time_point{} && now() - when <= contact_timeout(node_.timing);
}

/// A quiescent peer may stay silent for longer. After the local replica has left quiescence, the
/// peer must answer within the normal timeout.
bool peer_table::was_reachable(const peer_state& remote, time_point when) const {
  if (remote.incarnation == 0) return false;
  const auto was_recent = [&](time_point event) {
    return event != time_point{} && when - event <= contact_timeout(node_.timing);
  };
  if (was_recent(remote.last_contact)) return true;

  const bool tolerates_silence =
      remote.quiescent && (quiescent_ || was_recent(quiescence_changed_at_));
  return tolerates_silence && was_recent(remote.last_contact + quiescent_interval());
}

bool peer_table::is_reachable(const peer_state& remote) const {
  return was_reachable(remote, now());
}

bool peer_table::was_reachable_before_stall(const peer_state& remote) const {
  const bool has_stalled = now() - contact_timeout(node_.timing) / 2 > tick_due_;
  return has_stalled && was_reachable(remote, tick_due_);
}

/// If the event loop has stalled since the last tick, excuses the silence of the peers. Only a peer
/// that was really heard before the stall is excused, so repeated stalls cannot hide a dead peer.
void peer_table::expect_next_tick(duration interval) {
  for (auto& each : peers_)
    if (was_reachable_before_stall(each)) each.excused_at = now();
  tick_due_ = now() + interval;
}

bool peer_table::is_presumed_reachable(const peer_state& remote) const {
  return is_reachable(remote) || was_reachable_before_stall(remote) || is_recent(remote.excused_at);
}

bool peer_table::is_busy(const peer_state& remote) const {
  return is_recent(node_.ports.busy_heartbeat->last_busy_at(remote.id));
}

/// A question and its answer may each wait for the next heartbeat of a quiescent replica.
duration peer_table::answer_timeout() const {
  return contact_timeout(node_.timing) + 2 * quiescent_interval();
}

bool peer_table::is_in_touch(const peer_state& remote) const {
  return is_reachable(remote) && remote.vector_known_since &&
         now() - remote.acked_at <= answer_timeout();
}

bool peer_table::is_current(const peer_state& remote) const {
  return remote.assignment_version == group_.assignment.version;
}

/// The acknowledgements of an unreachable peer expire, because the peer may have lost its disk and
/// rejoined through other replicas.
bool peer_table::is_trusted(const peer_state& remote) const {
  return remote.initialized && is_current(remote) && is_reachable(remote);
}

bool peer_table::is_reachable_origin(crdt::origin_id origin) const {
  return std::ranges::any_of(
      peers_, [&](const peer_state& each) { return each.origin == origin && is_reachable(each); });
}

bool peer_table::is_first_reachable() const {
  // The table lists the replicas in the same order, so the preferred ones are at its front.
  const auto position = std::ranges::find(group_.replicas(), node_.id) - group_.replicas().begin();
  return std::none_of(peers_.begin(), peers_.begin() + position, [this](const peer_state& each) {
    return (is_reachable(each) || is_busy(each)) && each.initialized && !each.outdated;
  });
}

// -- Progress

duration peer_table::lag_of(const peer_state& remote) const {
  if (remote.durable_vector.covers(store_.records().applied())) return {};
  return now() - std::max(remote.replicated_until, opened_at_);
}

peer_table::summary peer_table::summarize() const {
  summary all;
  for (const auto& each : peers_) {
    const bool reachable = is_reachable(each);
    const bool is_replica = each.role == replica_role::replica;
    if (reachable && each.reports_rollback) all.rollback_reported = true;

    // Skip the nodes that neither are nor were replicas. No acknowledged write depends on them.
    if (!is_source(group_.assignment, each.id)) continue;
    if (reachable && is_replica) ++all.reachable;

    // Is everything here that the peer had when it adopted the assignment?
    const bool serves = each.serving && reachable && is_replica;
    const bool is_merged =
        each.adoption_vector && store_.log().durable_vector().covers(*each.adoption_vector);
    if (!is_merged) all.unmerged.push_back(each.id);
    if (is_merged && serves) ++all.merged_serving;

    // The remaining facts need a first exchange with the peer.
    if (!each.first_contact_vector) {
      all.uncontacted.push_back(each.id);
      continue;
    }
    if (each.initialized) ++all.initialized;
    if (each.group_has_served) all.group_has_served = true;
    if (serves) ++all.serving;
    if (each.acked_heartbeat > 0 && is_replica) ++all.acked;
    const bool covered = store_.log().durable_vector().covers(*each.first_contact_vector);
    all.caught_up = all.caught_up && covered;
    all.caught_up_with_reachable = all.caught_up_with_reachable && (covered || !reachable);
  }
  return all;
}

/// Stable means that no concurrent entry can arrive any more, so every possible source must count:
/// - A retiring peer counts, because it may still have concurrent entries.
/// - A joining peer does not. It writes only after the switch, and then has the stable entries.
/// - A data directory that a node has left behind may return. Suppose that nodes a and b boot
///   without their volumes, so that no cluster view can name their new directories and refuse the
///   old ones. If the replicas compacted their counters meanwhile, the increments on the volume of
///   b would count twice after its return. Nothing is therefore stable while a directory is not
///   named.
std::optional<crdt::version_vector> peer_table::compute_stable_vector() const {
  const auto view = node_.view();
  const auto is_named = [&](node_id node, std::uint64_t directory) {
    const auto* entry = view->find(node);
    // Only the directories of nodes that start from a file have ids.
    return !node_.access.settings || entry == nullptr ||
           (directory != 0 && directory == entry->directory_id);
  };
  if (!is_named(node_.id, node_.identity->directory_id())) return std::nullopt;

  auto stable = store_.log().durable_vector();
  for (const auto& each : peers_) {
    if (each.role == replica_role::joining) continue;
    const bool is_known =
        each.vector_known_since && is_current(each) && is_named(each.id, each.directory_id);
    if (!is_known || !store_.records().applied().covers(each.durable_vector)) return std::nullopt;
    stable.intersect(each.durable_vector);
  }
  return stable;
}

bool peer_table::counts_for_writes(const peer_state& remote) const {
  return remote.role == replica_role::replica && is_trusted(remote);
}

log_index peer_table::majority_index() const {
  const auto& log = store_.log();
  if (majority_index_ >= log.last_index()) return majority_index_;
  const auto on_majority = [&](const auto& entries) {
    const auto remote = std::ranges::count_if(peers_, [&](const peer_state& each) {
      return each.durable_vector.covers(entries) && counts_for_writes(each);
    });
    const bool local = local_role_ == replica_role::replica && log.durable_vector().covers(entries);
    return static_cast<std::size_t>(remote) + (local ? 1 : 0) >= group_.majority();
  };

  // The compacted vector covers the entries that came from snapshots or have left the log.
  if (!on_majority(log.directory().compacted_vector())) return majority_index_;
  majority_index_ = std::max(majority_index_, log.directory().first().previous());

  // Continue from the previous result, one log record at a time.
  while (majority_index_ < log.last_index() &&
         on_majority(log.directory().at(majority_index_.next()).last_dot()))
    majority_index_ = majority_index_.next();
  return majority_index_;
}

std::optional<time_point> peer_table::synchronized_at() const {
  // The replica is as stale as its oldest exchange. A time of 0 means that one never took place.
  auto oldest = now();
  for (const auto& each : peers_)
    if (each.role == replica_role::replica) oldest = std::min(oldest, each.caught_up_at);
  return oldest == time_point{} ? std::nullopt : std::optional{oldest};
}

std::vector<peer_progress> peer_table::progress() const {
  std::vector<peer_progress> all;
  all.reserve(peers_.size());
  for (const auto& each : peers_)
    if (each.role == replica_role::replica)
      all.push_back({.node = each.id,
                     .incarnation = each.incarnation,
                     .reachable = is_presumed_reachable(each),
                     .serving = each.serving && !each.rolled_back,
                     .counts_for_writes = counts_for_writes(each),
                     .disk_full = each.disk_full,
                     .reserve_exhausted = each.reserve_exhausted,
                     .answered_round = each.answered_round,
                     .answer = each.answer_vector,
                     .durable = each.durable_vector});
  return all;
}

// -- Snapshot offers

std::optional<node_id> peer_table::snapshot_source() const {
  for (const auto& each : peers_)
    if (is_reachable(each) && each.snapshot_offered_at &&
        now() - *each.snapshot_offered_at >= offer_delay_heartbeats * node_.timing.leader_heartbeat)
      return each.id;
  return std::nullopt;
}

void peer_table::clear_snapshot_offers() {
  for (auto& each : peers_) each.snapshot_offered_at.reset();
}

}  // namespace understudy::multi_writer
