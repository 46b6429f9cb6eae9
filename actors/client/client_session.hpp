#pragma once
/// The client's side of a session (Raft thesis, 6.3).
///
/// The service deduplicates requests by session id and sequence number, which makes retries safe.
/// This class obtains the session id, and forgets the id when the service reports that the session
/// has expired. Several clients can live inside one actor and share its address. Each request for a
/// session therefore carries a random nonce, by which the client recognizes the reply.
///
/// Sends OpenSession to the replica on the client's node. Receives SessionOpened.

#include "actors/client/client_channel.hpp"

#include <cstdint>
#include <utility>

#include "messages/request.capnp.h"

namespace understudy {

class client_session {
 public:
  explicit client_session(client_channel channel) : channel_(std::move(channel)) {}

  bool is_open() const { return !id_.is_none(); }

  /// Returns the session id, or none while no session is open.
  session_id id() const { return id_; }

  /// Returns the id that batches without a session carry instead of a session id, so that the
  /// client can recognize their replies. The first call of `open` fixes this id.
  session_id sessionless_id() const { return sessionless_id_; }

  /// Requests a session unless a session is open. The caller repeats the call until `is_open()`.
  void open();

  /// Adopts the session that the service has opened.
  /// @returns false if the reply is a duplicate or belongs to another client.
  bool on_opened(message::SessionOpened::Reader reply);

  /// Closes the current session if its id is `expired`.
  void on_expired(session_id expired);

  /// Returns the hybrid logical clock timestamp for `SubmitBatch.firstSentAt`. The timestamp is
  /// never older than the session, even if this node's wall clock is behind the clocks of other
  /// nodes.
  std::uint64_t timestamp_now() const;

 private:
  client_channel channel_;
  session_id id_;
  session_id sessionless_id_;
  /// The random number that identifies the unanswered OpenSession request, or 0.
  std::uint64_t nonce_ = 0;
  std::uint64_t newest_timestamp_ = 0;  ///< The highest timestamp received from the service.
};

}  // namespace understudy
