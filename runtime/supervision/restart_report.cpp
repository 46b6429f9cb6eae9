#include "runtime/supervision/restart_report.hpp"

#include "runtime/core/printable.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/service/execute.hpp"

namespace understudy::supervision {

metrics::counter restart_counter(const node_context& node, const std::string& supervisor,
                                 const std::string& child) {
  return node.metrics->make_counter("understudy_restarts_total", "Restarts of supervised actors",
                                    {{"supervisor", supervisor}, {"child", child}});
}

void log_restart(const node_context& node, const planned_restart& next) {
  restart_counter(node, next.supervisor, next.child).add();
  node.ports.log->write(severity::warning, "child_restarts",
                        {{"supervisor", next.supervisor},
                         {"child", next.child},
                         {"reason", next.reason},
                         {"attempt", next.attempt},
                         {"delay_ms", next.delay / std::chrono::milliseconds{1}}});
}

void report_crash_loop(const node_context& node, const planned_restart& next,
                       const restart_policy& policy) {
  const auto error = cut_rejection_text(printable(next.reason));
  // Nobody withdraws the notice. A further failure renews it, and otherwise it expires.
  node.notices->replace(next.supervisor + "/" + next.child,
                        {findings::actor_failing({node.name}, next.child, error)},
                        node.ports.clock->now() + next.delay + policy.window);
}

}  // namespace understudy::supervision
