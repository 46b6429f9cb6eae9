#pragma once
/// The chronological log of a simulated run, with the nodes' log messages and the injected faults.
/// The timeline keeps only the newest entries, so memory usage is independent of the run's length.

#include "runtime/ports/clock.hpp"
#include "runtime/ports/log_sink.hpp"

#include <cstddef>
#include <deque>
#include <string>

namespace understudy::sim {

struct timeline_entry {
  duration time;  ///< The virtual time of the entry.
  /// The node that logged the entry. Empty for entries of the simulator, such as faults.
  std::string node;
  severity level;
  std::string message;  ///< The log event's name, followed by the fields as name=value.
};

/// Formats an entry as one line with the time in seconds, the node, the severity and the message.
std::string to_string(const timeline_entry& entry);

class timeline {
 public:
  explicit timeline(std::size_t entries_max = 20'000) : entries_max_(entries_max) {}

  void add(timeline_entry entry);
  const std::deque<timeline_entry>& entries() const { return entries_; }
  /// Returns the newest `last_entries` entries, one entry per line.
  std::string text(std::size_t last_entries = 50) const;
  /// Returns the number of retained entries whose message contains `text`.
  std::size_t count(std::string_view text) const;

 private:
  std::size_t entries_max_;
  std::deque<timeline_entry> entries_;
};

}  // namespace understudy::sim
