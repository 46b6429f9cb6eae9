#pragma once
/// Checks a history for two session guarantees: monotonic reads and read-your-writes.
///
/// Each process of the history is one session, and each key is checked separately. The checker
/// compares `operation::version`, which the system under test must report for each successful read
/// and write. A version can be a log index or a logical clock, starts at 1, and increases with
/// newer values. Operations with version 0 are ignored.
///
/// Source: Terry et al., Session guarantees for weakly consistent replicated data, 1994.

#include "runtime/simulation/checkers/history/history.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy::checkers {

/// A read that returned an older version than an earlier operation of the same session.
struct session_violation {
  /// The session guarantees that check_sessions() verifies.
  enum class guarantee {
    monotonic_reads,   ///< A read returns no older version than an earlier read of the session.
    read_your_writes,  ///< A read returns no older version than an earlier write of the session.
  };
  /// The session guarantee that the read `later` violated.
  enum guarantee guarantee = guarantee::monotonic_reads;
  /// The index of the session's earlier read or write, which had a newer version than the read
  /// `later`.
  history::index earlier = 0;
  /// The index of the read that returned an older version than the operation `earlier`.
  history::index later = 0;
};

/// The result of check_sessions().
struct session_result {
  /// All violations, in the invocation order of the offending reads.
  std::vector<session_violation> violations;
  /// One human-readable line for each of the first ten violations. Empty if ok() is true.
  std::string explanation;
  /// Returns true if the history has no violations.
  bool ok() const { return violations.empty(); }
};

/// Checks all successful operations of `hist` for monotonic reads and read-your-writes.
session_result check_sessions(const history& hist);

}  // namespace understudy::checkers
