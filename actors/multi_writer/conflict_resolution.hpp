#pragma once
/// Which of several writes of one record have no effect any more, because none of them had seen the
/// others and another one is shown.
///
/// Each write names the version that its handler was shown, its base. So the version that is shown
/// at the end has a line of ancestors; a write is lost if it is not in that line. A write that
/// found no record was built on what had removed it, if it had seen that. Of a record whose parts
/// merge by themselves each part has its own line.
/// It is decided once no other write can come that has not seen them all: every leader has them,
/// and all that those leaders had written by then is here.
/// Pure: no actor, no I/O. Time: n log n, as one busy record may have thousands of writes a second.
/// It rests on this: of one origin's writes each has seen all that the one before it had, and that
/// one.
/// Source: measured in models against the set of all entries; noting only the version that was
/// beaten misses half of what is lost, as others had built on that one.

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
      false;              ///< it was built on all versions that it had seen, not on its base alone
  std::string path = {};  ///< see versions::effect; empty: all of the record

  // -- for whoever lists it
  log_index index = {};       ///< in the log; none: only its version is known
  std::string metadata = {};  ///< of its entry

  bool is_put() const { return kind == crdt::change_kind::put; }
  bool has_seen(const concurrent_write& other) const { return context.covers(other.id); }
};

/// In an order in which they can have been applied.
void sort_by_time(std::vector<concurrent_write>& writes);

/// How many of them, from the front, are decided: all leaders have them, and all those behind them
/// had seen them. `all`: sorted.
std::size_t count_stable(const std::vector<concurrent_write>& writes,
                         const crdt::version_vector& stable_vector);

struct conflict_outcome {
  std::size_t winner = 0;         ///< what the record shows after them, or what removed it
  std::vector<std::size_t> lost;  ///< places in `all`
  /// For each of these: the last write that has an effect, and had not seen the lost one.
  std::vector<std::size_t> overwritten_by;
};
/// Of the first `count`, at least one, all of the same part. What somebody has seen and erased is
/// not lost, and a clear never is: it took all else that it had seen.
conflict_outcome resolve_conflict(const std::vector<concurrent_write>& writes, std::size_t count);

struct lost_write {
  std::size_t index;
  std::size_t overwritten_by;  ///< see contest_outcome
};
/// Of the first `count`, part by part. One that is lost in several parts is told once.
std::vector<lost_write> find_lost_writes(const std::vector<concurrent_write>& writes,
                                         std::size_t count);

}  // namespace understudy::multi_writer
