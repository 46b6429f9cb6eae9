#pragma once
/// The row that declares one key of the configuration file, and the functions that build a row for
/// each type of value. setting_table.cpp has the rows.
///
/// A row names the member that receives the value, and the member's initial value is the default.
/// A rule that relates two keys is no part of a row, but an ordinary function of the table's
/// reader.
///
/// Source: ScyllaDB's `db/config.cc`.

#include "runtime/core/config/patterns.hpp"
#include "runtime/core/config/toml_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

enum class setting_type { integer, number, size, boolean, choice, text, endpoint, list };

/// When a changed value of a key takes effect.
enum class takes_effect {
  at_once,      ///< A running node follows the change.
  at_start,     ///< A node follows the change when it starts again.
  never,        ///< The data depends on the key, so the cluster refuses a change.
  at_founding,  ///< The key matters only for the creation of the cluster, which does not store it.
};

/// The lowest and the highest value of a number, inclusive.
struct setting_bounds {
  std::int64_t low = 0;
  std::int64_t high = 0;
};

/// Makes a key of `[service.NAME]`, or one of its values, an error with one replication pattern.
struct pattern_refusal {
  replication_pattern pattern;
  std::string reason;      ///< The error, which says what to write instead.
  std::string value = {};  ///< Empty refuses every value.
};

/// The part of a row that does not depend on the table.
struct setting_info {
  std::string name;
  setting_type type;
  /// The default as TOML text. Empty if the key has none. Another key may change the default, as
  /// `profile` does for `[timing]`.
  std::string default_value = {};
  setting_bounds bounds = {};
  std::vector<std::string> choices = {};
  takes_effect effect = takes_effect::at_start;
  std::vector<pattern_refusal> refusals = {};
};

/// One key of a table that is read into a `Config`.
template <class Config>
struct setting : setting_info {
  /// Stores the value of the key, which must be present. Throws config_error for an invalid value.
  /// Null for a key whose meaning depends on other tables, and which their reader therefore reads.
  std::function<void(const toml_reader& from, const std::string& key, Config& out)> read = {};

  setting changes(takes_effect when) && {
    effect = when;
    return std::move(*this);
  }
  setting refused(std::vector<pattern_refusal> cases) && {
    refusals = std::move(cases);
    return std::move(*this);
  }
};

template <class Config>
using setting_rows = std::vector<setting<Config>>;

/// Returns the names of `rows`, in their order.
template <class Rows>
std::vector<std::string> key_names(const Rows& rows) {
  std::vector<std::string> names;
  for (const auto& each : rows) names.push_back(each.name);
  return names;
}

/// Stores the values that the table `from` has for `rows`. The other members of `out` stay.
template <class Config>
void read_keys(const toml_reader& from, const setting_rows<Config>& rows, Config& out) {
  for (const auto& each : rows)
    if (each.read && from.has(each.name)) each.read(from, each.name, out);
}

namespace setting_row {

template <class Config, class Integer>
setting<Config> integer(std::string name, Integer Config::*member, setting_bounds bounds) {
  const auto initial = static_cast<std::int64_t>(Config{}.*member);
  // A member that starts outside the bounds stands for "not set".
  const auto default_value = initial >= bounds.low ? std::to_string(initial) : "";
  return {{std::move(name), setting_type::integer, default_value, bounds},
          [member, bounds](const toml_reader& from, const std::string& key, Config& out) {
            out.*member = static_cast<Integer>(from.integer_or(key, bounds.low, bounds.high, 0));
          }};
}

/// Declares a duration that the file gives as a whole number of `Unit`.
template <class Unit, class Config, class Duration>
setting<Config> length(std::string name, Duration Config::*member, setting_bounds bounds) {
  const auto initial = std::chrono::duration_cast<Unit>(Config{}.*member).count();
  const auto default_value = initial >= bounds.low ? std::to_string(initial) : "";
  return {{std::move(name), setting_type::integer, default_value, bounds},
          [member, bounds](const toml_reader& from, const std::string& key, Config& out) {
            out.*member = Unit{from.integer_or(key, bounds.low, bounds.high, 0)};
          }};
}

/// Declares a floating-point number. `Number` may be an optional.
template <class Config, class Number>
setting<Config> number(std::string name, Number Config::*member, setting_bounds bounds,
                       std::string default_value) {
  return {{std::move(name), setting_type::number, std::move(default_value), bounds},
          [member, bounds](const toml_reader& from, const std::string& key, Config& out) {
            out.*member = from.number_or(key, static_cast<double>(bounds.low),
                                         static_cast<double>(bounds.high), 0);
          }};
}

template <class Config>
setting<Config> boolean(std::string name, bool Config::*member) {
  return {{std::move(name), setting_type::boolean, Config{}.*member ? "true" : "false"},
          [member](const toml_reader& from, const std::string& key, Config& out) {
            out.*member = from.boolean_or(key, false);
          }};
}

/// Declares a key whose value is one of the words in `values`.
template <class Config, class Value>
setting<Config> choice(std::string name, Value Config::*member,
                       std::vector<std::pair<std::string, Value>> values) {
  setting<Config> row{{std::move(name), setting_type::choice}};
  for (const auto& [word, value] : values) {
    row.choices.push_back(word);
    if (value == Config{}.*member) row.default_value = fmt::format("\"{}\"", word);
  }
  row.read = [member, values, words = row.choices](const toml_reader& from, const std::string& key,
                                                   Config& out) {
    const auto chosen = std::ranges::find(words, from.choice_or(key, words, ""));
    out.*member = values[static_cast<std::size_t>(chosen - words.begin())].second;
  };
  return row;
}

/// Declares a key whose value the function `parse(from, key)` checks and returns.
template <class Config, class Value, class Parse>
setting<Config> parsed(setting_info info, Value Config::*member, Parse parse) {
  return {std::move(info), [member, parse](const toml_reader& from, const std::string& key,
                                           Config& out) { out.*member = parse(from, key); }};
}

}  // namespace setting_row

}  // namespace understudy
