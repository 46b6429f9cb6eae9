#pragma once
/// The bootstrap role of a Raft replica that starts with an empty data directory. The replica
/// cannot know whether the group is new or the local disk was lost, so the role polls the other
/// nodes. Meanwhile the replica neither votes nor accepts entries, and client requests are
/// redirected.
///
/// The polled nodes are the nodes of the partition's assignment: its replicas according to the
/// cluster view, and any nodes that are being added or removed. The replica becomes a follower in
/// one of three ways:
/// - If all nodes of the assignment have empty directories, the initial replicas create a new group
///   together. The first start of a cluster therefore waits until these nodes are reachable.
/// - If another node has created the group and lists this data directory among the initial members,
///   the replica joins as a full member.
/// - Otherwise the group already exists, and the replica may have lost data. The replica starts as
///   `recovering`: it does not count toward quorums until it has caught up (recovery_state.hpp).
///
/// A decision that rests on the replies of all nodes needs a second poll that changes none of them.
/// Suppose that a hears that c is fresh, that b and c then create the group and commit entries, and
/// that b loses its disk. Node a now hears that b is fresh too. If it did not ask c again, it would
/// create the group a second time, and a and b would overwrite the entries.
///
/// A replica that a move has added never bootstraps, and neither does any replica of a group that
/// has completed a move (rules::initial_replicas()). Such a replica starts as `recovering` at once.
/// A directory that is newer than the group (directory_origin) waits instead of creating it.
///
/// Sends: RecoveryStateRequest, repeatedly. Receives: RecoveryStateReply.

#include "actors/leader_follower/role_actor.hpp"

#include <set>

namespace understudy::raft {

/// A poll that began after the last change in the replies of the peers.
struct confirming_poll {
  std::uint64_t id;  ///< A random number that the requests carry in place of the disk id.
  std::set<node_id> repliers = {};
};

struct bootstrap_state {
  static constexpr role role_kind = role::bootstrap;
  void check_invariants(const replica_store& store) const;

  std::map<node_id, recovery_state> peer_states;
  std::optional<confirming_poll> confirmation;
  bool decided = false;
  time_point last_warning_at;
  std::string wait_reason;  ///< Why bootstrap is waiting, as last reported to the supervisor.
};

using bootstrap_actor = role_actor<bootstrap_state>;
caf::behavior bootstrap(bootstrap_actor* self);

}  // namespace understudy::raft
