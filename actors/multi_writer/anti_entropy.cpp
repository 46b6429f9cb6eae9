#include "actors/multi_writer/anti_entropy.hpp"

#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr time_point long_ago{-1h};

/// A question and its answer take less. An owner that dies may hold others up for as long.
duration lease_length(const timing& timings) {
  return std::max<duration>(10ms, timings.heartbeat / 2);
}

/// The number of past heartbeats whose vectors can serve as the base of a delta-encoded status.
constexpr std::size_t heartbeat_history_max = 64;
/// Entries of others are passed on when they are older, and the peer has got no newer ones of the
/// same origin for as long.
constexpr std::size_t relay_after_heartbeats = 25;
constexpr std::uint64_t quiesce_after_heartbeats = 2 * relay_after_heartbeats;
constexpr int retransmit_after_heartbeats = 10;
constexpr int offer_timeout_heartbeats = 50;
constexpr unsigned backoff_doublings_max = 6;
constexpr std::size_t disk_bytes_per_us = 10;   ///< of a slow disk, syncs included
constexpr std::size_t frame_bytes = 1u << 20;   ///< of entries; a longer one goes alone
constexpr std::size_t large_bytes = 32u << 10;  ///< of a bundle that is worth a frame and a sync

}  // namespace

anti_entropy::anti_entropy(node_actor& self, const group& replica_group, store& local_store,
                           callbacks handlers)
    : self_(self),
      group_(replica_group),
      store_(local_store),
      callbacks_(std::move(handlers)),
      incarnation_(self.node().ports.random->next() | 1),
      opened_at_(self.now()),
      leases_(self.node().id, lease_length(self.node().timing),
              replica_group.strict ? opened_at_ : long_ago),
      sending_(!replica_group.strict) {
  for (const auto each : replica_group.replicas) {
    if (each == self.node().id) continue;
    peers_.emplace_back().id = each;
    // Whoever executes next has everything first.
    peers_.back().preferred = peers_.size() < replica_group.majority();
  }
}

anti_entropy::peer* anti_entropy::find(node_id node) {
  const auto at = std::ranges::find(peers_, node, &peer::id);
  return at == peers_.end() ? nullptr : &*at;
}

bool anti_entropy::is_recent(time_point when) const {
  const duration silence = self_.node().timing.heartbeat_timeout;
  return when != time_point{} && self_.now() - when <= std::max(silence, heartbeats(10));
}

/// A peer that rests is silent for longer. Once this replica has woken up, it has to answer as soon
/// as any other.
bool anti_entropy::is_reachable(const peer& from) const {
  if (from.incarnation == 0 || from.last_contact == time_point{}) return false;
  return is_recent(from.last_contact) ||
         (from.quiescent && is_recent(from.last_contact + quiescent_interval()) &&
          (quiescent_ || is_recent(unquiesced_at_)));
}

// -- resting

duration anti_entropy::quiescent_interval() const {
  return std::max(duration{1s}, duration{self_.node().timing.heartbeat_timeout} / 3);
}

/// All are heard and have the same on their disks, and nothing is on its way. Leaderless owners are
/// never calm: which of them serve has to be known at any time.
bool anti_entropy::can_quiesce() const {
  const auto& applied = store_.records().applied();
  if (group_.strict || heartbeat_ - last_active_heartbeat_ < quiesce_after_heartbeats ||
      !ack_requests_.empty())
    return false;
  if (heartbeat_history_.back().last_index != store_.log().last_index() ||
      heartbeat_history_.back().advertised_vector != applied)
    return false;
  return std::ranges::all_of(peers_, [&](const peer& each) {
    return is_reachable(each) && each.durable_vector == applied &&
           each.local_stream.inflight.empty() && each.relay_stream.inflight.empty();
  });
}

bool anti_entropy::is_quiescent() const {
  return quiescent_ && can_quiesce() &&
         std::ranges::none_of(peers_, [this](const peer& each) { return needs_status(each); });
}

// -- what each has

void anti_entropy::tick() {
  record_heartbeat();
  if (const bool now = can_quiesce(); std::exchange(quiescent_, now) != now) {
    status_changed_heartbeat_ = heartbeat_;
    unquiesced_at_ = self_.now();
  }
  const duration pause = duration{self_.node().timing.heartbeat_timeout} / 3;
  for (auto& each : peers_) {
    complete_rounds(each);  // all records may have come
    if (needs_status(each) || self_.now() - each.last_status_sent_at >= pause) send_status(each);
    for (auto* stream : {&each.local_stream, &each.relay_stream}) {
      retransmit_if_due(each, *stream);
      send_missing_entries(each, *stream);
    }
  }
}

