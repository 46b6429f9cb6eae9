#pragma once
/// Encodes the request that produced a log entry (crdt::entry::metadata). The metadata suffices to
/// resubmit the request if its write is lost, and lets any replica reply to a retry.
///
/// The metadata is stored in the log and sent to peers. The reply is optional. Malformed metadata
/// is treated as absent.

#include "messages/ids.hpp"
#include "runtime/crdt/entry.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::multi_writer {

/// Read ones are views of the notes.
struct request_metadata {
  session_id session;
  request_sequence sequence;
  std::uint64_t type = 0;      ///< 0: the request was too long to be noted
  std::string_view body = {};  ///< a Cap'n Proto stream message

  struct reply_info {
    request_sequence first_open;  ///< the first of its session that had no outcome then
    std::string_view reply_body;  ///< a Cap'n Proto stream message
    bool single_ack = false;      ///< it is told as soon as the disk of whoever executed it has it
    std::uint64_t idempotency_key = 0;  ///< its client's own for it; 0: none
    std::uint64_t fingerprint = 0;      ///< tells requests apart that come under one name
  };
  std::optional<reply_info> reply = {};
};

std::string encode(const request_metadata& metadata);
/// nullopt: there are none, or they are malformed. What was left out of the request is missing, as
/// if it had been too long.
std::optional<request_metadata> decode_metadata(std::string_view bytes);

/// In place of what `into` has: the notes of an entry that made these changes. They leave out the
/// end of the request that is the end of what it wrote, too: the value of a SET is in its entry
/// once.
void encode(const request_metadata& metadata, const std::vector<crdt::change>& changes,
            std::string& into);
/// An entry's notes with all of its request.
std::string expand_metadata(const crdt::entry& source);

}  // namespace understudy::multi_writer
