#include "actors/replication/replica/scheduling/periodic_tasks.hpp"

#include <memory>
#include <utility>

namespace understudy {

namespace {

struct scheduled_task {
  request_queue& queue;
  partition_task own;
  std::string group;
  periodic_task_executor run;
};

/// Waits for `delay`, and then for its turn among the requests. Only the end of a run
/// schedules the next one, so runs never pile up on a busy node.
void schedule_next_run(node_actor& self, const std::shared_ptr<scheduled_task>& scheduled,
                       duration delay) {
  // Work without a deadline is never refused.
  const auto run = [&self, scheduled](const rejection*) {
    const auto outcome = scheduled->own.run(self.node(), scheduled->group, scheduled->run);
    if (!outcome) return;
    const auto now_ms = self.node().cluster_time_ms();
    schedule_next_run(self, scheduled,
                      scheduled->own.definition.next_delay(outcome->has_more, now_ms));
  };
  self.after(delay, [&self, &queue = scheduled->queue, run] { queue.submit(self, {run}); });
}

}  // namespace

std::optional<periodic_task_result> partition_task::run(const node_context& node,
                                                        const std::string& group,
                                                        const periodic_task_executor& execute) {
  auto copy = definition;
  auto outcome = execute(copy);
  if (!outcome) return std::nullopt;
  if (outcome->has_run) definition = std::move(copy);

  // understudy::execute() has already logged an internal error.
  const auto& error = outcome->error;
  const bool is_rejected = error && error->reason != message::Reason::INTERNAL_ERROR;
  auto reason = is_rejected ? error->text : std::string{};
  if (!reason.empty() && reason != last_error)
    node.ports.log->write(severity::error, node.name + ": a periodic task of " + group +
                                               " failed and changed nothing: " + reason);
  last_error = std::move(reason);
  return outcome;
}

void start_periodic_tasks(node_actor& self, request_queue& queue, const service& svc,
                          const std::string& group, periodic_task_executor run) {
  for (const auto& definition : svc.periodic_tasks())
    schedule_next_run(
        self, std::make_shared<scheduled_task>(scheduled_task{queue, {definition}, group, run}),
        definition.first_delay(self.node().cluster_time_ms()));
}

}  // namespace understudy
