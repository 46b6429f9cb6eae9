#include "actors/failover/active_passive/ineligible.hpp"

#include <caf/actor_system.hpp>

#include <chrono>

namespace understudy::active_passive {

namespace {

constexpr std::chrono::seconds conflict_probe_interval{2};
constexpr std::chrono::milliseconds conflict_probe_timeout{200};

class ineligible_actor final : public role_base {
 public:
  ineligible_actor(caf::actor_config& config, role_args args)
      : role_base(config, std::move(args), message::FailoverRole::INELIGIBLE) {}

 private:
  caf::behavior make_role_behavior() override {
    had_fault_ = transition_reason() != group().pending_checks;
    auto behavior = serve_role();
    check_eligibility();  // The cause may have cleared during the role change.
    if (!is_ending()) schedule_conflict_probe();
    return behavior;
  }

  void check_eligibility() {
    if (is_ending()) return;
    if (view().local.stopping) {
      broadcast_heartbeat(farewell::stopped);
      return quit();  // The node is shutting down, so no role follows.
    }
    const auto cause = view().ineligibility().kind;
    if (cause == obstacle_kind::none)
      return transition_to(role::passive,
                           had_fault_ ? "the node is eligible again" : "the node started");
    had_fault_ = had_fault_ || cause != obstacle_kind::checks_pending;
  }

  void on_conditions_changed() override { check_eligibility(); }

  void on_heartbeat(node_id from, const tracked_peer& peer) override {
    if (peer.is_active()) report_overlap(from, peer);
  }

  void schedule_conflict_probe() {
    if (view().address_conflict.empty()) return;
    after(conflict_probe_interval, [this] {
      if (is_ending()) return;
      vip().probe(conflict_probe_timeout, handle(), [this](const auto& holders) {
        if (is_ending()) return;
        view().address_conflict = find_address_conflict(holders);
        check_eligibility();
        if (!is_ending()) schedule_conflict_probe();
      });
    });
  }

  bool had_fault_ = true;  ///< False if the node has only waited for its first checks.
};

}  // namespace

caf::actor spawn_ineligible(caf::actor_system& system, role_args args) {
  return system.spawn<ineligible_actor>(std::move(args));
}

}  // namespace understudy::active_passive
