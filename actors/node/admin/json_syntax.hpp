#pragma once
/// A JSON (RFC 8259) syntax checker that reports the position and the expected token of an error.

#include <string>
#include <string_view>

namespace understudy {

/// Describes the first syntax error, for example "character 3: found name instead of a name in
/// double quotes". Returns an empty string if `json` is one valid JSON value or is nested too
/// deeply to check.
std::string find_syntax_error(std::string_view json);

}  // namespace understudy
