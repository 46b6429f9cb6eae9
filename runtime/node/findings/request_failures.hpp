#pragma once
/// Remembers which partitions have lately failed the requests that entered at this node. The
/// verdict and /readyz thereby follow the responses, and notice the faults that heartbeats miss.
///
/// One failure degrades the verdict for a request timeout. A partition is *unserved* once its
/// writes have kept failing for a further request timeout without any response. That state ends
/// with the next response. The state also expires, because a node that is not ready gets no more
/// requests.

#include "runtime/core/time.hpp"

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// Thread-safe. `group` is the group_name() of a partition, and `timeout` is the node's request
/// timeout.
class request_failures {
 public:
  struct failing_group {
    std::string group;
    std::string error;        ///< The text of the last failure.
    bool lacks_room = false;  ///< True if the last failure was a refusal for lack of room.
    bool is_unserved = false;
  };

  /// Records a request that got no response, or with `lacks_room` a refusal.
  void record_failure(const std::string& group, std::string_view error, bool lacks_room,
                      time_point now);
  /// Records that a failed request was a write with the service's default levels and no response.
  void record_silence(const std::string& group, time_point now, duration timeout);
  /// Records a response to a write, which may be a refusal. Takes no lock while all groups respond.
  void record_response(const std::string& group);
  /// Records that one task has occupied the event loop or the disk of this node or of a peer for
  /// `length`. A long task, such as a slow handler or a large sync, explains the missing responses,
  /// and so ends every series.
  void record_busy_loop(duration length, time_point now, duration timeout);

  /// Returns the groups whose failures have not expired.
  std::vector<failing_group> current(time_point now, duration timeout) const;

 private:
  struct last_failure {
    std::string error;
    bool lacks_room = false;
    time_point at;
  };
  /// A series of failed writes without a response in between.
  struct silence {
    time_point first;
    time_point last;
  };

  mutable std::mutex mutex_;
  std::map<std::string, last_failure> failures_;
  std::map<std::string, silence> silences_;
  time_point excused_until_;  ///< A write that fails earlier has waited for a busy event loop.
  std::atomic<bool> has_silences_ = false;
};

}  // namespace understudy
