#pragma once
/// Parses TOML files and converts every error into a one-line `errc::invalid_config` failure.
///
/// The failure's text is "file: cannot be read: reason", "file:line: not valid TOML: reason", or
/// the message of a config_error that the caller's read function threw.

#include <understudy/error.hpp>

#include "runtime/core/config/toml_reader.hpp"

#include <functional>
#include <string>
#include <string_view>
#include <type_traits>

namespace understudy {

/// Returns the contents of `file`, or a failure if the file cannot be read.
result<std::string> load_text(const std::string& file);

/// Parses `text` and calls `read` with the root table. Returns the error, or nullopt on success.
std::optional<failure> parse_toml(std::string_view text, const std::string& file,
                                  const std::function<void(const toml_reader&)>& read);

/// Parses `text` and returns the result of `read(root)`. `file` is the name for error messages.
template <class Read>
auto read_toml(std::string_view text, const std::string& file, Read read)
    -> result<std::invoke_result_t<Read, const toml_reader&>> {
  std::optional<std::invoke_result_t<Read, const toml_reader&>> value;
  auto error = parse_toml(text, file, [&](const toml_reader& root) { value.emplace(read(root)); });
  if (error) return std::move(*error);
  return std::move(*value);
}

/// Reads and parses `file`, and returns the result of `read(root)`.
template <class Read>
auto load_toml(const std::string& file, Read read)
    -> result<std::invoke_result_t<Read, const toml_reader&>> {
  auto text = load_text(file);
  if (!text) return text.error();
  return read_toml(*text, file, std::move(read));
}

}  // namespace understudy
