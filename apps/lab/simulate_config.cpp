#include "apps/lab/simulate_config.hpp"

#include "runtime/config/toml_file.hpp"
#include "runtime/simulation/faults/plan_file.hpp"

namespace lab {

namespace {

std::uint32_t read_count(const understudy::toml_reader& reader, const char* key,
                         std::int64_t maximum, std::uint32_t default_value) {
  return static_cast<std::uint32_t>(reader.integer_or(key, 1, maximum, default_value));
}

run_options read_run(const understudy::toml_reader& reader) {
  reader.allow_only({"simulation", "length", "fault", "generate"});
  run_options run;
  if (const auto table = reader.table("simulation")) {
    table->allow_only({"nodes", "partitions", "clients", "requests_per_second", "keys"});
    run.cluster.nodes = read_count(*table, "nodes", 26, 5);
    run.cluster.partitions = read_count(*table, "partitions", 64, run.cluster.partitions);
    run.clients = read_count(*table, "clients", 10'000, run.clients);
    run.requests_per_second =
        read_count(*table, "requests_per_second", 1'000'000, run.requests_per_second);
    run.keys = read_count(*table, "keys", 1'000'000, run.keys);
  }
  if (reader.has("length") || reader.has("fault") || reader.has("generate"))
    run.cluster.plan = understudy::read_plan(reader);
  return run;
}

}  // namespace

understudy::result<run_options> load_run_options(const std::string& file) {
  return understudy::load_toml(file, read_run);
}

}  // namespace lab
