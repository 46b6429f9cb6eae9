#pragma once
/// Exports the work index of one service as gauges. docs/reference/metrics.md lists them.

#include "actors/entity/entity_host.hpp"
#include "runtime/node/context.hpp"

#include <set>

namespace understudy::entities {

class work_gauges {
 public:
  void update(const node_context& node, const hosted_service& owner);

 private:
  // The types and steps that have gauges, which must return to 0.
  std::set<work_type> exported_types_;
  std::set<entity_step> exported_steps_;
};

}  // namespace understudy::entities
