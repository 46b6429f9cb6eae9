#pragma once
/// Names the application's function partition_by() while a node routes a call to an entity.

#include "actors/entity/entity_host.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <optional>

namespace understudy::entities {

/// Makes a crash count against the partition_by() of a service. Does nothing if that never runs.
/// @tparam Scope handler_scope on the event loop, and work_scope on any other thread.
template <class Scope = handler_scope>
class partition_by_scope {
 public:
  /// Throws parked_error if the function is parked for the entity `key`, or for `sender`.
  partition_by_scope(const node_context& node, const hosted_service& owner, std::string_view key,
                     sender_id sender) {
    if (owner.partition_by_label == nullptr) return;
    work_ = running_work::of_request(owner.partition_by_label, key, sender);
    if (const auto parked = check_parked(node, work_)) throw parked_error{*parked, work_};

    if constexpr (std::is_same_v<Scope, handler_scope>)
      scope_.emplace(node.ports, work_);
    else
      scope_.emplace(*node.ports.crash_recorder, work_);
  }

 private:
  running_work work_;
  std::optional<Scope> scope_;
};

}  // namespace understudy::entities