void anti_entropy::record_heartbeat() {
  heartbeat_record now{++heartbeat_, self_.now(), store_.durable_vector(),
                       store_.log().last_index(), store_.log().is_full()};
  if (heartbeat_history_.empty() ||
      heartbeat_history_.back().advertised_vector != now.advertised_vector ||
      heartbeat_history_.back().disk_full != now.disk_full)
    status_changed_heartbeat_ = last_active_heartbeat_ = heartbeat_;
  heartbeat_history_.push_back(std::move(now));
  if (heartbeat_history_.size() > heartbeat_history_max) heartbeat_history_.pop_front();
  if (auto all = compute_stable_vector()) stable_vector_ = std::move(*all);
}

/// What it has not confirmed, or waits for. A peer that is silent hears of this one soon enough.
bool anti_entropy::needs_status(const peer& to) const {
  if (!is_reachable(to)) return false;
  return !to.vector_known || to.ack_requested || to.rolled_back ||
         to.acked_heartbeat < status_changed_heartbeat_ || to.acked_round < round_ ||
         needs_snapshot(to) || !to.pending_replies.empty() || should_pull_from(to);
}

void anti_entropy::handle_status(message::SyncStatus::Reader status, const sender& from) {
  auto* peer = find(from.node);
  auto bytes = text_of(status.getDurableVector());
  const auto delta = crdt::version_vector::decode(bytes);
  if (peer == nullptr || !delta || status.getIncarnation() == 0) return;
  if (status.getPlacementHash() != group_.placement_hash) return;
  const auto before = progress_of(*peer);
  const bool reconnected = !is_reachable(*peer) || peer->incarnation != status.getIncarnation();
  if (peer->incarnation != status.getIncarnation())
    on_peer_restarted(*peer, status.getIncarnation());
  peer->last_contact = self_.now();
  peer->suspected = false;
  peer->heartbeat = std::max(peer->heartbeat, status.getHeartbeat());
  const bool acks_this_incarnation =
      status.getAckedIncarnation() == incarnation_ && status.getAckedHeartbeat() > 0;
  peer->acked_heartbeat =
      acks_this_incarnation ? std::max(peer->acked_heartbeat, status.getAckedHeartbeat()) : 0;
  peer->initialized = status.getInitialized();
  peer->disk_full = status.getDiskFull();
  peer->reserve_exhausted = status.getReserveExhausted();
  peer->quiescent = status.getQuiescent();
  const bool waits_for_less = quiescent_ && !peer->quiescent;
  peer->ack_requested = peer->ack_requested || status.getAckRequested() || waits_for_less;
  peer->origin = {status.getOrigin()};
  if (!status.getOffersSnapshot())
    peer->snapshot_offered_at = {};
  else if (peer->snapshot_offered_at == time_point{})
    peer->snapshot_offered_at = self_.now();
  if (status.getFullVector() && !std::exchange(peer->vector_known, true))
    peer->vector_known_since = self_.now();
  merge_peer_vector(*peer, *delta);
  if (group_.strict) handle_lease_fields(*peer, status);
  if (reconnected) peer->reconnect_vector = peer->durable_vector;
  if (peer->vector_known && !peer->first_contact_vector)
    peer->first_contact_vector = peer->durable_vector;
  if (status.getNeedsEntries()) peer->requested_index = store_.log().last_index();
  if (group_.strict) check_rollback(*peer, status);
  handle_round_fields(*peer, status);
  promote_if_faster(*peer, before);
  const auto acked =
      std::ranges::find(heartbeat_history_, peer->acked_heartbeat, &heartbeat_record::heartbeat);
  if (peer->vector_known && acked != heartbeat_history_.end() &&
      store_.records().applied().covers(peer->durable_vector))
    peer->caught_up_at = std::max(peer->caught_up_at, acked->recorded_at);
  for (auto record = heartbeat_history_.rbegin();
       record != heartbeat_history_.rend() && record->recorded_at > peer->replicated_until;
       ++record)
    if (peer->durable_vector.covers(record->advertised_vector))
      peer->replicated_until = record->recorded_at;
  acknowledge_inflight(*peer, peer->local_stream);
  acknowledge_inflight(*peer, peer->relay_stream);
  // It ignores the entries of a run that it has not heard.
  if (group_.strict && status.getAckedIncarnation() != incarnation_) send_status(*peer);
  send_local_entries(*peer);
  send_missing_entries(*peer, peer->relay_stream);
  callbacks_.on_progress();
}

