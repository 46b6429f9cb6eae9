// One message, SyncStatus, serves as heartbeat, query, answer and acknowledgement. It may be lost,
// so a replica repeats its status until the peer has acknowledged a heartbeat that carries it.
//
// To *linger* is to hold small batches back for a moment, so that they share a frame.
#include "actors/replication/multi_writer/log_exchange/anti_entropy.hpp"

#include "messages/text.hpp"
#include "runtime/node/controller_client.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// Twice the delay of relaying, so that all entries have been relayed before the replica idles.
constexpr std::uint64_t quiesce_after_heartbeats = 2 * entry_sender::relay_after_heartbeats;
/// See should_offer_snapshot().
constexpr int offer_timeout_heartbeats = 50;
/// See pause_between_news().
constexpr int congested_pause_heartbeats = 8;
/// Bounds the status queries that queue up on the link to a slow peer.
constexpr unsigned rounds_in_flight_max = 4;
/// A small entry that frees space needs less room than this.
constexpr std::size_t delete_reserve_bytes = 8192;

/// Each frame costs a system call and a sync, regardless of its size. If no client waits for the
/// peers, only `immediate_frames_max` frames per `linger_time` are therefore sent immediately, and
/// further small batches are sent together. A longer delay would cause more conflicts.
constexpr duration linger_time = std::chrono::milliseconds{4};
constexpr unsigned immediate_frames_max = 4;
constexpr std::size_t linger_bytes_max = 32u << 10;

}  // namespace

anti_entropy::anti_entropy(node_actor& self, const group& replica_group, store& local_store,
                           log_backlog& backlog, bool has_lost_log)
    : self_(self),
      group_(replica_group),
      store_(local_store),
      backlog_(backlog),
      has_lost_log_(has_lost_log),
      peers_(self.node(), replica_group, local_store, history_),
      causal_buffer_(self.node(), local_store) {
  open_channels();
}

void anti_entropy::open_channels() {
  for (const auto& each : peers_.all())
    channels_.push_back({each, {self_, group_, store_, peers_, history_, urgency_, each}});
}

void anti_entropy::on_assignment_changed() {
  // The channels refer to the peers, which the table is about to replace.
  channels_.clear();
  peers_.on_assignment_changed();
  open_channels();

  // No answer of the previous assignment counts, so ask again for all that clients wait for.
  record_activity();
  status_changed_heartbeat_ = history_.number() + 1;
  announced_index_ = urgency_.awaited;
  flush();
  send_local_entries();
  for (auto& each : channels_) send_status(each);
}

replication_progress anti_entropy::progress() const {
  const auto& log = store_.log();
  return {.assignment_version = group_.assignment.version,
          .is_replica = peers_.local_role() == replica_role::replica,
          .applied = store_.records().applied(),
          .durable = log.durable_vector(),
          .stable = stable_vector_,
          .durable_index = log.changes().durable_index(),
          .majority_index = peers_.majority_index(),
          .disk_full = log.is_full(),
          .synchronized_at = peers_.synchronized_at(),
          .peers = peers_.progress()};
}

progress_mark anti_entropy::send_progress() const {
  for (const auto& each : channels_)
    if (const auto mark = each.entries.progress()) return mark;
  return std::nullopt;
}

bool anti_entropy::may_start_work() {
  announce(outdated_, !gate_.check());
  return !outdated_;
}

bool anti_entropy::take_snapshot_turn(bool is_wanted) {
  // As in a bakery, the lowest ticket goes first, and 0 means no ticket. Draw a ticket above all
  // known ones, or give the ticket back.
  const bool has_ticket = snapshot_ticket_ != 0;
  if (is_wanted != has_ticket) {
    std::uint64_t highest = 0;
    for (const auto& each : peers_.all()) highest = std::max(highest, each.snapshot_ticket);
    snapshot_ticket_ = is_wanted ? highest + 1 : 0;
    ticket_heartbeat_ = history_.number() + 1;
    status_changed_heartbeat_ = ticket_heartbeat_;
  }

  // A peer may be ahead if it has a lower ticket. So may a peer that has not seen this ticket yet,
  // because it can still draw a lower one. The node id breaks ties.
  const auto may_be_ahead = [this](const peer_state& each) {
    const bool is_lower =
        std::pair{each.snapshot_ticket, each.id} < std::pair{snapshot_ticket_, self_.node().id};
    const bool has_seen_ticket = each.acked_heartbeat >= ticket_heartbeat_;
    const bool is_ahead = each.snapshot_ticket != 0 && is_lower;
    return peers_.is_in_touch(each) && (!has_seen_ticket || is_ahead);
  };
  return is_wanted && std::ranges::none_of(peers_.all(), may_be_ahead);
}

