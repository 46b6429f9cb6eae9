#pragma once
/// Determines which concurrent writes to a record are lost under last-write-wins. Pure: no actor,
/// no I/O.
///
/// Each write names its base, the version that its handler read, so the winning version has a
/// lineage of ancestors. A write outside that lineage is lost. A write that found no record
/// descends from the delete that it had seen, if any. In a record whose fields merge independently,
/// each field has its own lineage. A conflict is decided once its writes are causally stable: every
/// replica has them, and this replica has all entries that the peers had written by then.
///
/// Runs in O(n log n), because a hot record can receive thousands of writes per second. Relies on
/// each write's causal context including the previous write of the same origin and that write's
/// context. In model tests, reporting only the directly overwritten version missed half of the lost
/// writes.

#include "messages/ids.hpp"
#include "runtime/crdt/entry.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace understudy::multi_writer {

/// What one entry did to the record, or to a part of it.
struct concurrent_write {
  crdt::dot id;
  crdt::hlc_timestamp timestamp;
  std::string node;  ///< that wrote it
  crdt::dot base;
  crdt::version_vector context;
  crdt::change_kind kind = crdt::change_kind::put;  ///< the last thing that it did
  bool resolves_siblings =
      false;  ///< it was built on all versions that it had seen, not on its base alone
  /// The changed field (see crdt::write_effect), or empty for the whole record.
  std::string path = {};

  // -- for whoever lists it
  log_index index = {};       ///< in the log; none: only its version is known
  std::string metadata = {};  ///< of its entry

  bool is_put() const { return kind == crdt::change_kind::put; }
  bool has_seen(const concurrent_write& other) const { return context.covers(other.id); }
};

/// In an order in which they can have been applied.
void sort_by_time(std::vector<concurrent_write>& writes);

/// Returns the length of the decided prefix of `writes`, which must be sorted. A write is decided
/// if every replica has it and all writes after the prefix have seen it.
std::size_t count_stable(const std::vector<concurrent_write>& writes,
                         const crdt::version_vector& stable_vector);

struct conflict_outcome {
  std::size_t winner = 0;         ///< what the record shows after them, or what removed it
  std::vector<std::size_t> lost;  ///< Indexes into `writes`.
  /// For each of these: the last write that has an effect, and had not seen the lost one.
  std::vector<std::size_t> overwritten_by;
};
/// Of the first `count`, at least one, all of the same part. What somebody has seen and erased is
/// not lost, and a clear never is: it took all else that it had seen.
conflict_outcome resolve_conflict(const std::vector<concurrent_write>& writes, std::size_t count);

struct lost_write {
  std::size_t index;
  std::size_t overwritten_by;  ///< See conflict_outcome::overwritten_by.
};
/// Of the first `count`, part by part. One that is lost in several parts is told once.
std::vector<lost_write> find_lost_writes(const std::vector<concurrent_write>& writes,
                                         std::size_t count);

}  // namespace understudy::multi_writer