/// Resets the state of a peer that reports a new incarnation, because the peer may have lost
/// entries. Incarnations are unordered, so a delayed message from the previous incarnation also
/// causes a reset, and the next heartbeat causes another reset.
void anti_entropy::on_peer_restarted(peer& remote, std::uint64_t incarnation) {
  remote.incarnation = incarnation;
  if (group_.strict) clear_causal_buffer();  // it may have taken them back
  remote.heartbeat = remote.acked_heartbeat = remote.round = 0;
  remote.acked_round = remote.replied_round = remote.completed_round = remote.serving_round =
      remote.last_sequence = 0;
  remote.leased_until = {};
  remote.counted = {};
  remote.pending_replies.clear();
  remote.vector_known = false;
  remote.may_have_truncated = !std::exchange(remote.tail_settled, false);
  if (!remote.may_have_truncated)
    remote.previous_vector.merge(remote.durable_vector);
  else
    remote.first_contact_vector.reset();  // it may have taken something of that back
  remote.durable_vector = {};
  remote.last_advance_at.clear();
  remote.local_stream.rewind_to(store_.directory().first());
  remote.relay_stream.rewind_to(store_.directory().first());
}

void anti_entropy::merge_peer_vector(peer& remote, const crdt::version_vector& delta) {
  for (const auto& last : delta.dots())
    if (!remote.durable_vector.covers(last)) remote.last_advance_at[last.origin] = self_.now();
  remote.durable_vector.merge(delta);
  remote.durable_vector.rebase(store_.records().applied().base());
  const auto local_origin = store_.origin();
  if (local_origin.none() ||
      remote.durable_vector[local_origin] <= store_.records().applied()[local_origin])
    return;
  self_.node().ports.log->write(
      severity::event, self_.node().name + ": " + self_.node().name_of(remote.id) +
                           " has entries from this node that this node lacks: its memory and disk "
                           "were rolled back. This node continues with a new origin");
  store_.reset_origin();
  for (auto& each : peers_) each.relay_stream.rewind_to(store_.directory().first());
}

// -- giving

void anti_entropy::peer_stream::rewind_to(log_index from) {
  next = std::min(next, from);
  inflight.clear();
  inflight_bytes = 0;
}

void anti_entropy::acknowledge_inflight(const peer& remote, peer_stream& stream) {
  const auto& contents = store_.directory();
  while (!stream.inflight.empty()) {
    const auto first = stream.inflight.front();
    if (first.index >= contents.first() &&
        !remote.durable_vector.covers(contents.at(first.index).last_dot()))
      return;
    stream.inflight.pop_front();
    stream.inflight_bytes -= first.size_bytes;
    stream.last_progress_at = self_.now();
    stream.retries = 0;
  }
}

/// Retransmits the entries that the peer has not acknowledged in time. Links preserve order, so the
/// timeout starts only after the peer has acknowledged a heartbeat that was sent after the entries.
void anti_entropy::retransmit_if_due(const peer& to, peer_stream& stream) {
  if (stream.inflight.empty()) return;
  if (to.acked_heartbeat <= stream.inflight.front().heartbeat) {
    stream.last_progress_at = self_.now();
    return;
  }
  const std::chrono::microseconds to_write{stream.inflight_bytes / disk_bytes_per_us};
  const auto timeout = (heartbeats(retransmit_after_heartbeats) + to_write) *
                       (1 << std::min(stream.retries, backoff_doublings_max));
  if (self_.now() - stream.last_progress_at < timeout) return;
  ++stream.retries;
  stream.last_progress_at = self_.now();
  stream.rewind_to(stream.inflight.front().index);
}

/// It lacks what this log has forgotten.
bool anti_entropy::needs_snapshot(const peer& remote) const {
  return remote.vector_known &&
         !remote.durable_vector.covers(store_.directory().compacted_vector());
}

/// First this replica gets what the other one had on its disk. An old copy of a disk may have
/// additions to counters that were taken here long ago: merged with the records as they are now,
/// these would count once more. Not for ever: that one's log may have forgotten its entries, too.
bool anti_entropy::should_offer_snapshot(const peer& to) const {
  if (!store_.is_initialized() || !needs_snapshot(to)) return false;
  const bool has_peer_entries =
      to.first_contact_vector && store_.records().applied().covers(*to.first_contact_vector);
  return has_peer_entries ||
         self_.now() - to.vector_known_since >= heartbeats(offer_timeout_heartbeats);
}

std::optional<crdt::version_vector> anti_entropy::compute_stable_vector() const {
  auto all = store_.durable_vector();
  for (const auto& each : peers_) {
    if (!each.vector_known || !store_.records().applied().covers(each.durable_vector))
      return std::nullopt;
    all.intersect(each.durable_vector);
  }
  return all;
}

