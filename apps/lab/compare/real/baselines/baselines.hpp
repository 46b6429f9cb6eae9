#pragma once
/// Baseline systems (etcd, Redis) that `lab compare --real` measures next to Understudy if the
/// systems are installed. A baseline does not run the user's service. Each write stores the request
/// body under the request's key, together with the write ID.

#include "apps/lab/compare/combinations.hpp"
#include "apps/lab/compare/real/system_under_test.hpp"

#include <memory>
#include <string>
#include <vector>

namespace understudy::compare {

struct baseline {
  /// The row that represents this product (such as etcd) in the comparison table. The row's
  /// description lists the product settings that affect the results.
  combination combo;
  std::string program;  ///< The name of the executable that must be installed.
  std::string package;  ///< The Debian package that contains `program`.
  std::unique_ptr<system_under_test> (*make)(const std::string& program, const combination& combo,
                                             bool track_writes);
};

const std::vector<baseline>& baselines();
/// Returns the baseline (another product, such as etcd) for the table row `combo`, or nullptr if
/// the row describes an Understudy configuration.
const baseline* find_baseline(const combination& combo);
/// Searches PATH for the executable `name`. Returns the path, or an empty string if the search
/// fails.
std::string find_program(const std::string& name);

/// Creates a baseline system whose executable is at the path `program`. If `track_writes` is true,
/// each write stores a write ID and each reply contains the record's write IDs.
std::unique_ptr<system_under_test> make_etcd(const std::string& program, const combination& combo,
                                             bool track_writes);
std::unique_ptr<system_under_test> make_redis(const std::string& program, const combination& combo,
                                              bool track_writes);

}  // namespace understudy::compare
