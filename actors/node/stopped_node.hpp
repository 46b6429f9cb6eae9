#pragma once
/// The data directory of a node that is not running, with the steps that both kinds of forced
/// recovery share (forced_recovery.hpp, lost_nodes_recovery.hpp). All functions block.

#include <understudy/app.hpp>

#include "actors/leader_follower/recovery/sole_member.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <string>
#include <vector>

namespace understudy {

class stopped_node {
 public:
  /// Uses only the members `disk`, `random` and `log` of `node_ports`. `now_ms` is the wall-clock
  /// time. `config` must list the node `name`, and must outlive this object.
  stopped_node(const app& application, const cluster_config& config, std::string name,
               ports node_ports, std::int64_t now_ms);

  const std::string& name() const { return name_; }
  node_id id() const { return node_id_of(name_); }
  disk& storage() const { return *ports_.disk; }
  std::uint64_t random_number() const { return ports_.random->next(); }
  /// Returns the settings of all services of the application.
  const std::vector<service_config>& services() const { return services_; }
  /// Returns the settings of the metadata group.
  static service_config metadata_settings();

  /// Returns the stored cluster view, or a view without nodes if the node has stored none.
  result<cluster_view> stored_view() const;

  /// Returns the contents of a Raft replica. A replica that `view` does not assign to the node is
  /// empty. Fails if the replica is damaged.
  result<raft::replica_inventory> inspect_raft_replica(const cluster_view& view,
                                                       const service_config& settings,
                                                       std::uint32_t partition) const;
  /// Returns the sentences that tell the operator what remains if the replica `found` becomes the
  /// only member. Fails if the replica is a witness, is incomplete or may not lead.
  result<std::string> describe_raft_replica(const service_config& settings, std::uint32_t partition,
                                            const raft::replica_inventory& found) const;
  /// Makes the node the only member of a Raft group that `view` assigns to the node.
  status force_raft_group(const cluster_view& view, const service_config& settings,
                          std::uint32_t partition) const;

  /// Runs `steps` under the mark `unfinished` (recovery_marks.hpp). After a crash or an error, the
  /// node does not start until the recovery has been repeated.
  status run_marked(const std::function<status()>& steps) const;

 private:
  raft::stopped_replica replica_of(const service_config& settings, std::uint32_t partition) const;

  const cluster_config& config_;
  std::string name_;
  ports ports_;
  std::int64_t now_ms_;
  std::vector<service_config> services_;
};

}  // namespace understudy
