#pragma once
/// The rules by which a granter takes over the promises of other granters: when the granter joins a
/// group, when the granter has lost its disk, and when the group loses a granter. The rules use no
/// actors, clocks or I/O.
///
/// Suppose that d replaces a among a, b and c, while a holds the lease in epoch 7 with the grants
/// of a and b. If d granted at once, c and d would be a majority of b, c and d. They could make c a
/// second holder, even in the same epoch 7. So d first *merges* the promises of its *sources* a, b
/// and c:
/// 1. d asks the sources for their promises. A source replies only if it has the same version of
///    the assignment as d, and then rejects lease requests that name an older version. Once two
///    sources have replied, no lease can be obtained or renewed under the old assignment.
/// 2. d waits for one lease duration, after which all leases of the old assignment have expired.
/// 3. d asks again, and stores the highest promise. Any two sources include a or b, so d learns of
///    epoch 7. From now on d *counts*, which means that d may grant the lease.
///
/// Step 3 asks again because the first replies can miss a lease. Suppose that the merging granter
/// has lost its disk just after granting epoch 8 to a candidate. The sources still report epoch 7,
/// and only then does the candidate's request reach one of them. Together with the forgotten grant,
/// the candidate has a majority, which only the second replies reveal.
///
/// A joining granter that has not lost its disk skips steps 2 and 3 if two sources report the same
/// promise (agreed_promise()). It stores that promise at once, and for one lease duration grants
/// only to the promise's holder.
///
/// Source: the reconfiguration of Vertical Paxos (Lamport, Malkhi and Zhou 2009), with the promise
/// as the state. docs/internals/elastic.md describes the whole move.

#include "actors/failover/active_passive/leases/lease_rules.hpp"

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

  /// Creates a merge that needs replies from each set of granters in `sources`. There are at most
  /// two sets, in this order: the previous granters, during a move, and the current granters, if
  /// the merging granter may have forgotten grants of its own (granter_sync.cpp).
  ///
  /// Half of a set is enough, because half intersects every majority, but only granters that have
  /// finished their own merge are included in that half. Replies from the whole set are always
  /// enough. Without that rule, a new group, in which no granter has merged yet, could never start.
  /// `hold` is hold_time(), slightly less than `lease`. A reply is *recent* for that long after its
  /// query was sent.
  promise_merge(std::vector<std::vector<node_id>> sources, duration lease, duration hold)
      : sources_(std::move(sources)), lease_(lease), hold_time_(hold) {}

  /// Returns the nodes of all sets, each node once.
  std::vector<node_id> sources() const;
  /// Returns the sources without a recent reply.
  std::vector<node_id> silent_sources(time_point now) const;
  /// Records a reply that arrived at `now`. Ignores replies of other nodes, and outdated replies.
  void record(node_id from, const reply& received, time_point now);

  /// Returns the promise on which at least half of the previous granters agree, or nullopt. Uses
  /// only replies to queries of the last `hold_time_`, from granters that have finished their own
  /// merge. The result is meaningful only if the previous granters are the only set of sources.
  ///
  /// Only the holder of that promise can still have a lease of the old assignment. Any other node
  /// would need a grant from one of the agreeing granters, and a granter stores a new holder only
  /// after its grant to the former holder has ended. A joining granter may therefore grant to that
  /// holder at once.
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
  /// How long a reply is valid. A reply says that the source rejects older assignments, which a
  /// source forgets if it loses its disk. Such a source must merge before it grants again, and its
  /// merge takes longer than this time.
  duration hold_time_;
  std::map<node_id, reply> replies_;
  std::optional<time_point> wait_ends_at_;
};

}  // namespace understudy::active_passive::rules
