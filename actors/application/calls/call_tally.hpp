#pragma once
/// Counts calls in the node's telemetry. Recording a sample costs a lock and a reading of the
/// clock, so consecutive calls that the metrics cannot tell apart become one sample.

#include "runtime/node/telemetry/telemetry.hpp"

namespace understudy {

class call_tally {
 public:
  /// `target` must outlive this object.
  explicit call_tally(telemetry& target) : target_(target) {}

  /// Counts one call, at the latest by the next flush().
  void add(request_series series, request_result result, duration latency) {
    const auto bucket = latency_histogram::bucket_of(latency);
    if (series != sum_.series || result != sum_.result || bucket != bucket_) {
      flush();
      sum_.series = series;
      sum_.result = result;
      bucket_ = bucket;
    }
    sum_.latency += latency;
    ++sum_.count;
  }

  void flush() {
    if (sum_.count == 0) return;
    // The mean lies in the same bucket, and keeps the histogram's sum.
    sum_.latency /= static_cast<duration::rep>(sum_.count);
    target_.record({&sum_, 1});
    sum_.latency = {};
    sum_.count = 0;
  }

 private:
  telemetry& target_;
  request_sample sum_{.series = {}, .count = 0};  ///< Its latency is the total of the calls.
  std::size_t bucket_ = 0;
};

}  // namespace understudy
