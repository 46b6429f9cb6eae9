// The router has two tasks, one per section:
//
// 1. It tells the node's clients which replica is the *executor*, the one that runs their new
//    requests. Every event ends in update(), which sends a *notice* if that answer has changed.
// 2. It routes the frames that arrive: to the local replica, or once to another node.
//
// A client names the incarnation of the executor in each write.
#include "actors/replication/multi_writer/routing/request_router.hpp"

#include "actors/replication/replica/requests/replies.hpp"

#include <algorithm>
#include <utility>

#include "messages/leader_follower.capnp.h"

namespace understudy::multi_writer {

namespace {

/// The time between two attempts to hear from the replicas that are not ready.
constexpr duration watch_interval = std::chrono::seconds{1};
/// Replaces `watch_interval` during the first second without an executor.
constexpr duration urgent_watch_interval = std::chrono::milliseconds{100};

}  // namespace

rejection rerouted_rejection() {
  return {message::Reason::SESSION_EXPIRED, "the replica no longer accepts requests"};
}

request_router::request_router(node_actor& self, const group& replica_group,
                               std::function<void()> on_change)
    : self_(self), group_(replica_group), on_change_(std::move(on_change)) {
  post(self.node().registry->find(monitor_key()), watch_nodes{self.handle(), /*early=*/true});
  update();
}

std::vector<typed_handler> request_router::handlers() {
  return {
      on<message::WatchLeader>([this](auto, const sender& from) { watchers_.add(from, notice_); }),
      on<message::WatchReplica>([this](auto, const sender& from) { tracker_.on_watch(from.node); }),
      on<message::ReplicaAvailability>([this](auto report, const sender& from) {
        tracker_.on_availability(report, from);
        update();
        on_change_();
      }),
      on<message::TransferRequest>([this](auto, const sender& from) {
        const auto text = group_.name() + " " + std::string{group_.words.lead_unsupported};
        (void)self_.send_frame<message::TransferReply>(from.reply_address(), {},
                                                       [&](auto reply) { reply.setReason(text); });
      })};
}

std::size_t request_router::running_count() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(notice_.routing->replicas, [this](const replica_id& each) {
        return each.incarnation != 0 && group_.assignment.has_replica(each.node);
      }));
}

// -- Telling the clients

void request_router::set_local(local_replica state) {
  if (state == local_) return;
  local_ = std::move(state);
  tracker_.set_local(local_.incarnation, local_.readiness);
  update();
}

void request_router::on_node_changed(const node_status_changed& change) {
  tracker_.on_node_changed(change);
  if (!group_.assignment.involves(change.node)) return;
  update();
  on_change_();
}

void request_router::on_assignment_changed() {
  tracker_.on_assignment_changed();
  update();
}

/// Tells the clients that there is no executor. They then subscribe again, and so find the actor
/// that replaces this one.
void request_router::on_exit() {
  tracker_.set_local(/*incarnation=*/0, readiness::UNAVAILABLE);
  watchers_.notify(
      {.graceful = true, .routing = replica_routing{.replicas = tracker_.running_replicas()}});
}

/// Tells the local clients about changes of the executing replica and of the running replicas.
void request_router::update() {
  const auto& node = self_.node();
  if (!executor().is_none()) last_routed_at_ = self_.now();

  // Even a degraded replica is better than one that may hide records.
  const bool is_trusted =
      node.key_checks->standing_of(group_.service.name()) == key_standing::trusted;
  const bool avoids_local = !is_trusted && local_.readiness == readiness::DEGRADED;

  // Build the new notice from the tracker. The change is graceful unless the previous executor has
  // crashed; executor() still returns that one while the arguments are evaluated.
  auto previous = std::exchange(
      notice_,
      {.leader = tracker_.first_replica(),
       .graceful = !tracker_.has_crashed(executor()),
       .routing = replica_routing{tracker_.executor(avoids_local), tracker_.running_replicas(),
                                  group_.client_coordinates}});
  auto& routing = *notice_.routing;

  // An exclusive local replica overrides the selection, even while it cannot serve.
  if (local_.is_exclusive) {
    const bool serves = local_.readiness != readiness::UNAVAILABLE;
    routing.executor = serves ? replica_id{node.id, local_.incarnation} : replica_id{};
    notice_.leader = routing.executor.node;
  }

  // Without an executor, the clients are told why they wait.
  if (routing.executor.is_none() && group_.assignment.has_replica(node.id)) {
    notice_.reason = local_.waiting_reason;
  } else if (routing.executor.is_none()) {
    // A node without a replica rejects requests once its last replica has been gone for a while.
    routing.unavailable =
        running_count() == 0 && self_.now() - last_routed_at_ >= 2 * node.timing.heartbeat_timeout;
    notice_.reason = "0 of " + std::to_string(group_.replicas().size()) + " replicas are serving";
  }

  schedule_tick();
  const bool has_changed = notice_.leader != previous.leader ||
                           notice_.routing != previous.routing || notice_.reason != previous.reason;
  if (has_changed) watchers_.notify(notice_);
}

