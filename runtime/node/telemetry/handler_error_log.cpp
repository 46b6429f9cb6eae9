#include "runtime/node/telemetry/handler_error_log.hpp"

#include "runtime/node/context.hpp"

namespace understudy {

void handler_error_log::report(const node_context& node, const std::string& handler,
                               const std::string& cause) {
  auto errors = node.metrics->make_counter("understudy_handler_errors_total",
                                           "Exceptions of handlers, other than rejections",
                                           {{"handler", handler}});
  errors.add();
  node.ports.observer->on_exception("the handler " + handler, cause);
  const auto now = node.ports.clock->now();
  {
    const std::lock_guard lock{mutex_};
    auto& quiet_until = quiet_until_.try_emplace(handler, now).first->second;
    if (now < quiet_until) return;
    quiet_until = now + std::chrono::seconds{10};
  }
  node.ports.log->write(severity::error, "handler_error",
                        {{"handler", handler},
                         {"reason", cause},
                         {"count", static_cast<std::uint64_t>(errors.value())}});
}

}  // namespace understudy
