#pragma once
/// The extra operations of a replica's key-value state that is stored on disk. The state can be
/// flushed to disk, so that snapshots need not contain the records. Other threads can read the
/// state through a cursor.
///
/// Invariant: the data on disk equals the state after some log entry, and the change log has synced
/// that entry (see state::prepare_apply()).

#include <understudy/error.hpp>

#include "messages/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace understudy {

/// Identifies the on-disk database that holds a replica's records. A snapshot can store this name
/// instead of the records. The name consists of the storage engine's name and the number that the
/// database received at creation.
struct store_name {
  std::string engine;
  /// The number that the database received at creation. Never 0 for an existing database.
  std::uint64_t number = 0;
  friend bool operator==(const store_name&, const store_name&) = default;
};

/// Iterates over a point-in-time view of all records. Any thread may use the cursor, but only one
/// thread at a time.
class record_cursor {
 public:
  virtual ~record_cursor() = default;
  /// Calls visit(key, value) for the next records in slot order, until at least `bytes_max` bytes
  /// were visited. Returns false if no records remain. Fails with `wrong_owner` if the state was
  /// destroyed, or with `corrupted` or a disk error.
  virtual result<bool> read(
      std::size_t bytes_max,
      const std::function<void(std::string_view key, std::string_view value)>& visit) = 0;
};

class persistent_state {
 public:
  virtual ~persistent_state() = default;
  virtual const store_name& name() const = 0;
  /// Requests that the changes of all applied log entries be flushed to disk.
  /// state::prepare_apply() starts the flush once the change log has synced those entries.
  virtual void request_flush() = 0;
  /// Returns the index of the last entry that is flushed to disk, or the error that prevents
  /// flushing.
  virtual result<log_index> flushed_index() = 0;
  /// Flushes all applied entries and blocks until the flush completes. The caller must have
  /// exclusive access to the state.
  virtual status flush_and_wait() = 0;
  virtual std::unique_ptr<record_cursor> open_cursor() = 0;
};

}  // namespace understudy
