#pragma once
/// Follows the requests of one client from submission to outcome, and counts each request once in
/// the node's telemetry.
///
/// The meter is on the path of every request. Within a `scope`, a request costs one increment of a
/// local counter. The meter reads the clock and locks the telemetry once per scope. The meter must
/// be used only from its client's actor.

#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

#include <deque>
#include <optional>
#include <vector>

namespace understudy {

class request_meter {
 public:
  /// Defers the recording of outcomes until the outermost scope ends.
  class scope {
   public:
    explicit scope(request_meter& meter) : meter_(meter) { ++meter_.scope_depth_; }
    scope(const scope&) = delete;
    ~scope() {
      --meter_.scope_depth_;
      if (meter_.scope_depth_ == 0) meter_.flush();
    }

   private:
    request_meter& meter_;
  };

  /// Creates a meter for requests to `service`. Counts nothing on a node without telemetry.
  request_meter(node_ptr node, std::string service)
      : node_(std::move(node)), service_(std::move(service)) {}
  request_meter(const request_meter&) = delete;
  /// Counts the requests that have no outcome as unknown.
  ~request_meter();

  /// Starts to time `count` requests with consecutive sequence numbers, which must be higher than
  /// all earlier numbers. `series` has one element per request. If `series` is empty, the requests
  /// count as telemetry::other_type unless set_type() is called.
  void begin(request_sequence first, std::size_t count, std::span<const request_series> series);
  /// Selects the series of a pending request by the Cap'n Proto type of the request's body.
  void set_type(request_sequence request, std::uint64_t type_id);
  /// Counts the outcome of `request`. Ignores a request that is not pending.
  void end(request_sequence request, request_result result);
  /// Returns the cached result of telemetry::series_of_type().
  request_series series_of_type(std::uint64_t type_id);

 private:
  struct timed_batch {
    request_sequence first;
    time_point started_at;
    std::vector<request_series> series;  ///< None for an internal or completed request.
    std::size_t pending_count = 0;       ///< The number of elements of `series` that are not none.
  };

  timed_batch* find_pending(request_sequence request);
  void count(const timed_batch& batch, request_series series, request_result result);
  void flush();

  node_ptr node_;
  std::string service_;
  std::deque<timed_batch> batches_;      ///< Ordered by sequence number.
  std::vector<request_sample> samples_;  ///< The outcomes that wait for flush().
  time_point now_;                       ///< The time of the first element of `samples_`.
  std::vector<std::pair<std::uint64_t, request_series>> known_types_;
  unsigned scope_depth_ = 0;
};

}  // namespace understudy
