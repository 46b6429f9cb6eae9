#pragma once
/// Keeps a peer that repeats a mistake, or an attacker, from flooding the log.

#include "runtime/ports/clock.hpp"

#include <set>
#include <string>

namespace understudy {

/// Lets each kind of message pass once per ten minutes, and at most 64 kinds in that time. Not
/// thread-safe.
class log_limiter {
 public:
  /// Returns true if a message of this kind should be logged at `now`.
  bool should_log(std::string kind, time_point now) {
    if (now >= period_end_) {
      kinds_.clear();
      period_end_ = now + std::chrono::minutes{10};
    }
    return kinds_.size() < 64 && kinds_.insert(std::move(kind)).second;
  }

  /// Returns the kind of a message that may contain the current time.
  static std::string without_digits(std::string text) {
    std::erase_if(text, [](char c) { return c >= '0' && c <= '9'; });
    return text;
  }

 private:
  std::set<std::string> kinds_;
  time_point period_end_;
};

}  // namespace understudy
