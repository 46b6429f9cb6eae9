#pragma once
/// Answers to a client's batch, and the frames that carry them: for seats of every pattern. No
/// actor, no I/O.

#include "messages/frame.hpp"
#include "messages/handlers.hpp"
#include "runtime/ports/clock.hpp"

#include <optional>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

struct request_reply {
  request_sequence sequence;
  message::Outcome outcome = message::Outcome::DONE;
  message::Reason reason = message::Reason::NONE;
  std::string text;
  std::string body;
  /// The body, where an entry or the session table holds it until the answers are encoded.
  const std::string* body_ref = nullptr;
  /// What must be committed before it may be told; nullopt: everything executed so far.
  std::optional<log_index> required_commit = {};
  std::uint64_t etag = 0;   ///< see message::Reply
  std::uint64_t entry = 0;  ///< the same

  const std::string& bytes() const { return body_ref != nullptr ? *body_ref : body; }
};

/// Why the rest of a batch is refused when the answers of the first ones fill too many messages.
inline constexpr const char* replies_too_large_text =
    "the answers to what was asked at once are too long: ask for less at a time";

/// Why a request that says of itself that it only reads is refused.
inline constexpr const char* not_a_read_text =
    "this request may change something: leave out `reads`";

/// Why one is refused whose name was used before, for something else.
inline constexpr const char* idempotency_conflict_text =
    "another request was executed under the same Idempotency-Key";

/// "1 of 2 owners have it on their disks": why the outcome of a write is unknown.
std::string replica_acks_text(std::size_t acks, std::size_t needed);

struct reply_batch_header {
  session_id session;
  log_index index;                    ///< what they have seen or done is in the log up to here
  std::optional<duration> age;        ///< of reads; see message::ReplyBatch
  std::string_view seen_vector = {};  ///< see message::ReplyBatch
  std::size_t durable_replicas = 0;   ///< the same
};

/// A ReplyBatch from `seat` to who sent the batch; or several, of about `bytes_max` each, when
/// there is more to tell. The first has all that is no outcome: clients count what refused them by
/// frame.
std::vector<frame> encode_replies(const address& replica, const sender& to, understudy::epoch epoch,
                                  const reply_batch_header& header,
                                  const std::vector<request_reply>& replies, std::size_t bytes_max);

}  // namespace understudy
