#pragma once
/// Where a text stops being JSON (RFC 8259), and what is missing there.

#include <string>
#include <string_view>

namespace understudy {

/// "character 3: there is name instead of a name in double quotes". Empty: it is one JSON value, or
/// is nested too deeply to tell.
std::string find_syntax_error(std::string_view json);

}  // namespace understudy
