#pragma once
/// Records a simulation run for trace_page(): the role and epoch of each node over time, the
/// faults, and the frames between nodes.
///
/// Create the recorder before the run starts. Recording does not affect the run. The recorder keeps
/// only the first `frames_max` frames and omits the heartbeats between nodes.

#include <understudy/simulated_cluster.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace understudy {

/// A time interval during which a node had one state and one epoch. Times are measured from the
/// start of the run.
struct trace_span {
  /// The name of the node.
  std::string node;
  std::string state;  ///< The role of the node's replica, or "down", "paused" or "starting".
  /// The epoch of the replica, or 0 if no replica is running.
  std::uint64_t epoch;
  /// The start of the interval.
  duration from;
  /// The end of the interval.
  duration to;
};

/// One frame that was sent between two nodes. Times are measured from the start of the run.
struct trace_frame {
  std::string from;  ///< The name of the sending node.
  std::string to;    ///< The name of the receiving node.
  /// The name of the message type, or the hexadecimal type id for less common types.
  std::string type;
  /// When the frame was sent.
  duration sent_at;
  /// When the frame arrived. Meaningful only if the frame was delivered.
  duration arrives_at;
  /// Whether the frame was delivered, damaged or lost.
  sim::frame_event::outcome result;
};

/// Everything that was recorded during one run.
struct trace_record {
  /// The names of the nodes. The trace page draws one row per node.
  std::vector<std::string> nodes;
  /// The virtual duration of the run.
  duration length{0};
  /// The states of the nodes over time.
  std::vector<trace_span> spans;
  /// The faults of the cluster's fault plan.
  std::vector<fault> faults;
  /// The frames between nodes, up to the recorder's limit.
  std::vector<trace_frame> frames;
  /// The number of frames between nodes that were not recorded because `frames` was full.
  std::uint64_t frames_omitted = 0;
  /// The log entries of the nodes with severity event, warning or error.
  std::vector<sim::timeline_entry> events;
  std::string failure;  ///< The failure message, or empty if the run passed.
};

/// Observes a simulated_cluster and collects a trace_record.
class trace_recorder {
 public:
  /// Starts recording `cluster`, and keeps at most `frames_max` frames. The cluster must not run
  /// after the recorder has been destroyed.
  explicit trace_recorder(simulated_cluster& cluster, std::size_t frames_max = 20'000);

  /// Returns the trace up to the current time, with `failure` as its failure message (empty for a
  /// run that passed).
  trace_record record(const std::string& failure) const;

 private:
  struct lane {
    std::string state;
    std::uint64_t epoch = 0;
    duration since{0};
  };

  void sample_nodes();
  void on_frame(const sim::frame_event& event);

  simulated_cluster& cluster_;
  std::size_t frames_max_;
  trace_record record_;
  std::map<std::string, lane> lanes_;
};

}  // namespace understudy
