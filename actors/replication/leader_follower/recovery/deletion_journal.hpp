#pragma once
/// Completes the loss journal of a Raft replica that has moved away and is about to be deleted.
///
/// Suppose that leader a is cut off, and acknowledges write x with `acknowledge = "async"`. Nodes b
/// and c elect a new leader, which removes node a from the group. No leader ever compares its log
/// with that of node a, so x is never truncated, and truncation_journal does not record it.
///
/// Node a cannot tell whether x reached another node. It therefore journals as `uncertain` every
/// write that it has acknowledged as the leader, and whose commit its log does not show. Only the
/// files are used, because node a may have been down during the move.

#include "actors/replication/leader_follower/group.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <string>

namespace understudy::raft {

/// Returns the work item that completes the loss journal of the replica of `partition`. `limits`
/// are the limits of the whole service. The work item also marks the earlier losses as `uncertain`,
/// because the replica will not see whether a client's retry is executed.
///
/// The work item requires that the replica has stopped. It blocks, is safe to repeat, and fails
/// with `newer_format` or a disk error. If the log is corrupted or `is_last_attempt` is true, the
/// work item reports the failure as an event instead, so that the deletion can proceed.
std::function<status()> make_deletion_journal_work(const node_context& node,
                                                   const std::string& service,
                                                   const partition_id& partition,
                                                   const replica_limits& limits,
                                                   bool is_last_attempt);

}  // namespace understudy::raft
