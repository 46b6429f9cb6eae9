#pragma once
/// Encodes the request that produced a log entry (crdt::entry::metadata). The metadata suffices to
/// resubmit the request if its write is lost. If the request has an idempotency key, the metadata
/// also holds the reply, so that any replica can answer a retry.
///
/// The metadata is stored in the log and sent to peers. Malformed metadata is treated as absent.

#include "actors/replication/multi_writer/crdt/entry.hpp"
#include "messages/ids.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::multi_writer {

/// After decoding, the string views point into the encoded bytes.
struct request_metadata {
  session_id session;
  request_sequence sequence;
  std::uint64_t type = 0;      ///< The request's type id, or 0 if the body is not available.
  std::string_view body = {};  ///< The request as a Cap'n Proto stream message.

  /// The scoped_idempotency_key(). If 0, the next three fields are not stored.
  std::uint64_t idempotency_key = 0;
  std::uint64_t fingerprint = 0;  ///< A hash that distinguishes requests with the same key.
  std::string_view reply = {};    ///< See kept_reply().
  std::uint32_t owner = 0;        ///< The share_id::number() to which the key is charged.
};

/// Replaces the contents of `into` with the metadata of an entry that made `changes`. Omits the
/// suffix that the body shares with the first change's value, so a SET stores its value only once.
void encode(const request_metadata& metadata, const std::vector<crdt::change>& changes,
            std::string& into);
/// Returns the encoding of `metadata` with the complete body.
std::string encode(const request_metadata& metadata);

/// Returns nullopt if `bytes` is empty or malformed. If a suffix of the body was omitted, the
/// result has no type and no body; call expand_metadata() first to get them.
std::optional<request_metadata> decode_metadata(std::string_view bytes);
/// Returns the encoded metadata of `source`, with the omitted suffix of the body restored.
std::string expand_metadata(const crdt::entry& source);

}  // namespace understudy::multi_writer