// -- Heartbeats

void anti_entropy::tick() {
  // Bring the local state up to date, and record it as the next heartbeat.
  causal_buffer_.expire();
  announce(backlogged_, backlog_.is_refusing());
  (void)may_start_work();
  horizons_.tick();
  record_heartbeat();

  // The peers must learn of a change of the interval, or they would take the silence for a failure.
  const bool is_idle = can_quiesce();
  if (is_idle != quiescent_) status_changed_heartbeat_ = history_.number();
  quiescent_ = is_idle;
  peers_.set_quiescent(quiescent_);
  const duration interval =
      quiescent_ ? peers_.quiescent_interval() : self_.node().timing.leader_heartbeat;
  gate_.expect_next_check(interval);
  peers_.expect_next_tick(interval);

  // A peer gets a status if there is news, and otherwise often enough to keep this replica
  // reachable.
  const auto silence_max = duration{self_.node().timing.heartbeat_timeout} / 3;
  for (auto& each : channels_) {
    const auto silence = self_.now() - each.status_sent_at;
    const bool is_news_due = needs_status(each) && silence >= pause_between_news(each);
    if (is_news_due || silence >= silence_max) send_status(each);
    each.entries.tick();
  }
}

/// Adds the log's current state to the history of heartbeats, and updates the stable vector.
void anti_entropy::record_heartbeat() {
  const auto& log = store_.log();
  const auto* previous = history_.find(history_.number());
  const bool changed = previous == nullptr || previous->durable_vector != log.durable_vector() ||
                       previous->disk_full != log.is_full();
  history_.add({self_.now(), log.durable_vector(), log.last_index(), log.is_full()});
  if (changed) {
    status_changed_heartbeat_ = history_.number();
    last_active_heartbeat_ = history_.number();
  }
  if (auto stable = peers_.compute_stable_vector()) stable_vector_ = std::move(*stable);
}

/// Returns true if nothing has happened for a while, and no replica lacks anything.
bool anti_entropy::can_quiesce() const {
  if (history_.number() - last_active_heartbeat_ < quiesce_after_heartbeats) return false;
  if (group_.assignment.step == move_phase::switching) return false;

  // Everything that is applied here must be durable.
  const auto& applied = store_.records().applied();
  const auto& newest = history_.newest_first().front();
  if (newest.last_index != store_.log().last_index() || newest.durable_vector != applied)
    return false;

  // Every replica must be reachable and have the same entries. A silent joining or retiring node
  // does not keep the others awake.
  return std::ranges::all_of(channels_, [&](const channel& each) {
    if (!peers_.is_reachable(each.remote)) return each.remote.role != replica_role::replica;
    return each.remote.durable_vector == applied && each.entries.is_idle();
  });
}

bool anti_entropy::is_quiescent() const {
  return quiescent_ && can_quiesce() &&
         std::ranges::none_of(channels_,
                              [this](const channel& each) { return needs_status(each); });
}

/// Returns true if a reachable peer has not acknowledged the current status, or one of the two
/// replicas waits for the other.
bool anti_entropy::needs_status(const channel& to) const {
  const auto& remote = to.remote;
  if (!peers_.is_reachable(remote)) return false;

  const bool lacks_current_status =
      remote.acked_heartbeat < status_changed_heartbeat_ || remote.acked_round < round_;
  if (!remote.vector_known_since || lacks_current_status) return true;

  const bool peer_waits = to.status_requested || to.entries.needs_snapshot();
  const bool awaits_acks = announced_index_ > peers_.majority_index();
  return peer_waits || awaits_acks || needs_entries_from(to);
}

