#pragma once
/// A log entry's content: what one batch of requests changed, and their outcomes. Encoded
/// once by the leader; the same bytes go over the wire, into every log, and are applied.

#include "actors/leader_follower/membership/configuration.hpp"
#include "actors/leader_follower/recovery/rollback_detector.hpp"
#include "messages/frame.hpp"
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

namespace understudy {

struct request_outcome {
  session_id session;
  request_sequence sequence;
  std::string reply;
};

struct session_update {
  session_id session;
  request_sequence first_open;
};

/// A request that may be answered before a majority has its entry. What it changed is
/// [changes_begin, changes_end) of the entry's changes; what it asked, [body_begin, body_end) of
/// the entry's bodies.
struct async_request {
  std::size_t outcome_index = 0;  ///< its place in the entry's outcomes
  std::size_t changes_begin = 0;
  std::size_t changes_end = 0;
  std::uint64_t type = 0;
  std::size_t body_begin = 0;
  std::size_t body_end = 0;
};

/// Adding never moves what is there already: `speculation` keeps views of it.
struct entry_content {
  std::deque<change> changes;
  std::deque<request_outcome> outcomes;
  std::vector<session_update> sessions;
  std::vector<async_request> async_requests;
  std::string async_bodies;           ///< of the early ones: Cap'n Proto stream messages
  std::vector<group_member> members;  ///< a new configuration, unless empty
  std::vector<durable_mark> marks;
  std::int64_t created_ms = 0;  ///< by the group's time
  node_id leader;               ///< that makes the entry

  std::string_view body_of(const async_request& request) const {
    return std::string_view{async_bodies}.substr(request.body_begin,
                                                 request.body_end - request.body_begin);
  }
  bool empty() const {
    return changes.empty() && outcomes.empty() && sessions.empty() && members.empty() &&
           marks.empty();
  }
};

log_entry encode_entry(log_index index, understudy::epoch epoch, const entry_content& content);

/// Reads an entry in place.
class entry_reader {
 public:
  explicit entry_reader(const log_entry& entry);
  message::LogEntry::Reader get() { return reader_.getRoot<message::LogEntry>(); }

 private:
  entry_bytes bytes_;
  capnp::FlatArrayMessageReader reader_;
};

/// The group's time when the entry was made.
std::int64_t created_ms_of(const log_entry& entry);

/// The changes, outcomes and sessions of an entry.
entry_content effects_of(const log_entry& entry);

/// A request as it came, of an entry with these changes; nullopt: malformed.
std::optional<std::string> body_of(message::AsyncRequest::Reader request,
                                   capnp::List<message::Change>::Reader changes);

/// The configuration that the entry begins; nullopt: none, or none that is well formed.
std::optional<group_configuration> configuration_of(const log_entry& entry);

/// What the entry tells of disks.
std::vector<durable_mark> durable_marks_of(const log_entry& entry);

/// What a witness gets of an entry: that there is one, the members that it begins, and what it
/// tells of disks.
log_entry strip_for_witness(const log_entry& entry);

/// What a request and the record that it made have in common: as a rule the largest part of both. A
/// request that is kept for the loss journal is stored without it. Otherwise an async write would
/// take twice the log, and twice the bytes to each follower.
/// `size` bytes at `in_request` of the one and at `in_record` of the other.
struct shared_range {
  std::size_t request_offset = 0;
  std::size_t record_offset = 0;
  std::size_t size = 0;  ///< 0: too little to be worth it
};

/// One run that two Cap'n Proto messages share, in whole words: the one at their ends, which is
/// where the field that was set last lies, else one that has the middle of the record. Not always
/// the longest that there is.
shared_range find_shared_range(std::string_view request, std::string_view record);

/// So much is not copied into the next message, but referred to. Less is: a message has few
/// segments.
constexpr std::size_t zero_copy_bytes_min = 1u << 20;

/// Takes an entry as it came in the frame of an AppendRequest. One that is most of the frame stays
/// in it; others are copied. nullopt: not an entry.
std::optional<log_entry> decode_entry(capnp::Data::Reader bytes, const frame& from);

}  // namespace understudy
