#pragma once
/// The raw record of one `lab compare` run, and the availability, latency and consistency metrics
/// that are computed from the record. The functions do no I/O.
///
/// All times are relative to the start of the load and the fault plan. A request is "answered" if
/// the client received the service's reply before the timeout.

#include "runtime/core/time.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace understudy::compare {

/// A multiset of write IDs, stored as ranges of consecutive IDs.
struct write_id_set {
  /// The IDs from `first` to `last`, inclusive.
  struct id_range {
    std::uint64_t first;  ///< The lowest ID.
    std::uint64_t last;   ///< The highest ID.
  };
  std::vector<id_range> id_ranges;  ///< The ranges, which overlap if an ID was added twice.

  /// Adds one occurrence of `id`.
  void add(std::uint64_t id);
  /// Returns true if `id` was added.
  bool contains(std::uint64_t id) const;
  /// Returns the number of duplicates. An ID that was added n times contributes n - 1.
  std::uint64_t duplicate_count() const;
};

/// The outcome of a request from the client's point of view.
enum class request_outcome : std::uint8_t {
  unknown,   ///< The request may have been executed, or may still be executed.
  rejected,  ///< The request was definitely not executed.
  done,      ///< The client received the reply before the timeout.
};

/// One request, as recorded by the client that sent the request.
struct request_record {
  /// The effect of a request on the service's records.
  enum class kind : std::uint8_t {
    other,  ///< A request to a stateless actor, or a write that changed no record.
    write,  ///< A request that changes a record.
    read,   ///< A request that only reads.
  };

  /// The index of the client, starting at 0.
  std::uint32_t client = 0;
  /// Whether the request is a read or a write.
  kind operation = kind::other;
  std::uint32_t key = 0;  ///< The key of the accessed record, as an index into `run_record::keys`.
  /// The ID that this write stores next to the record, so that the lab can detect a lost or
  /// duplicated write (see write_tracking.hpp). 0 for a read.
  std::uint64_t write_id = 0;
  /// The time at which the client issued the request.
  duration started_at{0};
  /// The time at which the request completed or timed out.
  duration completed_at{0};
  /// The outcome that the client observed.
  request_outcome outcome = request_outcome::unknown;
  std::size_t node = 0;  ///< The index of the last node to which the client sent the request.
  /// The IDs of the writes that had been applied to the accessed record when this request was
  /// executed.
  write_id_set observed_writes = {};

  /// Returns true if the client received the reply before the timeout.
  bool is_answered() const { return outcome == request_outcome::done; }
};

/// A time span during which a node had one role.
struct node_span {
  /// The node, as an index into `run_record::node_names`.
  std::size_t node;
  /// The role, such as "leader", "follower" or "down".
  std::string role;
  /// The time at which the node entered the role.
  duration from;
  /// The time at which the node left the role, or the end of the run.
  duration to;
};

/// A time span during which a fault was active.
struct fault_span {
  std::string description;  ///< The fault kind and the target nodes, such as "partition a".
  /// The time at which the fault was injected.
  duration from;
  /// The time at which the fault ended.
  duration to;
};

/// The resources that a cluster uses with one combination of failover and replication patterns,
/// summed over all nodes. The per-write values are measured without faults and exclude the usage of
/// an idle cluster.
struct resource_usage {
  /// The number of nodes in the measured cluster.
  std::size_t nodes = 0;
  /// The disk space that all nodes use together, in bytes.
  std::uint64_t disk_bytes = 0;
  /// The memory that the records of all nodes use together, in bytes.
  std::uint64_t memory_bytes = 0;
  /// The bytes that nodes send to other nodes per write.
  double bytes_sent_per_write = 0;
  double syncs_per_write = 0;  ///< The disk syncs per write.

  /// Sets each field to the maximum of the field's values in this object and in `other`.
  void merge_max(const resource_usage& other);
};

/// Identifies a write by the index of the record's key and by the write ID.
using write_ref = std::pair<std::uint32_t, std::uint64_t>;

