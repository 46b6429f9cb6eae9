#pragma once
/// The receiver's side of monitors (monitor_table.hpp): which nodes must hear of the end of this
/// node's instances. No I/O. The object outlives the actor proxy, whose failure ends all instances.
///
/// All monitors that one node has set on one instance share an *attachment*, and end together with
/// it. A monitor that ends first therefore leaves nothing to clean up here.

#include "messages/ids.hpp"
#include "runtime/core/calls/outcome.hpp"

#include <cstdint>
#include <map>
#include <utility>

namespace understudy {

class ending_notices {
 public:
  struct notice {
    node_id to;
    instance_end end;
  };

  /// Returns the id of the attachment of the node `from` to `instance`. A new one gets `unused_id`.
  std::uint64_t attach(std::uint64_t instance, node_id from, std::uint64_t unused_id) {
    return attachments_[instance].try_emplace(from, unused_id).first->second;
  }
  /// Ends all attachments to `instance`.
  void end_instance(std::uint64_t instance, const instance_end& how) {
    if (const auto ended = attachments_.extract(instance))
      for (const auto& [node, attachment] : ended.mapped())
        due_.emplace(attachment, notice{node, how});
  }
  /// Ends all attachments of `node`.
  void end_node(node_id node, const instance_end& how) {
    for (auto& [instance, by_node] : attachments_)
      if (const auto ended = by_node.extract(node)) due_.emplace(ended.mapped(), notice{node, how});
  }
  void acknowledge(std::uint64_t attachment) { due_.erase(attachment); }

  /// Returns the notices that must still be sent, by attachment.
  const std::map<std::uint64_t, notice>& due() const { return due_; }

 private:
  std::map<std::uint64_t, std::map<node_id, std::uint64_t>> attachments_;  ///< By instance.
  std::map<std::uint64_t, notice> due_;
};

}  // namespace understudy