/// News usually goes out with each heartbeat. If the peer's acknowledgements lag behind by more
/// than the whole history, the link is probably congested, and such repetitions would keep it so.
duration anti_entropy::pause_between_news(const channel& to) const {
  const auto acked = to.remote.acked_heartbeat;
  const bool is_congested = acked != 0 && history_.find(acked) == nullptr;
  if (!is_congested) return {};
  return congested_pause_heartbeats * self_.node().timing.leader_heartbeat;
}

void anti_entropy::set_serving(bool serving) {
  announce(serving_, serving);
}

void anti_entropy::announce(bool& flag, bool value) {
  if (flag == value) return;
  flag = value;
  status_changed_heartbeat_ = history_.number() + 1;  // Repeat until a later heartbeat is acked.
  for (auto& each : channels_) send_status(each);
}

/// Sends the peer a SyncStatus, and notes in `to` what the peer has been told.
void anti_entropy::send_status(channel& to) {
  const auto& remote = to.remote;
  const auto& log = store_.log();
  const auto& applied = store_.records().applied();
  to.status_sent_at = self_.now();
  to.status_requested = false;
  to.reported = log.durable_vector();

  // The durable vector travels as a delta to the last one that the peer has acknowledged, as long
  // as the history still has that one.
  const auto* base = history_.find(remote.acked_heartbeat);
  std::string durable;
  if (base == nullptr)
    to.reported.encode(durable);
  else
    to.reported.difference(base->durable_vector).encode(durable);
  std::string unsynced;
  applied.difference(log.durable_vector()).encode(unsynced);

  const auto fill = [&](message::SyncStatus::Builder status) {
    // Who is speaking.
    status.setIncarnation(peers_.incarnation());
    status.setAssignmentVersion(group_.assignment.version);
    status.setOrigin(store_.origin().value);
    status.setDirectoryId(self_.node().identity->directory_id());

    // The counters of this replica, and those of the peer that it has received.
    status.setHeartbeat(history_.number());
    status.setRound(round_);
    status.setAckedIncarnation(remote.incarnation);
    status.setAckedHeartbeat(remote.vector_known_since ? remote.heartbeat : 0);
    status.setAckedRound(remote.round);

    // The entries that this replica has.
    status.setDurableVector(data_of(durable));
    status.setFullVector(base == nullptr);
    status.setBaseHeartbeat(base == nullptr ? 0 : remote.acked_heartbeat);
    status.setUnsyncedVector(data_of(unsynced));

    // Its condition.
    status.setInitialized(log.reports_initialized());
    status.setGroupHasServed(proves_group_has_served());
    status.setServing(serving_);
    status.setQuiescent(quiescent_);
    status.setOutdated(outdated_);
    status.setSnapshotTicket(snapshot_ticket_);
    horizons_.fill_status(status, remote.id);
    status.setBacklogged(backlogged_);
    status.setDiskFull(log.is_full());
    status.setReserveExhausted(!store_.has_room(delete_reserve_bytes));

    // What concerns this peer in particular.
    status.setRollbackDetected(remote.rolled_back);
    status.setOffersSnapshot(should_offer_snapshot(to));
    status.setNeedsEntries(needs_entries_from(to));
    status.setAwaitsDurability(announced_index_ > peers_.majority_index());
    status.setAckRequested(!remote.vector_known_since || remote.acked_round < round_ ||
                           remote.acked_heartbeat < status_changed_heartbeat_);
  };

  // Estimate the size in words: the fixed fields, a horizon for each peer, and the two vectors.
  const auto size_words =
      30 + 3 * channels_.size() + (durable.size() + unsynced.size()) / sizeof(capnp::word);
  (void)self_.send_frame<message::SyncStatus>({remote.id, self_.key()}, {}, fill, size_words);
}

