#pragma once
/// Replaces references to environment variables in the strings of a configuration file.
///
/// The replacement runs after the TOML parser, and never examines a variable's value for further
/// references. A value can therefore change only the string that refers to the variable.

#include <understudy/error.hpp>

#include <string>
#include <string_view>

namespace understudy {

/// Returns `text` with each `${NAME}` or `${NAME:-default}` replaced by the environment variable
/// NAME. The default applies if the variable is unset or empty. `$${` stands for a literal `${`.
/// @returns `errc::not_found` if a variable without a default is unset or empty, and
///   `errc::invalid_config` if a reference is malformed or a value contains a control character.
result<std::string> expand_variables(std::string_view text);

}  // namespace understudy
