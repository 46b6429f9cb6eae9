#pragma once
/// What a way to keep a service available gives and costs, counted from what clients saw. Pure.
///
/// Times are since the load and the plan of faults began.

#include "actors/compare/clients/marks.hpp"
#include "runtime/ports/clock.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace us::compare {

/// How a request ended for its client.
enum class ending : std::uint8_t {
  unknown,   ///< it may have been executed, or may be yet
  rejected,  ///< certainly not executed
  done,      ///< answered in time
};

/// One request of a client, as the client saw it.
struct seen_request {
  enum class kind : std::uint8_t { other, write, read };

  std::uint32_t client = 0;
  kind what = kind::other;
  std::uint32_t key = 0;   ///< of the record that it is about, as a number
  std::uint64_t mark = 0;  ///< that a write leaves
  duration asked{0};
  duration ended{0};
  ending how = ending::unknown;
  std::size_t node = 0;  ///< that was asked last, and answered if any did
  mark_set seen = {};    ///< that the record had when the request was executed

  bool is_answered() const { return how == ending::done; }
};

/// What a node was from one time to another: "leader", "follower", "down", ...
struct node_span {
  std::size_t node;
  std::string what;
  duration from;
  duration to;
};

/// A fault as it was played.
struct fault_span {
  std::string what;  ///< "partition a"
  duration from;
  duration to;
};

/// What a combination takes, on all nodes together.
struct costs {
  std::size_t nodes = 0;
  std::uint64_t disk_bytes = 0;
  /// Simulated: of the records; for real: of the processes.
  std::uint64_t memory_bytes = 0;
  // Without faults, beyond what is sent, synced and worked when nobody asks. nullopt: not measured.
  double sent_per_write = 0;
  std::optional<double> syncs_per_write = {};
  std::optional<double> cpu_us_per_write = {};

  /// The most of each.
  void widen(const costs& other);
};

/// A write by its key and mark.
using write_name = std::pair<std::uint32_t, std::uint64_t>;

/// Everything about one run that figures and drawings are made of.
struct run_record {
  std::vector<seen_request> requests;
  std::map<std::uint32_t, mark_set> at_end;  ///< by key, once everything was healed
  std::set<write_name> told;                 ///< writes that loss journals name
  std::vector<fault_span> faults;
  std::vector<node_span> nodes;
  std::vector<std::string> node_names;
  std::vector<std::string> keys;  ///< by number
  duration length{0};
  costs cost;
};

/// Answered writes without effect at the end, by their place in the requests.
std::vector<std::size_t> lost_writes(const run_record& run);

/// When a request was under way: before the first fault, after the last, or at any time between.
enum class phase : std::uint8_t { before, during, after };
inline constexpr std::size_t phases = 3;

struct figures {
  std::uint64_t requests = 0;
  std::uint64_t answered = 0;
  std::uint64_t in_time = 0;  ///< of these: within the bound that the user sets
  /// The longest time without an answer that any client saw; each asks all the time.
  duration outage{0};
  std::array<std::vector<duration>, phases> latencies;  ///< of answered requests, sorted
  std::uint64_t reads = 0;                              ///< answered
  std::uint64_t stale = 0;   ///< of these: without a write that had been answered before they began
  duration stalest{0};       ///< the longest time since such a write was answered
  std::uint64_t writes = 0;  ///< answered
  std::uint64_t lost = 0;    ///< of these: without effect at the end
  std::uint64_t told = 0;    ///< of the lost: in a loss journal
  std::uint64_t twice = 0;   ///< writes that were executed more than once
  /// Answered writes that a later answered one to the same record had not seen: two nodes took
  /// writes at once, or the first one was lost.
  std::uint64_t conflicts = 0;
  costs cost;

  /// Of another run of the same combination.
  figures& operator+=(const figures& other);
  /// `share` between 0 and 1; 0 when nothing was answered.
  duration percentile(double share) const;
  duration percentile(double share, phase when) const;
};

/// `bound`: for an answer that comes in time.
figures count(const run_record& run, duration bound);

}  // namespace us::compare
