#pragma once
/// The persistent recovery state of a Raft replica, which records whether the replica may vote and
/// count toward quorums after a possible data loss. The state is stored in the manifest of the
/// replica's directory.
///
/// Raft assumes that a replica never forgets a vote or an acknowledged entry. Suppose that a and b
/// have committed entry 10, which c lacks, and b then loses its disk. If b voted as usual, b and c
/// could elect c, and c would overwrite entry 10. A replica that may have forgotten anything is
/// therefore `recovering`, and does not *count*: the leader ignores its acknowledgements, and a
/// candidate cannot use its vote for a majority. In cases 2 and 3 below, the replica still casts an
/// *uncertain* vote, which only helps a candidate that all voters vote for.
///
/// This module handles three ways of forgetting:
///
/// 1. Lost or corrupted disk. A replica with an empty directory is `fresh` and does not vote. If
///    all members are fresh, the members create the group together. Otherwise the replica becomes
///    `recovering`, as does a replica with corrupted files. A recovering replica receives the log,
///    but does not count toward any quorum. The leader lets the replica count again once the
///    replica has caught up and enough other voters have confirmed the leadership
///    (docs/operate/recovery.md). Each new directory has a random disk id, so that messages sent
///    before the loss can be recognized.
/// 2. Power loss while the log is synced only at intervals. The replica may lose the entries that
///    it most recently acknowledged to the leader, but never a vote. The file records the machine's
///    boot id. If the boot id has changed without a clean shutdown, the replica becomes recovering.
///    The replica still votes, but flags each vote as uncertain, because its log may be incomplete
///    (rules::vote_tally).
/// 3. Disk rollback, from a restored backup or files copied from another replica. The files look
///    intact, but entries and votes may be missing. Once the rollback is detected, the replica
///    becomes recovering. The replica casts uncertain votes, so that a cluster restored entirely
///    from backups can elect a leader.
///
/// See also membership/configuration.hpp (which nodes are voters) and election/voting_rules.hpp.
///
/// Source: Liskov and Cowling, "Viewstamped Replication Revisited" (2012), 4.3. For messages sent
/// before the loss: Michael et al., "Recovering Shared Objects Without Stable Storage" (2017).

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "messages/handlers.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/disk.hpp"

#include <functional>
#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy::raft {

enum class recovery_kind : std::uint8_t { fresh = 1, recovering = 2, member = 3 };

/// A node that bootstrapped the group, with the id of the data directory that the node had at the
/// time.
struct initial_member {
  node_id node;
  std::uint64_t disk_id = 0;
  friend constexpr auto operator<=>(const initial_member&, const initial_member&) = default;
};

struct recovery_state {
  recovery_kind kind = recovery_kind::member;
  std::uint64_t disk_id = 0;  ///< Random id of the data directory; 0 (unknown) only in tests.
  /// The group's initial members, from the bootstrap or from the leader that has admitted this
  /// replica (bootstrap_poll.hpp). Empty before that, and after a forced recovery.
  std::vector<initial_member> initial_members;
  /// While recovering: true if the replica may have lost entries, but no votes.
  bool votes_intact = false;
  /// While recovering: true if the disk was rolled back, so votes may also be lost.
  bool rolled_back = false;
  /// The id of the machine's current boot, stored while acknowledged log entries may not be synced
  /// to disk; otherwise 0. A different id at startup reveals a possible power loss.
  std::uint64_t boot_id = 0;
  /// While recovering: true if the log has diverged from the leader's log and must be set aside at
  /// the next start (truncation_journal.hpp).
  bool diverged = false;
  /// True if the log has no record data, so only a witness (a voter that stores no records) can use
  /// the data directory.
  bool witness = false;
  /// Set when the recovery state file is loaded: true if the file is a copy, as from a backup, and
  /// may be older than the log.
  bool is_copy = false;

  /// Returns true if the replica still has every entry that the replica acknowledged.
  bool counts_for_quorum() const { return kind == recovery_kind::member; }
  /// Returns true if the replica may vote, but may have lost acknowledged entries.
  bool is_uncertain() const {
    return kind == recovery_kind::recovering && (votes_intact || rolled_back);
  }
  bool can_vote() const { return counts_for_quorum() || is_uncertain(); }
  /// Returns true if the replica has forgotten none of its votes, even if it has lost entries.
  bool remembers_all_votes() const { return can_vote() && !rolled_back; }
  /// Marks the replica as caught up, so that the replica counts toward quorums again.
  void admit() {
    kind = recovery_kind::member;
    votes_intact = rolled_back = false;
  }
  /// Marks the disk as rolled back. A recovering replica that could not vote before still cannot
  /// vote.
  void mark_rolled_back(std::uint64_t new_disk_id) {
    rolled_back = can_vote() || kind == recovery_kind::fresh;
    kind = recovery_kind::recovering;
    votes_intact = false;
    disk_id = new_disk_id;
  }
};

/// Reads the recovery state file. Errors: not_found, corrupted, newer_format, and disk errors.
result<recovery_state> load_recovery_state(disk& storage, const std::string& path);
/// Atomically replaces the recovery state file. The new contents are durable on return.
status store_recovery_state(disk& storage, const std::string& path, const recovery_state& recovery);

class role_base;
/// Writes the recovery state `next` to disk in the background, then updates the in-memory copy and
/// calls `on_done`. The role actor cannot end during the write. Otherwise the next role would use a
/// recovery state that differs from the file.
void persist_recovery_state(role_base* self, recovery_state next, std::function<void()> on_done);
/// Returns the handler that replies to RecoveryStateRequest, which bootstrapping replicas and
/// unsuccessful candidates send.
typed_handler recovery_state_handler(role_base* self);
/// Decodes a peer's recovery state. Returns nullopt if the kind is unknown.
std::optional<recovery_state> read_recovery_state(message::RecoveryStateReply::Reader reply);

/// Decodes the field `initialMembers` of a message or a manifest.
template <class Reader>
std::vector<initial_member> read_initial_members(Reader from) {
  std::vector<initial_member> members;
  for (const auto each : from.getInitialMembers())
    members.push_back({{each.getNode()}, each.getDiskId()});
  return members;
}

/// Encodes the field `initialMembers` of a message or a manifest.
template <class Builder>
void write_initial_members(Builder to, const std::vector<initial_member>& members) {
  auto list = to.initInitialMembers(static_cast<unsigned>(members.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(members[i].node.value);
    list[i].setDiskId(members[i].disk_id);
  }
}

namespace rules {

/// Returns how many non-recovering voters, including the leader, must confirm the leadership before
/// a recovering replica counts again. A set of this size intersects every majority.
///
/// Catching up is not enough, because the leader may be deposed without knowing it. Suppose that a
/// leads epoch 5, b and c elect c in epoch 6, and b loses its disk. Having forgotten epoch 6, b
/// accepts a as leader and catches up. If b now counted, a and b could commit entries that conflict
/// with those of c. But a needs the confirmation of two voters other than b, and c rejects epoch 5.
constexpr std::size_t admission_quorum(std::size_t voters) {
  return voters - majority(voters) + 1;
}

}  // namespace rules
}  // namespace understudy::raft
