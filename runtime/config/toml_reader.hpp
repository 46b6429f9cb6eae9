#pragma once
/// Typed reading of TOML tables with the place of every value, for configurations that
/// refuse what they do not know.
///
/// Errors: throws config_error, whose text is "file:line: key: what is wrong"; read_toml() turns it
/// into a result.

#include <understudy/error.hpp>

#include <toml++/toml.h>

#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

constexpr std::int64_t hour_ms = 3'600'000;  ///< the longest duration that a file may name in ms

struct config_error : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Where a value stands.
struct config_location {
  const std::string* file;
  std::uint32_t line;
  std::string key;  ///< dotted, as it is shown

  [[noreturn]] void fail(const std::string& problem) const;
};

class toml_reader {
 public:
  /// `path` is the table's dotted name, empty for the file itself. Both arguments outlive this.
  toml_reader(const toml::table& table, std::string path, const std::string& file)
      : table_(&table), path_(std::move(path)), file_(&file) {}

  /// Refuses the first key, in the file's order, that is not among these.
  void allow_only(const std::vector<std::string>& keys) const;

  bool has(std::string_view key) const { return table_->contains(key); }
  /// The place of a key, or of the table when it does not have the key.
  config_location location(std::string_view key) const;
  [[noreturn]] void fail(std::string_view key, const std::string& problem) const;

  /// Required.
  std::string string(std::string_view key) const;
  std::string string_or(std::string_view key, std::string fallback) const;
  /// Required: an array of strings.
  std::vector<std::string> strings(std::string_view key) const;
  /// One of `choices`.
  std::string choice_or(std::string_view key, const std::vector<std::string>& choices,
                        std::string fallback) const;
  std::int64_t integer_or(std::string_view key, std::int64_t low, std::int64_t high,
                          std::int64_t fallback) const;
  double number_or(std::string_view key, double low, double high, double fallback) const;
  bool boolean_or(std::string_view key, bool fallback) const;

  /// An array of strings.
  std::vector<std::string> strings_or(std::string_view key,
                                      std::vector<std::string> fallback) const;
  /// Every key, in alphabetical order.
  std::vector<std::string> keys() const;

  /// The tables below a key, in the file's order of keys or elements.
  std::optional<toml_reader> table(std::string_view key) const;
  std::vector<std::pair<std::string, toml_reader>> tables_of(std::string_view key) const;
  std::vector<toml_reader> elements_of(std::string_view key) const;

 private:
  const toml::node* find(std::string_view key) const { return table_->get(key); }
  std::string dotted_key(std::string_view key) const;
  std::uint32_t line_of(std::string_view key) const;
  [[noreturn]] void fail_wrong_type(std::string_view key, const toml::node& actual,
                                    const char* expected) const;

  const toml::table* table_;
  std::string path_;
  const std::string* file_;
};

/// The candidate that `word` is most likely a slip of; empty when none is near.
std::string closest_match(std::string_view word, const std::vector<std::string>& candidates);
/// "a, b or c"
std::string join_with_or(const std::vector<std::string>& words);

}  // namespace understudy
