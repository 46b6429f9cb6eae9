#pragma once
/// The receiver's side of monitors (monitor_table.hpp): which nodes must hear of the end of this
/// node's instances. No I/O. The object outlives the actor proxy, whose failure ends all instances.
///
/// An instance knows only the nodes that have attached a monitor, and not the monitors. A monitor
/// that ends first therefore leaves nothing to clean up here.

#include "messages/ids.hpp"
#include "runtime/core/calls/instance_end.hpp"

#include <cstdint>
#include <map>
#include <set>
#include <utility>

namespace understudy {

class ending_notices {
 public:
  struct notice {
    std::set<node_id> nodes;  ///< Those that have not acknowledged the notice.
    instance_end end;
  };

  void attach(std::uint64_t instance, node_id from) { running_[instance].insert(from); }
  void end(std::uint64_t instance, instance_end how) {
    if (auto ended = running_.extract(instance))
      due_.emplace(instance, notice{std::move(ended.mapped()), std::move(how)});
  }
  void acknowledge(std::uint64_t instance, node_id from) {
    const auto found = due_.find(instance);
    if (found == due_.end()) return;
    found->second.nodes.erase(from);
    if (found->second.nodes.empty()) due_.erase(found);
  }

  /// Returns the notices that must still be sent, by instance.
  const std::map<std::uint64_t, notice>& due() const { return due_; }

 private:
  std::map<std::uint64_t, std::set<node_id>> running_;
  std::map<std::uint64_t, notice> due_;
};

}  // namespace understudy
