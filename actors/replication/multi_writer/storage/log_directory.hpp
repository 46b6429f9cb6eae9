#pragma once
/// An in-memory index of a multi-writer replica's log. The index determines which entries a peer
/// lacks, and whether the peer needs a snapshot instead. Pure: no actor, no I/O.
///
/// A log record is an entry batch or a snapshot chunk. A compacted log contains a complete
/// snapshot. Entry batches are stored in their wire format, so they can be sent without encoding.
/// The index takes 56 bytes per log record.

#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "messages/ids.hpp"

#include <cstdint>
#include <deque>
#include <map>
#include <string_view>
#include <utility>

namespace understudy::multi_writer {

/// The first byte of a log record. An entry batch starts with its format version, which is less
/// than 0x80. The `received` types belong to a peer's snapshot, and take effect only if
/// `snapshot_installed` follows.
enum class log_record_type : unsigned char {
  entry_batch = 0,
  snapshot_chunk = 0x80,  ///< A chunk of this replica's own snapshot.
  received_chunk = 0x81,  ///< A chunk of the peer's records.
  received_batch = 0x82,  ///< Entries that the peer applied before or during the transfer.
  /// Ends a peer's snapshot. Holds the number of preceding log records (8 bytes) in the snapshot.
  snapshot_installed = 0x83,
  /// Starts a peer's snapshot. Holds a version vector that covers the writes that the snapshot
  /// includes without their entries, and the contexts of those writes.
  received_horizon = 0x84
};

inline log_record_type record_type_of(std::string_view record) {
  const auto first = record.empty() ? 0 : static_cast<unsigned char>(record.front());
  return first < static_cast<unsigned char>(log_record_type::snapshot_chunk)
             ? log_record_type::entry_batch
             : static_cast<log_record_type>(first);
}

/// The consecutive entries of one origin in an entry batch. None for other log records.
struct entry_range {
  crdt::origin_id origin;
  std::uint64_t first = 0;
  std::uint64_t last = 0;

  bool none() const { return last == 0; }
  crdt::dot last_dot() const { return {origin, last}; }
};

class log_directory {
 public:
  /// Sets the index of the first log record. Must be called before push().
  void start_at(log_index first) { first_ = first; }
  /// Appends a log record of `bytes` bytes.
  void push(const entry_range& next, std::size_t bytes = 0);
  /// Removes the log records before `first`.
  void compact_before(log_index first);
  /// Marks the entries of `applied` that were never logged as compacted. Such entries arrived
  /// inside a snapshot.
  void skip_to(const crdt::version_vector& applied);

  /// See crdt::version_vector::rebase().
  void rebase(const crdt::base_vector_ptr& base) {
    logged_vector_.rebase(base);
    compacted_vector_.rebase(base);
  }

  log_index first() const { return first_; }
  log_index last() const { return {first_.value + ranges_.size() - 1}; }
  const entry_range& at(log_index index) const { return ranges_[index.value - first_.value]; }
  /// Returns the vector of the applied entries that the log does not contain. A peer whose vector
  /// does not cover the result needs a snapshot.
  const crdt::version_vector& compacted_vector() const { return compacted_vector_; }
  /// Returns compacted_vector(), extended by the entries of the log records before `end`.
  crdt::version_vector vector_before(log_index end) const;
  /// Returns the total size of the entry batches that `peer_vector` does not fully cover.
  std::uint64_t bytes_not_covered_by(const crdt::version_vector& peer_vector) const;
  /// Returns the marker of the newest installed snapshot of a peer, or none.
  log_index last_installed() const { return last_installed_; }
  void set_last_installed(log_index marker) { last_installed_ = marker; }
  /// Returns the size of the records that interrupted merges of a peer's snapshot had left in the
  /// log when the log was opened.
  std::uint64_t abandoned_bytes() const { return abandoned_bytes_; }
  void set_abandoned_bytes(std::uint64_t bytes) { abandoned_bytes_ = bytes; }

 private:
  struct logged_batch {
    log_index index;
    std::uint64_t last = 0;              ///< The number of the last entry.
    std::uint64_t cumulative_bytes = 0;  ///< The size of the origin's batches, including this one.
  };
  struct origin_batches {
    std::uint64_t compacted_bytes = 0;
    std::deque<logged_batch> batches = {};
  };

  log_index first_{1};
  log_index last_installed_;
  std::uint64_t abandoned_bytes_ = 0;
  std::deque<entry_range> ranges_;
  std::map<crdt::origin_id, origin_batches> origins_;
  crdt::version_vector logged_vector_;  ///< Covers every entry that was ever logged or skipped.
  crdt::version_vector compacted_vector_;
};

}  // namespace understudy::multi_writer
