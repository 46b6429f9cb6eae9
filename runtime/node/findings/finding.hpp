#pragma once
/// A finding is one statement about the health of a cluster, such as "the disk of c is full".
///
/// Nodes, `guard` and `balance` share one table (finding.cpp), which gives each code its level,
/// rank, sentence and advice. Whoever detects a problem only supplies the code, the nodes and the
/// values in the sentence. Programs decide by the code, because the wording may change.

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

/// One row of the table. The two texts start in lowercase, have no final period, and may contain:
///
///   {nodes}       the finding's nodes, as in "a, b and c"
///   {is|are}      the first word if the finding has one node, and otherwise the second
///   {0} to {9}    the finding's values
///   <, and {0}>   a part that is left out if a value in it is empty
struct finding_kind {
  finding_code code;
  const char* name;  ///< The `code` in JSON and in metrics. Never changes after a release.
  health_level level;
  const char* sentence;
  const char* advice;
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
  /// Takes the level and the texts from the table. `nodes` are the nodes that need attention or,
  /// for a link, the nodes that have noticed the fault.
  finding(finding_code code, std::vector<std::string> nodes = {},
          std::vector<std::string> values = {});

  finding_code code;
  std::vector<std::string> nodes;
  std::vector<std::string> values;
  health_level level;
  std::string reason;
  std::string next_step;
  bool makes_unready;  ///< See finding_kind. The source of a notice may set it for any code.
};

/// Sorts `found` by rank, and merges the findings that differ only in their nodes.
std::vector<finding> rank_and_merge(std::vector<finding> found);

/// Joins names as in "a, b and c". `conjunction` stands before the last name.
std::string join_names(const std::vector<std::string>& names, std::string_view conjunction = "and");

}  // namespace understudy
