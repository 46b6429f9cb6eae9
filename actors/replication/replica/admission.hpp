#pragma once
/// Decides what a starting multi-writer replica may do, given the past of its directory. Pure.
///
/// Empty directories look the same in a new group and in one that has lost its disks. Hence the
/// rule: **a group starts empty only if it has never existed, or if a recovery permits it, and then
/// once.** The permission ends when a replica reports that its directory is intact
/// (assignment::is_recovering()).
///
/// Raft also protects votes, and so has rules of its own (bootstrap_poll.hpp).

namespace understudy {

enum class replica_past : unsigned char {
  /// The directory has never served. Its entries may be a mere part. Suppose that node a has the
  /// only replica, and loses its disk while it moves to node b. Node b then sends back the part
  /// that it has copied so far.
  none,
  moved_in,    ///< A move has copied the records here, and has just made the node a replica.
  incomplete,  ///< It has served, but is a copy, or a power failure has taken entries.
  intact,
  damaged,
};

struct assignment_facts {
  bool is_replica = true;      ///< False for a joining or retiring node.
  bool has_existed = false;    ///< True if the group is known to have served.
  bool is_recovering = false;  ///< True if the operator has accepted a loss of the group's data.
};

struct peer_facts {
  bool have_data = false;      ///< True if any peer has an intact directory.
  bool have_answered = false;  ///< True if all peers have answered since this replica's start.
  bool are_reachable = false;  ///< True if all other replicas are reachable now.
  bool are_merged = false;     ///< True if the peers' entries that this replica needs are durable.
};

enum class replica_admission : unsigned char {
  serve,
  initialize,   ///< Mark the directory as intact, because it has all that the group has.
  start_empty,  ///< Like `initialize`, although no replica has a complete copy.
  rebuild,      ///< Set the files aside, and begin with a new directory.
  catch_up,
  await_peers,
  await_operator,
  await_commit,  ///< Wait until the cluster view has the end of the recovery.
};

inline replica_admission admit(replica_past past, const assignment_facts& group,
                               const peer_facts& peers) {
  using enum replica_admission;
  // Damaged files may be the last copy, so they give way only to the data of a peer.
  if (past == replica_past::damaged) {
    if (peers.have_data) return rebuild;
    return peers.have_answered ? await_operator : await_peers;
  }
  if (!group.is_replica) return catch_up;
  // While the permission lasts, a further loss of the disk would take the new writes unnoticed.
  if (past == replica_past::intact) return group.is_recovering ? await_commit : serve;

  // Any other directory takes what the peers have. A silent peer may have the only copy.
  const bool has_source = peers.have_data || past == replica_past::moved_in;
  if (!has_source && !peers.have_answered) return await_peers;
  const bool is_empty = !has_source && past == replica_past::none;
  if (is_empty && group.has_existed && !group.is_recovering) {
    // A peer that is out of reach may have got its directory back.
    return peers.are_reachable ? await_operator : await_peers;
  }
  if (!peers.are_merged) return catch_up;
  return is_empty ? start_empty : initialize;
}

}  // namespace understudy
