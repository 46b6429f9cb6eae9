#pragma once
/// Pure functions that encode a client's batch of requests as a SubmitBatch frame, for the first
/// attempt and for retries.

#include <understudy/options.hpp>

#include "actors/client/pending_batches.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "messages/request.capnp.h"

namespace understudy {

/// The fields of a SubmitBatch that come from the client and not from the batch.
struct batch_header {
  /// The client needs no reply to any request with a lower sequence number than this.
  request_sequence first_open;
  std::uint64_t timestamp = 0;  ///< The current time, for `SubmitBatch.firstSentAt`.
  std::chrono::milliseconds timeout{0};
  /// The acknowledgement level for a batch whose own options set no level. nullopt selects the
  /// level that is configured for the service.
  std::optional<acknowledgement> default_acknowledge;
};

/// Builds the first frame of `batch`. `fill(i, request)` sets the type and body of request `i`.
frame encode_batch(const envelope& head, const pending_batch& batch, const batch_header& header,
                   const submit_options& options,
                   const std::function<void(std::size_t, message::Request::Builder)>& fill,
                   std::size_t words_hint);

/// Builds the SubmitBatch frame for a retry of `batch`. Copies the requests from `batch.encoded`,
/// and sets the batch's current session and route. Omits the requests that have an
/// outcome: another leader could execute a request that the client has already reported as
/// rejected. Uses `timestamp` only if the session has changed.
frame reencode_batch(const pending_batch& batch, request_sequence first_open,
                     std::uint64_t timestamp);

}  // namespace understudy
