#pragma once
/// A point-in-time snapshot of a running replica's records, for any replication pattern. The reader
/// pulls the snapshot in chunks while writes continue, and nothing is written to disk.
///
/// The snapshot is copy-on-write. The export scans the records in slot order. Before a record in a
/// slot that the scan has not reached is changed for the first time, the export saves the old value
/// and remembers the key, which the scan later skips. Each record therefore appears exactly once,
/// with the value that the record had when the export started.
///
/// Saved values leave with the next chunk. If writes outpace the reader and the saved data exceeds
/// the budget, the export fails, and the writes continue.
///
/// Use an export only on the node's event loop.

#include <understudy/commit_hook.hpp>
#include <understudy/error.hpp>

#include "actors/replication/replica/requests/idempotency_table.hpp"
#include "runtime/core/records/key_hash.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace understudy {

/// Bounds the memory that all exports of one backup use on a node.
struct export_budget {
  std::size_t bytes_max = 128u << 20;
  std::size_t bytes = 0;
};

class snapshot_export {
 public:
  /// The size at which a chunk is full. The last record or small slot of a chunk may exceed this
  /// size.
  static constexpr std::size_t chunk_bytes = 256u << 10;

  /// `salt` is a random number that keeps clients from constructing keys with equal hashes.
  snapshot_export(std::shared_ptr<export_budget> budget, std::uint64_t salt)
      : budget_(std::move(budget)), salt_(salt) {}
  snapshot_export(const snapshot_export&) = delete;
  snapshot_export& operator=(const snapshot_export&) = delete;
  ~snapshot_export() { release(charged_bytes_); }

  /// Saves the record `key` if the snapshot still needs the record. Call before the record changes.
  /// @throws state_failure if the records are unreadable.
  void before_change(const committed_records& records, std::string_view key);
  /// Returns the next records, encoded by encode_record(). The result may be empty before the end.
  /// Errors: overloaded if the budget was exceeded, invalid_input if a merge function has failed,
  /// and the error that was passed to fail().
  /// @throws state_failure if the records are unreadable.
  result<std::string> read_chunk(const committed_records& records);
  /// Leaves out all records, so that only the idempotency keys remain. Call before the start.
  void skip_records() { next_slot_ = slots_per_partition; }
  /// Frees the saved data, and makes read_chunk() return `cause`. Keeps an earlier cause.
  void fail(failure cause);

  /// Returns true once read_chunk() has returned all records.
  bool is_complete() const { return !failure_ && is_scanned() && saved_.empty(); }
  /// Returns true if the export needs calls of before_change().
  bool is_scanning() const { return !failure_ && !is_scanned(); }
  /// Returns the memory that the export uses, in bytes.
  std::size_t charged_bytes() const { return charged_bytes_; }

  /// The idempotency keys that belong to the records and have not been read yet.
  std::optional<idempotency_table::cursor> next_keys;
  /// Tells the records of which the export gets only the newest of several versions. May be null.
  std::function<bool(std::string_view key)> has_siblings;
  /// The key of the first such record that the export has met.
  std::optional<std::string> key_with_siblings;

 private:
  using key_id = std::pair<std::uint32_t, std::uint64_t>;  ///< The slot and a salted hash.

  bool is_scanned() const { return next_slot_ == slots_per_partition; }
  key_id id_of(std::string_view key) const;
  std::string scan_chunk(const committed_records& records);
  void add_record(std::string_view key, std::string_view value, std::string& chunk);
  void charge(std::size_t bytes);
  void release(std::size_t bytes);

  std::shared_ptr<export_budget> budget_;
  std::uint64_t salt_;
  std::uint32_t next_slot_ = 0;
  slot_bookmark bookmark_;
  /// The changed keys in the slots that the scan has not finished.
  std::set<key_id> changed_;
  std::deque<std::string> saved_;  ///< Chunks with the old values of changed records.
  std::size_t charged_bytes_ = 0;
  std::optional<failure> failure_;
};

}  // namespace understudy
