#include "tests/swarm/monitor_trial.hpp"

#include <fmt/format.h>

namespace understudy::swarm {

void clerk::on(SetMonitor::Reader planned) {
  if (life() == nullptr) return;
  const auto id = planned.getId();
  auto& trace = ledger_->monitors.at(id);
  trace.watcher = index_;

  const auto monitor_and_register = [&](const auto& target) {
    const auto record = [&trace, world = ledger_->world](const instance_end& end) {
      trace.completions.emplace_back(world->now(), end.reason);
    };
    monitors_.emplace(id, monitor(target)).first->second.then(while_alive("a monitor", record));
    call<Register>(target, [id](auto out) { out.setId(id); });
  };
  if (trace.host.empty())
    monitor_and_register(ref<chief>{});
  else
    monitor_and_register(ref<worker>{trace.host});
}

void clerk::on(CancelMonitor::Reader planned) {
  const auto found = monitors_.extract(planned.getId());
  if (!found || found.mapped().completed()) return;
  found.mapped().cancel();
  if (life() != nullptr) ledger_->monitors.at(planned.getId()).is_cancelled = true;
}

void chore_actor::on(Register::Reader monitored) {
  if (life() != nullptr) ledger_->monitors.at(monitored.getId()).registered_at = index_;
}

monitor_trial::monitor_trial(deployment& cluster, const scenario& plan)
    : cluster_(cluster),
      plan_(plan),
      ledger_(cluster.actors),
      random_(choices{plan.seed}.stream("monitors")) {}

void monitor_trial::start_storm() {
  for (int i = 0; i < plan_.actors.monitors; ++i)
    cluster_.world().after(random_.between(0s, plan_.length), [this] { set_random_monitor(); });
}

void monitor_trial::set_random_monitor() {
  if (cluster_.reachable().empty()) return;
  const auto node = one_of(random_, cluster_.reachable());
  const auto id = ledger_.monitors.size();
  const auto host = random_.bernoulli(0.5) ? one_of(random_, cluster_.members()) : "";
  ledger_.monitors.push_back({host, cluster_.world().now()});
  cluster_.client(node).call<SetMonitor>(ref<clerk>{node}, [id](auto out) { out.setId(id); });
  if (random_.bernoulli(0.2))
    cluster_.world().after(random_.between(0s, plan_.length / 4),
                           [this, node, id] { cancel(node, id); });
}

void monitor_trial::cancel(const std::string& node, std::uint64_t id) {
  if (std::ranges::count(cluster_.reachable(), node) == 0) return;
  cluster_.client(node).call<CancelMonitor>(ref<clerk>{node}, [id](auto out) { out.setId(id); });
}

std::string monitor_trial::finish(duration limit) {
  if (ledger_.monitors.empty()) return {};
  cluster_.stats.mark(check::monitors);
  auto violation = cluster_.await([this] { return find_violation(); }, limit);

  // A running monitor holds memory, which would count as a leftover.
  for (std::uint64_t id = 0; id < ledger_.monitors.size(); ++id)
    if (const auto watcher = ledger_.monitors[id].watcher) cancel(ledger_.lives[*watcher].node, id);
  return violation;
}

std::string monitor_trial::find_violation() const {
  for (std::size_t id = 0; id < ledger_.monitors.size(); ++id) {
    const auto& trace = ledger_.monitors[id];
    if (const auto* violation = find_violation(trace))
      return fmt::format("{}\n  monitor {} on {} of {}, set at {:.6f}", violation, id,
                         ledger_.lives[*trace.watcher].node,
                         trace.host.empty() ? "the chief" : trace.host, trace.set_at / 1.0s);
  }
  return {};
}

const char* monitor_trial::find_violation(const monitor_trace& trace) const {
  if (!trace.watcher) return nullptr;
  if (trace.completions.size() > 1) return "a monitor completes twice";
  if (trace.is_cancelled)
    return trace.completions.empty() ? nullptr : "a cancelled monitor completes";

  if (trace.completions.empty()) {
    const bool is_lost = trace.registered_at && ledger_.lives[*trace.registered_at].ended_at;
    const bool is_watcher_alive = !ledger_.lives[*trace.watcher].ended_at;
    return is_lost && is_watcher_alive ? "the loss of a registration is not reported" : nullptr;
  }

  if (trace.completions.front().second == end_reason::unreachable) return nullptr;
  const bool has_ended = std::ranges::any_of(ledger_.lives, [&](const actor_life& each) {
    const bool is_target = trace.host.empty() ? each.actor == "chief"
                                              : each.actor == "worker" && each.node == trace.host;
    return is_target && each.ended_at >= trace.set_at &&
           each.ended_at <= trace.completions.front().first;
  });
  return has_ended ? nullptr : "a monitor reports the end of an instance that runs";
}

}  // namespace understudy::swarm
