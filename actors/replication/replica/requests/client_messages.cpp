#include "actors/replication/replica/requests/client_messages.hpp"

#include "runtime/node/node_actor.hpp"

#include <cstddef>
#include <utility>

namespace understudy {

namespace {

/// The most local clients, and the most proxies, that one replica notifies.
constexpr std::size_t watchers_max = 1024;

void write_routing(message::LeaderChanged::Routing::Builder to, const replica_routing& routing) {
  write_replica_id(to.initExecutor(), routing.executor);
  to.setClientCoordinates(routing.client_coordinates);
  to.setUnavailable(routing.unavailable);
  auto list = to.initReplicas(static_cast<unsigned>(routing.replicas.size()));
  for (unsigned i = 0; i < list.size(); ++i) write_replica_id(list[i], routing.replicas[i]);
}

}  // namespace

frame make_session_opened(const address& replica, const sender& client, understudy::epoch epoch,
                          std::uint64_t nonce, session_id session, std::uint64_t hlc_timestamp) {
  return make_frame<message::SessionOpened>(
      {0, replica, client.actor, epoch},
      [&](message::SessionOpened::Builder opened) {
        opened.setNonce(nonce);
        opened.setSession(session.value);
        opened.setHlcTimestamp(hlc_timestamp);
      },
      8);
}

acknowledgement acknowledgement_of(message::SubmitBatch::Reader batch,
                                   acknowledgement default_mode) {
  switch (batch.getAcknowledge()) {
    case message::Acknowledge::SERVICE: return default_mode;
    case message::Acknowledge::ASYNC: return acknowledgement::async;
    case message::Acknowledge::QUORUM: return acknowledgement::quorum;
    case message::Acknowledge::ALL: return acknowledgement::all;
  }
  return acknowledgement::all;  // Treat an unknown mode from a newer version as the strongest mode.
}

void send_leader_changed(node_actor& self, const address& client, const leader_notice& info) {
  (void)self.send_frame<message::LeaderChanged>(
      client, info.epoch,
      [&](message::LeaderChanged::Builder body) {
        body.setLeader(info.leader.value);
        body.setGraceful(info.graceful);
        if (!info.reason.empty()) body.setReason(info.reason);
        if (info.routing) write_routing(body.initRouting(), *info.routing);
      },
      32 + info.reason.size() / 8);
}

void redirect_batch(node_actor& self, const frame& batch, const sender& client,
                    const leader_notice& info) {
  if (batch.type() != capnp::typeId<message::SubmitBatch>()) return;
  opened_frame opened{batch};
  redirect_batch(self, opened.body<message::SubmitBatch>(), client, info);
}

void redirect_batch(node_actor& self, message::SubmitBatch::Reader submitted, const sender& client,
                    const leader_notice& info) {
  const auto requests = submitted.getRequests();
  (void)self.send_frame<message::ReplyBatch>(
      client.reply_address(), info.epoch,
      [&](message::ReplyBatch::Builder body) {
        body.setSession(submitted.getSession());
        auto replies = body.initReplies(requests.size());
        for (unsigned i = 0; i < requests.size(); ++i) {
          replies[i].setSequence(requests[i].getSequence());
          replies[i].setOutcome(message::Outcome::REDIRECTED);
          replies[i].setReason(message::Reason::NO_LEADER);
          replies[i].setLeader(info.leader.value);
          // The redirect is final, which means that the request has not run anywhere. That is not
          // known for a retry that names an epoch, which an earlier attempt may have executed.
          replies[i].setIsFinal(client.epoch.is_none());
        }
      },
      requests.size() * 8 + 16);
}

void leader_watchers::add(const sender& client, const leader_notice& info) {
  if (client.node == self_.node().id) {
    // A local client stays subscribed for as long as the replica runs.
    if (watchers_.size() >= watchers_max) return;
    watchers_.insert(client.reply_address());
  } else {
    // On another node, only the partition's proxy may subscribe, and only for a limited time.
    if (client.actor != self_.key()) return;
    std::erase_if(proxies_, [now = self_.now()](const auto& each) { return each.second < now; });
    if (proxies_.size() < watchers_max)
      proxies_[client.node] = self_.now() + proxy_subscription_time;
  }
  send_leader_changed(self_, client.reply_address(), info);
}

void leader_watchers::notify(const leader_notice& info) {
  // The entry in the node's table must not outlive the actor.
  const auto& observed = self_.node().observed;
  if (!has_table_entry_) {
    has_table_entry_ = true;
    self_.attach_functor(
        [observed, replica = self_.key()] { observed->leaders.update({replica}); });
  }
  observed->leaders.update({self_.key(), info.leader, info.epoch});

  for (const auto& each : watchers_) send_leader_changed(self_, each, info);
  for (const auto& [proxy, until] : proxies_)
    if (self_.now() <= until) send_leader_changed(self_, {proxy, self_.key()}, info);
}

}  // namespace understudy