anti_entropy::send_action anti_entropy::action_for(const peer& to, const peer_stream& stream,
                                                   log_index index) const {
  const auto& range = store_.directory().at(index);
  if (range.none() || to.durable_vector.covers(range.last_dot())) return send_action::skip;
  const bool is_local = range.origin == store_.origin();
  if (is_local != (&stream == &to.local_stream)) return send_action::skip;
  if (is_local) return send_action::send;
  if (index <= to.requested_index && (group_.strict || !is_reachable_origin(range.origin)))
    return send_action::send;
  const auto at = to.last_advance_at.find(range.origin);
  const bool supplied = at != to.last_advance_at.end() &&
                        self_.now() - at->second < heartbeats(relay_after_heartbeats);
  return supplied ? send_action::wait : send_action::send;
}

log_index anti_entropy::send_limit(const peer& to, const peer_stream& stream) const {
  // A delete is let through when it is executed, and joins the log only at the end of its turn.
  if (to.disk_full) return std::min(full_disk_limit_, store_.log().last_index());
  if (&stream == &to.local_stream) return store_.log().last_index();
  if (heartbeat_history_.size() < relay_after_heartbeats) return to.requested_index;
  return std::max(
      to.requested_index,
      heartbeat_history_[heartbeat_history_.size() - relay_after_heartbeats].last_index);
}

/// Nothing goes to an owner that may still cut the end of its log: it would count for a majority
/// with what it cuts.
void anti_entropy::send_missing_entries(peer& to, peer_stream& stream, bool ack_requested) {
  const auto& contents = store_.directory();
  if (!sending_ || !to.vector_known || !is_reachable(to) || needs_snapshot(to)) return;
  if (group_.strict && !to.tail_settled) return;
  stream.next = std::max(stream.next, contents.first());
  const auto end = send_limit(to, stream);
  while (!stream.reading && stream.inflight_bytes < group_.limits.window_bytes) {
    auto action = send_action::skip;
    while (stream.next <= end &&
           (action = action_for(to, stream, stream.next)) == send_action::skip)
      stream.next = stream.next.next();
    if (stream.next > end || action == send_action::wait) return;
    const auto candidates = store_.log().read_cached(stream.next, frame_bytes);
    if (!candidates.empty()) {
      if (!send_entries(to, stream, candidates, ack_requested)) return;
      continue;
    }
    stream.reading = true;
    store_.read(stream.next, frame_bytes,
                [this, &to, &stream](result<std::vector<log_entry>> read) {
                  stream.reading = false;
                  const bool fits = read && !read->empty() && read->front().index == stream.next &&
                                    stream.next >= store_.directory().first();
                  if (fits && send_entries(to, stream, *read, false))
                    send_missing_entries(to, stream);
                });
  }
}

/// Of these entries, which begin with the flow's next one, those that are wanted. False: they
/// cannot be sent now.
bool anti_entropy::send_entries(peer& to, peer_stream& stream,
                                const std::vector<log_entry>& candidates, bool ack_requested) {
  const auto end = send_limit(to, stream);
  std::vector<const log_entry*> chosen;
  std::size_t bytes = 0;
  auto next = stream.next;
  for (const auto& each : candidates) {
    const auto action = each.index > end ? send_action::wait : action_for(to, stream, each.index);
    if (action == send_action::wait) break;
    next = each.index.next();
    if (action == send_action::skip) continue;
    chosen.push_back(&each);
    bytes += each.bytes->size();
  }
  if (chosen.empty()) {
    stream.next = next;
    return true;
  }
  const auto sent = self_.send_frame<message::EntryBatches>(
      {to.id, self_.key()}, {},
      [&](message::EntryBatches::Builder entries) {
        auto list = entries.initBatches(static_cast<unsigned>(chosen.size()));
        for (unsigned i = 0; i < list.size(); ++i) list.set(i, data_of(*chosen[i]->bytes));
        entries.setAckRequested(ack_requested || group_.strict);
        entries.setFreesSpace(to.disk_full);
        entries.setIncarnation(group_.strict ? incarnation_ : 0);
      },
      16 + 2 * chosen.size() + bytes / 8);
  if (sent != errc::none) return false;
  stream.next = next;
  stream.sent_at = self_.now();
  if (stream.inflight.empty()) stream.last_progress_at = self_.now();
  for (const auto* each : chosen)
    stream.inflight.push_back({each->index, each->bytes->size(), heartbeat_});
  stream.inflight_bytes += bytes;
  return true;
}

void anti_entropy::replicate_new_entries(acknowledgement wanted) {
  last_local_index_ = store_.log().last_index();
  remote_acks_wanted_ = wanted != acknowledgement::async;
  count_frame();
  const auto newest = store_.log().read_cached(last_local_index_, 1);
  const bool large =
      !group_.strict && !newest.empty() && newest.front().bytes->size() >= large_bytes;
  for (auto& each : peers_)
    if (wanted == acknowledgement::all || large)
      send_missing_entries(each, each.local_stream, true);
    else
      send_local_entries(each, wanted != acknowledgement::async);
}

}  // namespace understudy::multi_writer
