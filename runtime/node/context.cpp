#include "runtime/node/context.hpp"

#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

node_context::node_context()
    : memory(std::make_shared<memory_limit>()),
      disk_space(std::make_shared<disk_limit>()),
      crashes(std::make_shared<crash_ledger>()),
      telemetry(std::make_shared<understudy::telemetry>()) {
  access.users = std::make_shared<user_directory>();
}

std::string node_context::name_of(node_id node) const {
  const auto current = view();
  if (const auto* found = current->find(node)) return found->name;
  // A log line may still be about a node that has just been removed.
  for (const auto& name : current->removed_nodes)
    if (node_id_of(name) == node) return name;
  return fmt::format("{:016x}", node.value);
}

std::vector<std::string> node_context::node_names() const {
  std::vector<std::string> names;
  for (const auto& each : nodes()) names.push_back(each.name);
  return names;
}

bool node_context::has_node(node_id node) const {
  return view()->find(node) != nullptr;
}

std::int64_t node_context::cluster_time_ms() const {
  return observed->clocks.cluster_time_ms(*ports.clock);
}

std::optional<std::int64_t> node_context::majority_time_ms() const {
  auto readings = observed->clocks.readings(*ports.clock);
  const auto majority = view()->nodes.size() / 2 + 1;
  if (readings.size() < majority) return std::nullopt;
  // Take the latest time that a majority of the clocks has reached.
  std::ranges::sort(readings);
  return readings[readings.size() - majority];
}

std::int64_t node_context::clock_offset_ms(node_id node) const {
  return observed->clocks.offset_ms(node == id ? node_id{} : node, *ports.clock);
}

void node_context::report_handler_error(const std::string& handler,
                                        const std::string& cause) const {
  auto errors = metrics->make_counter("understudy_handler_errors_total",
                                      "Exceptions of handlers, other than rejections",
                                      {{"handler", handler}});
  errors.add();
  ports.observer->on_exception("the handler " + handler, cause);
  if (!telemetry->may_log_handler_error(handler, ports.clock->now())) return;
  const auto count = static_cast<std::uint64_t>(errors.value());
  const auto key = current_work().subject.shown_key();
  if (key.empty())
    ports.log->write(severity::error, "handler_error",
                     {{"handler", handler}, {"reason", cause}, {"count", count}});
  else
    ports.log->write(severity::error, "handler_error",
                     {{"handler", handler}, {"key", key}, {"reason", cause}, {"count", count}});
}

backlog_registration node_context::inspect_backlog(std::string_view what,
                                                   std::function<std::size_t()> size) const {
  if (!ports.inspector) return nullptr;
  auto gauge =
      std::make_shared<const backlog_gauge>(backlog_gauge{std::string{what}, std::move(size)});
  ports.inspector->add(gauge);
  return gauge;
}

errc node_context::send(node_id to, const frame& f) const {
  if (to == id) return registry->deliver(f) ? errc::none : errc::unreachable;
  const auto sent = ports.network->send(to, f);
  if (sent == errc::none) observed->speeds.count_sent(f.size());
  return sent;
}

}  // namespace understudy
