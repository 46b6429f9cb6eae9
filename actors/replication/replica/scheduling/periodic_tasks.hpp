#pragma once
/// Schedules the periodic tasks of a service, such as expiring keys. The service's replication
/// pattern, such as leader-follower, decides on which replica the tasks run.

#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <string>

namespace understudy {

/// One partition's copy of a periodic task. The captures of the copy belong to that partition.
struct partition_task {
  service::periodic_task definition;
  std::string last_error = {};

  /// Logs why a run in the replica group `group` has failed, unless the last one failed alike.
  void report(const node_context& node, const std::string& group,
              const periodic_task_result& outcome);
};

/// Calls `run` for each periodic task of `svc` at the task's interval, or sooner while the task
/// reports more work. If `run` returns nullopt, the task is not scheduled again. `group` names the
/// replica group in log messages. Each run waits for its turn in `queue`, which `self` must own.
void start_periodic_tasks(
    node_actor& self, request_queue& queue, const service& svc, const std::string& group,
    std::function<std::optional<periodic_task_result>(const service::periodic_task&)> run);

}  // namespace understudy
