#pragma once
/// Produces the bytes of a snapshot for one peer on demand, in the format of snapshot_format.hpp.
/// The stream needs no disk space, so a replica with a full disk can still fill a new replica.
///
/// The snapshot is fuzzy: the records are read while writes continue, and are followed by the log
/// entries that were written in the meantime. The stream also holds the entries that the replica
/// has logged since the first of the receiver's own recent writes. The receiver's
/// lost_write_tracker needs those entries to tell whether the snapshot was built on the receiver's
/// writes or has discarded them.
///
/// The stream keeps only the current block in memory, plus a cursor for the start of each earlier
/// block. A receiver that has restarted resumes at such a start. The following blocks then hold
/// newer records than before, which is harmless because each block carries its own version vector.

#include "actors/replication/multi_writer/storage/log_compactor.hpp"
#include "actors/replication/replica/snapshots/snapshot_upload.hpp"

#include <map>
#include <memory>
#include <string>

namespace understudy::multi_writer {

class snapshot_stream : public std::enable_shared_from_this<snapshot_stream> {
 public:
  /// `receiver_vector` covers the entries that the receiver has applied.
  snapshot_stream(store& local_store, const replica_limits& sizes, const snapshot_id& id,
                  crdt::version_vector receiver_vector);

  const crdt::version_vector& receiver_vector() const { return receiver_vector_; }
  /// Returns the first log record that the stream needs. The log must not be compacted beyond it.
  log_index first_needed() const { return first_needed_; }

  /// Reads the next bytes at `offset`; see snapshot_upload::source. Fails with `not_found` if the
  /// replica has installed a snapshot itself or has compacted needed entries, or if `offset` is
  /// neither in the current block nor the start of a block.
  void read(std::uint64_t offset, snapshot_upload::chunk_callback callback);

 private:
  /// The position of the next block.
  struct cursor {
    std::uint32_t slot = 0;    ///< The first hash slot of the next records.
    log_index next_entry;      ///< The next log record to examine.
    log_index end_entry = {};  ///< The end of the log after the last records, or none before.
  };

  log_index first_entry_to_send() const;
  bool is_outdated(const cursor& position) const;
  void read_entries(std::uint64_t offset, cursor position,
                    snapshot_upload::chunk_callback callback);
  void make_records_block(std::uint64_t offset, cursor position);
  void make_entries_block(std::uint64_t offset, cursor position,
                          const std::vector<log_entry>& read);
  void set_block(std::uint64_t offset, snapshot_block_kind kind, std::string_view payload,
                 const cursor& next);

  store& store_;
  const replica_limits& limits_;
  snapshot_id id_;
  crdt::version_vector receiver_vector_;
  std::uint64_t install_count_;  ///< The value of entry_log::install_count() at the start.
  log_index first_needed_;
  std::map<std::uint64_t, cursor> cursors_;  ///< The cursors by the offset of their block.
  std::uint64_t block_offset_ = 0;
  std::string block_;
  std::uint64_t block_count_ = 0;  ///< The number of blocks produced. Detects outdated log reads.
  std::uint64_t total_bytes_ = 0;  ///< 0 unless `block_` is the last block.
};

}  // namespace understudy::multi_writer
