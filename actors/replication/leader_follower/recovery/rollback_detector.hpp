#pragma once
/// Detects that a Raft replica's disk was rolled back, for example by restoring a disk image. A
/// rolled-back disk looks intact, so the other replicas remember how far each replica's log was
/// durable.
///
/// The leader knows how far each follower has acknowledged the log, but that knowledge ends with
/// the leader. The leader therefore also appends *durable marks* to the log, each of which says
/// that one replica has stored the log up to some entry. It appends two marks after each start of a
/// replica, which it recognizes by a new random id, the replica's *incarnation*.
///
/// Suppose that b is stopped with a log that ends at entry 100, an image of its disk is taken, and
/// b starts again. The first mark, in entry 101, says that b has entry 100. That is also true of
/// the image, but the mark gives b a new entry to store. Once b has done so, the second mark says
/// that b has entry 101. If the image is restored later, b lacks entry 101, even if no client has
/// written anything in between.
///
/// Heartbeats and vote requests tell each replica how far its log is known to have been durable. If
/// the replica's log lacks that position, the disk was rolled back. The replica then stops counting
/// toward quorums until it has caught up (recovery_state.hpp). A rollback to a point after the
/// newest known position is not detected. Snapshots do not contain marks.
///
/// Invariant: a mark states what a disk has once stored, so it remains true, and is never
/// retracted, even if the entry that contains the mark is truncated.
///
/// A newer leader may also truncate the entry to which a mark points. A position therefore includes
/// the entry's epoch, and a replica ignores the position if its own log ends in a later epoch. A
/// false alarm remains possible between the truncation and the arrival of the first entry of a
/// later epoch. The replica then recovers as it would after a real rollback.

#include "actors/replication/leader_follower/election/voting_rules.hpp"
#include "actors/replication/leader_follower/roles.hpp"
#include "messages/ids.hpp"

#include <cstdint>
#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy::raft {

/// A statement in the log that the disk of `node` has durably stored a given entry.
struct durable_mark {
  node_id node;
  std::uint64_t incarnation = 0;
  /// The index of the first log entry that named `incarnation`, the random id of one start of the
  /// node's replica.
  log_index announced_index;
  rules::log_position durable;  ///< The last entry known to be durable on the node's disk.
};

/// The newest durable mark of each node.
class durable_marks {
 public:
  void update(const durable_mark& mark);
  const durable_mark* find(node_id node) const;

 private:
  std::vector<durable_mark> marks_;
};

namespace rules {

/// Returns true if `log` lacks the entry `durable`, which the disk is known to have stored. Returns
/// false if the entry was compacted or a newer leader may have replaced the entry.
bool is_rolled_back(const change_log& log, const log_position& durable);

/// Returns a new durable mark, which states how far the disk of `node` has stored the log, or
/// nullopt if no new mark is needed. The node's log is durable up to `match`. `previous` is the
/// node's newest mark, or null. `next` is the index of the log entry that will hold the new mark.
std::optional<durable_mark> new_mark(const durable_mark* previous, node_id node,
                                     std::uint64_t incarnation, const log_position& match,
                                     log_index next);

}  // namespace rules

/// Tells each replica how far its log is known to have been durable, so that the replica can detect
/// that its disk was reverted to older contents.
namespace rollback_detector {

struct durable_position {
  node_id node;
  rules::log_position position;
};

/// Returns, for each voter, the last entry that the voter is known to have stored durably,
/// according to the durable marks in the local log.
std::vector<durable_position> positions_from_log(const role_base& self);
/// Returns, for each follower, the last entry that the follower is known to have stored durably.
/// Uses the durable marks in the log or the follower's acknowledgements, whichever is higher.
std::vector<durable_position> positions_from_progress(const leader_actor& self);

template <class Request>
void fill_positions(const std::vector<durable_position>& positions, Request request) {
  auto list = request.initDurablePositions(static_cast<unsigned>(positions.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(positions[i].node.value);
    list[i].setIndex(positions[i].position.index.value);
    list[i].setEpoch(positions[i].position.epoch.value);
  }
}

/// Proposes a log entry with any new durable marks, which state how far a restarted replica has
/// stored the log. Call on every heartbeat.
void tick(leader_actor* self);

/// Returns false if `positions` show that the local disk was rolled back. The replica then persists
/// the `recovering` state, and this function keeps returning false until that write completes. On
/// false, the caller must not accept entries or grant a vote.
bool check_local_disk(follower_actor* self,
                      capnp::List<message::DurablePosition>::Reader positions);

}  // namespace rollback_detector
}  // namespace understudy::raft
