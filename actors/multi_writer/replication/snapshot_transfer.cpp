#include "actors/multi_writer/replication/snapshot_transfer.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr duration retry_interval = 500ms;
constexpr duration transfer_timeout = 5s;
constexpr std::size_t fragment_bytes_max = 1u << 20;

}  // namespace

snapshot_transfer::cursor snapshot_transfer::read(message::RecordsSnapshotCursor::Reader from) {
  return {from.getSlot(),
          {from.getLogNext()},
          {from.getLogEnd()},
          from.getInstallCount(),
          from.getIncarnation()};
}

void snapshot_transfer::fill(message::RecordsSnapshotCursor::Builder to, const cursor& from) {
  to.setSlot(from.slot);
  to.setLogNext(from.next.value);
  to.setLogEnd(from.end.value);
  to.setInstallCount(from.install_count);
  to.setIncarnation(from.incarnation);
}

// -- sender

std::size_t snapshot_transfer::fragment_bytes() const {
  return std::min(fragment_bytes_max, group_.limits.frame_bytes / 2);
}

void snapshot_transfer::handle_request(message::RecordsSnapshotRequest::Reader request,
                                       const sender& to) {
  auto encoded_vector = text_of(request.getAppliedVector());
  auto receiver_vector = crdt::version_vector::decode(encoded_vector);
  if (!store_.log().is_initialized() || !receiver_vector) return;
  if (const auto kept = fragmented_.find(to.node);
      kept != fragmented_.end() && kept->second.request_id == request.getRequestId()) {
    kept->second.requested_at = self_.now();
    compactor_.pin(kept->second.next.next);
    return send_fragment(to, kept->second, request.getOffset());
  }
  if (request.getOffset() != 0) return;  // The chunk is gone. The receiver will start over.
  store_.flush_batch();
  outgoing_chunk chunk{request.getRequestId(), {}, read(request.getCursor())};
  auto& position = chunk.next;
  chunk.is_first = position.incarnation != incarnation_ ||
                   position.install_count != store_.log().install_count() ||
                   position.next < store_.log().changes().first_index() ||
                   position.slot >= state::slot_count || position.end > store_.log().next_index();
  if (chunk.is_first) {
    position = {
        0, first_entry_to_send(*receiver_vector), {}, store_.log().install_count(), incarnation_};
    std::string horizon(1, static_cast<char>(log_record_type::received_horizon));
    store_.log().directory().vector_before(position.next).encode(horizon);
    crdt::put_text(horizon, chunk.payload);
  }
  compactor_.pin(position.next);
  if (!position.end.is_none())
    return send_log_entries(std::move(chunk), std::move(*receiver_vector), to);
  std::string records;
  position.slot = store_.write_chunk(log_record_type::received_chunk, position.slot, records);
  if (position.slot == 0) position.end = store_.log().next_index();
  crdt::put_text(records, chunk.payload);
  send_chunk(to, std::move(chunk));
}

/// Returns the index of the first log entry that the receiver already has. Only later entries can
/// have seen the writes that the receiver made while it was disconnected. Ignores the log before an
/// installed snapshot, because the log lacks the entries inside that snapshot.
log_index snapshot_transfer::first_entry_to_send(
    const crdt::version_vector& receiver_vector) const {
  const auto& directory = store_.log().directory();
  auto index = std::max(directory.first(), store_.log().directory().last_installed().next());
  while (index <= directory.last() &&
         (directory.at(index).none() || !receiver_vector.covers(directory.at(index).last_dot())))
    index = index.next();
  return index;
}

void snapshot_transfer::send_log_entries(outgoing_chunk chunk, crdt::version_vector receiver_vector,
                                         const sender& to) {
  const auto first = chunk.next.next;
  store_.log().read(first, group_.limits.chunk_bytes,
                    [this, chunk = std::move(chunk), receiver_vector = std::move(receiver_vector),
                     to](result<std::vector<log_entry>> read) mutable {
                      const auto& directory = store_.log().directory();
                      // If the entries were compacted, the receiver's retry restarts the transfer.
                      if (!read || read->empty() || read->front().index < directory.first()) return;
                      for (const auto& each : *read) {
                        if (each.index >= chunk.next.end) break;
                        chunk.next.next = each.index.next();
                        const auto& range = directory.at(each.index);
                        if (range.none() || receiver_vector.covers(range.last_dot())) continue;
                        crdt::put_varint(1 + each.bytes->size(), chunk.payload);
                        chunk.payload += static_cast<char>(log_record_type::received_batch);
                        chunk.payload += *each.bytes;
                      }
                      send_chunk(to, std::move(chunk));
                    });
}

