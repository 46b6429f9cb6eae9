#pragma once
/// The rules by which a granter takes over the promises of other granters: when the granter joins a
/// group, when the granter has lost its disk, and when the group loses a granter. The rules use no
/// actors, clocks or I/O.
///
/// A promise is the durable grant of a granter. The merging granter queries its sources under one
/// version of the assignment. A source that has replied grants no lease under an older version.
/// Once the replies intersect every majority of the sources, each earlier lease therefore ends
/// within one lease duration, and the replies contain the epoch of that lease.
///
/// Source: the reconfiguration of Vertical Paxos (Lamport, Malkhi and Zhou 2009), with the promise
/// as the state. docs/internals/elastic.md describes the whole move.

#include "actors/active_passive/lease_rules.hpp"

#include <map>
#include <optional>
#include <vector>

namespace understudy::active_passive::rules {

class promise_merge {
 public:
  struct reply {
    time_point asked_at;  ///< The time at which the merging granter sent the query.
    bool counts = false;  ///< False if the source has not finished its own merge.
    lease_grant promise;
  };

  /// Creates a merge that needs a quorum of each set in `sources`. A quorum is half of a set if all
  /// those granters count, and otherwise the whole set. The second case covers the first start.
  promise_merge(std::vector<std::vector<node_id>> sources, duration lease, duration hold)
      : sources_(std::move(sources)), lease_(lease), hold_time_(hold) {}

  /// Returns the nodes of all sets, each node once.
  std::vector<node_id> sources() const;
  /// Returns the sources without a recent reply.
  std::vector<node_id> silent_sources(time_point now) const;
  /// Records a reply that arrived at `now`. Ignores replies of other nodes, and outdated replies.
  void record(node_id from, const reply& received, time_point now);

  /// Returns the promise that half of the first set has recently reported, if there is one. No node
  /// other than the holder of that promise can have an earlier lease.
  std::optional<lease_grant> agreed_promise(time_point now) const;
  /// Returns the highest of the sources' promises and `own` once all earlier leases have expired,
  /// and nullopt until then. The result names no holder if the promises of its epoch differ.
  std::optional<lease_grant> highest_promise(const lease_grant& own, time_point now) const;
  /// Returns true once a quorum has replied, which starts the wait for earlier leases.
  bool has_started_wait() const { return wait_ends_at_.has_value(); }

 private:
  const reply* reply_since(node_id from, time_point earliest) const;
  bool has_quorum_since(time_point earliest) const;

  std::vector<std::vector<node_id>> sources_;
  duration lease_;
  /// How long a reply is valid. After this time, a source may have lost its disk, recovered under
  /// an older assignment, and granted a lease.
  duration hold_time_;
  std::map<node_id, reply> replies_;
  std::optional<time_point> wait_ends_at_;
};

}  // namespace understudy::active_passive::rules
