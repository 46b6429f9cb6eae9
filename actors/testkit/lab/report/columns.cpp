#include "actors/testkit/lab/report/columns.hpp"

namespace understudy::compare {

const std::vector<column_info>& column_descriptions() {
  // The list is never destroyed, so references to it stay valid while the process exits.
  static const auto& all = *new std::vector<column_info>{
      {"answered", "share of requests that received a reply before the timeout (--timeout)"},
      {"<=100ms", "share of requests that received a reply within the latency target (--within)"},
      {"outage", "longest time for which a continuously sending client received no reply"},
      {"p50, p99, ...",
       "latency percentiles of answered requests, also shown separately for before, during and "
       "after the faults"},
      {"stale", "share of reads that missed an earlier acknowledged write that was not lost"},
      {"max-age", "longest time from the acknowledgement of a write to a read that missed it"},
      {"lost", "acknowledged writes that are missing from the final state"},
      {"journaled", "lost writes that a loss journal recorded, and that can be resubmitted"},
      {"duplicated", "writes that were executed more than once"},
      {"conflicts", "acknowledged writes that a later write to the same record did not observe"},
      {"disk", "disk space of records, logs and preallocated files, summed over all nodes"},
      {"memory", "memory of the records, summed over all nodes"},
      {"sent, syncs", "bytes sent between nodes and disk syncs per write, without faults"},
  };
  return all;
}

}  // namespace understudy::compare
