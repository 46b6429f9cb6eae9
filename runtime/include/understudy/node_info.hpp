#pragma once
/// What a program's code can learn from its node. See actor::node() and commit_event::node.

#include "messages/ids.hpp"          // IWYU pragma: export
#include "runtime/ports/random.hpp"  // IWYU pragma: export

#include <cstdint>
#include <string>
#include <vector>

namespace understudy {

/// A running node. In a simulation, the seed decides its time and its random numbers.
class node_info {
 public:
  virtual ~node_info() = default;

  /// Returns the name of a current or recently removed node, or else the id as 16 hex digits.
  virtual std::string name_of(node_id node) const = 0;
  /// Returns the sorted names of all nodes of the cluster, whether they are reachable or not.
  virtual std::vector<std::string> node_names() const = 0;
  /// Returns the median of the nodes' wall clocks in milliseconds since the Unix epoch, so that a
  /// minority of wrong clocks has no effect. The result may jump in either direction.
  virtual std::int64_t cluster_time_ms() const = 0;
  /// Returns the node's generator of random numbers.
  virtual random_source& random() const = 0;

  std::string name;  ///< The name of this node.
  node_id id;        ///< The id of this node, which node_id_of() derives from `name`.
};

}  // namespace understudy
