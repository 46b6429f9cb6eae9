#pragma once
/// The rules by which a Raft replica with an empty data directory learns whether the group is new
/// or its disk was lost. Pure: the bootstrap role sends the requests (bootstrap.hpp).
///
/// The replica polls the nodes of the partition's assignment, including those that a move adds or
/// removes. The poll has one of three results:
/// - If all nodes have empty directories, the initial replicas create the group together. The first
///   start of a cluster therefore waits until these nodes are reachable.
/// - If a peer lists this directory among the initial members, the replica has never voted or
///   acknowledged an entry, and joins as a full member.
/// - Otherwise the replica may have lost data, and starts as `recovering` (recovery_state.hpp).
///
/// Invariant: a decision that rests on the replies of all nodes needs a second poll that changes
/// none of them. Suppose that node a hears that c is fresh, that b and c then create the group and
/// commit entries, and that b loses its disk. Node a now hears that b is fresh too. If it did not
/// ask c again, it would create the group a second time, and overwrite the entries together with b.
///
/// Invariant: every voter knows the initial members, because a leader passes the list to each
/// replica that it admits. Suppose that node a crashes while b and c create the group, that d
/// replaces b, and that c fails. If d did not have the list, node a would start as recovering, and
/// the group would have no quorum although two of its three replicas have lost nothing.
///
/// Source: the double collect of Afek et al., "Atomic Snapshots of Shared Memory" (1993).

#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <map>
#include <optional>
#include <set>
#include <vector>

namespace understudy::raft {

/// What a replica with an empty data directory has to do next.
struct bootstrap_decision {
  enum class action : unsigned char {
    wait,     ///< Some nodes have not replied yet.
    confirm,  ///< All nodes have replied once. Call begin_confirmation(), and poll again.
    create,   ///< All nodes have empty data directories, so create the group.
    join,     ///< A peer has created the group with this data directory as an initial member.
    recover,  ///< The group exists without this data directory.
  };
  action what = action::wait;
  std::vector<initial_member> initial_members = {};  ///< Only for `create` and `join`.
};

/// Collects the recovery states of the peers.
class bootstrap_poll {
 public:
  /// `local` names this node and its empty data directory.
  explicit bootstrap_poll(initial_member local = {}) : local_(local) {}

  /// Returns the number that a request must carry, and that its reply echoes.
  std::uint64_t id() const { return confirmation_ ? confirmation_->id : local_.disk_id; }
  /// Starts the second poll. `id` must be random, so that no earlier reply has it.
  void begin_confirmation(std::uint64_t id) { confirmation_ = {.id = id}; }
  /// Records the state of `peer`, and abandons the second poll if that state has changed. Ignores a
  /// reply to a previous data directory of this node, or to an abandoned poll.
  void on_reply(node_id peer, std::uint64_t poll_id, recovery_state reported);

  bootstrap_decision next_step(const assignment& assigned) const;
  /// Returns the peers that have not replied to the current poll.
  std::vector<node_id> missing_peers(const assignment& assigned) const;

 private:
  struct confirmation {
    std::uint64_t id;
    std::set<node_id> repliers = {};
  };

  /// Returns `join` or `recover` if the reply of one peer suffices, and `wait` otherwise.
  bootstrap_decision decide_by_one_reply(const assignment& assigned) const;
  /// Returns `create` or `recover`. All peers must have replied.
  bootstrap_decision decide_by_all_replies(const assignment& assigned) const;

  initial_member local_;
  std::map<node_id, recovery_state> peer_states_;
  std::optional<confirmation> confirmation_;
};

}  // namespace understudy::raft
