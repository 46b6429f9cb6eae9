#pragma once
/// Parses TOML files and converts every error into a one-line `errc::invalid_config` failure.
///
/// The failure's text is "file: cannot be read: reason", "file:line: not valid TOML: reason", or
/// the message of a config_error that the caller's read function threw.

#include <understudy/error.hpp>

#include "runtime/core/config/toml_reader.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <type_traits>

namespace understudy {

/// Returns the contents of `file`, or a failure if the file cannot be read.
result<std::string> load_text(const std::string& file);

/// A file that is parsed once, however many functions read it.
class toml_document {
 public:
  /// Reads and parses `file`.
  explicit toml_document(const std::string& file);
  /// Parses `text`. `file` is the name for error messages.
  toml_document(std::string_view text, const std::string& file);

  const std::string& file() const { return file_; }

  /// Returns the result of `function(root)`, or why the file could not be read or parsed.
  template <class Read>
  auto read(Read function) const -> result<std::invoke_result_t<Read, const toml_reader&>> try {
    if (!root_) return root_.error();
    return function(toml_reader{**root_, "", file_});
  } catch (const config_error& error) {
    return failure{errc::invalid_config, error.what()};
  }

 private:
  std::string file_;
  result<std::shared_ptr<const toml::table>> root_;
};

}  // namespace understudy
