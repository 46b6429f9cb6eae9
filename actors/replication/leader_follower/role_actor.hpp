#pragma once
/// The common base of the Raft role actors: bootstrap, follower, candidate and leader.
///
/// A replica runs one role actor at a time, under a long-lived role supervisor. The role actor owns
/// the replica's store (its log and records) and sends messages from the supervisor's address. A
/// role ends by calling transition_to(), which hands the store back to the supervisor.
///
/// If a message handler throws (a broken invariant or a disk failure), the role actor exits with an
/// error. The in-memory store is then destroyed, and the replica is reopened from disk.

#include "actors/replication/leader_follower/condition.hpp"
#include "actors/replication/leader_follower/election/voting_rules.hpp"
#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/leader_follower/roles.hpp"
#include "actors/replication/leader_follower/store.hpp"
#include "actors/replication/replica/supervised_role.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/node_actor.hpp"

#include <memory>
#include <string>

#include "messages/status.capnp.h"

namespace understudy::raft {

/// The arguments with which the supervisor starts a role actor.
struct role_args {
  node_ptr node;
  group_ptr group;
  caf::actor supervisor;
  std::shared_ptr<std::unique_ptr<replica_store>> store;
  std::string reason;  ///< Why the previous role ended.
  /// Used only by the candidate role: true if the leader requested the election in order to
  /// transfer leadership.
  bool transfer = false;
};

/// Optional callbacks of a Raft role actor for events other than incoming protocol messages. Each
/// callback may be null.
struct role_hooks {
  std::function<void(const node_status_changed&)> on_node_status = {};
  std::function<void()> on_stop = {};  ///< Called on shutdown. If null, the role ends immediately.
  /// Adds role-specific fields to a status reply.
  std::function<void(message::ServiceStatus::Builder)> on_status = {};
  /// Adds what only this role knows to the facts from which the replica's condition is derived.
  std::function<void(replica_facts&)> add_facts = {};
  /// Called after the node has published a new cluster view. Only a leader acts on the view.
  std::function<void()> on_view_changed = {};
};

class role_base : public supervised_role, public inspectable {
 public:
  role_base(caf::actor_config& config, role_args args, role kind);
  ~role_base() override;

  /// Drops this actor's references to the replica's store, the role supervisor and the heartbeat
  /// monitor. All three refer back to this actor, so a killed role actor would otherwise leak
  /// through a reference cycle.
  void on_exit() override;

  replica_store& store() { return *store_; }
  const replica_store& store() const { return *store_; }
  change_log& log() { return *store_->log; }
  understudy::epoch epoch() const { return store_->epoch(); }
  const raft::group& group() const { return *group_; }
  const std::string& start_reason() const { return args_.reason; }
  bool started_by_transfer() const { return args_.transfer; }
  /// Returns the leader last passed to announce_leader(), or none if no leader is known.
  node_id leader() const { return leader_; }
  bool is_leader() const { return leader_ == node().id; }
  /// Returns the latest group configuration in this replica's log, whether committed or not.
  const raft::group_configuration& configuration() const { return store_->configurations.latest(); }
  /// Returns true if a move has removed this replica from the group.
  bool is_retired() const;
  /// Returns the name of `node`, even for a member that the cluster view does not list.
  std::string name_of(node_id node) const;
  rules::log_position log_end() const {
    return {store_->log->last_epoch(), store_->log->last_index()};
  }

  /// Returns the group's replicated clock in milliseconds since 1970 (group_clock.hpp).
  std::int64_t group_time_ms();

  /// Returns how long this replica promises not to vote after each append request. The leader's
  /// read lease rests on these promises (lease.hpp).
  duration lease_grant_duration() const { return node().timing.election_timeout_min; }
  /// Returns true while this replica must not vote because it has granted the leader a read lease
  /// (lease.hpp).
  bool has_granted_lease() const;

  /// Returns a randomized election timeout between the configured minimum and twice that minimum
  /// (Raft thesis, 3.4). The timeout backs off exponentially after failed elections and is extended
  /// by a multiple of the measured time to persist a vote.
  duration election_timeout();
  /// Subscribes this role to the log. Calls `on_durable` whenever the durable index advances. A log
  /// failure terminates the role.
  void attach_log(std::function<void()> on_durable = [] {});
  /// Persists the vote like change_log::store_vote() and measures the latency of the write.
  void store_vote(const vote& new_vote, std::function<void()> on_done);

