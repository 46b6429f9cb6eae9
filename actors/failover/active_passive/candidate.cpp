// A candidacy has three steps. advance() takes the next possible one after every event:
// 1. In lease mode, request the lease until a majority of the granters has granted it.
// 2. With fencing, *account* for each peer that may be active. Such a peer must either consent,
//    which it does only while it holds no address, or be stopped by a fence. An operator can also
//    *vouch* that the peer is down.
// 3. Become active.
// Any failure ends in abandon_candidacy().
//
// view() is this node's record of the group (group_tracker.hpp), and takeover() applies
// takeover_rules.hpp to that record. handoff() is what the previous role has passed on.
#include "actors/failover/active_passive/candidate.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <set>

namespace understudy::active_passive {

namespace {

class candidate_actor final : public role_base {
 public:
  candidate_actor(caf::actor_config& config, role_args args)
      : role_base(config, std::move(args), message::FailoverRole::CANDIDATE) {}

 private:
  // -- Handlers

  caf::behavior make_role_behavior() override {
    started_at_ = now();
    progress_at_ = started_at_;

    // Campaign in an epoch above every known one, which becomes the fencing token.
    auto& newest = view().highest_epoch;
    newest = std::max({newest.next(), handoff().epoch, lowest_epoch()});
    set_epoch(newest);
    if (group().safety == safety::lease) tally_ = make_lease_tally();

    // With fencing, each peer that may be active must consent or be fenced. The node that was
    // active last comes first, because it is the most likely to hold the addresses.
    unaccounted_ = takeover().unaccounted_rivals(handoff().handed_over);
    std::stable_partition(unaccounted_.begin(), unaccounted_.end(),
                          [this](node_id each) { return each == handoff().previous; });
    if (!unaccounted_.empty()) {
      candidacy_number_ = node().ports.random->next() | 1;  // 0 would ask for no consent.
      ask_for_consent(candidacy_number_);
    }

    dispatch_table table{
        {on<message::LeaseReply>(std::bind_front(&candidate_actor::on_lease_reply, this)),
         on<message::TakeoverConsent>(std::bind_front(&candidate_actor::on_consent, this)),
         // The active node may choose a candidate as the successor. Defer the Handover to the next
         // role, because this candidacy may be about to fail.
         on_frame<message::Handover>([this](const frame& f, const understudy::sender&) {
           defer_to_next_role(local_message{f});
         })}};
    auto behavior = serve_role(std::move(table));

    // Without a lease and without fencing, there is nothing to wait for.
    has_started_ = true;
    check_eligibility();
    advance();
    return behavior;
  }

  void on_tick(duration lateness) override {
    // After a pause, what this node knows about its peers may be outdated.
    if (lateness > duration{0}) {
      abandon_candidacy("the process was paused");
      return;
    }
    if (has_campaign_timed_out()) {
      abandon_candidacy("no majority granted the lease");
      return;
    }
    if (has_lost_permission()) {
      abandon_candidacy("the operator's command has ended");
      return;
    }

    // Repeat the request, which may have been lost. That also renews the lease during a fence.
    has_renewed_early_ = false;
    if (tally_) request_ = request_lease(*tally_);
    if (has_started_) advance();
  }

  void on_lease_reply(message::LeaseReply::Reader reply, const understudy::sender& from) {
    if (!tally_ || !node().has_node(from.node)) return;
    if (reply.getGranted())
      on_lease_granted(reply, from);
    else
      on_lease_rejected(reply, from);
  }

  void on_lease_granted(message::LeaseReply::Reader reply, const understudy::sender& from) {
    if (from.epoch != epoch()) return;
    const bool has_majority = tally_->record_grant(reply.getRound(), from.node, reply.getSince());
    if (!has_majority) return;

    // If the grants came too late, ask again at once, but only once between two ticks.
    if (has_fresh_lease()) {
      advance();
    } else if (!has_renewed_early_) {
      has_renewed_early_ = true;
      request_ = request_lease(*tally_);
    }
  }

  void on_lease_rejected(message::LeaseReply::Reader reply, const understudy::sender& from) {
    // The granter still grants the lease to another node. That node may have released the lease
    // already, but its LeaseRelease travels on another link, and may arrive after this node's
    // request. So ask once more, without waiting for the next tick.
    if (reply.getHolder() != 0 && !asked_twice_.contains(from.node)) {
      asked_twice_.insert(from.node);
      (void)node().send(from.node, *request_);
    }

    // The granter is writing its lease file. Restart the campaign's timeout: a new campaign would
    // need another write for its new epoch, and so would be no faster.
    if (reply.getWriting()) progress_at_ = now();

    // A granter names its own lease duration only if this node has asked for a longer one.
    if (reply.getLeaseMicros() != 0) {
      abandon_candidacy(node().name_of(from.node) + " has a shorter lease configured");
      return;
    }

    // If the granter has promised this epoch to another node, the other granters may still form a
    // majority. A promise in a newer epoch ends the campaign.
    const understudy::epoch granted_epoch{reply.getGrantedEpoch()};
    if (granted_epoch == epoch() && !has_lost_vote_) {
      has_lost_vote_ = true;
      progress_at_ = now();
    }
    if (granted_epoch > epoch()) {
      view().highest_epoch = std::max(view().highest_epoch, granted_epoch);
      abandon_candidacy(node().name_of(from.node) + " has granted a lease in a newer epoch");
    }
  }