void anti_entropy::handle_status(message::SyncStatus::Reader status, const sender& from) {
  check_for_newer_view(status, from.node);
  const auto index = peers_.index_of(from.node);
  if (!index) return;

  // A status without an incarnation says only that the peer is still loading its log.
  if (status.getIncarnation() == 0) {
    gate_.on_peer_occupied(from.node);
    return;
  }

  // Note what was known before, to see afterwards what is new in this status.
  auto& source = channels_[*index];
  const auto& remote = source.remote;
  const bool restarted = remote.incarnation != status.getIncarnation();
  const bool knew_vector = !restarted && remote.vector_known_since.has_value();
  const auto round_before = restarted ? 0 : remote.round;
  const auto acked_before = restarted ? 0 : remote.acked_round;
  const bool has_adopted = remote.assignment_version < status.getAssignmentVersion();
  const bool is_accepted = peers_.update(*index, status);
  if (!is_accepted) return;

  // A restarted peer may have lost entries, and has forgotten all requests.
  if (restarted) {
    source.entries.rewind();
    source.wanted = {};
    source.requested = {};
    source.awaited = {};
    source.rounds_in_flight = 0;
  }
  check_own_origin(remote);

  // Record what the peer asks for.
  if (status.getAckRequested() || (quiescent_ && !remote.quiescent)) source.status_requested = true;
  if (status.getNeedsEntries()) source.entries.relay_on_request();
  if (status.getAwaitsDurability()) {
    source.wanted.merge(remote.applied_vector);
    source.awaited.merge(remote.applied_vector);
  }

  // Read quorums and moves count a peer only once its entries are here, so fetch them.
  source.wanted.merge(remote.answer_vector);
  if (group_.assignment.step == move_phase::switching && remote.adoption_vector)
    source.wanted.merge(*remote.adoption_vector);

  // An answer makes room for a round that was held back.
  if (remote.acked_round > acked_before) {
    if (remote.acked_round >= source.sent_round)
      source.rounds_in_flight = 0;
    else if (source.rounds_in_flight > 0)
      --source.rounds_in_flight;
    send_round(source);
  }

  // Answer at once while the two replicas get to know each other, or if a client may be waiting.
  const bool handshake = status.getAckedIncarnation() != peers_.incarnation() || has_adopted ||
                         (!knew_vector && remote.vector_known_since);
  if (handshake || remote.round > round_before || needs_ack(source)) send_status(source);
  request_missing_entries(source);

  // The new vector may have opened the window for more entries.
  source.entries.on_status(status.getBacklogged());
  if (!lingering_) source.entries.send_local();
  source.entries.send_relayed();
}

/// Makes this node fetch the cluster view at once if the peer follows a newer assignment. Requests
/// wait while the replicas follow different assignments, so a delay would be felt by clients.
void anti_entropy::check_for_newer_view(message::SyncStatus::Reader status, node_id from) {
  if (status.getAssignmentVersion() <= group_.assignment.version ||
      self_.now() < next_view_request_at_)
    return;
  next_view_request_at_ = self_.now() + self_.node().timing.heartbeat;
  post(self_.node().registry->find(view_agent_key()), newer_view_seen{from});
}

/// Detects a rollback of this replica's memory, such as a restored virtual machine snapshot. The
/// sign is a peer that has more entries of this replica's origin than the replica itself. New
/// entries would then reuse the numbers of old ones, so the replica takes a new origin.
void anti_entropy::check_own_origin(const peer_state& remote) {
  const auto origin = store_.origin();
  if (origin.none() || remote.durable_vector[origin] <= store_.records().applied()[origin]) return;
  self_.node().ports.log->write(
      severity::event, self_.node().name + ": " + self_.node().name_of(remote.id) +
                           " has entries from this node that this node lacks: its memory and disk "
                           "were rolled back. This node continues with a new origin");
  store_.reset_origin();
  for (auto& each : channels_) each.entries.rewind();
}

/// Normally, only an initialized replica provides snapshots. There are two exceptions, because each
/// may have the only copy of some entries:
/// - A retiring replica, which is never initialized again.
/// - An uninitialized replica that has fetched what the reachable initialized replicas have.
///   Suppose that nodes a and b were restored from copies and have compacted their logs. Each needs
///   the other's entries to become initialized, so without this exception both would wait forever.
bool anti_entropy::may_provide_snapshots() const {
  if (store_.log().is_initialized() || peers_.local_role() == replica_role::retiring) return true;
  const auto is_merged = [this](const peer_state& each) {
    return !each.initialized || !peers_.is_reachable(each) ||
           (each.first_contact_vector &&
            store_.log().durable_vector().covers(*each.first_contact_vector));
  };
  return peers_.local_role() == replica_role::replica &&
         std::ranges::all_of(peers_.all(), is_merged);
}