  /// Sends a message in the current epoch to this group's replica on node `to`. The message may
  /// overtake large frames on the link, so that large values do not delay votes and replies.
  template <class Body, class Fill>
  void send_to(node_id to, Fill&& fill, std::size_t words_hint = 16) {
    (void)node().send(
        to, make_frame<Body>(replica_envelope(true), std::forward<Fill>(fill), words_hint));
  }
  template <class Body, class Fill>
  void broadcast(const std::vector<node_id>& to, Fill&& fill) {
    const auto f = make_frame<Body>(replica_envelope(true), fill, 16);
    for (const auto other : to)
      if (other != node().id) (void)node().send(other, f);
  }

  /// Returns the message header (sender, recipient and epoch) for a message to this Raft group's
  /// replica on another node.
  envelope replica_envelope(bool overtakes = false) const {
    return {0, {node().id, group_->replica}, group_->replica, epoch(), overtakes};
  }

  /// Prevents this role actor from ending until a matching call to release_store(). Use during a
  /// disk write whose completion will update the replica's store.
  void hold_store() { ++store_holds_; }
  void release_store();

  /// Ends this Raft role and asks the role supervisor to start the role `next`. Waits for pending
  /// disk writes, hands the replica's store back to the supervisor and quits. The next role handles
  /// the message `pending` first.
  void transition_to(role next, std::string reason, frame pending = {}, bool transfer = false);

  /// Runs snapshot and memory maintenance. Call after entries were applied or became durable.
  void maintain_state();

  /// Reports the current leader to the supervisor, which notifies the clients on this node. If
  /// `leader` is none, `reason` may explain why the group has no leader.
  void announce_leader(node_id leader, std::string reason = {});

  /// Returns the actor behavior that combines the handlers in `table` with the handlers common to
  /// all roles. A Raft message without a handler is dropped silently, because the sender will
  /// retry.
  caf::behavior serve_role(dispatch_table table, role_hooks hooks = {});

  // -- Implementation of `inspectable`, used by the simulator's checks.
  inspected_replica view() const override;
  std::optional<std::uint64_t> entry_digest(log_index index) const override;
  std::optional<std::int64_t> entry_time_ms(log_index index) const override;
  std::uint64_t state_digest() const override;
  std::uint64_t record_bytes() const override;

 private:
  /// Moves queued frames that the next role should handle into `out`, and abandons any snapshot
  /// download.
  virtual void drain_pending(std::vector<frame>& out) { (void)out; }
  void on_late_message(const local_message& msg) override;
  void finish_when_idle();
  void attach_loss_journal();
  void publish_size();
  void on_view_changed();
  void run_export_step(const export_snapshot& request);
  void send_status(const role_hooks& hooks, const understudy::sender& to);
  /// Returns true if `f` is a request of a local client that an ending leader cannot serve.
  bool is_stranded_request(const frame& f) const;
  replica_facts collect_facts() const;
  void fill_status(message::ServiceStatus::Builder status, const replica_facts& facts);
  void fill_health(message::ServiceStatus::Builder status, const replica_facts& facts);
  /// Returns true if a move is adding this replica, which is not a voter yet.
  bool is_joining() const;
  raft::membership current_membership() const;
  message::Role status_role(const replica_facts& facts) const;
  std::string describe_membership() const;
  void fill_members(message::ServiceStatus::Builder status) const;

  role role_;
  node_id leader_;
  role_args args_;
  group_ptr group_;
  std::unique_ptr<replica_store> store_;
  std::optional<role_ended> transition_;
  unsigned store_holds_ = 0;
};

/// A role actor with role-specific state, which is destroyed when the role ends. State::role_kind
/// identifies the role. State::check_invariants(store) must throw if the state contradicts the
/// store.
template <class State>
class role_actor final : public role_base {
 public:
  using behavior_function = caf::behavior (*)(role_actor*);

  role_actor(caf::actor_config& config, role_args args, behavior_function make)
      : role_base(config, std::move(args), State::role_kind), make_behavior_(make) {}

  State state = make_state();

  void check_invariants() const override {
    store().check_invariants();
    state.check_invariants(store());
  }

 protected:
  caf::behavior make_role_behavior() override { return make_behavior_(this); }

 private:
  /// Passes this actor to a state whose components need the actor.
  State make_state() {
    if constexpr (std::is_default_constructible_v<State>)
      return State();
    else
      return State{this};
  }
  void drain_pending(std::vector<frame>& out) override {
    if constexpr (requires { state.reads; }) state.reads.drain(out);
    if constexpr (requires { state.incoming_snapshot; }) state.incoming_snapshot.reset();
    if constexpr (requires { state.transfer; })
      if (state.transfer.is_active()) state.requests.flush();  // Redirects the waiting requests.
  }

  behavior_function make_behavior_;
};

}  // namespace understudy::raft
