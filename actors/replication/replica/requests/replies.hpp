#pragma once
/// Replies to client requests and the encoding of replies as ReplyBatch frames, shared by all
/// replication patterns. This module has no actor and does no I/O.

#include "messages/frame.hpp"
#include "messages/handlers.hpp"
#include "runtime/core/records/record_bytes.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/service/execute.hpp"

#include <optional>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

/// The reply to one request, before encoding.
struct request_reply {
  request_sequence sequence;
  message::Outcome outcome = message::Outcome::DONE;
  message::Reason reason = message::Reason::NONE;
  std::string text;
  std::string body;  ///< See message::Reply::body.
  /// If not null, replaces `body` with a reply stored in a log entry or the session table. Must
  /// stay valid until the reply is encoded.
  const std::string* body_ref = nullptr;
  /// The log index that must be committed before the reply is sent. If nullopt, all writes executed
  /// so far must be committed.
  std::optional<log_index> required_commit = {};
  pinned_bytes tail = {};          ///< See message::Reply::bodyTail.
  std::uint64_t etag = 0;          ///< See message::Reply::etag.
  bool is_final = false;           ///< See message::Reply::isFinal.
  bool is_repeated_write = false;  ///< True for the answer to a retry under an idempotency key.

  const std::string& bytes() const { return body_ref != nullptr ? *body_ref : body; }
  std::size_t size() const { return bytes().size() + tail.bytes.size(); }
};

/// Returns the reply to a request that is not executed. A retry whose key may be forgotten is not
/// *rejected*, because an earlier attempt may have run.
inline request_reply refusal_reply(request_sequence sequence, rejection cause) {
  const bool may_have_run = cause.reason == message::Reason::FORGOTTEN;
  return {sequence, may_have_run ? message::Outcome::UNKNOWN : message::Outcome::REJECTED,
          cause.reason, std::move(cause.text), std::move(cause.code)};
}

/// The text for the unknown outcome of a leaderless write whose replica has failed or restarted.
inline constexpr const char* replica_lost_text =
    "the replica that received the request failed before replying";

/// Returns the text that explains an unknown write outcome: only `acks` of the `needed` replicas
/// have stored the write.
std::string replica_acks_text(std::size_t acks, std::size_t needed);

/// The fields of a ReplyBatch that apply to all replies in the batch.
struct reply_batch_header {
  session_id session;
  log_index index;  ///< The log index that covers everything that the requests read or wrote.
  std::optional<duration> age;        ///< The staleness of reads; see message::ReplyBatch.
  std::string_view seen_vector = {};  ///< See message::ReplyBatch::seenVector.
  /// The entry that a coordinating client must wait for; see message::ReplyBatch::acksRequired.
  struct awaited_entry {
    std::size_t acks_required = 0;
    std::uint64_t origin = 0;
    std::uint64_t number = 0;
  };
  awaited_entry awaited = {};
};

/// Encodes `replies` as one ReplyBatch frame from `replica` to `to`, or as several frames of about
/// `bytes_max` bytes each. The first frame contains all replies whose outcome is not `done`,
/// because clients count rejections per frame. The frames take over large bodies without a copy.
std::vector<frame> encode_replies(const address& replica, const sender& to, understudy::epoch epoch,
                                  const reply_batch_header& header,
                                  std::vector<request_reply> replies, std::size_t bytes_max);

/// Encodes one frame that answers each of `requests` like `reply`, whose outcome is not `done`.
/// `requests` is a list of message::Request or message::Reply.
template <class List>
frame encode_refusals(const address& replica, const sender& to, understudy::epoch epoch,
                      session_id session, List requests, const request_reply& reply) {
  std::vector<request_reply> replies(requests.size(), reply);
  for (unsigned i = 0; i < requests.size(); ++i) replies[i].sequence = {requests[i].getSequence()};
  return encode_replies(replica, to, epoch, {session, {}, {}}, std::move(replies), SIZE_MAX)[0];
}

}  // namespace understudy
