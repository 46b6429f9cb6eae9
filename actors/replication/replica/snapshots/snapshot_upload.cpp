// The upload sends one chunk at a time through this loop, and `awaited_` says where it stands:
// 1. schedule_chunk() waits until the window has room (`window`), and then for the rate limits
//    (`rate_limit`).
// 2. on_chunk_due() reads the next chunk (`source`), unless one is held that must be sent again.
// 3. send_held_chunk() sends it, and returns to step 1.
// handle_reply() frees the acknowledged chunks, which opens the window again.
//
// A chunk is *held* in memory from its read until its acknowledgement. A *probe* is an empty chunk,
// sent by send({}), which asks the receiver for its offset.
#include "actors/replication/replica/snapshots/snapshot_upload.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// How long an upload may be silent before it asks the receiver for its offset.
constexpr duration snapshot_probe_interval = std::chrono::milliseconds{300};

}  // namespace

snapshot_upload::snapshot_upload(node_actor& owner, const settings& options, source read)
    : owner_(owner),
      settings_(options),
      read_(std::move(read)),
      held_memory_(&owner.node(), memory_use::links),
      started_at_(owner.now()),
      rate_limit_(transfer_budget::burst, started_at_) {
  // The reply to the first probe tells where to begin, because the receiver may have a part
  // already.
  send({});
}

unsigned snapshot_upload::percent_sent() const {
  if (!is_active() || settings_.total_bytes == 0) return 0;
  return static_cast<unsigned>(offset_ * 100 / settings_.total_bytes);
}

void snapshot_upload::handle_reply(message::SnapshotReply::Reader reply) {
  if (!is_active() || reply.getSalt() != settings_.id.salt) return;

  // The receiver's verdict ends the transfer, whichever attempt it answers.
  if (reply.getCorrupted() || reply.getFinished()) {
    state_ = reply.getCorrupted() ? state::corrupted : state::installed;
    continue_at(offset_);
    return;
  }

  // The reply to the first probe gives the window its first round trip.
  if (reply.getAttempt() != attempt_) return;
  if (state_ == state::probing) window_.on_acknowledged(0, started_at_, owner_.now());
  state_ = state::sending;

  const auto total = settings_.total_bytes;
  const auto written = total == 0 ? reply.getOffset() : std::min(reply.getOffset(), total);
  acknowledge(written);

  // After a gap, go back to the acknowledged offset, and send the held chunks again.
  if (reply.getHasGap()) {
    // Normally, the held chunks cover the gap, even if this reply is late and behind `offset_`. A
    // receiver that is behind the start of this attempt has lost data, so read the source again
    // from there.
    if (written < attempt_offset_) continue_at(written);
    ++attempt_;
    attempt_offset_ = offset_;
    inflight_chunks_ = 0;
    inflight_bytes_ = 0;
    window_.on_loss();
  }
  schedule_chunk();
}

/// Frees the held chunks that end at or before `offset`.
void snapshot_upload::acknowledge(std::uint64_t offset) {
  while (!held_.empty() && offset_ + held_.front().bytes.size() <= offset) {
    const auto bytes = held_.front().bytes.size();
    offset_ += bytes;
    held_memory_.remove(bytes);

    // A chunk of an earlier attempt may be acknowledged before this attempt has sent it.
    if (inflight_chunks_ > 0) {
      --inflight_chunks_;
      inflight_bytes_ -= bytes;
      window_.on_acknowledged(bytes, held_.front().sent_at, owner_.now());
    }
    held_.pop_front();
  }
  if (offset > offset_) continue_at(offset);  // The receiver resumes an earlier download.
}

/// Frees the held chunks, so that the source is read at `offset` next.
void snapshot_upload::continue_at(std::uint64_t offset) {
  offset_ = offset;
  held_.clear();
  held_memory_.set(0);
  inflight_chunks_ = 0;
  inflight_bytes_ = 0;
}

bool snapshot_upload::can_send() const {
  if (!is_active() || !window_.is_open(inflight_bytes_)) return false;

  // A held chunk is in memory already. A new one must exist, and needs room.
  if (inflight_chunks_ < held_.size()) return true;
  const bool has_more =
      settings_.total_bytes == 0 || offset_ + inflight_bytes_ < settings_.total_bytes;
  return has_more && has_room_for_chunk(held_memory_);
}

/// Sets a timer for the next chunk, if one may be sent. Even a chunk that is due now goes through
/// the timer, so that client requests can run between the chunks.
void snapshot_upload::schedule_chunk() {
  if (awaited_ != awaited::window || !can_send()) return;
  awaited_ = awaited::rate_limit;
  const auto now = owner_.now();
  const auto due = std::max(
      {now, rate_limit_.available_at(), settings_.budget ? settings_.budget->available_at() : now});
  owner_.after(due - now, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->on_chunk_due();
  });
}

void snapshot_upload::on_chunk_due() {
  awaited_ = awaited::window;
  if (!can_send()) return;
  if (inflight_chunks_ < held_.size()) return send_held_chunk();

  // All held chunks are in flight, so read the next one.
  awaited_ = awaited::source;
  const auto offset = offset_ + inflight_bytes_;
  read_(offset, [weak = weak_from_this(), offset](result<chunk> read) {
    if (const auto self = weak.lock()) self->on_chunk_read(offset, std::move(read));
  });
}

void snapshot_upload::on_chunk_read(std::uint64_t offset, result<chunk> read) {
  awaited_ = awaited::window;
  // During the read, the transfer may have ended, or moved to another offset.
  if (!is_active() || offset != offset_ + held_memory_.bytes()) return schedule_chunk();
  if (!read || read->bytes.empty()) {
    state_ = state::unreadable;
    const std::string error = read ? "the snapshot is truncated" : read.error().text;
    owner_.node().ports.log->write(severity::warning, "snapshot_not_read", {{"error", error}});
    return;
  }

  settings_.total_bytes = read->total_bytes;
  held_memory_.add(read->bytes.size());
  held_.push_back({std::move(read->bytes), owner_.now()});
  send_held_chunk();
}

void snapshot_upload::send_held_chunk() {
  const auto& bytes = held_[inflight_chunks_].bytes;
  send(bytes);
  ++inflight_chunks_;
  inflight_bytes_ += bytes.size();

  // The chunk counts against both the upload's own rate and the node's budget for moves.
  rate_limit_.consume(settings_.rate.time_for(bytes.size()), owner_.now());
  if (settings_.budget) settings_.budget->consume(bytes.size(), owner_.now());
  schedule_chunk();
}

void snapshot_upload::tick() {
  if (is_active() && owner_.now() - last_sent_at_ > snapshot_probe_interval) send({});
}

void snapshot_upload::send(std::string_view bytes) {
  last_sent_at_ = owner_.now();
  const auto offset = offset_ + inflight_bytes_;
  const auto fill = [&](message::SnapshotChunk::Builder out) {
    out.setIndex(settings_.id.index.value);
    out.setEntryEpoch(settings_.id.epoch.value);
    out.setSalt(settings_.id.salt);
    out.setTotalBytes(settings_.total_bytes);
    out.setOffset(offset);
    out.setBytes(data_of(bytes));
    out.setChecksum(chunk_checksum(settings_.id, offset, bytes));
    out.setWitness(settings_.witness);
    out.setIsWaiting(awaited_ == awaited::rate_limit);
    out.setAttempt(attempt_);
  };
  // If the link rejects the frame, the next chunk or probe reveals the gap.
  (void)owner_.node().send(settings_.receiver, make_frame<message::SnapshotChunk>(
                                                   settings_.header, fill, 32 + bytes.size() / 8));
}

}  // namespace understudy
