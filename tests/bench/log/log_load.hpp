#pragma once
/// A closed-loop load for a change log: one actor keeps a fixed number of appends outstanding.

#include "runtime/storage/log/change_log.hpp"

#include <caf/actor_system.hpp>

#include <functional>
#include <string>

namespace understudy::bench {

struct load {
  std::size_t entry_bytes = 128;
  std::size_t outstanding = 1;
  duration length{0};
};

struct load_metrics {
  double per_second = 0;
  double p50_us = 0;
  double p99_us = 0;
  double cpu_us = 0;  ///< The user and system CPU time of the process per entry.
  bool failed = false;
};

/// Runs the load against `log` in a new actor and blocks until the load has finished.
load_metrics run_load(caf::actor_system& system, const std::shared_ptr<understudy::clock>& time,
                      std::unique_ptr<change_log> log, const load& spec);

/// Measures plain writes and syncs as a baseline: one file, one thread and no log. If `reserved` is
/// true, the file is preallocated.
load_metrics run_raw(disk& where, understudy::clock& time, std::size_t bytes, bool reserved,
                     duration length);

std::string to_string(const load_metrics& f);

}  // namespace understudy::bench
