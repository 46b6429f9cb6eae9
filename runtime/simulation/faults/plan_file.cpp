#include "runtime/simulation/faults/plan_file.hpp"

#include "runtime/core/config/toml_file.hpp"
#include "runtime/simulation/faults/plan_duration.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>

namespace understudy {

namespace {

duration read_duration(const toml_reader& reader, const char* key) {
  const auto text = reader.string(key);
  if (const auto parsed = parse_duration(text)) return *parsed;
  reader.fail(
      key, "must be a duration of at most 10000h, as \"1.25s\" or \"300ms\", is \"" + text + "\"");
}

/// Sets `out` if the table has `key`.
void read_duration(const toml_reader& reader, const char* key, std::optional<duration>& out) {
  if (reader.has(key)) out = read_duration(reader, key);
}

/// Returns the fault kind called `name`, or fails at `key` with a suggestion.
const fault_traits& read_kind(const toml_reader& reader, const char* key, const std::string& name) {
  if (const auto* found = find_fault_kind(name)) return *found;
  std::vector<std::string> known;
  for (const auto& each : all_fault_kinds()) known.emplace_back(each.name);
  const auto suggestion = closest_match(name, known);
  reader.fail(key, "\"" + name + "\" is not a fault kind; " +
                       (suggestion.empty() ? "expected " + join_with_or(known)
                                           : "did you mean " + suggestion + "?"));
}

std::string format_node_count(std::size_t nodes) {
  return nodes == 0 ? "no nodes" : std::to_string(nodes) + (nodes == 1 ? " node" : " nodes");
}

/// Fails unless `nodes` has as many names as `kind` takes, and no name twice.
void check_nodes(const toml_reader& reader, const fault_traits& kind,
                 const std::vector<std::string>& nodes) {
  const auto fail_count = [&](const std::string& expected) {
    reader.fail("nodes", std::string{kind.name} + " takes " + expected + ", has " +
                             format_node_count(nodes.size()));
  };
  if (nodes.size() < kind.nodes_min && kind.nodes_max > kind.nodes_min)
    fail_count("at least " + format_node_count(kind.nodes_min));
  if (nodes.size() < kind.nodes_min || nodes.size() > kind.nodes_max)
    fail_count(format_node_count(kind.nodes_max));
  for (auto it = nodes.begin(); it != nodes.end(); ++it)
    if (std::find(nodes.begin(), it, *it) != it)
      reader.fail("nodes", "names \"" + *it + "\" twice");
}

double read_amount(const toml_reader& reader, const fault_traits& kind) {
  if (!kind.takes_amount()) {
    if (reader.has("amount")) reader.fail("amount", std::string{kind.name} + " takes no amount");
    return 0;
  }
  if (!reader.has("amount"))
    reader.fail("amount", "missing; " + std::string{kind.name} + " requires an amount");
  return reader.number_or("amount", kind.amount_min, kind.amount_max, 0);
}

fault read_fault(const toml_reader& reader) {
  reader.allow_only({"at", "lasts", "kind", "nodes", "amount", "actor"});
  const auto& kind = read_kind(reader, "kind", reader.string("kind"));
  fault f{.at = read_duration(reader, "at"),
          .lasts = duration{0},
          .kind = kind.kind,
          .nodes = reader.strings_or("nodes", {})};
  if (reader.has("lasts")) f.lasts = read_duration(reader, "lasts");
  check_nodes(reader, kind, f.nodes);
  f.amount = read_amount(reader, kind);

  // Only `crash_actor` may name an actor.
  if (!reader.has("actor")) return f;
  if (f.kind != fault_kind::crash_actor)
    reader.fail("actor", std::string{kind.name} + " takes no actor");
  f.actor = reader.string("actor");
  return f;
}

intensity read_intensity(const toml_reader& reader) {
  const auto level = reader.choice_or("intensity", {"calm", "rough", "brutal"}, "rough");
  if (level == "calm") return intensity::calm;
  if (level == "rough") return intensity::rough;
  return intensity::brutal;
}

/// Reads the table `[generate]`.
generator_options read_generator(const toml_reader& reader) {
  reader.allow_only(
      {"intensity", "length", "gap_min", "gap_max", "lasts_min", "lasts_max", "weights"});
  generator_options generator{.level = read_intensity(reader),
                              .length = read_duration(reader, "length")};
  read_duration(reader, "gap_min", generator.gap_min);
  read_duration(reader, "gap_max", generator.gap_max);
  read_duration(reader, "lasts_min", generator.lasts_min);
  read_duration(reader, "lasts_max", generator.lasts_max);

  // Each key of `[generate.weights]` is the name of a fault kind.
  const auto weights = reader.table("weights");
  if (!weights) return generator;
  for (const auto& name : weights->keys()) {
    const auto weight = static_cast<std::uint32_t>(weights->integer_or(name, 0, 1'000'000, 0));
    generator.weights[read_kind(*weights, name.c_str(), name).kind] = weight;
  }
  return generator;
}

/// Quotes `text` as a TOML basic string, in which control characters must be escaped.
std::string toml_string(std::string_view text) {
  std::string result{'"'};
  for (const auto c : text) {
    if (c == '"' || c == '\\') {
      result += '\\';
      result += c;
    } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) {
      result += fmt::format("\\u{:04X}", static_cast<unsigned char>(c));
    } else {
      result += c;
    }
  }
  return result + '"';
}

/// Returns the shortest TOML float that parses back to exactly `number`.
std::string format_toml(double number) {
  std::array<char, 32> text{};
  const auto [end, error] = std::to_chars(text.begin(), text.end(), number);
  std::string result{text.begin(), end};
  // Force float syntax, because a TOML integer must fit into 64 bits.
  return result.find_first_of(".en") == std::string::npos ? result + ".0" : result;
}

std::string toml_line(const char* key, duration value) {
  return std::string{key} + " = " + toml_string(format_duration(value)) + "\n";
}

/// Returns an empty string if `value` is unset.
std::string toml_line(const char* key, const std::optional<duration>& value) {
  return value ? toml_line(key, *value) : "";
}

std::string format_toml(const fault& f) {
  auto text = "\n[[fault]]\n" + toml_line("at", f.at) + toml_line("lasts", f.lasts) +
              "kind = " + toml_string(to_string(f.kind)) + "\n";
  if (!f.nodes.empty()) {
    text += "nodes = [";
    for (const auto& name : f.nodes)
      text += (&name == &f.nodes.front() ? "" : ", ") + toml_string(name);
    text += "]\n";
  }
  if (!f.actor.empty()) text += "actor = " + toml_string(f.actor) + "\n";
  if (traits_of(f.kind).takes_amount()) text += "amount = " + format_toml(f.amount) + "\n";
  return text;
}

std::string format_toml(const generator_options& generator) {
  auto text = "\n[generate]\nintensity = " + toml_string(to_string(generator.level)) + "\n" +
              toml_line("length", generator.length) + toml_line("gap_min", generator.gap_min) +
              toml_line("gap_max", generator.gap_max) +
              toml_line("lasts_min", generator.lasts_min) +
              toml_line("lasts_max", generator.lasts_max);
  if (generator.weights.empty()) return text;
  text += "\n[generate.weights]\n";
  for (const auto& [kind, weight] : generator.weights)
    text += to_string(kind) + " = " + std::to_string(weight) + "\n";
  return text;
}

fault_plan read_plan_file(const toml_reader& reader) {
  reader.allow_only({"length", "fault", "generate"});
  return read_plan(reader);
}

}  // namespace

fault_plan read_plan(const toml_reader& reader) {
  // By default, the plan ends with its last fault.
  fault_plan plan;
  for (const auto& each : reader.elements_of("fault")) {
    plan.faults.push_back(read_fault(each));
    plan.length = std::max(plan.length, plan.faults.back().at + plan.faults.back().lasts);
  }
  if (reader.has("length")) plan.length = read_duration(reader, "length");
  if (const auto generate = reader.table("generate")) plan.generate = read_generator(*generate);
  return plan;
}

result<fault_plan> read_fault_plan(std::string_view text, const std::string& name) {
  return toml_document{text, name}.read(read_plan_file);
}

result<fault_plan> load_fault_plan(const std::string& file) {
  return toml_document{file}.read(read_plan_file);
}

std::string to_toml(const fault_plan& plan) {
  auto text = toml_line("length", plan.length);
  for (const auto& f : plan.faults) text += format_toml(f);
  if (plan.generate) text += format_toml(*plan.generate);
  return text;
}

}  // namespace understudy
