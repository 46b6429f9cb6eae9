#pragma once
/// A slice: the requests of one SubmitBatch that a replica executes without returning to the event
/// loop. Usually the first slice covers the whole batch. request_scheduler.hpp describes when a
/// batch is split.

#include "messages/handlers.hpp"
#include "runtime/service/execute.hpp"

#include <cstddef>
#include <optional>

#include "messages/request.capnp.h"

namespace understudy {

struct sliced_request {
  unsigned position = 0;  ///< The index in SubmitBatch.requests.
  /// If not null, the replica must not run the handler. The replica repeats the outcome of an
  /// earlier attempt if there is one, and otherwise records and sends this rejection.
  const rejection* refusal = nullptr;
};

/// The state that passes from one slice of a batch to the next.
struct batch_progress {
  bool is_continued = false;    ///< True if the batch has had a slice before.
  std::size_t reply_bytes = 0;  ///< The size of the replies so far. The replica adds to the size.
  /// The log index that must be committed before the replies so far are sent. Set by a Raft leader.
  log_index required_commit = {};
};

class request_slice {
 public:
  using request_list = capnp::List<message::Request>::Reader;

  request_slice(const message::SubmitBatch::Reader& batch, const sender& client)
      : request_slice(batch, batch.getRequests(), client) {}
  /// For a caller that has opened the `requests` of `batch` already.
  request_slice(const message::SubmitBatch::Reader& batch, const request_list& requests,
                const sender& client)
      : batch_(batch), requests_(requests), client_(client) {}
  virtual ~request_slice() = default;

  /// Takes the next request, which the caller must handle before the next call. Returns nullopt at
  /// the end of the slice.
  virtual std::optional<sliced_request> next() = 0;

  const message::SubmitBatch::Reader& batch() const { return batch_; }
  /// Returns all requests of the batch, also those of its other slices.
  const request_list& requests() const { return requests_; }
  const sender& client() const { return client_; }

  batch_progress progress;

 private:
  message::SubmitBatch::Reader batch_;
  request_list requests_;
  sender client_;
};

/// The slice that covers a whole batch, however long the handlers take.
class whole_batch final : public request_slice {
 public:
  using request_slice::request_slice;

  std::optional<sliced_request> next() override {
    if (position_ == requests().size()) return std::nullopt;
    return sliced_request{position_++};
  }

 private:
  unsigned position_ = 0;
};

}  // namespace understudy