  void on_consent(message::TakeoverConsent::Reader consent, const understudy::sender& from) {
    // A consent to an earlier candidacy says nothing about the peer's present role.
    if (consent.getCandidacy() != candidacy_number_) return;
    const bool was_unaccounted = std::erase(unaccounted_, from.node) > 0;
    if (was_unaccounted) advance();
  }

  void on_fence_ended(const fence_ended& outcome) override {
    progress_at_ = now();
    // A fence may outlast the candidacy that started it. Use the outcome only if this candidacy
    // did. For an earlier fence, advance() finds in the view whether the victim is still stopped.
    const bool is_own_fence = std::exchange(fencing_, false);
    if (is_own_fence) {
      if (outcome.error.empty()) {
        std::erase(unaccounted_, outcome.victim);
      } else if (!takeover().is_vouched_down(outcome.victim)) {
        abandon_candidacy(outcome.error);
        return;
      }
    }
    advance();
  }

  void on_heartbeat(node_id from, const tracked_peer& peer) override {
    // A rival candidate consents only after it has given up, which will_not_consent() waits for.
    const bool is_candidate = peer.role == message::FailoverRole::CANDIDATE;
    if (is_candidate && peer.hears_this_node) rival_campaigned_at_ = now();

    // Without a lease, two candidates would wait for each other's consent forever. So this node
    // gives up if the peer precedes it in the takeover order.
    const bool awaits_consent = std::ranges::count(unaccounted_, from) > 0;
    const bool is_deadlocked = is_candidate && !peer.left_at && !tally_ && awaits_consent;
    if (is_deadlocked && is_preceded_by(from, peer)) {
      abandon_candidacy(node().name_of(from) + " is a higher-ranked candidate");
      return;
    }

    // The heartbeat may have shown that a peer has stopped.
    if (!peer.is_active()) {
      advance();
      return;
    }

    // During a handover, the previous node is still active in the older epoch.
    if (handoff().handed_over && peer.epoch < epoch()) return;
    abandon_candidacy(node().name_of(from) + " is active");
  }

  void on_conditions_changed() override { check_eligibility(); }

  void on_handover_command() override { defer_to_next_role(local_message{handover_command{}}); }

  // -- The steps of the candidacy

  /// Takes the next step, if any is possible: fences a peer, or becomes active.
  void advance() {
    if (is_ending() || fencing_) return;

    // The lease comes first, so that only a node with a majority fences.
    if (tally_ && !has_fresh_lease()) return;

    // Take over once every peer has consented, is stopped, or is down by the operator's word.
    std::erase_if(unaccounted_,
                  [this](node_id each) { return view().peers[each].stopped_at.has_value(); });
    const auto is_vouched_down = [this](node_id each) { return takeover().is_vouched_down(each); };
    if (std::ranges::all_of(unaccounted_, is_vouched_down)) {
      // The operator vouches only until the command ends. Now that the takeover succeeds, record
      // the peers as stopped, so that they count as such until they are heard again.
      for (const auto each : unaccounted_)
        view().peers[each].stopped_at = view().last_overrule.given_at;
      become_active();
      return;
    }

    // Fence one peer at a time. The fence of an earlier candidacy may still be running.
    if (view().is_fencing) return;
    for (const auto each : unaccounted_) {
      if (is_vouched_down(each) || !will_not_consent(each)) continue;
      fence(each);
      return;
    }
  }

  /// Returns true if the peer `id` comes before this node in the takeover order. A node's rank is
  /// the number of nodes that precede it.
  bool is_preceded_by(node_id id, const tracked_peer& peer) {
    return rules::rank(own_contender(), {{peer.priority, id, peer.is_reluctant}}) == 1;
  }

  /// Returns an epoch above all those that the granters of a lost majority may have granted, so
  /// that fencing tokens grow across a forced recovery, and across a restore.
  understudy::epoch lowest_epoch() {
    const auto cluster = node().view();
    const auto* row = cluster->find_assignment(group().name, /*partition=*/0);
    const auto base = group().is_singleton ? cluster->hold.epoch_min : 0;
    return {base + (row == nullptr ? 0 : row->recoveries * epoch_jump)};
  }

