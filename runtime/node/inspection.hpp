#pragma once
/// Lets the simulator inspect running replicas. One actor at a time runs a replica in its current
/// role, such as leader or follower. That actor registers itself while it owns the replica's stored
/// state. The simulator checks the replica after every event that reached the actor. Live nodes
/// have no inspector and register nothing.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy {

/// A summary of one replica's state for the simulator's invariant checks.
struct inspected_replica {
  std::string_view service;
  /// The replica's current role, for example "leader" or "follower". The value is "ending" during a
  /// role change.
  std::string_view role;
  understudy::epoch epoch;
  node_id leader;  ///< The leader that the replica follows, or the null id.
  log_index commit_index;
  log_index applied_index;
  log_index last_index;
  /// The members of the replication group according to this replica, with the voters first.
  std::span<const node_id> members = {};
  std::size_t voters = 0;
  /// The time at which the replica last loaded its state from disk. Earlier state that had not been
  /// written to disk is lost.
  time_point opened_at{};
  /// True for a leader that was elected although entries acknowledged by a majority may have been
  /// lost from all disks.
  bool elected_after_loss = false;
  /// True if the replica is a witness: a voter that stores no application records, and stores log
  /// entries without their payload.
  bool witness = false;
  /// A digest of the set of applied entries, in groups where every replica accepts writes. 0 in
  /// groups with a single leader.
  std::uint64_t entries_digest = 0;
};

/// The interface through which the simulator examines one replica.
class inspectable {
 public:
  virtual ~inspectable() = default;
  virtual inspected_replica view() const = 0;
  /// Throws invariant_violation if the replica's state is inconsistent.
  virtual void check_invariants() const = 0;
  /// Returns a digest of the epoch and payload of the log entry at `index`, or nullopt if the entry
  /// is no longer in memory.
  virtual std::optional<std::uint64_t> entry_digest(log_index index) const = 0;
  /// Returns the creation time of the log entry at `index`, in milliseconds on the clock that the
  /// replication group shares through its log. Returns nullopt if the entry is no longer in memory.
  virtual std::optional<std::int64_t> entry_time_ms(log_index index) const = 0;
  /// Returns an order-independent digest of all records.
  virtual std::uint64_t state_digest() const = 0;
  /// Returns the memory in bytes that the records use: keys, values and multi-writer metadata.
  virtual std::uint64_t record_bytes() const = 0;
};

/// The size of a queue, a budget or a table of pending requests, which must be 0 on a node at rest.
struct backlog_gauge {
  std::string name;
  std::function<std::size_t()> size;
};
/// Keeps a backlog_gauge registered.
using backlog_registration = std::shared_ptr<const backlog_gauge>;

/// The replicas and backlogs of one node that the simulator can currently inspect. Not thread-safe.
class replica_inspector {
 public:
  void add(const inspectable& replica) {
    replicas_.push_back(&replica);
    mark_dirty(&replica);
  }
  void remove(const inspectable& replica) { std::erase(replicas_, &replica); }
  /// Records that `replica` has received a message, which may change the replica's state. The
  /// replica may have been removed.
  void mark_dirty(const inspectable* replica) {
    if (std::ranges::find(dirty_, replica) == dirty_.end()) dirty_.push_back(replica);
  }
  /// Returns the replicas that were added or have received a message since the previous call.
  std::vector<const inspectable*> take_dirty() {
    std::erase_if(dirty_, [this](const auto* each) {
      return std::ranges::find(replicas_, each) == replicas_.end();
    });
    return std::exchange(dirty_, {});
  }
  const std::vector<const inspectable*>& replicas() const { return replicas_; }

  /// Lists `gauge` in backlogs() for as long as the caller keeps the registration.
  void add(const backlog_registration& gauge) { backlogs_.push_back(gauge); }
  const std::vector<std::weak_ptr<const backlog_gauge>>& backlogs() const { return backlogs_; }

 private:
  std::vector<const inspectable*> replicas_;
  std::vector<const inspectable*> dirty_;
  std::vector<std::weak_ptr<const backlog_gauge>> backlogs_;
};

}  // namespace understudy
