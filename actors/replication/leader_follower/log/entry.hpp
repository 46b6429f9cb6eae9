#pragma once
/// The contents and encoding of a Raft log entry: the record changes and the replies of one batch
/// of requests. The leader encodes each entry once. The same bytes are sent to the followers,
/// stored in every log and applied.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "actors/replication/leader_follower/recovery/rollback_detector.hpp"
#include "messages/frame.hpp"
#include "messages/text.hpp"
#include "runtime/service/request_changes.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/state/state.hpp"

#include <capnp/serialize.h>

#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy::raft {

/// The reply to an executed request, stored in the log to deduplicate retries.
struct request_outcome {
  session_id session;
  request_sequence sequence;
  std::string reply;
};

/// Opens a client session, or discards the session's stored replies below `first_open`, the lowest
/// sequence number for which the client still awaits a reply.
struct session_update {
  session_id session;
  request_sequence first_open;
};

/// A request that the leader may acknowledge before a majority has the log entry. The entry keeps
/// the request, so that the write can be reported as lost if the entry is truncated. The request's
/// changes are entry_content::changes[changes_begin, changes_end). The request's body is
/// entry_content::async_bodies[body_begin, body_end).
struct async_request {
  std::size_t outcome_index = 0;  ///< The request's position in entry_content::outcomes.
  std::size_t changes_begin = 0;
  std::size_t changes_end = 0;
  std::uint64_t type = 0;
  std::size_t body_begin = 0;
  std::size_t body_end = 0;
};

/// The decoded contents of a log entry. Changes and outcomes are stored in deques, because
/// uncommitted_state keeps references to the elements while more are appended.
struct entry_content {
  std::deque<change> changes;
  std::deque<request_outcome> outcomes;
  std::vector<session_update> sessions;
  std::vector<async_request> async_requests;
  /// The bodies of `async_requests`, as concatenated Cap'n Proto stream messages.
  std::string async_bodies;
  /// The new group configuration, or empty if the membership is unchanged.
  std::vector<group_member> members;
  std::uint64_t assignment_version = 0;  ///< See group_configuration::assignment_version().
  std::vector<durable_mark> marks;
  /// When the entry was created, in milliseconds on the Raft group's replicated clock.
  std::int64_t created_ms = 0;
  node_id leader;  ///< The leader that created the entry.

  std::string_view body_of(const async_request& request) const {
    return std::string_view{async_bodies}.substr(request.body_begin,
                                                 request.body_end - request.body_begin);
  }
};

/// Encodes an entry. The entry's idempotency keys last for `idempotency_seconds`.
log_entry encode_entry(log_index index, understudy::epoch epoch, const entry_content& content,
                       std::uint32_t idempotency_seconds = UINT32_MAX);

/// Reads an encoded log entry without copying the bytes.
class entry_reader {
 public:
  explicit entry_reader(const log_entry& entry);
  message::LogEntry::Reader get();

 private:
  entry_bytes bytes_;
  std::optional<capnp::FlatArrayMessageReader> checked_;  ///< Empty for a flat entry.
};

/// Returns when the log entry was created, in milliseconds on the Raft group's replicated clock.
std::int64_t created_ms_of(const log_entry& entry);

/// Returns a change of an encoded entry. The key and the value point into the entry.
inline state_change view_of(message::Change::Reader change) {
  switch (change.which()) {
    case message::Change::VALUE:
      return {change_kind::put, text_of(change.getKey()), text_of(change.getValue())};
    case message::Change::ERASED: return {change_kind::erased, text_of(change.getKey()), {}};
    case message::Change::CLEARED: break;
  }
  return {change_kind::cleared, {}, {}};
}

/// Decodes only the changes, outcomes and session updates of an entry.
entry_content effects_of(const log_entry& entry);

/// Reconstructs the original body of a request that was logged with acknowledgement `async`. To
/// save space, the log omits bytes that also occur in one of the entry's `changes`, and this
/// function restores those bytes. Returns nullopt if the request is malformed.
std::optional<std::string> body_of(message::AsyncRequest::Reader request,
                                   capnp::List<message::Change>::Reader changes);

/// Returns the group configuration in the entry, or nullopt if the entry has no valid
/// configuration.
std::optional<group_configuration> configuration_of(const log_entry& entry);

/// Returns the rollback detection marks in the entry (rollback_detector.hpp).
std::vector<durable_mark> durable_marks_of(const log_entry& entry);

/// Returns a copy of `entry` without client data, for a witness (a voter that stores no records).
/// The copy keeps the index, epoch, time, leader, membership and the marks for detecting disk
/// rollbacks.
log_entry strip_for_witness(const log_entry& entry);

/// A byte range that occurs both in a request and in the record that the request wrote, typically
/// the value. An async request is stored in the log without this range. Otherwise each async write
/// would take twice the log space and replication bandwidth.
struct shared_range {
  std::size_t request_offset = 0;
  std::size_t record_offset = 0;
  /// The length in bytes, or 0 if no range is long enough to be worth omitting.
  std::size_t size = 0;
};

/// Finds a word-aligned range that two Cap'n Proto messages share. Tries the common suffix first,
/// because the last field set is stored at the end. Then tries a range that covers the middle of
/// the record. The result is not necessarily the longest shared range.
shared_range find_shared_range(std::string_view request, std::string_view record);

/// Values, replies and entries of at least this size are referenced by a message instead of being
/// copied. The log writes an entry without a copy from the same size on. Smaller data is copied to
/// keep the number of message segments low.
constexpr std::size_t zero_copy_bytes_min = 256u << 10;
/// The words that the pointer to referenced data takes in addition (Cap'n Proto's landing pad).
constexpr std::size_t zero_copy_overhead_words = 2;

/// Decodes and validates an entry from the AppendRequest frame `from`. A large entry that makes up
/// most of the frame references the frame; other entries are copied. Returns nullopt if the bytes
/// are not an entry.
std::optional<log_entry> decode_entry(capnp::Data::Reader bytes, const frame& from);

}  // namespace understudy::raft
