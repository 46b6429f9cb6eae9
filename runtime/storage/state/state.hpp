#pragma once
/// The key-value state machine of one replica of a partition. The state holds only committed
/// changes. A leader keeps its uncommitted changes in a separate layer on top of the state, and
/// executes requests against that layer.
///
/// Each change log entry is applied atomically, so after a crash an on-disk state (see
/// persistent_state.hpp) equals the state after some entry. Keys are hashed to a fixed number of
/// buckets, called slots. A key never changes its slot, so an incremental scan by slot visits every
/// record that exists throughout the scan, despite concurrent writes.
///
/// A state belongs to one replica and is not thread-safe. Methods throw state_failure if the disk
/// fails or holds corrupted records, and the replica must then be reopened. The exception is
/// `disk_full` from apply(): the state is unchanged, and the same entry may be applied again once
/// prepare_apply() returns true.

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/core/records/key_hash.hpp"
#include "runtime/core/records/key_range.hpp"
#include "runtime/core/records/record_bytes.hpp"
#include "runtime/core/records/scan_budget.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

class persistent_state;

enum class change_kind : unsigned char { put, erased, cleared };

/// One change to a state. A change of kind `cleared` erases all records, and has neither key nor
/// value.
struct state_change {
  change_kind kind = change_kind::put;
  std::string_view key;
  std::string_view value;
};

struct entry_id {
  log_index index;
  understudy::epoch epoch;
  friend constexpr bool operator==(const entry_id&, const entry_id&) = default;
};

class state_failure : public std::runtime_error {
 public:
  explicit state_failure(failure error)
      : std::runtime_error(error.text), error_(std::move(error)) {}
  const failure& error() const { return error_; }

 private:
  failure error_;
};

class state {
 public:
  static constexpr std::uint32_t slot_count = slots_per_partition;
  static std::uint32_t slot_of(std::string_view key);

  virtual ~state() = default;
  virtual record_bytes get(std::string_view key) const = 0;
  /// Loads the records with these key_hash() values into the CPU cache, so that the cache misses of
  /// the following lookups overlap. Only a hint.
  virtual void prefetch(std::span<const std::uint64_t>) const {}
  /// Applies the changes of one log entry, in order. The changes may point into this state's own
  /// records.
  virtual void apply(std::span<const state_change> changes, const entry_id& entry) = 0;
  /// Returns the id of the last applied entry.
  virtual entry_id applied() const = 0;
  /// Returns true if the next entry may be applied. `synced` is the last index that the change log
  /// has synced. An on-disk state may flush only entries that the log has synced, and returns false
  /// while a flush is waiting for the log or for disk space.
  virtual bool prepare_apply(log_index synced) {
    (void)synced;
    return true;
  }
  virtual std::uint64_t size() const = 0;
  /// Returns the total size of the keys and values.
  virtual std::uint64_t bytes() const = 0;
  bool empty() const { return size() == 0; }
  /// Calls `visit` for the records in hash slot (bucket of keys) `first_slot` and the following
  /// slots, until `budget` is spent. Visits whole slots, and at least one slot, unless `budget` has
  /// a slot_bookmark. Returns the slot at which to resume, or 0 if the scan is complete. Values are
  /// 8-byte aligned. `visit` must not modify the state. It may keep a value by calling get(), which
  /// does not search the disk for the visited record. If `budget` has a key_prefix(), the scan may
  /// skip the other keys.
  virtual std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget,
                             const record_callback& visit) const = 0;
  /// Visits the records with ordered keys in `range`, in the direction of the range, until `visit`
  /// returns false. `visit` must not modify the state.
  virtual void read_range(const key_range& range, const range_visitor& visit) const = 0;
  /// Returns ownership of the records that a `cleared` change (erase all) removed, if freeing the
  /// records may be slow. The caller should destroy the records on a background thread. Returns
  /// null if there are no such records. Records that the caller never collects are freed by a later
  /// `cleared` change.
  virtual std::shared_ptr<const void> release_cleared() { return nullptr; }
  /// Returns the interface for flushing, or null if the state exists only in memory and is rebuilt
  /// from a snapshot and the log.
  virtual persistent_state* persistence() { return nullptr; }
};

}  // namespace understudy
