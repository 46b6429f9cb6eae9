#pragma once
/// The grammar that the functions of the findings share.

#include "runtime/node/findings/finding.hpp"

#include <fmt/format.h>

#include <chrono>
#include <string>
#include <vector>

namespace understudy::findings {

/// Returns the word that agrees in number with `names`.
inline const char* agree(const std::vector<std::string>& names, const char* singular,
                         const char* plural) {
  return names.size() == 1 ? singular : plural;
}

/// Formats a `clause` about `value`, or returns nothing if `value` is empty.
inline std::string if_known(fmt::format_string<const std::string&> clause,
                            const std::string& value) {
  return value.empty() ? "" : fmt::format(clause, value);
}

/// Returns, for example, "nodes a and b are unreachable".
inline std::string are_unreachable(const node_names& nodes) {
  return fmt::format("{} {} {} unreachable", agree(nodes, "node", "nodes"), join_names(nodes),
                     agree(nodes, "is", "are"));
}

/// Encodes a parameter for finding::values.
inline std::string to_value(std::chrono::milliseconds time) {
  return std::to_string(time.count());
}

inline std::string to_value(bool flag) {
  return flag ? "true" : "";
}

}  // namespace understudy::findings
