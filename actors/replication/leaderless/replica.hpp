#pragma once
/// The leaderless replica: the actor that stores one partition on one node. The replica executes
/// the commands of the node's coordinator (coordinator.hpp), exchanges entries with the other
/// replicas (multi_writer/replica_core.hpp), and reports its progress to the coordinator.
///
/// A replica with a new, copied or rolled-back directory may have lost acknowledged writes. Such a
/// replica executes nothing, and counts for neither R nor W, until it has merged with a majority of
/// the other replicas. A replica with an intact directory serves once it has caught up with the
/// reachable peers, or alone after the heartbeat timeout. A joining replica follows the rules of
/// multi_writer/moves/ instead.

#include "actors/replication/multi_writer/condition.hpp"
#include "actors/replication/multi_writer/log_exchange/replication_progress.hpp"
#include "actors/replication/multi_writer/requests/request_executor.hpp"
#include "runtime/node/node_actor.hpp"

#include <string>

namespace understudy::leaderless {

// -- Messages from the coordinator to the replica. The replica also accepts OpenSession frames.

/// Makes the replica query the version vectors of all peers. Rounds are numbered from 1.
struct start_round {
  std::uint64_t round = 0;
};

/// Makes the replica execute a SubmitBatch frame and reply with a multi_writer::executed_batch. If
/// the replica is not serving, the requests are rejected with multi_writer::rerouted_rejection().
struct execute_batch {
  frame batch;
  sender client;
  multi_writer::execute_options options;
};

/// Makes the replica run a periodic task and reply with task_finished.
struct run_task {
  std::size_t task = 0;  ///< The position in service::periodic_tasks().
};

/// Makes the replica follow a new assignment, which still involves the node.
struct adopt_assignment {
  assignment next;
};

/// Makes the replica send a ServiceStatus to `client`, including the coordinator's view.
struct report_status {
  sender client;
  multi_writer::routing_facts routing;
  std::string rejection;  ///< Why the service's default quorums cannot be met, or empty.
  bool peer_disks_full = false;
};

// -- Messages from the replica to the coordinator

/// Sent after each change, and with every heartbeat.
struct replica_state {
  std::uint64_t incarnation = 0;  ///< 0 until the store is open.
  bool serving = false;
  std::string waiting_reason = {};  ///< The condition that a starting replica waits for, if any.
  multi_writer::replication_progress progress = {};
  bool is_last_resort = false;  ///< See replica_core::is_last_resort().
};

struct task_finished {
  std::size_t task = 0;
  bool has_more = false;
};

/// Spawns the replica of one partition. The replica reports to the local actor `coordinator`.
caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group, caf::actor coordinator);

}  // namespace understudy::leaderless
