#pragma once
/// The records of one partition as a replica keeps them: key -> bytes. It holds committed changes
/// only. A leader, which executes requests before they are committed, does so on an overlay.
///
/// It changes by whole entries of the change log. So after a crash a state on a disk
/// (persistent_state.hpp) is exactly what it was after some entry. Keys are spread over slots by
/// hash: a key never changes its slot, so a walk by slots sees every record that is there during
/// the whole walk, whatever is written meanwhile. Not thread-safe: owned by one replica's store.
/// Errors: state_failure, thrown when the disk below fails or holds damaged records; then the
/// replica has to be opened anew. But disk_full of apply(): nothing has changed, and the same may
/// be applied once ready() says so.

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/storage/state/record_bytes.hpp"
#include "runtime/storage/state/scan_budget.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>

namespace understudy {

class persistent_state;

enum class change_kind : unsigned char { put, erased, cleared };

/// `cleared`: every record; it has neither key nor value.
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

/// Spreads keys over slots (low bits) and over a slot's cells (higher bits).
std::uint64_t key_hash(std::string_view key);

class state {
 public:
  static constexpr std::uint32_t slot_count = 16384;
  static std::uint32_t slot_of(std::string_view key);

  virtual ~state() = default;
  virtual record_bytes get(std::string_view key) const = 0;
  /// What one entry changes, in order. The changes may be views of this state's own bytes.
  virtual void apply(std::span<const state_change> changes, const entry_id& entry) = 0;
  /// The entry applied last.
  virtual entry_id applied() const = 0;
  /// Whether the next entry may be applied. A state on a disk writes what it has in memory only
  /// once the log has synced all of that, and says no while it waits for it. `synced`: up to which
  /// entry the log is.
  virtual bool prepare_apply(log_index synced) {
    (void)synced;
    return true;
  }
  virtual std::uint64_t size() const = 0;
  bool empty() const { return size() == 0; }
  /// Calls f for the records of the slot `from` and of those after it, one whole slot at least,
  /// until the budget is spent. Returns the slot to go on with; 0: there are no more.
  /// Values are 8-byte aligned. `f` must not change the state.
  virtual std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget,
                             const record_callback& visit) const = 0;
  /// Records that were cleared, if freeing them may take long: to be destroyed by a thread that
  /// serves nobody. Null: there are none. What nobody takes is freed by the next clearing.
  virtual std::shared_ptr<const void> release_cleared() { return nullptr; }
  /// Null: it lies in memory only, and is made again from a snapshot and the log.
  virtual persistent_state* persistence() { return nullptr; }
};

}  // namespace understudy
