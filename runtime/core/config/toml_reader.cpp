#include "runtime/core/config/toml_reader.hpp"

#include "runtime/core/config/variables.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <numeric>

namespace understudy {

namespace {

/// Returns the Levenshtein distance: the fewest insertions, deletions and replacements that turn
/// `a` into `b`.
std::size_t edit_distance(std::string_view a, std::string_view b) {
  // After round i, row[j] is the distance between the first i letters of a and the first j of b.
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  for (std::size_t i = 1; i <= a.size(); ++i) {
    auto diagonal = row[0];  // The value of row[j - 1] in the previous round.
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const auto deleted = row[j] + 1;
      const auto inserted = row[j - 1] + 1;
      const auto replaced = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
      diagonal = row[j];
      row[j] = std::min({deleted, inserted, replaced});
    }
  }
  return row[b.size()];
}

const char* type_name(const toml::node& node) {
  switch (node.type()) {
    case toml::node_type::table: return "a table";
    case toml::node_type::array: return "an array";
    case toml::node_type::string: return "a string";
    case toml::node_type::integer: return "an integer";
    case toml::node_type::floating_point: return "a floating-point number";
    case toml::node_type::boolean: return "a boolean";
    case toml::node_type::date: return "a date";
    case toml::node_type::time: return "a time";
    case toml::node_type::date_time: return "a date with time";
    default: return "nothing";
  }
}

/// Parses a whole number with an optional unit. As in Kubernetes, the final B may be omitted.
std::optional<std::uint64_t> parse_size(std::string_view text) {
  constexpr std::pair<std::string_view, std::uint64_t> units[] = {{"", 1},
                                                                  {"K", 1000},
                                                                  {"k", 1000},
                                                                  {"Ki", 1u << 10},
                                                                  {"M", 1'000'000},
                                                                  {"G", 1'000'000'000},
                                                                  {"Mi", 1u << 20},
                                                                  {"Gi", 1u << 30},
                                                                  {"T", 1'000'000'000'000},
                                                                  {"Ti", std::uint64_t{1} << 40}};
  const auto count = take_number<std::uint64_t>(text);
  if (!count) return std::nullopt;

  // What remains is the unit. A size that overflows is invalid.
  if (text.starts_with(' ')) text.remove_prefix(1);
  if (text.ends_with('B')) text.remove_suffix(1);
  for (const auto& [unit, factor] : units)
    if (unit == text && *count <= UINT64_MAX / factor) return *count * factor;
  return std::nullopt;
}

}  // namespace

void config_location::fail(const std::string& problem) const {
  auto prefix = *file + ":" + std::to_string(line) + ": ";
  throw config_error{prefix + (key.empty() ? "" : key + ": ") + conceal_secrets(problem)};
}

std::string closest_match(std::string_view word, const std::vector<std::string>& candidates) {
  // A match may differ in a third of the letters, and always in one.
  std::string best;
  auto best_distance = std::max<std::size_t>(1, word.size() / 3) + 1;
  for (const auto& candidate : candidates) {
    auto distance = edit_distance(word, candidate);
    if (distance < best_distance) {
      best_distance = distance;
      best = candidate;
    }
  }
  return best;
}

std::string join_with_or(const std::vector<std::string>& words) {
  return join_names(words, "or");
}

std::string toml_reader::dotted_key(std::string_view key) const {
  if (path_.empty() || key.empty()) return path_ + std::string{key};
  return path_ + "." + std::string{key};
}

toml_reader toml_reader::with_variables() const {
  auto view = *this;
  // A program may have received its root table from the cluster, so it expands only its own keys.
  if (program_)
    view.expands_secrets_ = true;
  else
    view.expands_variables_ = true;
  return view;
}

toml_reader toml_reader::for_program(program_tables tables) const {
  auto view = *this;
  view.program_ = std::make_shared<const program_tables>(std::move(tables));
  return view;
}

toml_reader toml_reader::tolerating_unset_variables(std::string_view key) const {
  auto view = *this;
  const auto* node = find(key);
  if (node == nullptr || !node->is_string()) return view;

  // A malformed reference remains an error.
  const auto value = expand_variables(node->as_string()->get());
  if (!value && value.error().code == errc::not_found) view.expands_variables_ = false;
  return view;
}

toml_reader toml_reader::child(const toml::table& table, std::string_view key) const {
  auto view = *this;
  view.table_ = &table;
  view.path_ = dotted_key(key);
  return view;
}

bool toml_reader::is_program_key(std::string_view key) const {
  if (!program_) return false;
  const auto path = dotted_key(key) + ".";
  return std::ranges::any_of(program_->names,
                             [&path](const auto& name) { return path.starts_with(name + "."); });
}

result<std::string> toml_reader::try_expand(std::string_view key, const std::string& text) const {
  if (!is_program_key(key)) return expands_variables_ ? expand_variables(text) : text;
  if (expands_secrets_) return expand_secret(text);
  return program_->has_references ? refuse_variables(text) : text;
}

std::string toml_reader::expand(std::string_view key, const std::string& text) const {
  const auto expanded = try_expand(key, text);
  if (expanded) return *expanded;
  try {
    fail(key, expanded.error().text);
  } catch (const config_error& error) {
    if (expanded.error().code == errc::not_found) throw unset_variable_error{error.what()};
    throw;
  }
}

std::uint32_t toml_reader::line_of(std::string_view key) const {
  for (const auto& [name, node] : *table_) {
    if (name.str() != key) continue;

    // The line 0 means that the parser has recorded no position.
    const auto key_line = name.source().begin.line;
    return key_line != 0 ? key_line : node.source().begin.line;
  }

  // A missing key is reported at the head of its table.
  return std::max<std::uint32_t>(1, table_->source().begin.line);
}

config_location toml_reader::location(std::string_view key) const {
  return {file_, line_of(key), dotted_key(key)};
}

void toml_reader::fail(std::string_view key, const std::string& problem) const {
  location(key).fail(problem);
}

void toml_reader::fail_wrong_type(std::string_view key, const toml::node& actual,
                                  const char* expected) const {
  fail(key, std::string{"must be "} + expected + ", is " + type_name(actual));
}

void toml_reader::allow_only(const std::vector<std::string>& keys) const {
  // The table is sorted by name, but the error should name the first unknown key in the file.
  const toml::key* first = nullptr;
  for (const auto& [name, node] : *table_) {
    const bool is_known = std::find(keys.begin(), keys.end(), name.str()) != keys.end();
    if (is_known) continue;
    if (first == nullptr || name.source().begin.line < first->source().begin.line) first = &name;
  }
  if (first == nullptr) return;

  auto suggestion = closest_match(first->str(), keys);
  fail(first->str(), suggestion.empty() ? "unknown key; known are " + join_with_or(keys)
                                        : "unknown key (did you mean " + suggestion + "?)");
}

std::string toml_reader::string(std::string_view key) const {
  if (!has(key)) fail(key, "missing");
  return string_or(key, "");
}

std::string toml_reader::string_or(std::string_view key, std::string fallback) const {
  const auto* node = find(key);
  if (node == nullptr) return fallback;
  if (!node->is_string()) fail_wrong_type(key, *node, "a string");
  return expand(key, node->as_string()->get());
}

std::vector<std::string> toml_reader::strings(std::string_view key) const {
  if (find(key) == nullptr) fail(key, "missing");
  return strings_or(key, {});
}

std::string toml_reader::choice_or(std::string_view key, const std::vector<std::string>& choices,
                                   std::string fallback) const {
  auto chosen = string_or(key, std::move(fallback));
  if (std::find(choices.begin(), choices.end(), chosen) != choices.end()) return chosen;
  auto suggestion = closest_match(chosen, choices);
  fail(key, "\"" + chosen + "\" is not " + join_with_or(choices) +
                (suggestion.empty() ? "" : " (did you mean " + suggestion + "?)"));
}

std::int64_t toml_reader::integer_or(std::string_view key, std::int64_t low, std::int64_t high,
                                     std::int64_t fallback) const {
  const auto* node = find(key);
  if (node == nullptr) return fallback;
  if (!node->is_integer()) fail_wrong_type(key, *node, "an integer");
  auto value = node->as_integer()->get();
  if (value < low || value > high)
    fail(key, fmt::format("must be from {} to {}, is {}", low, high, value));
  return value;
}

double toml_reader::number_or(std::string_view key, double low, double high,
                              double fallback) const {
  const auto* node = find(key);
  if (node == nullptr) return fallback;
  if (!node->is_number()) fail_wrong_type(key, *node, "a number");
  auto value = *node->value<double>();
  if (!std::isfinite(value) || value < low || value > high)
    fail(key, fmt::format("must be from {} to {}, is {}", low, high, value));
  return value;
}

std::uint64_t toml_reader::size_or(std::string_view key, std::uint64_t low,
                                   std::uint64_t fallback) const {
  const auto* value = find(key);
  if (value == nullptr) return fallback;

  // A value of any other type leaves the text empty, which parse_size() rejects.
  std::string text;
  if (value->is_string() || value->is_integer()) text = scalar_text(key);
  const auto bytes = parse_size(text);
  if (!bytes) fail(key, "must be a whole number with a unit, such as \"512MiB\" or \"2GiB\"");
  if (*bytes < low) fail(key, "must be at least " + std::to_string(low >> 20) + "MiB, is " + text);
  return *bytes;
}

bool toml_reader::boolean_or(std::string_view key, bool fallback) const {
  const auto* node = find(key);
  if (node == nullptr) return fallback;
  if (!node->is_boolean()) fail_wrong_type(key, *node, "true or false");
  return node->as_boolean()->get();
}

std::vector<std::string> toml_reader::strings_or(std::string_view key,
                                                 std::vector<std::string> fallback) const {
  const auto* node = find(key);
  if (node == nullptr) return fallback;
  if (!node->is_array()) fail_wrong_type(key, *node, "an array of strings");
  std::vector<std::string> found;
  for (const auto& element : *node->as_array()) {
    if (!element.is_string()) fail_wrong_type(key, element, "an array of strings");
    found.push_back(expand(key, element.as_string()->get()));
  }
  return found;
}

std::string toml_reader::scalar_text(std::string_view key) const {
  const auto* node = find(key);
  return node != nullptr && node->is_integer() ? std::to_string(node->as_integer()->get())
                                               : string(key);
}

std::vector<std::string> toml_reader::keys() const {
  std::vector<std::string> found;
  for (const auto& [name, node] : *table_) found.emplace_back(name.str());
  return found;
}

std::optional<toml_reader> toml_reader::table(std::string_view key) const {
  const auto* node = find(key);
  if (node == nullptr) return std::nullopt;
  if (!node->is_table())
    fail_wrong_type(key, *node, ("a table: [" + dotted_key(key) + "]").c_str());
  return child(*node->as_table(), key);
}

std::vector<std::pair<std::string, toml_reader>> toml_reader::tables_of(
    std::string_view key) const {
  std::vector<std::pair<std::string, toml_reader>> found;
  auto parent = table(key);
  if (!parent) return found;
  for (const auto& [name, node] : *parent->table_)
    found.emplace_back(std::string{name.str()}, *parent->table(name.str()));

  // The table is sorted by name, so restore the order of the file.
  std::stable_sort(found.begin(), found.end(), [](const auto& a, const auto& b) {
    return a.second.table_->source().begin.line < b.second.table_->source().begin.line;
  });
  return found;
}

std::vector<toml_reader> toml_reader::elements_of(std::string_view key) const {
  std::vector<toml_reader> found;
  const auto* node = find(key);
  if (node == nullptr) return found;
  auto expected = "an array of tables: [[" + dotted_key(key) + "]]";
  if (!node->is_array()) fail_wrong_type(key, *node, expected.c_str());
  for (const auto& element : *node->as_array()) {
    if (!element.is_table()) fail_wrong_type(key, element, expected.c_str());
    found.push_back(child(*element.as_table(), key));
  }
  return found;
}

}  // namespace understudy