/// Keeps a timer running while there is no executor, or the tracker has messages to repeat.
void request_router::schedule_tick() {
  const bool has_executor = !executor().is_none();
  const bool needs_tick = !has_executor || tracker_.needs_tick();
  if (!needs_tick || tick_timer_.is_running()) return;

  const bool is_urgent = !has_executor && self_.now() - last_routed_at_ < watch_interval;
  tick_timer_.restart(self_, is_urgent ? urgent_watch_interval : watch_interval, [this] {
    tracker_.tick();
    update();
  });
}

// -- Routing frames

bool request_router::route(const frame& request, message::SubmitBatch::Reader batch,
                           const sender& from, bool prefers_local_read) {
  const auto here = self_.node().id;

  // A read may run anywhere, and more than once.
  if (batch.getReadOnly()) {
    const bool runs_here = from.node != here || executor() == here || prefers_local_read;
    if (runs_here && local_.readiness != readiness::UNAVAILABLE) return true;
    forward(executor(), request, from);
    return false;
  }

  // A write may run only at the incarnation that it names, which alone can recognize a retry.
  const auto named = read_replica_id(batch.getExecutor());
  if (named.is_none()) {
    watchers_.add(from, notice_);  // The client lacks the routing.
  } else if (named.node != here) {
    // A client that counts its own quorum has already sent the batch to all replicas. Forwarding it
    // to no node sends nothing, but still renews the tracker's subscriptions.
    forward(batch.getClientCoordinates() ? node_id{} : named.node, request, from);
  } else if (local_.incarnation != 0) {
    // The batch names this node. While the store opens, it is dropped, and the client retries.
    if (named.incarnation == local_.incarnation) return true;
    reply_restarted(batch, from);
  }
  return false;
}

bool request_router::route_session(const frame& request, const sender& from) {
  if (from.node != self_.node().id || executor() == self_.node().id) return true;
  forward(executor(), request, from);
  return false;
}

/// Passes a local client's frame to the node `to`, which replies directly to the client.
void request_router::forward(node_id to, const frame& request, const sender& from) {
  // A frame is forwarded only once, so that nodes with different opinions form no loop.
  if (from.node != self_.node().id || to == self_.node().id) return;
  tracker_.on_forward();
  if (!to.is_none()) (void)self_.node().send(to, request);
  update();
}

/// Answers a batch that names an earlier incarnation of the local replica. That incarnation may
/// have executed the batch, but its table of executed requests is gone, so the outcome is unknown.
void request_router::reply_restarted(message::SubmitBatch::Reader batch, const sender& from) {
  const auto& node = self_.node();
  const request_reply unknown{
      {}, message::Outcome::UNKNOWN, message::Reason::UNREACHABLE, replica_lost_text, {}};
  (void)node.send(from.node, encode_refusals({node.id, self_.key()}, from, {}, {batch.getSession()},
                                             batch.getRequests(), unknown));

  // The client's routing is outdated, so send the current one to the client and to its node.
  watchers_.add(from, notice_);
  if (from.node != node.id) tracker_.on_watch(from.node);
}

}  // namespace understudy::multi_writer
