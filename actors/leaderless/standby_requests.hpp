#pragma once
/// Keeps standby copies of request batches that another replica executes. With coordinator =
/// "client", clients send each batch to every replica. Pure: no actor, no clock.
///
/// The copy lets this replica acknowledge the batch once its entries are durable here, and execute
/// the batch without a resend when the client sends ExecuteStandby. The replica never executes a
/// copy unasked: a rejected or no-op request leaves no entry, so only the client knows whether the
/// request has an outcome. A copy is kept until the client has all of its outcomes. Batches beyond
/// the byte limit are dropped, and their clients resend them.

#include "actors/multi_writer/executed_requests.hpp"
#include "messages/handlers.hpp"
#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <map>
#include <utility>
#include <vector>

namespace understudy::leaderless {

class standby_requests {
 public:
  struct standby_batch {
    frame batch;  ///< a SubmitBatch
    sender from;
  };

  explicit standby_requests(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  /// Also forgets those of its session that have all their outcomes. True: the entry of one of its
  /// requests is here already.
  bool add(const frame& batch, const sender& from, time_point now,
           const multi_writer::executed_requests& known);
  /// The one of that session that begins with this request; an empty one: it is not here.
  standby_batch find(session_id session, request_sequence first) const;
  /// Those that have some of these requests, which are in order.
  std::vector<standby_batch> find_containing(
      const std::vector<multi_writer::executed_requests::request_id>& executed) const;
  /// Their clients have given up.
  void evict_before(time_point cutoff);

 private:
  struct kept {
    standby_batch what;
    request_sequence last;
    time_point since;
  };
  using place = std::pair<session_id, request_sequence>;
  std::map<place, kept>::iterator drop(std::map<place, kept>::iterator at);

  std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  std::map<place, kept> all_;
};

}  // namespace understudy::leaderless
