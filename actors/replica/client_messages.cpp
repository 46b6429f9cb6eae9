#include "actors/replica/client_messages.hpp"

#include "actors/replica/replies.hpp"
#include "runtime/node/node_actor.hpp"

#include <cstddef>

namespace us {

namespace {

constexpr std::size_t watchers_max = 1024;

}  // namespace

frame opened_session(const address& replica, const sender& client, us::epoch epoch,
                     std::uint64_t nonce, session_id session) {
  return make_frame<message::SessionOpened>(
      {0, replica, client.actor, epoch},
      [&](message::SessionOpened::Builder opened) {
        opened.setNonce(nonce);
        opened.setSession(session.value);
      },
      8);
}

void open_session(node_actor& self, reply_cache& in, message::OpenSession::Reader request,
                  const sender& client) {
  (void)self.node().send(client.node, opened_session({self.node().id, self.key()}, client, {},
                                                     request.getNonce(), in.open()));
}

void send_single_reply(node_actor& self, const address& client, session_id session,
                request_sequence sequence, const reply_cache::cached_reply& what) {
  const auto all = encode_replies(
      {self.node().id, self.key()}, {client.node, client.actor, {}}, {}, {session, {}, {}},
      {{sequence, what.outcome, what.reason, what.text, what.reply}}, what.reply.size());
  for (const auto& msg : all) (void)self.node().send(client.node, msg);
}

acknowledgement when_of(message::SubmitBatch::Reader batch, acknowledgement usual) {
  switch (batch.getAcknowledge()) {
    case message::Acknowledge::SERVICE: return usual;
    case message::Acknowledge::ASYNC: return acknowledgement::async;
    case message::Acknowledge::QUORUM: return acknowledgement::quorum;
    case message::Acknowledge::ALL: return acknowledgement::all;
  }
  return acknowledgement::all;  // a newer program's, that may promise more
}

void tell_leader(node_actor& self, const address& client, const known_leader& now) {
  (void)self.send_frame<message::LeaderChanged>(
      client, now.epoch,
      [&](message::LeaderChanged::Builder told) {
        told.setLeader(now.leader.value);
        told.setUnharmed(now.unharmed);
        if (!now.reason.empty()) told.setReason(now.reason);
        if (now.replicas.empty()) return;
        auto all = told.initReplicas(static_cast<unsigned>(now.replicas.size()));
        for (unsigned i = 0; i < all.size(); ++i) all.set(i, now.replicas[i].value);
      },
      8 + now.replicas.size() + now.reason.size() / 8);
}

void leader_watchers::add(const sender& client, const known_leader& now) {
  if (client.node != self_.node().id || watchers_.size() >= watchers_max) return;
  watchers_.insert(client.where());
  tell_leader(self_, client.where(), now);
}

void leader_watchers::tell(const known_leader& now) const {
  for (const auto& each : watchers_) tell_leader(self_, each, now);
}

}  // namespace us
