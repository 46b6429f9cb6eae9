#pragma once
/// Server-side observations of a comparison run: the role of each node over time, the injected
/// faults, and the writes that the nodes reported as discarded in their loss journal files.

#include "actors/testkit/lab/clients/load_generator.hpp"
#include "runtime/ports/disk.hpp"

#include <set>
#include <string>
#include <vector>

namespace understudy::compare {

/// Converts periodic samples of each node's role into time spans.
class role_log {
 public:
  explicit role_log(std::size_t nodes) : current_(nodes) {}

  /// Records that `node` has the role `role_name` at `time`. `time` must not decrease between
  /// calls.
  void record(std::size_t node, const std::string& role_name, duration time);
  /// Ends the time span of each node's current role at `time`, and returns the role spans of the
  /// whole run.
  std::vector<node_span> finish(duration time);

 private:
  struct role {
    std::string name;
    duration since{0};
  };

  void close_span(std::size_t node, duration time);

  std::vector<role> current_;
  std::vector<node_span> spans_;
};

/// Returns the description and the time span of each fault in `plan`.
std::vector<fault_span> fault_spans(const fault_plan& plan);

/// Reads the loss journals (files that list the writes a replica discarded) of `service` on
/// `node_disk`, and adds the key index and write ID of each listed write to `out`. Returns an error
/// if a journal cannot be read.
status collect_journaled_writes(disk& node_disk, const std::string& service,
                                load_generator& generator, std::set<write_ref>& out);

}  // namespace understudy::compare
