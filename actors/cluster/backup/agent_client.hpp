#pragma once
/// The blocking client of the backup agents of all nodes (backup_agent.hpp), for one attempt of a
/// backup or a restore. The client reserves the nodes, and releases the nodes in its destructor.

#include <understudy/error.hpp>

#include "actors/replication/replica/replica_position.hpp"
#include "runtime/core/records/partition.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "actors/cluster/backup/backup.capnp.h"

namespace understudy::backup {

/// Connects a command to the nodes. The commands use HTTP, and the tests use the simulator.
struct transport {
  std::vector<std::string> nodes;  ///< The names of all nodes, in the order of preference.
  /// Sends a serialized BackupRequest, and returns the serialized BackupReply. A probe gets a short
  /// timeout. The error `invalid_config` means that the node has refused the client's login.
  std::function<result<std::string>(const std::string& node, std::string request, bool is_probe)>
      call;
  std::function<void(std::chrono::milliseconds)> wait;
};

/// See message::BackupReply::Service.
struct service_layout {
  std::uint32_t partitions = 1;
  bool is_multi_writer = false;
  bool has_entities = false;
  std::uint32_t replicas = 0;
  std::uint32_t write_quorum = 0;
};

/// See message::BackupReply::Hold.
struct node_hold {
  std::string program_work;
  bool is_copy = false;
  std::uint64_t version = 0;
  std::string work;
  std::int64_t since_ms = 0;
  std::uint64_t unused_epoch = 0;
};

struct partition_name {
  std::string service;
  partition_id id;

  std::string text() const { return group_name(service, id); }
  friend auto operator<=>(const partition_name&, const partition_name&) = default;
};

using partition_set = std::set<partition_name>;
using position_map = std::map<partition_name, replica_position>;
/// The result of a step in each partition. The error `unreachable` is temporary.
using step_results = std::map<partition_name, result<std::string>>;
using step = message::BackupRequest::Step;
/// Sets the fields of a request that depend on its step.
using request_filler = std::function<void(message::BackupRequest::Builder)>;

/// Returns the first error in `results`, or `done`.
status first_error(const step_results& results);

class agent_client {
 public:
  /// `attempt_id` is a random number.
  agent_client(const transport& nodes, std::uint64_t attempt_id)
      : transport_(nodes), attempt_id_(attempt_id) {}
  agent_client(const agent_client&) = delete;
  ~agent_client();

  /// Reserves the reachable nodes and learns their services. Fails if no node is reachable, a node
  /// refuses the client or is reserved, or the nodes disagree about a service.
  status connect();
  /// Asks the nodes again which partitions they store, because a replica may have moved.
  status refresh_placement();

  void wait(std::chrono::milliseconds delay) const { transport_.wait(delay); }
  /// Repeats `action` after temporary errors, such as a failover or backpressure.
  status retry(const std::function<status()>& action) const;
  /// Renews the reservations, which expire after a minute without a request.
  void keep_alive() const;

  /// Returns the reserved nodes, in the order of preference. A node at which run() fails
  /// temporarily moves to the end, so that a node that is cut off delays only one step.
  std::vector<std::string> nodes() const { return reserved_; }
  /// Returns a sentence for each node that connect() could not reach.
  const std::vector<std::string>& unreachable() const { return unreachable_; }
  const std::map<std::string, service_layout>& services() const { return services_; }
  /// Returns what each node has last reported. Lacks the nodes that run version 0.1.0.
  const std::map<std::string, node_hold>& holds() const { return holds_; }
  std::size_t write_bytes_max() const { return write_bytes_max_; }
  /// Returns all partitions of the services for which `is_selected` returns true.
  partition_set partitions(
      const std::function<bool(const std::string&, const service_layout&)>& is_selected) const;
  /// Returns the elements of `among` that belong to leader-leader or leaderless services.
  partition_set with_several_writers(partition_set among) const;
  /// Returns the elements of `among` of which `node` has a replica, which may be retiring.
  partition_set stored_on(const std::string& node, const partition_set& among) const;
  /// Returns true if `node` is a replica of `partition` in the newest assignment that any node has
  /// reported. Only such replicas count toward a quorum.
  bool is_current_replica(const std::string& node, const partition_name& partition) const;

  /// Runs `action` at `node` in all of `targets`. A partition without an element in `positions`
  /// gets the default position.
  step_results run(const std::string& node, step action, const partition_set& targets,
                   const position_map& positions = {}, const request_filler& fill = {});
  /// Runs `action` at the first node, and repeats it at the next nodes where it fails temporarily.
  step_results run_anywhere(step action, const partition_set& targets,
                            const request_filler& fill = {});
  /// Sends one request to `node`. Returns the serialized reply, or the reply's error.
  result<std::string> call(const std::string& node, step action, const request_filler& fill) const;
  /// Writes `records`, encoded by encode_record(), to `target` through `node`.
  status write(const std::string& node, const partition_name& target,
               std::string_view records) const;
  /// Has the metadata group commit the encoded catalog_update `update`, through `node`.
  status adopt_schemas(const std::string& node, std::string_view update) const;

 private:
  bool has_mixed_assignments() const;
  status add_description(const std::string& node, message::BackupReply::Reader reply);

  const transport& transport_;
  std::uint64_t attempt_id_;
  std::vector<std::string> reserved_;
  std::vector<std::string> unreachable_;
  std::map<std::string, service_layout> services_;
  std::map<std::string, partition_set> stored_;  ///< Keyed by node.
  /// For each partition, the assignment version under which each node has called itself a replica.
  std::map<partition_name, std::map<std::string, std::uint64_t>> versions_;
  std::map<std::string, node_hold> holds_;
  std::size_t write_bytes_max_ = 0;
};

}  // namespace understudy::backup
