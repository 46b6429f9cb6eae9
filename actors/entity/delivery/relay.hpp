#pragma once
/// The actor that drives the background work of one service: delivers the messages of the
/// outboxes, fires timers, and starts effects (effect_runner.hpp).
///
/// Every node runs a relay for each service with entities. A relay works on the partitions that its
/// node leads. With leader-leader and leaderless replication, the first replica that serves
/// and is not outdated (multi_writer/log_exchange/work_gate.hpp) takes that part. This choice only
/// avoids wasted work: the relay keeps no durable state, and every step is an OutboxRequest that is
/// safe to repeat and safe to send from a deposed leader.
///
/// A channel has at most one batch in flight, so messages stay in order:
///
///   1. sender:   take the next messages from the work index, where the commit hook has left them
///   2. receiver: deliver, which handles the new messages and advances the inbox in one log entry
///   3. sender:   acknowledge, which erases the messages of many batches at once
///
/// If the index lacks the messages, as after a failover or with several writers, step 1
/// acknowledges the previous batch and fetches the oldest messages. Step 1 returns only committed
/// messages, and step 2 waits for a quorum, whatever acknowledgement level the services have.
/// Otherwise a failover could undo a message that has left, or undo the handling of a message that
/// the sender has erased.
///
/// The receiver handles only as many messages as fit into one slice of time
/// (request_scheduler.hpp), and the next batch starts with the rest. Timers are fired likewise.
///
/// Under load, messages collect between two passes of the relay, and so share requests and log
/// entries. They collect for longer if the previous ones have caused no further work.
///
/// While the cluster view holds the work of a restored cluster, the relay starts no effect and
/// fires no timer. Messages between entities continue, because they stay within the cluster.
///
/// On a graceful shutdown, the relay starts no further effect, and waits until the results of the
/// running effects are committed, for at most effects_drain_timeout.
///
/// Receives: wake_relay, partition_leader, ServiceStatus, RunningEffects, node_status_changed.
/// Sends: StatusRequest, RunningEffects, and requests through the node's gateways.

#include "runtime/node/node_actor.hpp"

#include <string>

namespace understudy::entities {

/// How long all relays of a stopping node together wait for running effects.
inline constexpr std::chrono::seconds effects_drain_timeout{5};

/// Tells the relay that the service's work index has new work.
struct wake_relay {};

actor_key relay_key(const std::string& service);

caf::actor spawn_relay(caf::actor_system& system, const node_ptr& node, const std::string& service);

}  // namespace understudy::entities
