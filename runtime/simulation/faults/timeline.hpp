#pragma once
/// The chronological log of a simulated run, with the nodes' log messages and the injected faults.
/// The timeline keeps only the newest entries, so memory usage is independent of the run's length.
///
/// The application's calls are kept apart, because a busy second of calls would otherwise push out
/// the faults and elections that explain a failure.

#include "runtime/core/time.hpp"
#include "runtime/ports/log_sink.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>

namespace understudy::sim {

struct timeline_entry {
  duration time;  ///< The virtual time of the entry.
  /// The node that logged the entry. Empty for entries of the simulator, such as faults.
  std::string node;
  severity level;
  std::string message;  ///< The log event's name, followed by the fields as name=value.
  /// The name of a node's log record or, for a sentence, its field `event`. Checks decide by the
  /// name and the fields, because the wording of a message may change.
  std::string name = {};
  std::map<std::string, std::string, std::less<>> fields = {};

  /// Returns the value of the field `key`, or an empty string.
  std::string_view field(std::string_view key) const {
    const auto found = fields.find(key);
    return found == fields.end() ? std::string_view{} : found->second;
  }
};

/// Formats an entry as one line with the time in seconds, the node, the severity and the message.
std::string to_string(const timeline_entry& entry);

class timeline {
 public:
  explicit timeline(std::size_t entries_max = 20'000) : entries_max_(entries_max) {}

  void add(timeline_entry entry);
  /// Adds the start or the outcome of a call.
  void add_call(timeline_entry entry);
  /// Returns the entries other than calls.
  const std::deque<timeline_entry>& entries() const { return entries_; }
  /// Returns the newest `last_entries` entries, merged with as many of the newest calls, one entry
  /// per line.
  std::string text(std::size_t last_entries = 50) const;
  /// Returns the number of retained entries() whose message contains `text`.
  std::size_t count(std::string_view text) const;

 private:
  struct call_entry {
    timeline_entry entry;
    std::uint64_t position = 0;  ///< The number of other entries that were added before the call.
  };

  std::size_t entries_max_;
  std::deque<timeline_entry> entries_;
  std::uint64_t added_count_ = 0;
  std::deque<call_entry> calls_;
};

}  // namespace understudy::sim
