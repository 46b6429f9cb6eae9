#pragma once
/// Continues a cluster on one stopped node after the loss of a majority (docs/operate/recovery.md).
///
/// run() takes four steps. After a crash in any step, the node does not start until the recovery
/// has been repeated.
/// 1. Mark the data directory as unfinished (recovery_marks.hpp).
/// 2. Store a cluster view in which the node is the only replica of every partition
///    (recovered_view.hpp), and make the node the only member of each Raft group (sole_member.hpp).
///    The first controller commits that view.
/// 3. Store a new cluster id from which other nodes can tell that it supersedes the old id
///    (cluster_identity.hpp). Suppose that a is recovered, and b and c return after all. They are a
///    majority of the old cluster, and would serve the old data beside a. When they see the new id,
///    they know that they are *former members*, and stop.
/// 4. Remove the mark.

#include "actors/node/stopped_node.hpp"

#include <string>
#include <vector>

namespace understudy {

class forced_recovery {
 public:
  /// Prepares the recovery of the node named `node`, which `config` must list. Uses only the
  /// members `disk`, `random` and `log` of `node_ports`. `now_ms` is the wall-clock time.
  /// `application` and `config` must outlive this object, and no node may run on the disk.
  forced_recovery(const app& application, const cluster_config& config, std::string node,
                  ports node_ports, std::int64_t now_ms);

  /// Returns sentences that tell the operator which data remains and which data is lost. Changes no
  /// more than a start of the node would. Fails if the node cannot be the survivor, because the
  /// node has no data, has damaged data, is a witness or may not lead.
  result<std::vector<std::string>> describe() const;
  /// Returns sentences that tell the operator how to continue after run().
  std::vector<std::string> next_steps() const;

  /// Performs the recovery, and returns the new cluster id. Requires that describe() has succeeded.
  result<cluster_id> run() const;

 private:
  struct description {
    std::vector<std::string> sentences;
    bool has_data = false;
  };

  status describe_service(const cluster_view& view, const service_config& settings,
                          description& out) const;
  status describe_multi_writer(const service_config& settings, description& out) const;
  result<std::vector<std::uint32_t>> find_missing_partitions(const service_config& settings) const;
  status make_sole_replica() const;

  const app& application_;
  const cluster_config& config_;
  stopped_node node_;
};

}  // namespace understudy
