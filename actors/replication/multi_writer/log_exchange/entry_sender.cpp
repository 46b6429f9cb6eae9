// Each of the two streams is a cursor in the log with a sliding window:
//
// 1. send_missing() advances the cursor. action_for() decides for each record whether to send it,
//    to skip it or to wait, and send_frame() puts the sent batches into the window.
// 2. on_status() takes the batches out of the window that the peer has stored.
// 3. retransmit_if_due() moves the cursor back if the oldest batch stays unacknowledged.
//
// The *backlog* of a joining peer is the part of the log that existed when it began to join.
#include "actors/replication/multi_writer/log_exchange/entry_sender.hpp"

#include "messages/text.hpp"
#include "runtime/core/backoff.hpp"

#include <algorithm>

namespace understudy::multi_writer {

namespace {

constexpr int retransmit_after_heartbeats = 10;
constexpr int backoff_factor_max = 64;
/// The speed that the retransmission timeout assumes for the peer's disk: 10 MB/s.
constexpr std::size_t slow_disk_bytes_per_us = 10;
/// The target size of a frame. A larger entry batch is sent alone.
constexpr std::size_t entries_frame_bytes = 1u << 20;

}  // namespace

/// Also notes whether the peer lacks more than one window. Such a peer is catching up, and already
/// receives the entries of each reachable origin from that origin. Relaying them as well would only
/// double the traffic, so action_for() leaves them out.
void entry_sender::relay_on_request() {
  requested_index_ = store_.log().last_index();
  large_backlog_ = store_.log().directory().bytes_not_covered_by(to_.applied_vector) >
                   group_.limits.window_bytes;
}

bool entry_sender::needs_snapshot() const {
  return to_.vector_known_since &&
         !to_.durable_vector.covers(store_.log().directory().compacted_vector());
}

progress_mark entry_sender::progress() const {
  if (!can_receive()) return std::nullopt;
  for (const auto* flow : {&local_, &relay_}) {
    const auto next = std::max(flow->next, store_.log().directory().first());
    const bool is_due = next <= send_limit(*flow) && action_for(*flow, next) != action::wait;
    const bool is_held_back =
        flow->inflight_bytes >= group_.limits.window_bytes || budget_for(*flow) != nullptr;

    // The mark has no meaning of its own. It only has to change whenever the stream does something.
    if (is_due && !is_held_back) return to_.id.value + flow->next.value + flow->attempts;
  }
  return std::nullopt;
}

bool entry_sender::can_receive() const {
  // A peer may seem silent only because a slow handler blocks its event loop, or this one. It must
  // still get the entries, or they might be compacted meanwhile, and it would need a snapshot.
  const bool is_present = peers_.is_presumed_reachable(to_) || peers_.is_busy(to_);
  return to_.vector_known_since && is_present && !is_paused_ && !needs_snapshot();
}

/// Decides what `flow` does with the log record at `index`. The first case that applies decides:
/// 1. The record has no entries, or the peer has them: skip.
/// 2. The stream repeats the backlog of a joining peer: send, whatever the origin.
/// 3. The record belongs to the other stream: skip.
/// 4. The entries are local, or the peer has asked for them: send.
/// 5. The peer has recently received entries of this origin from elsewhere: wait. Otherwise send.
entry_sender::action entry_sender::action_for(const stream& flow, log_index index) const {
  const auto& range = store_.log().directory().at(index);
  if (range.none() || to_.applied_vector.covers(range.last_dot())) return action::skip;
  if (flow.retries > 0 && index <= backlog_end_) return action::send;  // See retransmit_if_due().

  // Each record belongs to one of the two streams. Local entries are always due.
  const bool is_local = range.origin == store_.origin();
  if (is_local != (&flow == &local_)) return action::skip;
  if (is_local) return action::send;

  // Relay what the peer has asked for, except as relay_on_request() explains.
  if (index <= requested_index_) {
    const bool comes_from_origin = large_backlog_ && peers_.is_reachable_origin(range.origin);
    if (!comes_from_origin) return action::send;
  }

  // Another replica is still supplying this origin's entries if the peer has advanced recently.
  const auto advanced = to_.last_advance_at.find(range.origin);
  const auto delay = int{relay_after_heartbeats} * self_.node().timing.leader_heartbeat;
  const bool supplied =
      advanced != to_.last_advance_at.end() && self_.now() - advanced->second < delay;
  return supplied ? action::wait : action::send;
}

/// Returns the last log index that `flow` may send now.
log_index entry_sender::send_limit(const stream& flow) const {
  const auto last = store_.log().last_index();
  if (to_.disk_full) return std::min(urgency_.last_delete, last);
  if (&flow == &local_) return last;

  // Relay only what was requested, or is so old that its origin should have delivered it.
  const auto* old = history_.find(history_.number() + 1 - relay_after_heartbeats);
  return old == nullptr ? requested_index_ : std::max(requested_index_, old->last_index);
}

/// Returns the budget that limits the next entries of `flow`, or null. New entries are not limited,
/// because a joining peer could otherwise never catch up with a busy partition.
transfer_budget* entry_sender::budget_for(const stream& flow) const {
  return flow.next <= backlog_end_ ? group_.move_budget.get() : nullptr;
}

bool entry_sender::waits_for_budget(stream& flow) const {
  const auto* budget = budget_for(flow);
  if (budget == nullptr) return false;
  if (self_.node().view()->are_moves_paused) return true;

  // All moves share the budget. The stream reads its sending time only once, because other streams
  // that use the budget meanwhile would otherwise postpone it again and again.
  if (!flow.next_send_at) flow.next_send_at = budget->available_at();
  return *flow.next_send_at > self_.now();
}

/// Sends frames until nothing is due, the window is full, or a disk read is needed.
void entry_sender::send_missing(stream& flow) {
  if (!can_receive()) return;
  auto& log = store_.log();
  flow.next = std::max(flow.next, log.directory().first());
  const auto last = send_limit(flow);
  while (!flow.reading && flow.inflight_bytes < group_.limits.window_bytes) {
    // Find the next record that is due.
    auto next_action = action::skip;
    while (flow.next <= last) {
      next_action = action_for(flow, flow.next);
      if (next_action != action::skip) break;
      flow.next = flow.next.next();
    }
    if (next_action != action::send) return;
    if (waits_for_budget(flow)) return;

    // Recent records are in memory.
    const auto bytes_max =
        budget_for(flow) ? group_.limits.snapshot_chunk_bytes : entries_frame_bytes;
    if (const auto cached = log.changes().read_cached(flow.next, bytes_max); !cached.empty()) {
      const bool is_sent = send_frame(flow, cached);
      if (!is_sent) return;
      continue;
    }

    // Older records come from the disk, and the stream continues when they arrive.
    flow.reading = true;
    log.read(
        flow.next, bytes_max,
        [this, &flow, lifetime = std::weak_ptr{lifetime_}](result<std::vector<log_entry>> read) {
          if (lifetime.expired()) return;
          flow.reading = false;
          if (!read) ++flow.attempts;

          // A rewind or a compaction during the read makes its result useless.
          const bool is_current = read && !read->empty() && read->front().index == flow.next &&
                                  flow.next >= store_.log().directory().first();
          if (!is_current) return;
          const bool is_sent = send_frame(flow, *read);
          if (is_sent) send_missing(flow);
        });
  }
}

/// Sends the due batches among `candidates`, which start at `flow.next`. Returns false if the link
/// does not accept the frame.
bool entry_sender::send_frame(stream& flow, const std::vector<log_entry>& candidates) {
  ++flow.attempts;

  // Choose the batches up to the first one that must wait, because the stream keeps the log's
  // order.
  const auto last = send_limit(flow);
  std::vector<const log_entry*> chosen;
  std::size_t bytes = 0;
  auto next = flow.next;
  for (const auto& each : candidates) {
    const auto next_action = each.index > last ? action::wait : action_for(flow, each.index);
    if (next_action == action::wait) break;
    next = each.index.next();
    if (next_action == action::skip) continue;
    chosen.push_back(&each);
    bytes += each.bytes->size();
  }

  // Without a request, the peer acknowledges with its next heartbeat, and a backlog would move at
  // one window per heartbeat.
  const bool has_backlog = flow.inflight_bytes + bytes > group_.limits.window_bytes / 4;
  const auto fill = [&](message::EntryBatches::Builder entries) {
    auto list = entries.initBatches(static_cast<unsigned>(chosen.size()));
    for (unsigned i = 0; i < list.size(); ++i) list.set(i, data_of(*chosen[i]->bytes));
    entries.setAckRequested(has_backlog || chosen.front()->index <= urgency_.awaited);
    entries.setFreesSpace(to_.disk_full);
    entries.setIncarnation(peers_.incarnation());
  };
  if (!chosen.empty()) {
    // Estimate the size in words: the fixed fields, a pointer and padding for each batch, the
    // bytes.
    const auto size_words = 16 + 2 * chosen.size() + bytes / sizeof(capnp::word);
    const auto error =
        self_.send_frame<message::EntryBatches>({to_.id, self_.key()}, {}, fill, size_words);
    if (error != errc::none) return false;
  }

  // The batches occupy the window until the peer reports them as durable.
  if (auto* budget = budget_for(flow)) budget->consume(bytes, self_.now());
  flow.next_send_at.reset();
  flow.next = next;
  if (flow.inflight.empty()) flow.last_progress_at = self_.now();
  for (const auto* each : chosen)
    flow.inflight.push_back({each->index, each->bytes->size(), history_.number()});
  flow.inflight_bytes += bytes;
  return true;
}

void entry_sender::on_status(bool is_backlogged) {
  // Release the batches that the peer has stored, and those that can no longer be resent.
  const auto& directory = store_.log().directory();
  for (auto* flow : {&local_, &relay_})
    while (!flow->inflight.empty()) {
      const auto first = flow->inflight.front();
      const bool is_compacted = first.index < directory.first();
      if (!is_compacted && !to_.durable_vector.covers(directory.at(first.index).last_dot())) break;
      flow->inflight.pop_front();
      flow->inflight_bytes -= first.bytes;
      flow->last_progress_at = self_.now();
      flow->retries = 0;
    }

  // A backlogged peer drops entries. When it has recovered, resend them without a timeout.
  const bool resumes = is_paused_ && !is_backlogged;
  is_paused_ = is_backlogged;
  if (!resumes) return;
  for (auto* flow : {&local_, &relay_}) {
    flow->retries = 0;
    if (!flow->inflight.empty()) flow->rewind_to(flow->inflight.front().index);
  }
}

void entry_sender::tick() {
  for (auto* flow : {&local_, &relay_}) {
    retransmit_if_due(*flow);
    send_missing(*flow);
  }
}

/// Rewinds `flow` if its oldest batch is overdue. The timeout starts only after the peer has
/// acknowledged a heartbeat that followed the batch, because the batch may be on its way until
/// then.
///
/// A joining peer's backlog is repeated from the start, with the entries of all origins. Suppose
/// that the log of node a alternates between entries of a and b. The peer can apply neither stream
/// without the other, and the budget may keep the two streams apart for longer than the peer
/// buffers entries. The whole log is in causal order, so the peer can apply it as it arrives.
void entry_sender::retransmit_if_due(stream& flow) {
  if (flow.inflight.empty()) return;
  if (to_.acked_heartbeat <= flow.inflight.front().heartbeat) {
    flow.last_progress_at = self_.now();
    return;
  }

  // Allow for a slow disk at the peer, and back off with each retry.
  const std::chrono::microseconds write_time{flow.inflight_bytes / slow_disk_bytes_per_us};
  const duration first_timeout =
      retransmit_after_heartbeats * self_.node().timing.leader_heartbeat + write_time;
  const auto timeout =
      backoff{first_timeout, backoff_factor_max * first_timeout}.delay(flow.retries);
  if (self_.now() - flow.last_progress_at < timeout) return;

  ++flow.retries;
  flow.last_progress_at = self_.now();
  const auto first = flow.inflight.front().index;
  flow.rewind_to(first <= backlog_end_ ? store_.log().directory().first() : first);
}

void entry_sender::rewind() {
  for (auto* flow : {&local_, &relay_}) flow->rewind_to(store_.log().directory().first());
}

void entry_sender::stream::rewind_to(log_index from) {
  next = std::min(next, from);
  inflight.clear();
  inflight_bytes = 0;
}

}  // namespace understudy::multi_writer
