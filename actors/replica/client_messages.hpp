#pragma once
/// What the seats of all patterns say to their clients.

#include "actors/replica/reply_cache.hpp"
#include "messages/handlers.hpp"
#include "runtime/service/acknowledgement.hpp"

#include <set>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

class node_actor;

/// SessionOpened, from `seat`.
frame make_session_opened(const address& replica, const sender& client, understudy::epoch epoch,
                          std::uint64_t nonce, session_id session);
/// Opens a session that lives in that table, and tells its client.
void open_session(node_actor& self, reply_cache& cache, message::OpenSession::Reader request,
                  const sender& client);

/// Answers one request of a batch.
void send_single_reply(node_actor& self, const address& client, session_id session,
                       request_sequence sequence, const reply_cache::cached_reply& reply);

/// When a batch is answered: as its client says, else as usual.
acknowledgement acknowledgement_of(message::SubmitBatch::Reader batch,
                                   acknowledgement default_mode);

/// Who executes the requests of a node's clients, as they are told: see message::LeaderChanged.
struct leader_notice {
  node_id leader = {};  ///< none: nobody yet
  understudy::epoch epoch = {};
  std::string reason = {};  ///< nobody does
  /// The one before did not die, so the client's requests may go to any number of others.
  bool graceful = false;
  std::vector<node_id> replicas = {};
};

void send_leader_changed(node_actor& self, const address& client, const leader_notice& info);

/// The clients on this node that want to hear of every change.
class leader_watchers {
 public:
  explicit leader_watchers(node_actor& self) : self_(self) {}

  /// Tells it at once.
  void add(const sender& client, const leader_notice& info);
  void notify(const leader_notice& info) const;

 private:
  node_actor& self_;
  std::set<address> watchers_;
};

}  // namespace understudy
