#pragma once
/// Reads the loss journals of the nodes, as `losses` does, and finds the clients' requests in them.

#include "actors/replication/losses/loss.hpp"
#include "runtime/ports/disk.hpp"
#include "runtime/simulation/sim_node.hpp"

#include <map>
#include <set>

namespace understudy::swarm {

class journal_reader {
 public:
  /// Reads the journals on the disk of `node`. The entries stay known if the disk is lost later.
  void read(sim::node& node);

  /// Returns true if a journal lists `request` as an acknowledged write that has, or may have, no
  /// effect. `request` is a kv command with spaces between its words, or the tag_of() a job.
  bool lists(const std::string& request) const;
  /// Returns true if a journal of `group` has dropped entries to stay within its size.
  bool has_dropped(const std::string& group) const { return overflowed_.contains(group); }

 private:
  void read(disk& storage, const std::string& node, const std::string& group,
            const std::string& directory);

  using entry_key = std::tuple<std::string, std::string, loss_key>;  ///< With the node and group.
  std::map<entry_key, loss_state> states_;
  std::map<std::string, std::set<entry_key>> by_request_;
  std::set<std::string> overflowed_;
};

}  // namespace understudy::swarm
