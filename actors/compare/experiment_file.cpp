#include "actors/compare/experiment_file.hpp"

#include "actors/compare/workload_file.hpp"
#include "runtime/config/toml_file.hpp"
#include "runtime/simulation/faults/plan_duration.hpp"
#include "runtime/simulation/faults/plan_file.hpp"

#include <map>

namespace us::compare {

namespace {

duration duration_or(const toml_reader& from, const char* key, duration otherwise) {
  if (!from.has(key)) return otherwise;
  const auto text = from.text(key);
  const auto read = parse_duration(text);
  if (!read || *read == duration{0})
    from.fail(key, "must be a duration, as \"1.25s\" or \"300ms\", is \"" + text + "\"");
  return *read;
}

void read_clients(const toml_reader& from, experiment& into) {
  from.allow({"nodes", "clients", "interval", "within", "patience", "silence", "only", "seeds"});
  into.nodes = static_cast<std::size_t>(
      from.integer_or("nodes", 1, 26, static_cast<std::int64_t>(into.nodes)));
  auto& clients = into.clients;
  clients.clients =
      static_cast<std::uint32_t>(from.integer_or("clients", 1, 10'000, clients.clients));
  clients.interval = duration_or(from, "interval", clients.interval);
  clients.timeout = duration_or(from, "patience", clients.timeout);
  clients.silence = duration_or(from, "silence", clients.silence);
  into.bound = duration_or(from, "within", into.bound);
  into.only = from.texts_or("only", into.only);
  into.seeds = static_cast<std::uint64_t>(
      from.integer_or("seeds", 1, 10'000, static_cast<std::int64_t>(into.seeds)));
}

/// The plan with the nodes of the racks that its faults name.
fault_plan read_faults(const toml_reader& from) {
  std::map<std::string, std::vector<std::string>> racks;
  if (const auto table = from.table("racks"))
    for (const auto& name : table->keys()) {
      racks[name] = table->texts(name);
      if (racks[name].empty()) table->fail(name, "names no node");
    }
  auto plan = read_plan(from);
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

result<experiment> load_experiment(const std::string& file, const experiment& otherwise) {
  return load_toml(file, [&](const toml_reader& from) {
    from.allow({"compare", "ask", "racks", "length", "fault", "generate"});
    auto what = otherwise;
    if (const auto table = from.table("compare")) read_clients(*table, what);
    if (from.has("ask")) what.load = read_workload(from, what.service());
    if (from.has("fault") || from.has("generate") || from.has("length"))
      what.faults = {{file, "the faults of " + file, read_faults(from)}};
    return what;
  });
}

}  // namespace us::compare
