#pragma once
/// What the seats of all patterns say to their clients.

#include "actors/replica/reply_cache.hpp"
#include "messages/handlers.hpp"
#include "runtime/service/acknowledgement.hpp"

#include <set>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace us {

class node_actor;

/// SessionOpened, from `seat`.
frame opened_session(const address& replica, const sender& client, us::epoch epoch,
                     std::uint64_t nonce, session_id session);
/// Opens a session that lives in that table, and tells its client.
void open_session(node_actor& self, reply_cache& in, message::OpenSession::Reader request,
                  const sender& client);

/// Answers one request of a batch.
void send_single_reply(node_actor& self, const address& client, session_id session,
                request_sequence sequence, const reply_cache::cached_reply& what);

/// When a batch is answered: as its client says, else as usual.
acknowledgement when_of(message::SubmitBatch::Reader batch, acknowledgement usual);

/// Who executes the requests of a node's clients, as they are told: see message::LeaderChanged.
struct known_leader {
  node_id leader = {};  ///< none: nobody yet
  us::epoch epoch = {};
  std::string reason = {};  ///< nobody does
  /// The one before did not die, so the client's requests may go to any number of others.
  bool unharmed = false;
  std::vector<node_id> replicas = {};
};

void tell_leader(node_actor& self, const address& client, const known_leader& now);

/// The clients on this node that want to hear of every change.
class leader_watchers {
 public:
  explicit leader_watchers(node_actor& self) : self_(self) {}

  /// Tells it at once.
  void add(const sender& client, const known_leader& now);
  void tell(const known_leader& now) const;

 private:
  node_actor& self_;
  std::set<address> watchers_;
};

}  // namespace us