/// The raw data of one run, from which the metrics and the timelines are computed.
struct run_record {
  /// All requests, in the order in which the clients issued the requests.
  std::vector<request_record> requests;
  /// The write IDs that each record contained after all faults were healed, by key index.
  std::map<std::uint32_t, write_id_set> final_writes;
  /// The writes that any node listed in a loss journal, the file in which a replica reports
  /// discarded writes.
  std::set<write_ref> journaled;
  /// The injected faults, each with a start time and an end time.
  std::vector<fault_span> faults;
  /// The roles of all nodes over time.
  std::vector<node_span> role_spans;
  /// The node names, by node index.
  std::vector<std::string> node_names;
  std::vector<std::string> keys;  ///< The record keys, by key index.
  /// The duration of the run's fault plan, which is the schedule of injected faults.
  duration length{0};
  /// The disk, memory and network usage of the cluster. The fields keep their defaults unless
  /// the run measured resource usage.
  resource_usage usage;
};

/// Returns the lost writes of a run, as indexes into `run.requests`. A write is lost if the write
/// was acknowledged but is missing from the records after all faults are healed.
std::vector<std::size_t> lost_writes(const run_record& run);

/// The time at which a request was in flight, relative to the faults of the run.
enum class phase : std::uint8_t {
  before,  ///< The request completed before the first fault started.
  during,  ///< The request overlaps the time from the first fault to the end of the last fault.
  after,   ///< The request started after the last fault ended.
};
/// The number of values of `phase`.
inline constexpr std::size_t phase_count = 3;

/// The availability, latency and consistency metrics of one or more runs with the same failover and
/// replication patterns.
struct results {
  /// The number of requests that the clients issued.
  std::uint64_t requests = 0;
  /// The number of requests that received a reply before the timeout.
  std::uint64_t answered = 0;
  /// The number of requests that received a reply within `experiment::latency_target`.
  std::uint64_t within_target = 0;
  /// The longest time for which any one client received no reply. Clients send requests
  /// continuously.
  duration longest_outage{0};
  /// The sorted latencies of the requests that received a reply in time. There is one list for each
  /// `phase`: before, during and after the faults.
  std::array<std::vector<duration>, phase_count> latencies;
  std::uint64_t reads = 0;  ///< The number of reads that received a reply before the timeout.
  /// The number of stale reads. A read is stale if the reply lacks a write that was acknowledged
  /// before the read started. A write that is permanently lost does not make a read stale.
  std::uint64_t stale_reads = 0;
  /// The longest time from the acknowledgement of a write to the start of a read that missed the
  /// write.
  duration staleness_max{0};
  std::uint64_t writes = 0;  ///< The number of acknowledged writes.
  /// The number of acknowledged writes that are missing from the records after all faults are
  /// healed.
  std::uint64_t lost = 0;
  /// The number of lost writes that a replica reported in a loss journal (a file of discarded
  /// writes).
  std::uint64_t journaled = 0;
  /// The number of times that a write was applied again after the first execution.
  std::uint64_t duplicated = 0;
  /// The number of acknowledged writes that a later acknowledged write to the same record did not
  /// observe. Either two nodes accepted writes concurrently, or the earlier write was lost.
  std::uint64_t conflicts = 0;
  /// The disk, memory and network usage of the cluster with these failover and replication
  /// patterns.
  resource_usage usage;

  /// Merges the results of another run with the same failover and replication patterns. Adds the
  /// counts, merges the latencies, and takes the maximum of all other fields.
  results& operator+=(const results& other);
  /// Returns the latency of answered requests at `quantile`, which is between 0 and 1. Returns 0 if
  /// no request was answered.
  duration percentile(double quantile) const;
  /// Returns the latency at `quantile` (0 to 1) of the requests in `fault_phase`, that is, before,
  /// during or after the faults.
  duration percentile(double quantile, phase fault_phase) const;
};

/// Computes the metrics of one run. A reply counts towards `results::within_target` if the latency
/// is at most `latency_target`.
results summarize(const run_record& run, duration latency_target);

}  // namespace understudy::compare
