// The stream is a header, blocks of records, blocks of log entries, and a footer. read() serves the
// current block, and produces the next one when the receiver asks for the offset at which it
// starts. The cursor for that offset says which of the three kinds of block is due.
#include "actors/replication/multi_writer/snapshots/snapshot_stream.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

snapshot_stream::snapshot_stream(store& local_store, const replica_limits& sizes,
                                 const snapshot_id& id, crdt::version_vector receiver_vector)
    : store_(local_store),
      limits_(sizes),
      id_(id),
      receiver_vector_(std::move(receiver_vector)),
      install_count_(local_store.log().install_count()) {
  // The first block follows the header. Pending entries must be in the log before it is searched.
  store_.flush_batch();
  first_needed_ = first_entry_to_send();
  cursors_[snapshot_header_bytes] = {.slot = 0, .next_entry = first_needed_};
}

/// Returns the log index from which the stream includes entries: that of the first record that the
/// receiver already has. An entry can have seen a write of the receiver only if it follows that
/// write in the log, so earlier entries are of no use for finding the receiver's lost writes.
///
/// The search starts after the last installed snapshot, whose entries the log does not hold.
log_index snapshot_stream::first_entry_to_send() const {
  const auto& directory = store_.log().directory();
  auto index = std::max(directory.first(), directory.last_installed().next());
  for (; index <= directory.last(); index = index.next()) {
    const auto& range = directory.at(index);
    if (!range.none() && receiver_vector_.covers(range.last_dot())) break;
  }
  return index;
}

void snapshot_stream::read(std::uint64_t offset, snapshot_upload::chunk_callback callback) {
  // The first chunk is the file's header.
  if (offset == 0) {
    std::string header;
    encode_snapshot_header(id_, header);
    callback(snapshot_upload::chunk{std::move(header), 0});
    return;
  }

  // Serve the current block in chunks. A block holds whole records with all their siblings, and so
  // can exceed a frame. A chunk also takes at most one second at the rate limit, so that the pause
  // after it stays well below the receiver's timeout.
  const auto bytes_max = std::min<std::size_t>(
      {2 * limits_.snapshot_chunk_bytes, limits_.frame_bytes / 2, limits_.snapshot_rate.get()});
  const bool is_in_block = offset >= block_offset_ && offset - block_offset_ < block_.size();
  if (is_in_block) {
    callback(
        snapshot_upload::chunk{block_.substr(offset - block_offset_, bytes_max), total_bytes_});
    return;
  }

  // Any other offset must be the start of a block that can still be produced.
  const auto found = cursors_.find(offset);
  if (found == cursors_.end() || is_outdated(found->second)) {
    callback(failure{errc::not_found, "the snapshot is outdated and will be restarted"});
    return;
  }

  // The stream consists of the records, the log entries, and a footer. Once the block exists,
  // another call of this function returns its bytes.
  const auto position = found->second;
  if (position.end_entry.is_none()) {
    make_records_block(offset, position);
    read(offset, std::move(callback));
  } else if (position.next_entry < position.end_entry) {
    read_entries(offset, position, std::move(callback));
  } else {
    std::string footer;
    encode_footer({}, footer);
    set_block(offset, snapshot_block_kind::end, footer, position);
    read(offset, std::move(callback));
  }
}

/// Returns true if the log no longer has all changes since the stream's start: a peer's snapshot
/// has changed the records without entries, or the entries at `position` were compacted.
bool snapshot_stream::is_outdated(const cursor& position) const {
  const bool has_merged = store_.is_merging() || store_.log().install_count() != install_count_;
  return has_merged || position.next_entry < store_.log().directory().first();
}

/// Reads the log at `position`, makes a block of the entries, and then continues with read().
void snapshot_stream::read_entries(std::uint64_t offset, cursor position,
                                   snapshot_upload::chunk_callback callback) {
  store_.log().read(position.next_entry, limits_.snapshot_chunk_bytes,
                    [weak = weak_from_this(), offset, position, callback = std::move(callback),
                     block_count = block_count_](result<std::vector<log_entry>> entries) {
                      // The transfer may have ended during the read, or have moved to another
                      // block.
                      const auto self = weak.lock();
                      if (!self || self->block_count_ != block_count) return;
                      if (!entries) {
                        callback(entries.error());
                        return;
                      }

                      // After a compaction, no block is made, and read() reports the stream as
                      // outdated.
                      if (position.next_entry >= self->store_.log().directory().first())
                        self->make_entries_block(offset, position, *entries);
                      self->read(offset, callback);
                    });
}

/// Makes a block of the records from `position.slot` on.
void snapshot_stream::make_records_block(std::uint64_t offset, cursor position) {
  std::string payload;

  // The first block begins with the vector of the writes that come without their entries.
  if (position.slot == 0) {
    std::string horizon(1, static_cast<char>(log_record_type::received_horizon));
    store_.log().directory().vector_before(position.next_entry).encode(horizon);
    crdt::put_text(horizon, payload);
  }

  // After the last slot, the end of the log is fixed: these entries cover all changes that the
  // records underwent while they were read.
  std::string records;
  position.slot = store_.write_chunk(log_record_type::received_chunk, position.slot, records);
  if (position.slot == 0) position.end_entry = store_.log().next_index();
  crdt::put_text(records, payload);
  set_block(offset, snapshot_block_kind::log_records, payload, position);
}

/// Makes a block of the log records `read`, as far as they belong to the stream.
void snapshot_stream::make_entries_block(std::uint64_t offset, cursor position,
                                         const std::vector<log_entry>& read) {
  std::string payload;
  for (const auto& each : read) {
    if (each.index >= position.end_entry) break;
    position.next_entry = each.index.next();

    // Send the entries that the receiver lacks, each as a text that begins with its record type.
    const auto& range = store_.log().directory().at(each.index);
    if (range.none() || receiver_vector_.covers(range.last_dot())) continue;
    crdt::put_varint(1 + each.bytes->size(), payload);
    payload += static_cast<char>(log_record_type::received_batch);
    payload += *each.bytes;
  }
  set_block(offset, snapshot_block_kind::log_records, payload, position);
}

/// Makes a new block at `offset` the current block, and forgets the blocks after `offset`.
void snapshot_stream::set_block(std::uint64_t offset, snapshot_block_kind kind,
                                std::string_view payload, const cursor& next) {
  block_.clear();
  append_block(id_, kind, payload, block_, offset);
  block_offset_ = offset;
  ++block_count_;

  // Only the end block reveals the total size. Any other block gets a cursor for its successor.
  cursors_.erase(cursors_.upper_bound(offset), cursors_.end());
  const auto end = offset + block_.size();
  total_bytes_ = kind == snapshot_block_kind::end ? end : 0;
  if (total_bytes_ == 0) cursors_[end] = next;
}

}  // namespace understudy::multi_writer
