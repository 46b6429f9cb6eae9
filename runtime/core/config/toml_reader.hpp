#pragma once
/// Typed, validated access to TOML tables, for configuration files that reject unknown keys.
///
/// Every error is thrown as a config_error with the message `file:line: key: problem`.
/// toml_document::read() converts the exception into a `result`.

#include <understudy/error.hpp>

#include <toml++/toml.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// One hour in milliseconds, the upper bound of durations in a configuration file.
constexpr std::int64_t hour_ms = 3'600'000;

/// An error in a configuration file. The message has the form `file:line: key: problem`.
struct config_error : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// The error of a string that refers to an environment variable which is unset or empty.
/// @internal
struct unset_variable_error : config_error {
  using config_error::config_error;
};

/// @internal The top-level keys that belong to a program, as its reader needs to know them.
struct program_tables {
  std::vector<std::string> names;
  /// False for the settings that release 0.1.0 has stored, in which a `${` is ordinary text unless
  /// the program asks for variables.
  bool has_references = true;
};

/// The position of a value in a configuration file, for error messages.
struct config_location {
  /// The name of the configuration file. The string is not owned.
  const std::string* file;
  /// The line number, starting at 1.
  std::uint32_t line;
  std::string key;  ///< The full dotted name of the key, such as "service.kv.replicas".

  /// Reports `problem` at this position.
  /// @throws config_error always.
  [[noreturn]] void fail(const std::string& problem) const;
};

/// A read-only view of one TOML table that checks the type and range of each value.
///
/// The functions whose names end in `_or` return `fallback` if the key is absent.
class toml_reader {
 public:
  /// Creates a view of `table`. `path` is the table's dotted name, or empty for the root table.
  /// `file` is the file name for error messages. `table` and `file` must outlive the reader.
  toml_reader(const toml::table& table, std::string path, const std::string& file)
      : table_(&table), path_(std::move(path)), file_(&file) {}

  /// Returns a view of the same table and its subtables that replaces `${NAME}` in each string
  /// value by the environment variable NAME. Reading a string with an unset variable is an error.
  ///
  /// In a program's own tables, the cluster stores only the reference, and each node takes the
  /// value from its own environment. A reference has no default there, and is an error in a string
  /// that is read without this function. Error messages show the reference in place of the value.
  toml_reader with_variables() const;
  /// @internal Returns the view that app::read_config receives.
  toml_reader for_program(program_tables tables) const;
  /// @internal Returns true if this view replaces variables outside a program's own tables.
  bool expands_variables() const { return expands_variables_; }
  /// @internal Returns the table itself, with no variable replaced.
  const toml::table& raw_table() const { return *table_; }
  /// Returns a view that does not replace variables if the string at `key` refers to an unset
  /// variable. Otherwise returns a copy of this view.
  toml_reader tolerating_unset_variables(std::string_view key) const;

  /// Checks that the table contains no keys other than `keys`.
  /// @throws config_error for the first unknown key in file order, with a spelling suggestion if a
  ///   known key is similar.
  void allow_only(const std::vector<std::string>& keys) const;

  /// Returns true if the table contains `key`.
  bool has(std::string_view key) const { return table_->contains(key); }
  /// Returns the position of `key`, or the position of the table if the key is absent.
  config_location location(std::string_view key) const;
  /// Reports `problem` at the position of `key`. An empty key refers to the table itself.
  /// @throws config_error always.
  [[noreturn]] void fail(std::string_view key, const std::string& problem) const;

  /// Returns the required string at `key`.
  /// @throws config_error if the key is absent or the value is not a string.
  std::string string(std::string_view key) const;
  /// Returns the string at `key`, or `fallback`.
  /// @throws config_error if the value is not a string.
  std::string string_or(std::string_view key, std::string fallback) const;
  /// Returns the required array of strings at `key`.
  /// @throws config_error if the key is absent or the value is not an array of strings.
  std::vector<std::string> strings(std::string_view key) const;
  /// Returns the string at `key`, or `fallback`.
  /// @throws config_error if the result is not one of `choices`.
  std::string choice_or(std::string_view key, const std::vector<std::string>& choices,
                        std::string fallback) const;
  /// Returns the integer at `key`, or `fallback`.
  /// @throws config_error if the value is not an integer from `low` to `high`, inclusive.
  std::int64_t integer_or(std::string_view key, std::int64_t low, std::int64_t high,
                          std::int64_t fallback) const;
  /// Returns the integer or floating-point number at `key`, or `fallback`.
  /// @throws config_error if the value is not a finite number from `low` to `high`, inclusive.
  double number_or(std::string_view key, double low, double high, double fallback) const;
  /// Returns the size at `key` in bytes, or `fallback`. A size is an integer of bytes, or a string
  /// of a whole number and a unit, such as "512MiB", "2Gi" or "1 GB".
  /// @throws config_error if the value is not a size of at least `low` bytes.
  std::uint64_t size_or(std::string_view key, std::uint64_t low, std::uint64_t fallback) const;
  /// Returns the boolean at `key`, or `fallback`.
  /// @throws config_error if the value is not a boolean.
  bool boolean_or(std::string_view key, bool fallback) const;

  /// Returns the array of strings at `key`, or `fallback`.
  /// @throws config_error if the value is not an array of strings.
  std::vector<std::string> strings_or(std::string_view key,
                                      std::vector<std::string> fallback) const;
  /// Returns the string or the integer at `key` as text.
  /// @throws config_error if the key is absent or the value has another type.
  std::string scalar_text(std::string_view key) const;
  /// Returns all keys of the table in alphabetical order.
  std::vector<std::string> keys() const;

  /// Returns the subtable at `key`, or nullopt if the key is absent.
  /// @throws config_error if the value is not a table.
  std::optional<toml_reader> table(std::string_view key) const;
  /// Returns each table `[key.NAME]` with its name, in file order. The result is empty if the key
  /// is absent.
  /// @throws config_error if the value or one of its entries is not a table.
  std::vector<std::pair<std::string, toml_reader>> tables_of(std::string_view key) const;
  /// Returns each table of the array `[[key]]`, in file order. The result is empty if the key is
  /// absent.
  /// @throws config_error if the value is not an array of tables.
  std::vector<toml_reader> elements_of(std::string_view key) const;

 private:
  const toml::node* find(std::string_view key) const { return table_->get(key); }
  std::string dotted_key(std::string_view key) const;
  toml_reader child(const toml::table& table, std::string_view key) const;
  bool is_program_key(std::string_view key) const;
  result<std::string> try_expand(std::string_view key, const std::string& text) const;
  std::string expand(std::string_view key, const std::string& text) const;
  std::uint32_t line_of(std::string_view key) const;
  [[noreturn]] void fail_wrong_type(std::string_view key, const toml::node& actual,
                                    const char* expected) const;

  const toml::table* table_;
  std::string path_;
  const std::string* file_;
  bool expands_variables_ = false;
  std::shared_ptr<const program_tables> program_;  ///< Null unless a program has this view.
  bool expands_secrets_ = false;  ///< Like `expands_variables_`, for the tables of `program_`.
};

/// Returns the candidate with the smallest edit distance to the misspelled `word`, or an empty
/// string if no candidate is similar enough.
std::string closest_match(std::string_view word, const std::vector<std::string>& candidates);
/// Joins `words` in the form "a, b or c".
std::string join_with_or(const std::vector<std::string>& words);

}  // namespace understudy