/// Sends the first fragment of `chunk`, and keeps the chunk if more fragments follow.
void snapshot_transfer::send_chunk(const sender& to, outgoing_chunk chunk) {
  if (chunk.payload.size() <= fragment_bytes()) return send_fragment(to, chunk, 0);
  const auto [kept, added] = fragmented_.try_emplace(to.node);
  // All fragments must come from one encoding, even if the request was handled twice.
  if (added || kept->second.request_id != chunk.request_id) kept->second = std::move(chunk);
  kept->second.requested_at = self_.now();
  if (added) release_when_idle(to.node);
  send_fragment(to, kept->second, 0);
}

void snapshot_transfer::release_when_idle(node_id receiver) {
  self_.after(transfer_timeout, [this, receiver] {
    if (self_.now() - fragmented_.at(receiver).requested_at < 2 * transfer_timeout)
      return release_when_idle(receiver);
    fragmented_.erase(receiver);
  });
}

void snapshot_transfer::send_fragment(const sender& to, const outgoing_chunk& chunk,
                                      std::size_t offset) {
  if (offset > chunk.payload.size()) return;
  const auto bytes = std::string_view{chunk.payload}.substr(offset, fragment_bytes());
  // If the link rejects the frame, the receiver retries, and reports a lasting failure.
  (void)self_.send_frame<message::RecordsSnapshotChunk>(
      to.reply_address(), {},
      [&](message::RecordsSnapshotChunk::Builder fragment) {
        fragment.setRequestId(chunk.request_id);
        fragment.setPayload(data_of(bytes));
        fragment.setOffset(offset);
        fragment.setTotalBytes(chunk.payload.size());
        fill(fragment.initNextCursor(), chunk.next);
        fragment.setFirst(chunk.is_first);
        fragment.setLast(!chunk.next.end.is_none() && chunk.next.next >= chunk.next.end);
      },
      32 + bytes.size() / 8);
}

// -- receiver

void snapshot_transfer::fetch(node_id from) {
  const auto now = self_.now();
  if (!source_.is_none() && now - last_contact_ >= transfer_timeout) {
    report_failure("no reply to the request for hash slot " + std::to_string(cursor_.slot));
    source_ = {};
  }
  if (source_.is_none()) {
    source_ = from;
    cursor_ = {};
    ++request_id_;
    last_contact_ = now;
    payload_ = {};
    chunks_.clear();
    bytes_ = 0;
    request_chunk();
  } else if (now - requested_at_ >= retry_interval) {
    request_chunk();
  }
}

void snapshot_transfer::request_chunk() {
  requested_at_ = self_.now();
  std::string applied;
  store_.records().applied().encode(applied);
  (void)self_.send_frame<message::RecordsSnapshotRequest>(
      {source_, self_.key()}, {}, [&](message::RecordsSnapshotRequest::Builder request) {
        request.setRequestId(request_id_);
        fill(request.initCursor(), cursor_);
        request.setOffset(payload_.size());
        request.setAppliedVector(data_of(applied));
      });
}

bool snapshot_transfer::handle_chunk(message::RecordsSnapshotChunk::Reader chunk,
                                     const sender& from) {
  if (source_.is_none() || from.node != source_ || !append_fragment(chunk)) return false;
  last_contact_ = self_.now();
  if (payload_.size() < chunk.getTotalBytes()) {
    request_chunk();
    return false;
  }
  if (chunk.getFirst()) {
    chunks_.clear();
    bytes_ = 0;
  }
  const auto payload = std::exchange(payload_, {});
  std::string_view remaining{payload};
  for (crdt::varint_reader in{remaining}; in.ok() && !in.at_end();) {
    chunks_.push_back(std::make_shared<const std::string>(in.text()));
    bytes_ += chunks_.back()->size();
  }
  cursor_ = read(chunk.getNextCursor());
  ++request_id_;  // Makes a duplicate reply stale.
  if (!chunk.getLast()) {
    request_chunk();
    return false;
  }
  if (store_.log().changes().has_room(bytes_))
    reported_failure_.clear();
  else
    report_failure("the disk has no space for the snapshot");
  source_ = {};
  return true;
}

/// Appends `fragment` to `payload_`. Returns false if `fragment` is stale or a duplicate.
bool snapshot_transfer::append_fragment(message::RecordsSnapshotChunk::Reader fragment) {
  const auto incarnation = fragment.getNextCursor().getIncarnation();
  if (fragment.getRequestId() != request_id_ || fragment.getOffset() != payload_.size() ||
      (!payload_.empty() && incarnation != payload_incarnation_))
    return false;
  payload_incarnation_ = incarnation;
  payload_ += text_of(fragment.getPayload());
  return true;
}

void snapshot_transfer::report_failure(const std::string& reason) {
  if (std::exchange(reported_failure_, reason) == reason) return;
  const auto& node = self_.node();
  node.ports.log->write(severity::event, node.name + " cannot fetch the snapshot of " +
                                             group_.name() + " from " + node.name_of(source_) +
                                             ": " + reason + ". The transfer will be retried");
}

}  // namespace understudy::multi_writer
