#pragma once
/// Base of follower, candidate and leader: a replica's actor that owns the store while it
/// lives, speaks under its seat's address and ends by retire().
///
/// A role whose handler throws (a broken invariant, a failed disk) ends with an error; its store
/// dies with it and the replica is opened anew from the disk.

#include <understudy/actor.hpp>

#include "actors/leader_follower/election/voting_rules.hpp"
#include "actors/leader_follower/group.hpp"
#include "actors/leader_follower/roles.hpp"
#include "actors/leader_follower/store.hpp"
#include "runtime/cluster/node_status.hpp"

#include <memory>
#include <string>

#include "messages/status.capnp.h"

namespace understudy {

/// What a role is started with.
struct role_args {
  node_ptr node;
  group_ptr group;
  caf::actor supervisor;
  std::shared_ptr<std::unique_ptr<replica_store>> store;
  std::string reason;     ///< why the role before it ended
  bool transfer = false;  ///< candidate: the leader asked for this election
};

/// What a role does beside handling frames. Each may be null.
struct role_hooks {
  std::function<void(const node_status_changed&)> on_node_status = {};
  std::function<void()> on_stop = {};  ///< null: it ends at once
  /// Adds to the status what only this role knows.
  std::function<void(message::ServiceStatus::Builder)> on_status = {};
};

class role_base : public node_actor, public inspectable {
 public:
  role_base(caf::actor_config& config, role_args args, role kind);
  ~role_base() override;

  /// The store's log, the seat and the monitor hold this actor: a role that was killed lets go of
  /// them here.
  void on_exit() override;

  replica_store& store() { return *store_; }
  const replica_store& store() const { return *store_; }
  change_log& log() { return *store_->log; }
  understudy::epoch epoch() const { return store_->epoch(); }
  const understudy::group& group() const { return *group_; }
  const std::string& start_reason() const { return args_.reason; }
  bool started_by_transfer() const { return args_.transfer; }
  bool is_ending() const { return ending_; }
  /// As announced last; none: nobody is known to lead.
  node_id leader() const { return leader_; }
  bool is_leader() const { return leader_ == node().id; }
  /// The members of the group, as this replica's log has it.
  const understudy::group_configuration& configuration() const {
    return store_->configurations.latest();
  }
  /// This node was removed from the group, and knows it: it no longer gets what is written. One
  /// that was never added has nothing that could be out of date.
  bool is_removed() const;
  std::string removed_text() const;
  /// Lets links and monitor know where members are whose address is in the log. To be called when
  /// another configuration may be in force.
  void publish_member_addresses();
  /// A node's name, also of one that the configuration file does not have.
  std::string name_of(node_id node) const;
  rules::log_position log_end() const {
    return {store_->log->last_epoch(), store_->log->last_index()};
  }

  /// What time it is in the group; see group_clock.hpp.
  std::int64_t group_time_ms() { return store_->clock.now_ms(*node().ports.clock, *node().clocks); }

  /// How long it promises not to vote, each time.
  duration lease_grant_duration() const { return node().timing.election_timeout_min; }
  /// It has promised not to vote, and the time is not over.
  bool has_granted_lease() const;

  /// A time in [min, 2 min], so that two candidates seldom stand at once; several times as long
  /// after elections that nobody won, and longer by far than votes take.
  duration election_timeout();
  /// `durable`: more of the log is. A log that fails ends this role.
  void attach_log(std::function<void()> on_durable = [] {});
  /// As change_log::store_vote(), and notes how long it takes.
  void store_vote(const vote& new_vote, std::function<void()> on_done);

  /// Sends to the same group's seat on another node, in this role's epoch. Votes and answers do not
  /// wait until a large value is through.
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

  /// Of a frame to the same group's seat on another node.
  envelope replica_envelope(bool overtakes = false) const {
    return {0, {node().id, group_->replica}, group_->replica, epoch(), overtakes};
  }

  /// The store stays here until release_store() was called as often: what is on its way to the disk
  /// belongs to it.
  void hold_store() { ++store_holds_; }
  void release_store();

  /// Ends this role: hands the store back once nothing waits for the disk, then quits.
  /// `pending`: a frame that the next role should handle first.
  void transition_to(role next, std::string reason, frame pending = {}, bool transfer = false);

  /// To be called when something was applied or became durable.
  void maintain_state();

  /// Tells the seat who leads, or why nobody does; it tells the clients on this node.
  void announce_leader(node_id leader, std::string reason = {});

  /// The behavior of a role: its own handlers, and what every role answers. A message of the group
  /// that the role has no handler for is dropped: whoever waits for an answer asks again.
  caf::behavior serve_role(dispatch_table table, role_hooks hooks = {});

  // -- inspected
  replica_view view() const override;
  std::optional<std::uint64_t> entry_digest(log_index index) const override;
  std::optional<std::int64_t> entry_time_ms(log_index index) const override;
  std::uint64_t state_digest() const override;
  std::uint64_t record_bytes() const override;

 private:
  /// Adds the frames that the role has kept and the next one had better handle. What it was loading
  /// is given up.
  virtual void drain_pending(std::vector<frame>& out) { (void)out; }
  void finish_when_idle();
  void attach_loss_journal();
  void fill_status(message::ServiceStatus::Builder status);
  void fill_members(message::ServiceStatus::Builder status) const;

  role role_;
  node_id leader_;
  role_args args_;
  group_ptr group_;
  std::unique_ptr<replica_store> store_;
  std::optional<role_ended> transition_;
  log_index published_conf_index_;
  bool ending_ = false;
  unsigned store_holds_ = 0;
};

/// A role with its state, which dies with the role. State::is says which role it is;
/// state.check_invariants(store) throws when the two contradict each other.
template <class State>
class role_actor final : public role_base {
 public:
  using behavior_function = caf::behavior (*)(role_actor*);

  role_actor(caf::actor_config& config, role_args args, behavior_function make)
      : role_base(config, std::move(args), State::role_kind), make_behavior_(make) {}

  State state;

  void check_invariants() const override {
    store().check_invariants();
    state.check_invariants(store());
  }

 protected:
  caf::behavior make_behavior() override { return make_behavior_(this); }

 private:
  void drain_pending(std::vector<frame>& out) override {
    if constexpr (requires { state.reads; }) state.reads.drain(out);
    if constexpr (requires { state.incoming_snapshot; }) state.incoming_snapshot.reset();
  }

  behavior_function make_behavior_;
};

}  // namespace understudy
