#pragma once
/// Replaces references to environment variables in the strings of a configuration file.
///
/// The replacement runs after the TOML parser, and never examines a variable's value for further
/// references. A value can therefore change only the string that refers to the variable.
///
/// A value in a program's own table counts as a secret. The process remembers each such value, so
/// that it can take the value out of an error message that the program has built from it.

#include <understudy/error.hpp>

#include <string>
#include <string_view>

namespace understudy {

/// Returns `text` with each `${NAME}` or `${NAME:-default}` replaced by the environment variable
/// NAME. The default applies if the variable is unset or empty. `$${` stands for a literal `${`.
/// @returns `errc::not_found` if a variable without a default is unset or empty, and
///   `errc::invalid_config` if a reference is malformed or a value contains a control character.
result<std::string> expand_variables(std::string_view text);

/// Like expand_variables(), for a string of a program's own table. Refuses a default, which the
/// cluster would store, and with which an operator could test whether a variable is set.
result<std::string> expand_secret(std::string_view text);

/// Returns `text` with `$${` as `${`, for a string of a program's own table that takes no variable.
/// @returns `errc::invalid_config` if `text` refers to a variable.
result<std::string> refuse_variables(std::string_view text);

/// Returns the error message `text` with the reference in place of each value that expand_secret()
/// has returned or inserted in this process. Thread-safe.
std::string conceal_secrets(std::string text);

}  // namespace understudy
