#pragma once
/// A state engine is a factory for the key-value states of replicas, either in memory or on disk
/// (runtime/storage/rocks).
///
/// Each on-disk state has its own subdirectory in the replica's `records` directory, named after
/// the state's number. A new state is first filled with records. The state becomes valid when a
/// snapshot file names that state (see store_name). If a crash interrupts the filling, no snapshot
/// names the incomplete state, and the next startup deletes that state. The I/O functions block, so
/// call them only from executor work items or during startup.

#include "runtime/ports/disk.hpp"
#include "runtime/storage/state/persistent_state.hpp"
#include "runtime/storage/state/state.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The disk and directory in which a replica stores its key-value states (databases of records).
struct state_location {
  std::shared_ptr<disk> storage;
  std::string directory;
};

class state_engine {
 public:
  virtual ~state_engine() = default;
  virtual std::string_view name() const = 0;
  /// Creates an empty state. `number` must not be 0 and must never have been used in this location.
  virtual result<std::unique_ptr<state>> create(const state_location& location,
                                                std::uint64_t number) const = 0;
  /// Opens the state that a snapshot references. Fails with `invalid_config` if another engine
  /// created the state, or with `not_found`, `corrupted`, `newer_format` or a disk error.
  virtual result<std::unique_ptr<state>> open(const state_location& location,
                                              const store_name& store) const = 0;
  /// Returns the last entry that the state `number` has on disk. Unlike open(), this function
  /// changes no file. Fails like open(), and also for a state that was never flushed.
  virtual result<entry_id> read_applied(const state_location& location,
                                        std::uint64_t number) const = 0;
};
using engine_ptr = std::shared_ptr<const state_engine>;

engine_ptr memory_engine();

/// Returns the directory of the on-disk key-value state that was created with `number`.
std::string state_directory(const state_location& location, std::uint64_t number);
/// Returns the numbers of the on-disk key-value states in `location`.
result<std::vector<std::uint64_t>> list_states(const state_location& location);
/// Deletes the on-disk key-value state that was created with `number`, if that state exists.
status remove_state(const state_location& location, std::uint64_t number);
/// Deletes all states in `location` except the state `kept_number`. If `kept_number` is 0, deletes
/// all states.
status remove_states_except(const state_location& location, std::uint64_t kept_number);
/// Returns the error that state_engine::open() reports for a state that another engine created.
failure engine_mismatch_error(const state_location& location, const store_name& store,
                              std::string_view configured_engine);

}  // namespace understudy
