#pragma once
/// The seat of a service with replication "leaderless" on one node, for one partition.
///
/// An owner of the partition (preference_list.hpp) keeps a replica. Any owner may execute any
/// request. All nodes go to the first one that says that it does (replica_tracker.hpp); when that
/// one falls silent, to the next one, at once, with all that has no outcome yet: nobody is elected.
/// A request is executed once the owner has what a majority had when it came (read_quorum.hpp), so
/// it knows what was executed before, and answered once as many owners as `acknowledge` says have
/// its changes on their disks, and a majority has what it was shown. With coordinator = "client"
/// the clients send each request to all owners, and name the one that executes it: the others keep
/// it (standby_requests.hpp), and each tells the client of its own disk. A node that is no owner
/// keeps nothing and passes requests on. Besides what multi_writer::seat receives, both hear
/// member_changed from the heartbeat monitor, and OwnerState from the owners.
///
/// An owner that comes back first takes back what only it has (divergent_tail.hpp). One whose
/// directory is new, or lacks what it once had, takes part once it has what N/2+1 of the other
/// owners have. One that was away takes requests back from the next one without both executing at
/// once: that one ends when it hears of it, and answers the first question after that.

#include "actors/leaderless/divergent_tail.hpp"
#include "actors/leaderless/forwarding_buffer.hpp"
#include "actors/leaderless/read_quorum.hpp"
#include "actors/leaderless/replica_tracker.hpp"
#include "actors/leaderless/standby_requests.hpp"
#include "actors/multi_writer/replica_base.hpp"

#include <memory>
#include <set>
#include <vector>

namespace understudy::leaderless {

/// `replicas`: how many nodes own each partition; 0: all.
caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group, std::size_t replication_factor);

class replica final : public multi_writer::replica_base {
 public:
  replica(caf::actor_config& config, node_ptr node, multi_writer::group replica_group);

  const char* name() const override { return "leaderless owner"; }
  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void handle_request(const frame& request_frame, const understudy::sender& from) override;
  node_id current_leader() const override { return tracker_.executor(); }
  std::vector<node_id> direct_targets() const override;
  bool can_start_serving(const multi_writer::anti_entropy::peer_summary& peers,
                         duration waited) const override;
  std::string not_serving_reason() const override;
  std::string rejection_reason() const override;
  bool runs_periodic_tasks() const override { return current_leader() == node().id; }
  void on_peer_progress() override;
  void on_local_progress() override;
  void on_snapshot_installed() override;
  void on_tick() override;
  void on_serving_changed() override;
  std::vector<typed_handler> extra_frame_handlers() override;
  local_handlers extra_local_handlers() override;

  void handle_locally(const frame& request_frame, const understudy::sender& from);
  void acknowledge_standby_requests();
  /// `this_one_with_all`: after it has asked every owner.
  enum class route : unsigned char { local, local_after_read_all, executor };
  route route_of(const frame& request_frame) const;
  void check_divergent_tail();
  replica_tracker::readiness compute_readiness() const;
  void on_executor_changed();
  void drain_forwarding_buffer();
  std::unique_ptr<leaderless::read_quorum> make_read_quorum(bool all_replicas);
  leaderless::read_quorum& majority_quorum();
  leaderless::read_quorum& full_quorum();
  void advance_quorums();

  replica_tracker tracker_;
  forwarding_buffer forwarding_buffer_;
  standby_requests standby_requests_;
  std::unique_ptr<leaderless::read_quorum> majority_quorum_;  ///< a majority
  std::unique_ptr<leaderless::read_quorum> full_quorum_;      ///< owner, for reads that want that
  bool is_executor_ = false;  ///< this node is the one that all go to
  bool tail_settled_ = false;
  time_point opened_at_{};    ///< its store was
  time_point yield_until_{};  ///< other owners execute if they can
};

class proxy final : public node_actor {
 public:
  proxy(caf::actor_config& config, node_ptr node, multi_writer::group replica_group);

  const char* name() const override { return "leaderless way to the owners"; }

 protected:
  caf::behavior make_behavior() override;

 private:
  void forward(const frame& request_frame, const understudy::sender& from);
  void tick();
  leader_notice make_leader_notice() const;
  void send_status(const understudy::sender& to);

  multi_writer::group group_;
  replica_tracker tracker_;
  leader_watchers watchers_{*this};
};

}  // namespace understudy::leaderless
