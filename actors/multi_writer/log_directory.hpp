#pragma once
/// An in-memory index of a multi-writer replica's log. The index determines which entries a peer
/// lacks, and whether the peer needs a snapshot instead. Pure: no actor, no I/O.
///
/// A log record is an entry batch or a snapshot chunk. A compacted log contains a complete
/// snapshot. Entry batches are stored in their wire format, so they can be sent without encoding.
/// The index takes 48 bytes per log record.

#include "messages/ids.hpp"
#include "runtime/crdt/version_vector.hpp"

#include <cstdint>
#include <deque>
#include <map>
#include <string_view>
#include <utility>

namespace understudy::multi_writer {

/// The first byte of a record of the log. That of a bundle is its format, which is smaller.
enum class log_record_type : unsigned char {
  entry_batch = 0,
  snapshot_chunk = 0x80,  ///< a piece of the records as they were here
  received_chunk = 0x81,  ///< a piece of another leader's records,
  /// Entries that the peer applied during the transfer. Received chunks and batches count only if
  /// `snapshot_installed` follows.
  received_batch = 0x82,
  snapshot_installed = 0x83  ///< a number (8 bytes): so many records before this one are all parts
};

inline log_record_type record_type_of(std::string_view record) {
  const auto first = record.empty() ? 0 : static_cast<unsigned char>(record.front());
  return first < static_cast<unsigned char>(log_record_type::snapshot_chunk)
             ? log_record_type::entry_batch
             : static_cast<log_record_type>(first);
}

/// The entries of a bundle: of one origin, without a gap. None: the record is no bundle.
struct entry_range {
  crdt::origin_id origin;
  std::uint64_t first = 0;
  std::uint64_t last = 0;

  bool none() const { return last == 0; }
  crdt::dot last_dot() const { return {origin, last}; }
};

class log_directory {
 public:
  /// The log begins here; empty.
  void start_at(log_index first) { first_ = first; }
  /// The next record of the log, with its length.
  void push(const entry_range& next, std::size_t bytes = 0);
  /// The log has forgotten what was before.
  void compact_before(log_index first);
  /// What is here by other ways than entries of the log.
  void skip_to(const crdt::version_vector& applied);

  /// See crdt::version_vector::rebase().
  void rebase(const crdt::base_vector_ptr& base) {
    logged_vector_.rebase(base);
    compacted_vector_.rebase(base);
  }

  log_index first() const { return first_; }
  log_index last() const { return {first_.value + ranges_.size() - 1}; }
  const entry_range& at(log_index index) const { return ranges_[index.value - first_.value]; }
  /// Whoever has all of this can be given the rest from the log; anybody else needs the records.
  const crdt::version_vector& compacted_vector() const { return compacted_vector_; }
  /// Of the entries here that somebody who has that lacks.
  std::uint64_t bytes_not_covered_by(const crdt::version_vector& peer_vector) const;

 private:
  /// Of one origin's entries.
  struct origin_sizes {
    std::uint64_t compacted_bytes = 0;
    /// Of each record the last entry, and the bytes of all up to it.
    std::deque<std::pair<std::uint64_t, std::uint64_t>> cumulative_bytes = {};
  };

  log_index first_{1};
  std::deque<entry_range> ranges_;
  std::map<crdt::origin_id, origin_sizes> sizes_;
  crdt::version_vector logged_vector_;  ///< the last entry of each origin that ever was in the log
  crdt::version_vector
      compacted_vector_;  ///< the last of each that is not in it any more, or never was
};

}  // namespace understudy::multi_writer
