// The kv sample application: a replicated key-value store that serves Redis clients on every node.
#include <understudy/app.hpp>
#include <understudy/config_reader.hpp>
#include <understudy/version.hpp>

#include "actors/node/frontend.hpp"
#include "apps/kv/commands/commands.hpp"
#include "apps/kv/frontend/redis_frontend.hpp"

#include <atomic>
#include <memory>

namespace {

/// Reads the table `[kv]`. Returns true if the service must refuse SET NX and its relatives.
bool read_refuses_conditions(const understudy::toml_reader& file,
                             const understudy::cluster_config& cluster) {
  const bool has_several_writers =
      understudy::has_several_writers(cluster.find_service("kv")->replication);
  const auto table = file.table("kv");
  if (!table) return has_several_writers;
  table->allow_only({"allow_two_winners"});
  if (!has_several_writers && table->has("allow_two_winners"))
    table->fail("allow_two_winners",
                "needs replication = \"leader-leader\" or \"leaderless\"; remove this key");
  return has_several_writers && !table->boolean_or("allow_two_winners", false);
}

}  // namespace

int main(int argc, char** argv) {
  // Each node gets an app of its own, but only the first app reads the configuration.
  const auto refuses_conditions = std::make_shared<std::atomic<bool>>();
  return understudy::main(argc, argv, [refuses_conditions] {
    return understudy::app{
        .name = "kv",
        .services = {kv::make_service_with(
            [refuses_conditions] { return refuses_conditions->load(); })},
        .frontends = {std::make_shared<understudy::frontend>(kv::redis_frontend())},
        .config_tables = {"kv"},
        .read_config =
            [refuses_conditions](const auto& file, const auto& cluster) {
              *refuses_conditions = read_refuses_conditions(file, cluster);
            },
        .description = "a Redis-compatible store that stays available when a node fails",
        .version = std::string{understudy::version_string}};
  });
}
