#include "runtime/node/findings/finding.hpp"

#include "runtime/node/findings/finding_code.hpp"

#include <algorithm>
#include <map>

namespace understudy {

namespace {

constexpr auto healthy = health_level::healthy;
constexpr auto degraded = health_level::degraded;
constexpr auto unavailable = health_level::unavailable;

constexpr finding_kind finding_table[] = {
#define FINDING(name, ...) {finding_code::name, #name, __VA_ARGS__},
#include "runtime/node/findings/findings.def"
#undef FINDING
};

/// Returns the text for the placeholder `name`, which is given without its braces.
std::string placeholder_text(std::string_view name, const finding& found) {
  if (name == "nodes") return join_names(found.nodes);
  if (const auto bar = name.find('|'); bar != name.npos)
    return std::string{found.nodes.size() == 1 ? name.substr(0, bar) : name.substr(bar + 1)};
  const auto index = static_cast<std::size_t>(name[0] - '0');
  return index < found.values.size() ? found.values[index] : "";
}

std::string fill_in(std::string_view pattern, const finding& found) {
  std::string text;
  std::size_t part_start = 0;
  bool is_part_complete = true;
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] == '<') {
      part_start = text.size();
      is_part_complete = true;
    } else if (pattern[i] == '>') {
      if (!is_part_complete) text.resize(part_start);
    } else if (pattern[i] == '{') {
      const auto end = pattern.find('}', i);
      const auto value = placeholder_text(pattern.substr(i + 1, end - i - 1), found);
      is_part_complete &= !value.empty();
      text += value;
      i = end;
    } else {
      text += pattern[i];
    }
  }
  return text;
}

}  // namespace

const char* name_of(health_level level) {
  constexpr const char* names[] = {"healthy", "degraded", "unavailable"};
  return names[static_cast<std::size_t>(level)];
}

std::span<const finding_kind> finding_kinds() {
  return finding_table;
}

const finding_kind& kind_of(finding_code code) {
  return finding_table[static_cast<std::size_t>(code)];
}

const char* name_of(finding_code code) {
  return kind_of(code).name;
}

std::optional<finding_code> parse_finding_code(std::string_view name) {
  for (const auto& each : finding_table)
    if (name == each.name) return each.code;
  return std::nullopt;
}

finding::finding(finding_code kind, std::vector<std::string> names, std::vector<std::string> texts)
    : code(kind),
      nodes(std::move(names)),
      values(std::move(texts)),
      level(kind_of(kind).level),
      reason(fill_in(kind_of(kind).sentence, *this)),
      next_step(fill_in(kind_of(kind).advice, *this)),
      makes_unready(kind_of(kind).makes_unready) {}

std::vector<finding> rank_and_merge(std::vector<finding> found) {
  std::ranges::stable_sort(found, {}, &finding::code);
  std::vector<finding> merged;
  std::map<std::pair<finding_code, std::vector<std::string>>, std::size_t> positions;
  for (auto& each : found) {
    const auto [at, is_new] = positions.try_emplace({each.code, each.values}, merged.size());
    if (is_new) {
      merged.push_back(std::move(each));
      continue;
    }
    auto& first = merged[at->second];
    for (auto& name : each.nodes)
      if (std::ranges::count(first.nodes, name) == 0) first.nodes.push_back(std::move(name));
    first.reason = fill_in(kind_of(first.code).sentence, first);
    first.next_step = fill_in(kind_of(first.code).advice, first);
  }
  return merged;
}

std::string join_names(const std::vector<std::string>& names, std::string_view conjunction) {
  std::string text;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (i > 0) text += i + 1 < names.size() ? ", " : " " + std::string{conjunction} + " ";
    text += names[i];
  }
  return text;
}

}  // namespace understudy