/// Returns true if the peer needs a snapshot, and may fetch one now.
///
/// The peer may run on an old copy of its disk, with counter increments that were reset here long
/// ago. If it merged a snapshot first, these increments would count again. The offer therefore
/// waits until this replica has applied the peer's entries. The wait ends after
/// `offer_timeout_heartbeats`, because the peer may have compacted those entries.
bool anti_entropy::should_offer_snapshot(const channel& to) const {
  // The vector of a silent peer is outdated, and its requests for chunks would not arrive.
  if (!to.entries.needs_snapshot() || !peers_.is_reachable(to.remote) || !may_provide_snapshots())
    return false;
  const auto& peer_entries = to.remote.first_contact_vector;
  return (peer_entries && store_.records().applied().covers(*peer_entries)) ||
         self_.now() - *to.remote.vector_known_since >=
             offer_timeout_heartbeats * self_.node().timing.leader_heartbeat;
}

// -- Rounds

void anti_entropy::start_round(std::uint64_t round) {
  round_ = round;
  for (auto& each : channels_) send_round(each);
}

/// A skipped round is sent when the peer answers an earlier round, or with the next heartbeat.
void anti_entropy::send_round(channel& to) {
  if (to.sent_round >= round_ || to.rounds_in_flight >= rounds_in_flight_max) return;
  to.sent_round = round_;
  ++to.rounds_in_flight;
  send_status(to);
}

void anti_entropy::refresh_staleness() {
  // The staleness is measured from the heartbeat that the peers acknowledge, so it must be recent.
  const auto age = self_.now() - history_.newest_first().front().recorded_at;
  if (age >= duration{self_.node().timing.leader_heartbeat} / 4) record_heartbeat();
  start_round(round_ + 1);
}

// -- Missing entries

bool anti_entropy::needs_entries_from(const channel& source) const {
  return !store_.records().applied().covers(source.wanted) || has_orphaned_entries(source.remote);
}

/// Returns true if `remote` is the first reachable peer that has missing entries whose origin is
/// unreachable.
bool anti_entropy::has_orphaned_entries(const peer_state& remote) const {
  const auto& applied = store_.records().applied();
  if (!remote.vector_known_since || !peers_.is_reachable(remote) ||
      applied.covers(remote.durable_vector))
    return false;

  // Only one peer is asked for each origin, so that the entries do not arrive several times.
  const auto missing = remote.durable_vector.difference(applied).dots();
  return std::ranges::any_of(missing, [&](const crdt::dot& last) {
    const auto can_supply = [&](const peer_state& each) {
      return peers_.is_reachable(each) && each.durable_vector[last.origin] > applied[last.origin];
    };
    return !peers_.is_reachable_origin(last.origin) &&
           std::ranges::find_if(peers_.all(), can_supply)->id == remote.id;
  });
}

/// Asks `source` for the entries that this replica wants from it. The entries have usually arrived
/// on the link from their origin already, so the request first waits for one poll of the sockets.
void anti_entropy::request_missing_entries(channel& source) {
  if (store_.records().applied().covers(source.wanted) || source.request_scheduled) return;
  source.request_scheduled = true;
  self_.after_poll([this, node = source.remote.id] {
    // A new assignment may have replaced the channels meanwhile.
    const auto index = peers_.index_of(node);
    if (!index) return;
    auto& to = channels_[*index];
    to.request_scheduled = false;
    if (store_.records().applied().covers(to.wanted) || to.requested.covers(to.wanted)) return;
    to.requested = to.wanted;
    send_status(to);
  });
}

// -- Receiving entries

/// A full disk accepts only deletes, and only as far as its reserve goes.
bool anti_entropy::has_room_for(message::EntryBatches::Reader entries) const {
  if (!store_.log().is_full()) return true;
  constexpr std::size_t record_header_bytes = 64;
  std::size_t bytes = 0;
  for (auto batch : entries.getBatches()) bytes += batch.size() + record_header_bytes;
  return entries.getFreesSpace() && store_.has_room(bytes);
}

