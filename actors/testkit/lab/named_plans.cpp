#include "actors/testkit/lab/named_plans.hpp"

#include "actors/testkit/lab/data_file.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/simulation/faults/plan_duration.hpp"
#include "runtime/simulation/faults/plan_file.hpp"

#include <algorithm>
#include <stdexcept>
#include <string_view>
#include <utility>

namespace understudy::compare {

namespace {

/// Returns the comment on the first line of the TOML text, which describes the plan.
std::string first_comment(std::string_view text) {
  if (!text.starts_with('#')) return "";
  text = text.substr(0, text.find('\n'));
  text.remove_prefix(std::min(text.find_first_not_of("# "), text.size()));
  return std::string{text};
}

result<named_plan> read_named_plan(std::string_view text, const std::string& name) {
  auto plan = read_fault_plan(text, name);
  if (!plan) return plan.error();
  return named_plan{name, first_comment(text), std::move(*plan)};
}

/// Loads plans from the files that are compiled into the library. An error there is our own bug.
std::vector<named_plan> load_builtin_plans(const std::vector<std::string>& names) {
  std::vector<named_plan> plans;
  for (const auto& name : names) {
    auto plan = read_named_plan(data_file("faults/" + name + ".toml"), name);
    if (!plan) throw std::logic_error{plan.error().text};
    plans.push_back(std::move(*plan));
  }
  return plans;
}

/// Returns true if `name` is among the first `nodes` letters, which name the initial nodes.
bool is_node(const std::string& name, std::size_t nodes) {
  return name.size() == 1 && name.front() >= 'a' &&
         static_cast<std::size_t>(name.front() - 'a') < nodes;
}

/// Checks that a fault of `kind` may target the node `name`.
status validate_fault_target(fault_kind kind, const std::string& name, std::size_t nodes) {
  if (changes_nodes(kind) && name == current_leader)
    return failure{errc::invalid_input, to_string(kind) + " needs the name of a node, not leader"};

  // A join names a new node, and every other fault an existing one.
  if (kind == fault_kind::join) {
    if (!is_node(name, nodes)) return done{};
    return failure{errc::invalid_input,
                   name + " cannot join, because the cluster has such a node already"};
  }
  if (name == current_leader || is_node(name, nodes)) return done{};

  std::string choices = "a";
  if (nodes >= 2) choices += std::string{" to "} + static_cast<char>('a' + nodes - 1);
  return failure{errc::invalid_input,
                 "there is no node " + name + "; choose from " + choices + ", or leader"};
}

}  // namespace

const std::vector<named_plan>& named_plans() {
  // The list is never destroyed, so references to it stay valid while the process exits.
  static const auto& plans =
      *new auto(load_builtin_plans({"nothing", "leader-dies", "leader-hangs", "split", "one-way",
                                    "slow-leader", "two-die", "rolling-restart", "wrong-clock"}));
  return plans;
}

std::vector<named_plan> all_named_plans() {
  auto plans = named_plans();
  for (auto& each : load_builtin_plans(
           {"slow-disk", "lossy-node", "regions", "overload", "grow", "replace-node"}))
    plans.push_back(std::move(each));
  return plans;
}

result<named_plan> load_named_plan(const std::string& file) {
  const auto text = load_text(file);
  if (!text) return text.error();
  return read_named_plan(*text, file);
}

status validate_plan(const fault_plan& plan, std::size_t nodes) {
  // A plan lasts as long as its listed faults or its generated faults, whichever is longer.
  const auto length = std::max(plan.length, plan.generate ? plan.generate->length : duration{0});
  if (length <= duration{0})
    return failure{errc::invalid_input, "the plan has zero length: set `length`"};
  for (const auto& each : plan.faults) {
    if (each.at >= length)
      return failure{errc::invalid_input, "the plan ends after " + format_duration(length) +
                                              ", before this fault begins: " + to_string(each) +
                                              "; increase `length`"};
    for (const auto& name : each.nodes)
      if (auto valid = validate_fault_target(each.kind, name, nodes); !valid) return valid;
  }
  return done{};
}

}  // namespace understudy::compare
