#include <understudy/lab.hpp>

#include "actors/testkit/lab/workload_file.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/simulation/faults/plan_duration.hpp"
#include "runtime/simulation/faults/plan_file.hpp"

#include <map>

namespace understudy::compare {

namespace {

/// Returns the positive duration at `key`, or `fallback` if the key is absent.
duration duration_or(const toml_reader& reader, const char* key, duration fallback) {
  if (!reader.has(key)) return fallback;
  const auto text = reader.string(key);
  const auto parsed = parse_duration(text);
  if (!parsed || *parsed == duration{0})
    reader.fail(key, "must be a duration, as \"1.25s\" or \"300ms\", is \"" + text + "\"");
  return *parsed;
}

/// Reads the table `[compare]` into `spec`. An absent key keeps its value.
void read_clients(const toml_reader& reader, experiment& spec) {
  reader.allow_only(
      {"nodes", "clients", "interval", "within", "timeout", "silence", "only", "seeds"});
  spec.nodes = static_cast<std::size_t>(
      reader.integer_or("nodes", 1, 26, static_cast<std::int64_t>(spec.nodes)));
  auto& clients = spec.clients;

  clients.count =
      static_cast<std::uint32_t>(reader.integer_or("clients", 1, 10'000, clients.count));
  clients.interval = duration_or(reader, "interval", clients.interval);
  clients.timeout = duration_or(reader, "timeout", clients.timeout);
  clients.switch_after = duration_or(reader, "silence", clients.switch_after);
  spec.latency_target = duration_or(reader, "within", spec.latency_target);
  spec.name_filters = reader.strings_or("only", spec.name_filters);
  spec.seeds = static_cast<std::uint64_t>(
      reader.integer_or("seeds", 1, 10'000, static_cast<std::int64_t>(spec.seeds)));
}

/// Reads the fault plan and replaces each rack name in a fault with the nodes of that rack.
fault_plan read_faults(const toml_reader& reader) {
  std::map<std::string, std::vector<std::string>> racks;
  if (const auto table = reader.table("racks"))
    for (const auto& name : table->keys()) {
      racks[name] = table->strings(name);
      if (racks[name].empty()) table->fail(name, "must list at least one node");
    }
  auto plan = read_plan(reader);
  for (auto& fault : plan.faults) {
    std::vector<std::string> nodes;
    for (const auto& name : fault.nodes)
      if (const auto rack = racks.find(name); rack != racks.end())
        nodes.insert(nodes.end(), rack->second.begin(), rack->second.end());
      else
        nodes.push_back(name);
    fault.nodes = std::move(nodes);
  }
  return plan;
}

}  // namespace

result<experiment> load_experiment(const std::string& file, const experiment& fallback) {
  return toml_document{file}.read([&](const toml_reader& reader) {
    reader.allow_only({"compare", "ask", "racks", "length", "fault", "generate"});

    // Each part of the file replaces the corresponding part of `fallback`.
    auto spec = fallback;
    if (const auto table = reader.table("compare")) read_clients(*table, spec);
    if (reader.has("ask")) spec.load = read_workload(reader, spec.service());
    const bool has_plan = reader.has("fault") || reader.has("generate") || reader.has("length");
    if (has_plan) spec.fault_plans = {{file, "the faults of " + file, read_faults(reader)}};
    return spec;
  });
}

}  // namespace understudy::compare