std::vector<crdt::conflict> anti_entropy::handle_entries(const frame& entries_frame,
                                                         const sender& from) {
  opened_frame opened{entries_frame};
  const auto entries = opened.body<message::EntryBatches>();

  // Dropping a frame is safe, because the sender repeats what is not acknowledged.
  const auto index = peers_.index_of(from.node);
  if (!index || !has_room_for(entries)) return {};
  if (!backlog_.accepts_from_peer(entries_frame.size())) {
    announce(backlogged_, true);
    return {};
  }

  auto& source = channels_[*index];
  // Entries from an earlier incarnation are valid, but their sender can no longer be asked.
  const bool current = entries.getIncarnation() == source.remote.incarnation;
  if (current) peers_.record_contact(*index);

  std::vector<crdt::conflict> conflicts;
  for (auto batch : entries.getBatches()) {
    // A small part of a frame is copied, so that the log's cache does not retain the whole frame.
    const auto outcome = causal_buffer_.deliver(
        batch.size() > entries_frame.size() / 2
            ? entry_bytes{text_of(batch), std::make_shared<const frame>(entries_frame)}
            : entry_bytes{std::make_shared<const std::string>(text_of(batch))},
        conflicts);

    // The sender has the dependencies of a blocked batch, so it is the one to ask for them.
    if (current && outcome.blocked) source.wanted.advance_to(outcome.last);
    if (current && entries.getAckRequested()) source.awaited.advance_to(outcome.last);
    if (outcome.error.empty()) continue;
    self_.node().ports.log->write(severity::error, "entries_rejected",
                                  {{"service", group_.name()},
                                   {"from", self_.node().name_of(from.node)},
                                   {"reason", outcome.error}});
    break;
  }

  // The new entries may have unblocked earlier batches.
  causal_buffer_.drain(conflicts);
  request_missing_entries(source);
  on_durable();
  return conflicts;
}

/// Returns true if entries that the peer waits for have become durable since the last status.
bool anti_entropy::needs_ack(const channel& to) const {
  if (to.reported.covers(to.awaited)) return false;
  const auto& durable = store_.log().durable_vector();
  return std::ranges::any_of(to.awaited.difference(to.reported).dots(), [&](const crdt::dot& last) {
    return durable[last.origin] > to.reported[last.origin];
  });
}

void anti_entropy::on_durable() {
  announce(backlogged_, backlog_.is_refusing());
  for (auto& each : channels_)
    if (needs_ack(each)) send_status(each);
}

// -- Sending local entries

void anti_entropy::flush() {
  store_.flush_batch();
  const crdt::dot newest{store_.origin(), store_.records().applied()[store_.origin()]};
  const bool wrote = newest != flushed_entry_;
  flushed_entry_ = newest;

  // If no new client waits for the peers, the entries may be held back to share a frame.
  const bool has_new_waiter = urgency_.awaited != acks_requested_;
  acks_requested_ = urgency_.awaited;
  if (!has_new_waiter) {
    if (wrote && !should_linger()) send_local_entries();
    return;
  }
  send_local_entries();

  // A client waits for the log up to `awaited`. If a new local entry stands at that position, its
  // frame carries the request for an acknowledgement, which covers all earlier records too.
  // Otherwise, as for a read of a peer's entry, a status must carry the request.
  const auto& directory = store_.log().directory();
  const bool carried = wrote && urgency_.awaited >= directory.first() &&
                       directory.at(urgency_.awaited).last_dot() == newest;
  if (carried || urgency_.awaited <= peers_.majority_index()) return;
  announced_index_ = urgency_.awaited;
  for (auto& each : channels_) send_status(each);
}

/// Returns true if the newest local entries should wait for a timer, and starts that timer.
bool anti_entropy::should_linger() {
  // The first frames of each window leave at once.
  if (self_.now() - linger_window_start_ >= linger_time) {
    linger_window_start_ = self_.now();
    frames_in_window_ = 0;
  }
  ++frames_in_window_;
  if (frames_in_window_ <= immediate_frames_max) return false;

  // A large batch gains nothing by sharing a frame.
  const auto newest = store_.log().changes().read_cached(store_.log().last_index(), 1);
  if (!newest.empty() && newest.front().bytes->size() >= linger_bytes_max) return false;

  if (!lingering_) {
    lingering_ = true;
    self_.after(linger_time, [this] {
      lingering_ = false;
      send_local_entries();
    });
  }
  return true;
}

void anti_entropy::send_local_entries() {
  for (auto& each : channels_) each.entries.send_local();
}

}  // namespace understudy::multi_writer
