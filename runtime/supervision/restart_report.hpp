#pragma once
/// Tells the operator about the restarts of supervised actors, in the log, the metrics and the
/// cluster's status. The supervisor and the manager of a singleton share these functions, so that
/// an actor's failures look the same wherever it runs.

#include "runtime/node/context.hpp"
#include "runtime/supervision/supervision_rules.hpp"

#include <string>

namespace understudy::supervision {

/// An actor that has failed, and its next start.
struct planned_restart {
  std::string supervisor;
  std::string child;
  std::string reason;       ///< The text of the exception, or another exit reason.
  std::size_t attempt = 1;  ///< The number of failures in a row.
  duration delay{};
};

metrics::counter restart_counter(const node_context& node, const std::string& supervisor,
                                 const std::string& child);
/// Counts and logs `next`.
void log_restart(const node_context& node, const planned_restart& next);
/// Posts the notice that the child keeps failing. The notice expires when the child has run long
/// enough under `policy` to end its streak of failures.
void report_crash_loop(const node_context& node, const planned_restart& next,
                       const restart_policy& policy);

}  // namespace understudy::supervision
