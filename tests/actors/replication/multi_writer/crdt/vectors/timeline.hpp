#pragma once
/// Runs multi-leader timelines against the CRDT record store
/// (actors/replication/multi_writer/crdt), without nodes. A timeline lists the writes at each
/// leader, the replication steps between the leaders, and the values that all leaders must return
/// at the end.
///
/// Steps are separated by "; ":
///   A op record ... @t   leader A writes at time t (default: the previous write's time plus 1)
///   sync                 every leader receives all entries
///   A>B, B~C             B receives all entries of A; C receives only the entries that B wrote
///   A? r=v               checks that record r now has value v at A
///   A waits 5, all wait  advances the clock of A, or of all leaders, by a number of seconds
///
/// In a file, the column `expect` has the result according to the source. The column `ours` has
/// Understudy's result, a colon and the reason. If `ours` names no value, `expect` applies.

#include <string>
#include <vector>

namespace understudy::test::vectors {

struct timeline {
  std::string type;
  std::string steps;
  std::vector<std::string> want;  ///< The final values at every leader, as "r=v" or "r=v ttl=5".
};

/// Returns the expected values from the column `ours`, or from `expect` if `ours` names no value.
std::vector<std::string> expected_values(const std::string& expect, const std::string& ours);

/// Returns true if timelines of this record type are supported.
bool has_type(const std::string& type);

/// Runs the timeline. Returns an empty string on success. Otherwise returns a mismatch ("want r=v,
/// got r=w at A") or names the step that cannot be run.
std::string run_timeline(const timeline& of);

}  // namespace understudy::test::vectors
