#pragma once
/// Lets the simulation look into running replicas. A role lists itself while it owns its store, and
/// is checked after every event that reached it. A live node has no inspection, and lists nothing.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy {

struct replica_view {
  std::string_view service;
  std::string_view role;  ///< "leader", "follower", ...; "ending": about to be another
  understudy::epoch epoch;
  node_id leader;  ///< whom it follows; 0: nobody
  log_index commit_index;
  log_index applied_index;
  log_index last_index;
  std::span<const node_id> members = {};  ///< of its group as it knows them, voters first
  std::size_t voters = 0;
  time_point opened_at{};  ///< when its store was: what the disk did not hold then is forgotten
  /// A leader that was elected although what a majority had acknowledged may be on no disk any
  /// more.
  bool elected_after_loss = false;
  bool witness = false;  ///< it has no records, and its entries are without data
  /// Where every replica takes writes: a digest of the set of entries that it has applied. 0: the
  /// group has one leader.
  std::uint64_t entries_digest = 0;
};

class inspectable {
 public:
  virtual ~inspectable() = default;
  virtual replica_view view() const = 0;
  /// Throws invariant_violation when what it holds contradicts itself.
  virtual void check_invariants() const = 0;
  /// Of the entry at that index, its epoch and bytes; nullopt when it is no longer in memory.
  virtual std::optional<std::uint64_t> entry_digest(log_index index) const = 0;
  /// The group's time when it was made; nullopt as above.
  virtual std::optional<std::int64_t> entry_time_ms(log_index index) const = 0;
  /// Of every record, whatever their order.
  virtual std::uint64_t state_digest() const = 0;
  /// What its records take in memory: keys, values, and what is kept of several writers.
  virtual std::uint64_t record_bytes() const = 0;
};

/// The replicas of one node that can be looked at now. Used by one thread.
class replica_inspector {
 public:
  void add(const inspectable& replica) {
    replicas_.push_back(&replica);
    dirty_ = true;
  }
  void remove(const inspectable& replica) { std::erase(replicas_, &replica); }
  /// Call it when a replica gets a message, which may change its state.
  void mark_dirty() { dirty_ = true; }
  /// Whether one was reached since the last call.
  bool take_dirty() { return std::exchange(dirty_, false); }
  const std::vector<const inspectable*>& replicas() const { return replicas_; }

 private:
  std::vector<const inspectable*> replicas_;
  bool dirty_ = false;
};

}  // namespace understudy