  /// Ends the candidacy. A random backoff before the next campaign keeps competing candidates from
  /// colliding again.
  void abandon_candidacy(std::string reason) {
    const auto timeout = static_cast<std::uint64_t>(timing().heartbeat_timeout().count());
    const auto backoff = node().ports.random->between(timeout / 2, timeout * 2);
    view().campaign_not_before = now() + duration{static_cast<duration::rep>(backoff)};

    // Free the granters for other candidates.
    if (tally_) release_lease();
    const auto problem = view().ineligible_reason();
    transition_to(problem.empty() ? role::passive : role::ineligible,
                  problem.empty() ? reason : problem);
  }

  void check_eligibility() {
    const auto& selection = view().local.selection;
    // If the node is ineligible, abandon_candidacy() reports that reason instead.
    if (!view().ineligible_reason().empty() || !selection.selected)
      abandon_candidacy(selection.reason);
  }

  void become_active() {
    role_handoff next = handoff();
    next.epoch = epoch();
    if (tally_) next.held_until = tally_->held_until();
    transition_to(role::active, transition_reason(), next);
  }

  /// Returns true if at least half of the lease remains, so that the active role can renew it in
  /// time. After a granter's slow write, the lease may have expired before the grant arrives.
  bool has_fresh_lease() {
    return tally_->held_until() - now() >= rules::hold_time(timing().lease, timing().drift_ppm) / 2;
  }

  /// Returns true if this node should stop waiting for the consent of the peer `id`, and fence it.
  /// - A peer that is silent, or has died while active, is fenced after fence_delay().
  /// - Any other peer, and every peer during a handover, gets two heartbeat timeouts to consent.
  ///   They count from the last heartbeat of a rival candidate, which must give up before it
  ///   consents.
  bool will_not_consent(node_id id) {
    const auto& peer = view().peers[id];
    const bool has_died = peer.left_at && peer.role == message::FailoverRole::ACTIVE;
    const bool is_gone = has_died || takeover().is_silent(id);
    if (is_gone && !handoff().handed_over)
      return now() - started_at_ >= takeover().fence_delay(id, priority());
    return now() - std::max(started_at_, rival_campaigned_at_) >= timing().heartbeat_timeout() * 2;
  }

  void fence(node_id victim) {
    fencing_ = true;
    const auto name = node().name_of(victim);
    log_event(node().name + " is fencing " + name + ", epoch " + to_string(epoch()));

    // The outcome goes to the supervisor, because this role may have ended by then.
    view().is_fencing = true;
    group().fence({group().name, name, epoch(), transition_reason()}, supervisor(),
                  [receiver = supervisor(), name,
                   outcome = fence_ended{victim, view().peers[victim].nonce, now(), {}}](
                      const status& fenced) mutable {
                    if (!fenced)
                      outcome.error = "fencing " + name + " failed: " + fenced.error().text;
                    post(receiver, outcome);
                  });
  }

  /// Returns true if the candidate has waited too long for a majority of the granters.
  bool has_campaign_timed_out() {
    if (fencing_ || !tally_ || has_fresh_lease()) return false;

    // Normally, allow enough time for the previous holder's lease to expire. If a granter has
    // promised this epoch to another node, waiting will not change that vote, so give up sooner.
    const auto campaign_timeout = has_lost_vote_
                                      ? timing().heartbeat_timeout()
                                      : (timing().lease + timing().heartbeat_timeout()) * 2;
    return now() - progress_at_ > campaign_timeout;
  }

  /// Returns true if an operator's takeover command has allowed this candidacy, the command has
  /// expired, and the waits after the node's start would otherwise forbid the candidacy.
  bool has_lost_permission() {
    if (!has_started_ || fencing_) return false;
    return view().last_overrule.ends_at > started_at_ && takeover().startup_obstacle();
  }

  time_point started_at_{};
  /// The last time at which a granter was writing or a fence ended. The campaign's timeout counts
  /// from this time.
  time_point progress_at_{};
  /// The peers that may be active, because they have neither consented nor been stopped.
  std::vector<node_id> unaccounted_;
  /// The last heartbeat of another candidate, which consents only after it has given up.
  time_point rival_campaigned_at_{};
  std::uint64_t candidacy_number_ = 0;  ///< A random number that a valid consent repeats.
  bool has_renewed_early_ = false;      ///< True if a lease was requested since the last tick.
  bool has_lost_vote_ = false;  ///< True if a granter has promised this epoch to another node.
  /// Counts the lease grants of the group's nodes. Set only in lease mode.
  std::optional<rules::lease_tally> tally_;
  std::optional<frame> request_;   ///< The LeaseRequest of the latest round.
  std::set<node_id> asked_twice_;  ///< The granters to which a request has been repeated.
  bool has_started_ = false;       ///< False during the first tick, which runs inside serve_role().
  bool fencing_ = false;           ///< True while a fence of this candidacy runs.
};

}  // namespace

caf::actor spawn_candidate(caf::actor_system& system, role_args args) {
  return system.spawn<candidate_actor>(std::move(args));
}

}  // namespace understudy::active_passive
