#include "actors/active_passive/candidate.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>

namespace understudy::active_passive {

namespace {

class candidate_actor final : public role_base {
 public:
  candidate_actor(caf::actor_config& config, role_args args)
      : role_base(config, std::move(args), message::FailoverRole::CANDIDATE) {}

 private:
  caf::behavior make_role_behavior() override {
    started_at_ = now();
    auto& newest = view().highest_epoch;
    newest = std::max({newest.next(), handoff().epoch, lowest_epoch()});
    set_epoch(newest);
    if (group().safety == safety::lease) tally_ = make_lease_tally();
    dispatch_table table{
        {on<message::LeaseReply>(std::bind_front(&candidate_actor::on_lease_reply, this)),
         // The active node may choose a candidate as the successor. Defer the Handover to the next
         // role, because this candidacy may be about to fail.
         on_frame<message::Handover>([this](const frame& f, const understudy::sender&) {
           defer_to_next_role(local_message{f});
         })}};
    auto behavior = serve_role(std::move(table));
    check_eligibility();
    if (!tally_ && !is_ending()) fence_previous_active();
    return behavior;
  }

  /// Returns an epoch above all those that the granters of a lost majority may have granted, so
  /// that fencing tokens grow across a forced recovery.
  understudy::epoch lowest_epoch() {
    constexpr std::uint64_t epochs_per_recovery = 1'000'000'000;
    const auto cluster = node().view();
    const auto* row = cluster->find_assignment(group().name, 0);
    return {row == nullptr ? 0 : row->recoveries * epochs_per_recovery};
  }

  /// Ends the candidacy. A random backoff before the next campaign keeps competing candidates from
  /// colliding again.
  void abandon_candidacy(std::string reason) {
    const auto timeout = static_cast<std::uint64_t>(timing().heartbeat_timeout().count());
    const auto backoff = node().ports.random->between(timeout / 2, timeout * 2);
    view().campaign_not_before = now() + duration{static_cast<duration::rep>(backoff)};
    if (tally_) release_lease();
    const auto problem = view().ineligible_reason();
    transition_to(problem.empty() ? role::passive : role::ineligible,
                  problem.empty() ? reason : problem);
  }

  void check_eligibility() {
    const auto& selection = view().local.selection;
    if (!view().ineligible_reason().empty() || !selection.selected)
      abandon_candidacy(selection.reason);
  }

  void become_active() {
    role_handoff next = handoff();
    next.epoch = epoch();
    if (tally_) next.held_until = tally_->held_until();
    transition_to(role::active, transition_reason(), next);
  }

  void fence_previous_active() {
    if (std::exchange(fencing_, true)) return;
    if (!group().fence || handoff().handed_over || handoff().previous.is_none())
      return become_active();
    const auto& victim = node().name_of(handoff().previous);
    log_event(node().name + " is fencing " + victim + ", epoch " + to_string(epoch()));
    group().fence({group().name, victim, epoch(), transition_reason()}, handle(),
                  [this, victim](bool succeeded, const std::string& reason) {
                    if (is_ending()) return;
                    if (!succeeded)
                      return abandon_candidacy("fencing " + victim + " failed: " + reason);
                    // Fencing may have outlasted the lease.
                    if (tally_ && tally_->held_until() <= now())
                      return abandon_candidacy("the lease ended while fencing " + victim);
                    become_active();
                  });
  }

  void on_lease_reply(message::LeaseReply::Reader reply, const understudy::sender& from) {
    if (!tally_ || !node().has_node(from.node)) return;
    if (reply.getGranted()) {
      if (from.epoch == epoch() &&
          tally_->record_grant(reply.getRound(), from.node, reply.getSince()))
        fence_previous_active();
      return;
    }
    if (reply.getLeaseMicros() != 0)
      return abandon_candidacy(node().name_of(from.node) + " has a shorter lease configured");
    if (const understudy::epoch granted_epoch{reply.getGrantedEpoch()}; granted_epoch > epoch()) {
      view().highest_epoch = std::max(view().highest_epoch, granted_epoch);
      abandon_candidacy(node().name_of(from.node) + " has granted a lease in a newer epoch");
    }
  }

  void on_tick(duration lateness) override {
    const auto campaign_timeout = timing().lease * 2 + timing().heartbeat_timeout() * 2;
    if (lateness > duration{0}) return abandon_candidacy("the process was paused");
    if (!fencing_ && now() - started_at_ > campaign_timeout)
      return abandon_candidacy("no majority granted the lease");
    if (tally_) request_lease(*tally_);
  }

  void on_conditions_changed() override { check_eligibility(); }
  void on_handover_command() override { defer_to_next_role(local_message{handover_command{}}); }

  void on_heartbeat(node_id from, const tracked_peer& peer) override {
    if (!peer.is_active()) return;
    // During a handover, the previous node is still active in the older epoch.
    if (handoff().handed_over && peer.epoch < epoch()) return;
    abandon_candidacy(node().name_of(from) + " is active");
  }

  time_point started_at_{};
  /// Counts the lease grants of the group's nodes. Set only in lease mode.
  std::optional<rules::lease_tally> tally_;
  bool fencing_ = false;
};

}  // namespace

caf::actor spawn_candidate(caf::actor_system& system, role_args args) {
  return system.spawn<candidate_actor>(std::move(args));
}

}  // namespace understudy::active_passive
