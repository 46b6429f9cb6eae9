#pragma once
/// The role of a Raft replica during a forced recovery
/// (actors/cluster/metadata/recovery_rules.hpp).
///
/// A frozen replica neither votes nor appends, so the end of its log stays as the replica reports
/// it. The next assignment names the directory with the best log. That replica appends a
/// configuration in which it is the only member, and then elects itself. It keeps its whole log,
/// because the lost leader may have committed an entry without telling this follower. The other
/// replicas follow, and a move adds them again.
///
/// This breaks Raft's guarantees: the entries that only the lost members have are lost.
///
/// Sends: move_report, repeatedly. Source: etcd's --force-new-cluster, and RecoverCluster() of
/// hashicorp/raft.

#include "actors/replication/leader_follower/role_actor.hpp"

namespace understudy::raft {

struct frozen_state {
  static constexpr role role_kind = role::frozen;
  void check_invariants(const replica_store&) const {}

  bool is_forcing = false;  ///< True once the replica has begun to make itself the only member.
};

using frozen_actor = role_actor<frozen_state>;
caf::behavior frozen(frozen_actor* self);

/// Returns true if the replica with `store` must run in the role `frozen`.
bool must_freeze(const group& spec, const replica_store& store);

/// Returns true if a recovery has kept another replica's log, and has not added `node` again. The
/// node must not campaign, because its own log still names the former members.
bool awaits_kept_replica(const group& spec, const replica_store& store, node_id node);

}  // namespace understudy::raft
