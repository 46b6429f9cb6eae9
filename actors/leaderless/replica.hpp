#pragma once
/// The seat of a service with replication "leaderless" on one node, for one partition.
///
/// An owner of the partition (preference_list.hpp) keeps a replica. Any owner may execute any request. All
/// nodes go to the first one that says that it does (replica_tracker.hpp); when that one falls silent,
/// to the next one, at once, with all that has no outcome yet: nobody is elected. A request is
/// executed once the owner has what a majority had when it came (asking.hpp), so it knows what was
/// executed before, and answered once as many owners as `acknowledge` says have its changes on
/// their disks, and a majority has what it was shown. With coordinator = "client" the clients send
/// each request to all owners, and name the one that executes it: the others keep it (copies.hpp),
/// and each tells the client of its own disk. A node that is no owner keeps nothing and passes
/// requests on. Besides what multi_writer::seat receives, both hear member_changed from the
/// heartbeat monitor, and OwnerState from the owners.
///
/// An owner that comes back first takes back what only it has (unshared_entries.hpp). One whose
/// directory is new, or lacks what it once had, takes part once it has what N/2+1 of the other
/// owners have. One that was away takes requests back from the next one without both executing at
/// once: that one ends when it hears of it, and answers the first question after that.

#include "actors/leaderless/asking.hpp"
#include "actors/leaderless/copies.hpp"
#include "actors/leaderless/misdirected_requests.hpp"
#include "actors/leaderless/replica_tracker.hpp"
#include "actors/leaderless/unshared_entries.hpp"
#include "actors/multi_writer/replica_base.hpp"

#include <memory>
#include <set>
#include <vector>

namespace us::leaderless {

/// `replicas`: how many nodes own each partition; 0: all.
caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, multi_writer::group of,
                      std::size_t replicas);

class replica final : public multi_writer::replica_base {
 public:
  replica(caf::actor_config& config, node_ptr node, multi_writer::group of);

  const char* name() const override { return "leaderless owner"; }
  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void take_request(const frame& f, const us::sender& from) override;
  node_id leader() const override { return tracker_.executor(); }
  std::vector<node_id> sent_by_clients() const override;
  bool may_begin(const multi_writer::exchange::standing& others, duration waited) const override;
  std::string not_serving_reason() const override;
  std::string rejection_reason() const override;
  bool keeps_up() const override { return leader() == node().id; }
  void heard() override;
  void disk_has_more() override;
  void took_records() override;
  void beaten() override;
  void changed() override;
  std::vector<typed_handler> more_frames() override;
  local_handlers more_handlers() override;

  void take_here(const frame& f, const us::sender& from);
  void tell_of_copies();
  /// `this_one_with_all`: after it has asked every owner.
  enum class answerer : unsigned char { this_one, this_one_with_all, executor };
  answerer route_of(const frame& f) const;
  void look_at_tail();
  replica_tracker::ability able() const;
  void executor_changed();
  void take_strays();
  std::unique_ptr<leaderless::asking> make_asking(bool every);
  leaderless::asking& asking();
  leaderless::asking& asking_every();
  void advance_quorums();

  replica_tracker tracker_;
  misdirected_requests misdirected_;
  copies copies_;
  std::unique_ptr<leaderless::asking> asking_;        ///< a majority
  std::unique_ptr<leaderless::asking> asking_every_;  ///< owner, for reads that want that
  bool executes_ = false;                             ///< this node is the one that all go to
  bool tail_settled_ = false;
  time_point opened_{};        ///< its store was
  time_point yields_until_{};  ///< other owners execute if they can
};

class proxy final : public node_actor {
 public:
  proxy(caf::actor_config& config, node_ptr node, multi_writer::group of);

  const char* name() const override { return "leaderless way to the owners"; }

 protected:
  caf::behavior make_behavior() override;

 private:
  void pass_on(const frame& f, const us::sender& from);
  void tick();
  known_leader leading() const;
  void report(const us::sender& to);

  multi_writer::group group_;
  replica_tracker tracker_;
  leader_watchers watchers_{*this};
};

}  // namespace us::leaderless
