#include "actors/replica/snapshots/snapshot_upload.hpp"

#include "actors/replica/snapshots/transfer_budget.hpp"
#include "messages/text.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

constexpr duration snapshot_probe_interval = std::chrono::milliseconds{300};

}  // namespace

snapshot_upload::snapshot_upload(node_actor& owner, const settings& options, source read)
    : owner_(owner), settings_(options), read_(std::move(read)) {
  send({});
}

unsigned snapshot_upload::percent_sent() const {
  if (!is_active() || settings_.total_bytes == 0) return 0;
  return static_cast<unsigned>(offset_ * 100 / settings_.total_bytes);
}

void snapshot_upload::handle_reply(message::SnapshotReply::Reader reply) {
  if (!is_active() || reply.getSalt() != settings_.id.salt) return;
  if (reply.getCorrupted() || reply.getFinished()) {
    state_ = reply.getCorrupted() ? state::corrupted : state::installed;
    return;
  }
  // A reply without progress is a duplicate, or answers an old probe. If the receiver has in fact
  // lost data, the next probe finds out.
  if (state_ == state::sending && reply.getOffset() <= offset_) return;
  state_ = state::sending;
  offset_ = reply.getOffset();
  if (settings_.total_bytes != 0 && offset_ >= settings_.total_bytes) {
    offset_ = settings_.total_bytes;
    is_waiting_ = false;
    return;
  }
  if (budget() != nullptr) next_read_at_ = std::max(next_read_at_, budget()->available_at());
  last_sent_at_ = owner_.now();
  is_waiting_ = next_read_at_ > owner_.now();
  if (!is_waiting_) return read_next_chunk();
  owner_.after(next_read_at_ - owner_.now(), [weak = weak_from_this(), offset = offset_] {
    if (const auto self = weak.lock(); self && self->offset_ == offset) self->read_next_chunk();
  });
}

transfer_budget* snapshot_upload::budget() const {
  return settings_.is_for_move ? owner_.node().move_budget.get() : nullptr;
}

void snapshot_upload::read_next_chunk() {
  is_waiting_ = false;
  last_sent_at_ = owner_.now();
  read_(offset_,
        [weak = weak_from_this(), offset = offset_, started_at = owner_.now()](result<chunk> read) {
          if (const auto self = weak.lock(); self && self->offset_ == offset && self->is_active())
            self->on_chunk_read(std::move(read), started_at);
        });
}

void snapshot_upload::on_chunk_read(result<chunk> read, time_point started_at) {
  if (!read) {
    state_ = state::unreadable;
    return owner_.node().ports.log->write(severity::warning, "snapshot_not_read",
                                          {{"error", read.error().text}});
  }
  const std::chrono::duration<double> cost{
      static_cast<double>(read->bytes.size()) /
      static_cast<double>(std::max<std::uint64_t>(settings_.rate.get(), 1))};
  next_read_at_ = started_at + std::chrono::duration_cast<duration>(cost);
  if (budget() != nullptr) budget()->consume(read->bytes.size(), owner_.now());
  settings_.total_bytes = read->total_bytes;
  send(read->bytes);
}

void snapshot_upload::tick() {
  if (!is_active() || owner_.now() - last_sent_at_ <= snapshot_probe_interval) return;
  if (!is_waiting_) state_ = state::probing;
  send({});
}

void snapshot_upload::send(std::string_view bytes) {
  last_sent_at_ = owner_.now();
  const auto fill = [&](message::SnapshotChunk::Builder out) {
    out.setIndex(settings_.id.index.value);
    out.setEntryEpoch(settings_.id.epoch.value);
    out.setSalt(settings_.id.salt);
    out.setTotalBytes(settings_.total_bytes);
    out.setOffset(offset_);
    out.setBytes(data_of(bytes));
    out.setChecksum(chunk_checksum(settings_.id, offset_, bytes));
    out.setWitness(settings_.witness);
    out.setIsWaiting(is_waiting_);
  };
  // If the link rejects the frame, the next probe resumes the transfer.
  (void)owner_.node().send(settings_.receiver, make_frame<message::SnapshotChunk>(
                                                   settings_.header, fill, 32 + bytes.size() / 8));
}

}  // namespace understudy
