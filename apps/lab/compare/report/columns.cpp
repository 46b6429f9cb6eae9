#include "apps/lab/compare/report/columns.hpp"

namespace understudy::compare {

const std::vector<column_info>& column_descriptions() {
  static const std::vector<column_info> all{
      {"answered", "of all requests, before the client gives up (--patience)"},
      {"<=100ms", "of all requests, within the bound that you set (--within)"},
      {"outage", "the longest time in which a client that kept asking got no answer"},
      {"p50, p99, ...",
       "time to an answer, of answered requests; apart for those under way before "
       "the first fault, after the last one, and between"},
      {"stale",
       "reads that missed a write which had been answered before they began, and is there "
       "at the end; how long before, at most"},
      {"lost", "answered writes that have no effect at the end"},
      {"told", "of these, those that a loss journal names, so that they can be submitted again"},
      {"twice", "writes that were executed more than once"},
      {"conflicts", "answered writes that a later one to the same record had not seen"},
      {"disk", "what all nodes together take: records, their logs, and what is reserved for them"},
      {"memory",
       "likewise; simulated: of the records alone, with real processes: of the whole processes"},
      {"sent, syncs",
       "bytes between the nodes, and syncs of their disks, for a write, without faults"},
  };
  return all;
}

}  // namespace understudy::compare
