#pragma once
/// What is noted of a cluster beside what its clients see: the nodes' roles over time, and the
/// writes that their loss journals name.

#include "apps/lab/compare/clients/load_generator.hpp"
#include "runtime/ports/disk.hpp"

#include <set>
#include <string>
#include <vector>

namespace understudy::compare {

/// Of a process that was killed, while the kernel has not ended it.
inline constexpr const char* dying_role = "killed";

class role_log {
 public:
  explicit role_log(std::size_t nodes) : current_(nodes) {}

  /// Times never go back.
  void record(std::size_t node, const std::string& role_name, duration time);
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

std::vector<fault_span> fault_spans(const fault_plan& plan);

/// Adds the writes that the loss journals on this disk name. Errors: what the disk reports.
status collect_journaled_writes(disk& node_disk, const std::string& service,
                                load_generator& generator, std::set<write_ref>& out);

}  // namespace understudy::compare
