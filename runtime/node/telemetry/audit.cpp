#include "runtime/node/telemetry/audit.hpp"

#include <fmt/chrono.h>

namespace understudy {

audit_record::audit_record(const node_context& node, const std::string& user,
                           const std::string& client, std::string action)
    : log_(node.ports.log),
      head_(fmt::format("{} time={:%Y-%m-%dT%H:%M:%S}Z node={} user={} client={}", audit_prefix,
                        fmt::gmtime(std::time_t{node.ports.clock->wall_ms() / 1000}), node.name,
                        user.empty() ? "anonymous" : user, client)),
      action_(std::move(action)) {}

void audit_record::finish(outcome result) {
  const bool was_written = is_written_.exchange(true);
  if (was_written) return;

  const char* name = "unknown";
  if (result == outcome::ok) name = "ok";
  if (result == outcome::failed) name = "failed";
  log_->write(severity::event, fmt::format("{} result={} action={}", head_, name, action_),
              {{"event", "audit"}});
}

}  // namespace understudy
