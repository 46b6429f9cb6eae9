#pragma once
/// Counts calls in the node's telemetry. Recording a sample costs a lock and a reading of the
/// clock, so consecutive calls that the metrics cannot tell apart become one sample.

#include "runtime/node/telemetry/telemetry.hpp"

#include <vector>

namespace understudy {

class call_tally {
 public:
  /// `target` must outlive this object.
  explicit call_tally(telemetry& target) : target_(target) {}

  /// Notes a call, whose latency lasts until the next end_calls().
  void add(request_series series, request_result result, time_point started_at) {
    ending_.push_back({series, result, started_at});
  }
  /// Counts the noted calls, at the latest by the next flush().
  void end_calls(time_point now) {
    for (const auto& each : ending_) count(each, now - each.started_at);
    ending_.clear();
  }

  [[gnu::noinline]] void flush() {
    if (sum_.count == 0) return;
    // The mean lies in the same bucket, and keeps the histogram's sum.
    sum_.latency /= static_cast<duration::rep>(sum_.count);
    target_.record({&sum_, 1});
    sum_.latency = {};
    sum_.count = 0;
  }

 private:
  struct ending_call {
    request_series series;
    request_result result;
    time_point started_at;
  };

  void count(const ending_call& ended, duration latency) {
    const auto bucket = latency_histogram::bucket_of(latency);
    if (ended.series != sum_.series || ended.result != sum_.result || bucket != bucket_) {
      flush();
      sum_.series = ended.series;
      sum_.result = ended.result;
      bucket_ = bucket;
    }
    sum_.latency += latency;
    ++sum_.count;
  }

  telemetry& target_;
  std::vector<ending_call> ending_;
  request_sample sum_{.series = {}, .count = 0};  ///< Its latency is the total of the calls.
  std::size_t bucket_ = 0;
};

}  // namespace understudy
