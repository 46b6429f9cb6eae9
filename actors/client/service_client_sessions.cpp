// The client's session, and batches that are sent again: in a new session, or without what was
// answered.
#include "actors/client/service_client.hpp"

#include <algorithm>
#include <functional>
#include <vector>

namespace us {

namespace {

/// Copies what is not answered yet of a batch. `now`: what is sent under another session than
/// before is sent anew. `executor`: see SubmitBatch.
frame with_session(const frame& built, session_id session, request_sequence first_open,
                   node_id executor, std::uint64_t now,
                   const std::function<bool(request_sequence)>& open) {
  opened_frame opened{built};
  auto from = opened.body<message::SubmitBatch>();
  std::vector<message::Request::Reader> left;
  auto last = from.getLast();
  for (auto request : from.getRequests()) {
    last = std::max(last, request.getSequence());
    if (open({request.getSequence()})) left.push_back(request);
  }
  return make_frame<message::SubmitBatch>(
      built.head(),
      [&](message::SubmitBatch::Builder to) {
        to.setSession(session.value);
        to.setFirstOpen(first_open.value);
        to.setTimeoutMillis(from.getTimeoutMillis());
        to.setAcknowledge(from.getAcknowledge());
        to.setOnlyReads(from.getOnlyReads());
        if (from.hasSeen()) to.setSeen(from.getSeen());
        to.setBorn(session.value == from.getSession() ? from.getBorn() : now);
        to.setExecutor(executor.value);
        to.setLast(last);
        auto requests = to.initRequests(static_cast<unsigned>(left.size()));
        for (unsigned i = 0; i < requests.size(); ++i) requests.setWithCaveats(i, left[i]);
      },
      built.words().size());
}

}  // namespace

void service_client::open_session() {
  if (!session_.none()) return;
  if (nonce_ == 0) nonce_ = node_->ports.random->next() | 1;
  (void)node_->send(node_->id,
                    make_frame<message::OpenSession>(
                        {0, {node_->id, key_}, seat_, {}},
                        [&](message::OpenSession::Builder to) { to.setNonce(nonce_); }, 4));
}

void service_client::session_opened(message::SessionOpened::Reader opened) {
  if (!session_.none() || opened.getNonce() != nonce_) return;  // an answer that came twice
  session_ = {opened.getSession()};
  newest_stamp_ = std::max(newest_stamp_, opened.getStamp());
  nonce_ = 0;
  for (auto& b : batches_)
    if (b.needs_session && b.session.none()) begin(b);
}

/// Sends a batch under the present session, for the first time as far as that knows.
void service_client::begin(batch& b) {
  if (session_.none() || b.waiting == 0) return;
  b.session = session_;
  b.executor = {};
  b.attempts = b.refused = 0;
  leave_out_answered(b);
  send(b);
}

/// Above all what was rejected: another leader would execute it.
void service_client::leave_out_answered(batch& b) {
  b.sent = with_session(b.sent, b.session, batches_.front().first, b.named, stamp_now(),
                        [&b](request_sequence s) { return !b.answered[s.value - b.first.value]; });
  b.in_frame = b.waiting;
}

}  // namespace us
