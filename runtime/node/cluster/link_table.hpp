#pragma once
/// Detects a partial network partition: two nodes that cannot reach each other, although both run.
///
/// No node forwards the frames of another node, so a leader must be a node that all others reach.
/// Each heartbeat lists the nodes that the sender does not hear. Suppose that a does not hear b. If
/// c hears b, then b runs, and the link between a and b is *cut*. If c does not hear b either, b is
/// simply down. A link counts as cut only after a delay, because the nodes notice a failure or a
/// start at different times.
///
/// A heartbeat also lists the nodes that do not hear the sender. Node c thus learns of the cut link
/// from b, even if c does not hear a.
///
/// Only the event loop uses the table. Source: Alfatafta et al., "Toward a Generic Fault Tolerance
/// Technique for Partial Network Partitioning" (2020).

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <map>
#include <utility>
#include <vector>

namespace understudy {

class link_table {
 public:
  /// Records the nodes that `reporter`, which may be the local node, does not hear, and the nodes
  /// that have told `reporter` that they do not hear it.
  void record(node_id reporter, std::vector<node_id> unheard, std::vector<node_id> deaf = {});
  /// Discards the report of a node that the local node no longer hears.
  void forget(node_id reporter) {
    unheard_by_.erase(reporter);
    relayed_.erase(reporter);
  }
  /// Evaluates the reports. Returns true if the result of cut_links() has changed for any node.
  bool update(time_point now, duration delay);

  /// Returns the number of cut links of `node`.
  unsigned cut_links(node_id node) const;
  /// Returns true if `node` is the local node, or if the local node hears it.
  bool is_running(node_id node) const { return unheard_by_.contains(node); }
  /// Returns the running nodes that report that they do not hear `node`.
  std::vector<node_id> reporters_deaf_to(node_id node) const;
  /// Like reporters_deaf_to(), but adds the nodes whose reports arrive only through `node`.
  std::vector<node_id> deaf_to(node_id node) const;
  bool has_cut_links() const { return !counts_.empty(); }

 private:
  using link = std::pair<node_id, node_id>;  ///< The smaller id comes first.

  std::map<node_id, std::vector<node_id>> unheard_by_;
  std::map<node_id, std::vector<node_id>> relayed_;  ///< The `deaf` of each reporter.
  std::map<link, time_point> suspected_since_;
  std::map<node_id, unsigned> counts_;
};

}  // namespace understudy
