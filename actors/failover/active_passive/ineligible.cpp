#include "actors/failover/active_passive/ineligible.hpp"

#include <caf/actor_system.hpp>

#include <chrono>

namespace understudy::active_passive {

namespace {

constexpr std::chrono::seconds conflict_probe_interval{2};
constexpr std::chrono::milliseconds conflict_probe_timeout{200};

/// The node keeps sending heartbeats in this role, and becomes passive once the cause has cleared.
class ineligible_actor final : public role_base {
 public:
  ineligible_actor(caf::actor_config& config, role_args args)
      : role_base(config, std::move(args), message::FailoverRole::INELIGIBLE) {}

 private:
  caf::behavior make_role_behavior() override {
    // The log gives the next role a different reason after a fault than after a normal start. A
    // node that is ineligible only because its first checks have no result yet has had no fault.
    had_fault_ = transition_reason() != group().pending_checks;
    auto behavior = serve_role();
    check_eligibility();  // The cause may have cleared during the role change.
    if (!is_ending()) schedule_conflict_probe();
    return behavior;
  }

  void on_conditions_changed() override { check_eligibility(); }

  void on_heartbeat(node_id from, const tracked_peer& peer) override {
    // This node may have been active a moment ago, at the same time as the peer.
    if (peer.is_active()) report_overlap(from, peer);
  }

  /// Ends the role if the node shuts down, or if nothing keeps it from being active any longer.
  void check_eligibility() {
    if (is_ending()) return;

    // The node is shutting down, so no role follows.
    if (view().local.stopping) {
      broadcast_heartbeat(farewell::stopped);
      quit();
      return;
    }

    const auto cause = view().ineligibility().kind;
    if (cause == obstacle_kind::none)
      transition_to(role::passive, had_fault_ ? "the node is eligible again" : "the node started");
    else if (cause != obstacle_kind::checks_pending)
      had_fault_ = true;
  }

  /// No event announces the end of an address conflict, so the role probes until it has ended.
  void schedule_conflict_probe() {
    if (!view().address_conflict) return;
    after(conflict_probe_interval, [this] {
      if (is_ending()) return;
      vip().probe(conflict_probe_timeout, handle(),
                  std::bind_front(&ineligible_actor::on_conflict_probe_result, this));
    });
  }

  void on_conflict_probe_result(const std::vector<hardware_address>& holders) {
    if (is_ending()) return;
    view().address_conflict = find_address_conflict(holders);
    check_eligibility();
    if (!is_ending()) schedule_conflict_probe();
  }

  bool had_fault_ = true;  ///< False if the node has only waited for its first checks.
};

}  // namespace

caf::actor spawn_ineligible(caf::actor_system& system, role_args args) {
  return system.spawn<ineligible_actor>(std::move(args));
}

}  // namespace understudy::active_passive
