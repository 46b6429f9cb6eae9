#pragma once
/// A finding is one statement about the health of a cluster, such as "the disk of c is full".
///
/// Each finding is a function in the namespace `findings`, which turns its parameters into a reason
/// and a next step. Nodes, `guard` and `balance` share these functions:
///
///   notices.hpp            what one node knows, and reports in its status
///   outages.hpp            why a group does not serve
///   cluster_findings.hpp   the other conclusions from the reports of all nodes
///
/// One table (finding.cpp) gives each code its level and its rank. Programs decide by the code,
/// because the wording may change. CONTRIBUTING.md says how to add a finding.

#include "runtime/core/strings.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The values are in ascending order of severity. A *warning* is a finding of the level `healthy`.
enum class health_level { healthy, degraded, unavailable };
/// Returns "healthy", "degraded" or "unavailable".
const char* name_of(health_level level);

/// Defined in finding_code.hpp, so that a new code does not recompile every actor.
enum class finding_code : unsigned char;

/// One row of the table.
struct finding_kind {
  finding_code code;
  const char* name;  ///< The `code` in JSON and in metrics. Never changes after a release.
  health_level level;
  bool makes_unready = false;  ///< True if /readyz returns 503 on a node that has this notice.
};

/// Returns the table. The position of a row is its rank: causes come before their consequences.
std::span<const finding_kind> finding_kinds();
const finding_kind& kind_of(finding_code code);
/// Returns the row's name, such as "disk_full".
const char* name_of(finding_code code);
/// Returns nullopt if this release does not know `name`.
std::optional<finding_code> parse_finding_code(std::string_view name);

struct finding {
  /// Takes the level from the table.
  finding(finding_code code, std::vector<std::string> nodes, std::string reason,
          std::string next_step, std::vector<std::string> values);
  /// Creates a finding that is never worded again, so that its two texts can serve as its `values`.
  finding(finding_code code, std::vector<std::string> nodes, const std::string& reason,
          const std::string& next_step);

  finding_code code;
  /// The nodes that need attention or, for a link, the nodes that have noticed the fault.
  std::vector<std::string> nodes;
  health_level level;
  std::string reason;     ///< Starts in lowercase, and has no final period.
  std::string next_step;  ///< Likewise.
  /// What tells two findings of one code apart, other than their nodes (merging.hpp).
  std::vector<std::string> values;
  bool makes_unready;  ///< See finding_kind. The source of a notice may set it for any code.
};

namespace findings {

/// The names of the nodes that a finding is about.
using node_names = std::vector<std::string>;

}  // namespace findings

}  // namespace understudy
