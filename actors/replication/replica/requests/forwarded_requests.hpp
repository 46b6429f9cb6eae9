#pragma once
/// The table of pending requests of an actor that forwards its clients' requests to other nodes: a
/// router. Lives inside that actor.
///
/// Toward a service_client, the table acts as a leader. The table opens sessions, deduplicates
/// retries (reply_cache.hpp), and sends each outcome to the client that awaits the outcome. The
/// actor chooses the target of each request, and must finish each request within its timeout.
///
/// Receives: OpenSession, WatchLeader, SubmitBatch.
/// Sends: SessionOpened, LeaderChanged, ReplyBatch.

#include "actors/replication/replica/requests/reply_cache.hpp"
#include "messages/handlers.hpp"

#include <chrono>
#include <functional>
#include <unordered_map>
#include <utility>
#include <vector>

namespace understudy {

class node_actor;

class forwarded_requests {
 public:
  struct pending {
    sender client;
    session_id session;
    request_sequence sequence;             ///< The request's number in the client's session.
    frame batch;                           ///< The SubmitBatch frame that contains the request.
    unsigned index = 0;                    ///< The request's position in `batch`.
    std::chrono::milliseconds timeout{0};  ///< The time within which the request must be finished.
  };
  /// Passes a new request to add() and starts to forward the request. `body` is the request's type
  /// and body.
  using forward_function = std::function<void(pending request, message::Request::Reader body)>;

  forwarded_requests(node_actor& self, forward_function forward);

  /// Returns a dispatch table with `handlers` and the handlers for OpenSession and WatchLeader.
  dispatch_table with_session_handlers(std::vector<typed_handler> handlers);
  /// Forwards the new requests of a SubmitBatch frame, and repeats the replies to finished
  /// requests.
  void submit(const frame& batch, const sender& from);
  /// Stores a new request under the `id` by which the actor identifies the request to its targets.
  void add(request_sequence id, pending request) { pending_.emplace(id, std::move(request)); }
  /// Returns the pending request `id`.
  const pending& at(request_sequence id) const { return pending_.at(id); }
  /// Sends the outcome of the pending request `id` to the client, and caches the outcome.
  void finish(request_sequence id, reply_cache::cached_reply outcome);

  /// Returns how much earlier than its client a request times out, so that the outcome reaches the
  /// client in time.
  static duration timeout_margin(duration timeout) { return timeout / 20; }

 private:
  void send_reply(const pending& request, const reply_cache::cached_reply& reply) const;

  node_actor& self_;
  forward_function forward_;
  reply_cache replies_;
  std::unordered_map<request_sequence, pending> pending_;
};

}  // namespace understudy
