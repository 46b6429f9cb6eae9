#include "actors/replication/replica/requests/forwarded_requests.hpp"

#include "actors/replication/replica/requests/client_messages.hpp"
#include "actors/replication/replica/requests/replies.hpp"
#include "runtime/node/node_actor.hpp"

#include <utility>

namespace understudy {

forwarded_requests::forwarded_requests(node_actor& self, forward_function forward)
    : self_(self), forward_(std::move(forward)), replies_(self.node().ports.random->next()) {
  self.inspect_backlog("forwarded requests", [this] { return pending_.size(); });
}

dispatch_table forwarded_requests::with_session_handlers(std::vector<typed_handler> handlers) {
  dispatch_table table{std::move(handlers)};
  table.add(on<message::OpenSession>(
      [this](auto request, const sender& from) { open_session(self_, replies_, request, from); }));
  table.add(on<message::WatchLeader>([this](auto, const sender& from) {
    send_leader_changed(self_, from.reply_address(), {.leader = self_.node().id});
  }));
  return table;
}

void forwarded_requests::submit(const frame& batch, const sender& from) {
  opened_frame opened{batch};
  const auto header = opened.body<message::SubmitBatch>();
  const session_id session{header.getSession()};
  replies_.advance(session, {header.getFirstPending()});
  std::chrono::milliseconds timeout{header.getTimeoutMillis()};
  timeout -= std::chrono::floor<std::chrono::milliseconds>(timeout_margin(timeout));
  const auto requests = header.getRequests();
  for (unsigned i = 0; i < requests.size(); ++i) {
    pending request{from, session, {requests[i].getSequence()}, batch, i, timeout};
    const auto [is_new, cached] = replies_.check(session, request.sequence);
    if (cached != nullptr) send_reply(request, *cached);
    if (!is_new) continue;
    replies_.start(session, request.sequence);
    forward_(std::move(request), requests[i]);
  }
}

void forwarded_requests::finish(request_sequence id, reply_cache::cached_reply outcome) {
  const auto& request = at(id);
  send_reply(request, outcome);
  replies_.complete(request.session, request.sequence, std::move(outcome));
  pending_.erase(id);
}

void forwarded_requests::send_reply(const pending& request,
                                    const reply_cache::cached_reply& reply) const {
  const auto frames = encode_replies(
      {self_.node().id, self_.key()}, request.client, {}, {request.session, {}, {}},
      {{request.sequence, reply.outcome, reply.reason, reply.text, reply.body}}, reply.body.size());
  for (const auto& each : frames) (void)self_.node().send(request.client.node, each);
}

}  // namespace understudy
