#pragma once
/// What a way to keep a service available gives and costs, counted from what clients saw. Pure.
///
/// Times are since the load and the plan of faults began.

#include "apps/lab/compare/clients/write_tracking.hpp"
#include "runtime/ports/clock.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace understudy::compare {

/// How a request ended for its client.
enum class request_outcome : std::uint8_t {
  unknown,   ///< it may have been executed, or may be yet
  rejected,  ///< certainly not executed
  done,      ///< answered in time
};

/// One request of a client, as the client saw it.
struct request_record {
  enum class kind : std::uint8_t { other, write, read };

  std::uint32_t client = 0;
  kind operation = kind::other;
  std::uint32_t key = 0;       ///< of the record that it is about, as a number
  std::uint64_t write_id = 0;  ///< that a write leaves
  duration started_at{0};
  duration completed_at{0};
  request_outcome outcome = request_outcome::unknown;
  std::size_t node = 0;               ///< that was asked last, and answered if any did
  write_id_set observed_writes = {};  ///< that the record had when the request was executed

  bool is_answered() const { return outcome == request_outcome::done; }
};

/// What a node was from one time to another: "leader", "follower", "down", ...
struct node_span {
  std::size_t node;
  std::string role;
  duration from;
  duration to;
};

/// A fault as it was played.
struct fault_span {
  std::string description;  ///< "partition a"
  duration from;
  duration to;
};

/// What a combination takes, on all nodes together.
struct resource_usage {
  std::size_t nodes = 0;
  std::uint64_t disk_bytes = 0;
  /// Simulated: of the records; for real: of the processes.
  std::uint64_t memory_bytes = 0;
  // Without faults, beyond what is sent, synced and worked when nobody asks. nullopt: not measured.
  double bytes_sent_per_write = 0;
  std::optional<double> syncs_per_write = {};
  std::optional<double> cpu_us_per_write = {};

  /// The most of each.
  void merge_max(const resource_usage& other);
};

/// A write by its key and mark.
using write_ref = std::pair<std::uint32_t, std::uint64_t>;

/// Everything about one run that figures and drawings are made of.
struct run_record {
  std::vector<request_record> requests;
  std::map<std::uint32_t, write_id_set> final_writes;  ///< by key, once everything was healed
  std::set<write_ref> journaled;                       ///< writes that loss journals name
  std::vector<fault_span> faults;
  std::vector<node_span> role_spans;
  std::vector<std::string> node_names;
  std::vector<std::string> keys;  ///< by number
  duration length{0};
  resource_usage usage;
};

/// Answered writes without effect at the end, by their place in the requests.
std::vector<std::size_t> lost_writes(const run_record& run);

/// When a request was under way: before the first fault, after the last, or at any time between.
enum class phase : std::uint8_t { before, during, after };
inline constexpr std::size_t phase_count = 3;

struct results {
  std::uint64_t requests = 0;
  std::uint64_t answered = 0;
  std::uint64_t within_target = 0;  ///< of these: within the bound that the user sets
  /// The longest time without an answer that any client saw; each asks all the time.
  duration longest_outage{0};
  std::array<std::vector<duration>, phase_count> latencies;  ///< of answered requests, sorted
  std::uint64_t reads = 0;                                   ///< answered
  std::uint64_t stale_reads =
      0;  ///< of these: without a write that had been answered before they began
  duration staleness_max{0};     ///< the longest time since such a write was answered
  std::uint64_t writes = 0;      ///< answered
  std::uint64_t lost = 0;        ///< of these: without effect at the end
  std::uint64_t journaled = 0;   ///< of the lost: in a loss journal
  std::uint64_t duplicated = 0;  ///< writes that were executed more than once
  /// Answered writes that a later answered one to the same record had not seen: two nodes took
  /// writes at once, or the first one was lost.
  std::uint64_t conflicts = 0;
  resource_usage usage;

  /// Of another run of the same combination.
  results& operator+=(const results& other);
  /// `share` between 0 and 1; 0 when nothing was answered.
  duration percentile(double quantile) const;
  duration percentile(double quantile, phase fault_phase) const;
};

/// `bound`: for an answer that comes in time.
results summarize(const run_record& run, duration latency_target);

}  // namespace understudy::compare
