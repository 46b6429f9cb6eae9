#include "runtime/node/findings/request_failures.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// A client that waits for each outcome fails once per request timeout. A group stays unserved for
/// two timeouts, so that the state does not flap between such failures.
constexpr int unserved_timeouts = 2;
/// A failure after more request timeouts than this starts a new series.
constexpr int silence_gap_timeouts = 2 * unserved_timeouts;
constexpr std::size_t failure_text_bytes_max = 300;

}  // namespace

void request_failures::record_failure(const std::string& group, std::string_view error,
                                      bool lacks_room, time_point now) {
  auto length = std::min(error.size(), failure_text_bytes_max);
  // Cut between two UTF-8 characters.
  while (length > 0 && length < error.size() && (error[length] & 0xc0) == 0x80) --length;
  const std::lock_guard lock{mutex_};
  auto& last = failures_[group];
  last.error = error.substr(0, length);
  last.lacks_room = lacks_room;
  last.at = now;
}

void request_failures::record_silence(const std::string& group, time_point now, duration timeout) {
  const std::lock_guard lock{mutex_};
  if (now < excused_until_) return;
  auto& series = silences_.try_emplace(group, silence{now, now}).first->second;
  // After a long gap, the old failures say nothing about the present.
  if (now - series.last > silence_gap_timeouts * timeout) series.first = now;
  series.last = now;
  has_silences_ = true;
}

void request_failures::record_response(const std::string& group) {
  if (!has_silences_) return;
  const std::lock_guard lock{mutex_};
  silences_.erase(group);
  has_silences_ = !silences_.empty();
}

void request_failures::record_busy_loop(duration length, time_point now, duration timeout) {
  // Between shorter tasks, the request scheduler tells the clients that their requests wait.
  if (length < timeout / 10) return;
  const std::lock_guard lock{mutex_};
  excused_until_ = now + timeout;
  silences_.clear();
  has_silences_ = false;
}

std::vector<request_failures::failing_group> request_failures::current(time_point now,
                                                                       duration timeout) const {
  const std::lock_guard lock{mutex_};

  // A series counts once it has lasted for a whole timeout, and until it expires.
  const auto has_lasted = [&](const silence& series) {
    return series.last - series.first >= timeout && now - series.last < unserved_timeouts * timeout;
  };
  std::vector<failing_group> found;
  for (const auto& [group, last] : failures_) {
    const auto series = silences_.find(group);
    const bool is_unserved = series != silences_.end() && has_lasted(series->second);
    if (is_unserved || now - last.at < timeout)
      found.push_back({group, last.error, last.lacks_room, is_unserved});
  }
  return found;
}

}  // namespace understudy
