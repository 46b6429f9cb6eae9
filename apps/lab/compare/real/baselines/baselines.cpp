#include "apps/lab/compare/real/baselines/baselines.hpp"

#include <algorithm>
#include <cstdlib>
#include <sstream>
#include <unistd.h>

namespace understudy::compare {

namespace {

const labeled_choice any_node_label{"active-active", "clients connect to any node"};
const labeled_choice sentinel_label{"active-passive",
                                    "clients connect to the master that Sentinel reports"};

}  // namespace

const std::vector<baseline>& baselines() {
  static const std::vector<baseline> all{
      {{{"etcd",
         "baseline, Raft with default settings: a write is acknowledged once a majority has stored "
         "it"},
        any_node_label,
        failover_pattern::active_active,
        replication_pattern::leader_follower,
        acknowledgement::quorum},
       "etcd",
       "etcd-server",
       make_etcd},
      {{{"Redis",
         "baseline, configured as in the Sentinel documentation: appendfsync everysec, "
         "min-replicas-to-write 1, min-replicas-max-lag 10; down after 1 s"},
        sentinel_label,
        failover_pattern::active_passive,
        replication_pattern::leader_follower,
        acknowledgement::async},
       "redis-server",
       "redis-server",
       make_redis},
      {{{"Redis, WAIT 1",
         "like Redis, but with appendfsync always; a write is acknowledged once a replica has "
         "received it"},
        sentinel_label,
        failover_pattern::active_passive,
        replication_pattern::leader_follower,
        acknowledgement::quorum},
       "redis-server",
       "redis-server",
       make_redis}};
  return all;
}

const baseline* find_baseline(const combination& combo) {
  const auto it =
      std::ranges::find(baselines(), combo.replication_label.name,
                        [](const baseline& each) { return each.combo.replication_label.name; });
  return it == baselines().end() ? nullptr : &*it;
}

std::string find_program(const std::string& name) {
  const char* path = std::getenv("PATH");
  std::istringstream folders{path == nullptr ? "" : path};
  for (std::string folder; std::getline(folders, folder, ':');)
    if (const auto found = folder + "/" + name; ::access(found.c_str(), X_OK) == 0) return found;
  return "";
}

}  // namespace understudy::compare
