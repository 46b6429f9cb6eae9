#pragma once
/// Checkers for the final state of a system after a test run.
///
/// reconcile() compares the outcomes that clients observed with the requests that took effect, and
/// finds lost, duplicated and unexpected requests. check_convergence() verifies that all replicas
/// have the same contents. The caller identifies each request by an arbitrary unique string. Both
/// functions are pure.

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace understudy::checkers {

/// The outcomes that clients observed. Rejected requests belong in neither set.
struct request_outcomes {
  /// The acknowledged requests. The final state must contain each request exactly once.
  std::set<std::string> acknowledged;
  /// The requests with an unknown outcome. The final state may contain each request at most once.
  std::set<std::string> unknown;
};

/// The differences between the observed outcomes and the final state.
struct reconciliation_result {
  /// The acknowledged requests that are missing from the final state.
  std::vector<std::string> lost;
  std::vector<std::string> duplicated;  ///< The requests that were applied more than once.
  /// The requests that were applied although the requests were rejected or never sent.
  std::vector<std::string> unexpected;
  /// One human-readable line per kind of difference. Empty if ok() is true.
  std::string explanation;
  /// Returns true if no request is lost, duplicated or unexpected.
  bool ok() const { return lost.empty() && duplicated.empty() && unexpected.empty(); }
};

/// Compares `outcomes` with `applied`, which lists the requests whose effects are in the final
/// state. `applied` may be in any order, and must list a request once for each time that the
/// request was applied.
reconciliation_result reconcile(const request_outcomes& outcomes,
                                const std::vector<std::string>& applied);

/// The contents of one replica. Maps each key to a value or to a digest of the value.
using replica_contents = std::map<std::string, std::string>;

/// The result of check_convergence(). The replica names and the key are empty if `converged` is
/// true.
struct convergence_result {
  /// True if all replicas have the same contents.
  bool converged = true;
  /// The name of the replica that sorts first. All other replicas are compared with this replica.
  std::string first_replica;
  /// The first replica, in name order, that differs from `first_replica`.
  std::string second_replica;
  /// The first key on which `first_replica` and `second_replica` differ. Empty if only digests of
  /// the replicas were compared.
  std::string key;
  /// A human-readable description of the difference. Empty if `converged` is true.
  std::string explanation;
};

/// Checks that all replicas have the same contents. `replicas` is keyed by replica name.
convergence_result check_convergence(const std::map<std::string, replica_contents>& replicas);
/// Checks that all replicas have the same digest. `digests` is keyed by replica name.
convergence_result check_convergence(const std::map<std::string, std::string>& digests);

}  // namespace understudy::checkers
