#include "actors/health_checker/health_checker.hpp"

#include "runtime/node/node_actor.hpp"

#include <caf/actor_system.hpp>

#include <utility>

namespace understudy {

namespace {

class checker final : public node_actor {
 public:
  checker(caf::actor_config& config, node_ptr node, std::shared_ptr<prober> prober,
          std::vector<check_target> targets, caf::actor watcher);

  const char* name() const override { return "checker"; }
  caf::behavior make_behavior() override;
  void on_exit() override;

 private:
  struct target_state {
    check_target target;
    check_history history;
    time_point next_probe_at{};
    std::optional<time_point> probing_since = {};
  };
  void probe(std::size_t index);
  void record(std::size_t index, const probe_result& result);

  std::shared_ptr<prober> prober_;
  std::vector<target_state> targets_;
  caf::actor watcher_;
};

checker::checker(caf::actor_config& config, node_ptr context, std::shared_ptr<prober> prober,
                 std::vector<check_target> targets, caf::actor watcher)
    : node_actor(config, std::move(context)),
      prober_(std::move(prober)),
      watcher_(std::move(watcher)) {
  for (auto& target : targets) {
    const check_history fresh{target.check.rise, target.check.fall};
    targets_.push_back({std::move(target), fresh});
  }
}

caf::behavior checker::make_behavior() {
  // Probe all targets now. Backdating their schedules spreads the later probes over the interval.
  const auto count = static_cast<std::int64_t>(targets_.size());
  for (std::size_t i = 0; i < targets_.size(); ++i) {
    const duration interval = targets_[i].target.check.interval;
    targets_[i].next_probe_at = now() - interval * static_cast<std::int64_t>(i) / count;
    probe(i);
  }
  return serve(dispatch_table{});
}

void checker::on_exit() {
  watcher_ = nullptr;
  prober_.reset();
  node_actor::on_exit();
}

void checker::probe(std::size_t index) {
  // Schedule from the planned time, so that late timers do not add up. After a pause of the
  // process, skip the missed probes instead of running them in a burst.
  auto& entry = targets_[index];
  const duration interval = entry.target.check.interval;
  entry.next_probe_at += interval;
  if (entry.next_probe_at < now()) entry.next_probe_at = now() + interval;
  after(entry.next_probe_at - now(), [this, index] { probe(index); });

  // The previous probe is still running, and its result will be used. If it has long missed its
  // timeout, its command has not even started, as if the file server of a script is silent.
  const auto timeout = entry.target.check.timeout;
  if (entry.probing_since) {
    if (now() - *entry.probing_since > 2 * timeout) record(index, {false, "the probe is stuck"});
    return;
  }
  entry.probing_since = now();
  prober_->run(entry.target.check.probe, timeout, handle(),
               [this, index](const probe_result& result) {
                 targets_[index].probing_since.reset();
                 record(index, result);
               });
}

void checker::record(std::size_t index, const probe_result& result) {
  auto& entry = targets_[index];
  const bool has_changed = entry.history.record(result.healthy);
  if (!has_changed) return;
  post(watcher_, check_changed{entry.target.name, entry.history.state(), result.reason});
}

}  // namespace

caf::actor spawn_checker(caf::actor_system& system, node_ptr node, std::shared_ptr<prober> prober,
                         std::vector<check_target> targets, caf::actor watcher) {
  return system.spawn<checker>(std::move(node), std::move(prober), std::move(targets),
                               std::move(watcher));
}

}  // namespace understudy
