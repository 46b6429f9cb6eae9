#pragma once
/// The rules of the majority lease, which guarantees at most one active node in an active-passive
/// group. The rules use no actors, clocks or I/O.
///
/// The *granters* are the nodes that vote on the lease, and the *holder* is the node to which a
/// majority of them has granted it. Each granter grants the lease to at most one node at a time.
///
/// The holder must stop before any granter is free again, even if the holder is isolated. The
/// holder therefore measures the lease from its request and subtracts the possible drift of both
/// clocks, while a granter measures the full duration from its grant. Take a lease of 100 ms and a
/// drift of 1 %. If a asks at time 0 and b grants at 5 ms, a relies on the grant until 98 ms, and b
/// rejects other nodes until 105 ms. Each node uses only its own clock.
///
/// A grant must also survive a restart. Suppose that a holds the lease with the grants of a and b.
/// If b restarted and forgot its grant, b and c could make c a second holder. A granter therefore
/// writes each new (epoch, holder) pair, its *promise*, to disk before replying. Renewals are not
/// written, so a restarted granter cannot tell whether the lease has expired. For one lease
/// duration after the restart, it grants the lease only to the recorded holder.
///
/// A renewal in a newer epoch than the promise ends the running grant. Suppose that a hands over to
/// b in epoch 2 and restarts, with epoch 1 for itself on its disk. Only the winner of an election
/// renews, and b could not have won while the lease of epoch 1 was valid. So a supports b at once,
/// and can elect b's successor. A grant without a known holder, as after a restore of the file,
/// always runs to its end, because its epoch may be outdated.
///
/// A promise rules out *elections* in older epochs, but no renewals. Suppose that a is active in
/// epoch 1, while b is cut off, campaigns in vain, and promises epoch 3 to itself. If b rejected a
/// from then on, the lease would depend on c alone. So b promises epoch 4 to a, as if a had asked
/// for it, and renews the lease of epoch 1. That is safe, because b still grants to one node at a
/// time, and a uses a renewal only if its lease has never lapsed.
///
/// Source: Gray and Cheriton 1989 for leases, and the promises of Lamport's Paxos for the durable
/// grants.

#include "messages/ids.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <map>
#include <set>
#include <string_view>

namespace understudy::active_passive::rules {

constexpr std::int64_t million = 1'000'000;

/// Returns how long the holder may rely on a lease, measured from the request on the holder's
/// clock. Assumes that no clock drifts by more than `drift_ppm`.
constexpr duration hold_time(duration lease, std::int64_t drift_ppm) {
  return duration{lease.count() / (million + drift_ppm) * (million - drift_ppm)};
}

/// Returns the assignment of `group`: the versioned list of its granters, which are in `replicas`.
/// If the view has no entry for the group, all nodes are granters. A provisional view, which a node
/// builds from its configuration file until it receives the cluster's view, has no granters,
/// because other nodes may have replaced the configured granters long ago.
assignment granters_of(const cluster_view& view, std::string_view group);

struct lease_grant {
  understudy::epoch epoch;
  node_id holder;
  friend bool operator==(const lease_grant&, const lease_grant&) = default;
};

enum class lease_purpose : unsigned char { election, renewal };

enum class grant_decision : unsigned char {
  granted,
  rejected,
  /// The caller must write lease_ledger::promise_for() to disk, call lease_ledger::on_persisted(),
  /// and evaluate the lease request again.
  persist_first,
};

/// The granter's side of the lease protocol: the durable grant and the expiry of the current grant.
class lease_ledger {
 public:
  /// Creates a ledger from the lease grant stored on disk. The stored grant counts as valid for the
  /// duration `lease` after the startup time `now`.
  lease_ledger(const lease_grant& durable, time_point now, duration lease)
      : durable_(durable), current_(durable), lease_(lease), expires_at_(now + lease) {}

  /// Decides a lease request. If the result is `granted`, the lease starts at `now`.
  grant_decision evaluate(const lease_grant& requested, time_point now,
                          lease_purpose purpose = lease_purpose::election);
  /// Returns the promise that must be on disk before `requested` is granted.
  lease_grant promise_for(const lease_grant& requested) const;
  /// Records that the grant `durable` has been synced to disk.
  void on_persisted(const lease_grant& durable);
  /// Ends the current grant early if the current grant equals `grant`.
  void release(const lease_grant& grant);

  const lease_grant& durable_grant() const { return durable_; }
  /// Returns the holder of this node's grant, or a null id if the grant has expired at `now`.
  node_id holder(time_point now) const { return now < expires_at_ ? current_.holder : node_id{}; }

 private:
  lease_grant durable_;
  lease_grant current_;  ///< The lease grant that this node has issued, valid until `expires_at_`.
  duration lease_;
  time_point expires_at_;
  /// The expiry of a grant in a newer epoch than that of `current_`. A late renewal and a late
  /// release of the older epoch must not end that grant.
  time_point newer_grant_expires_at_{};
};

/// The requester's side of the lease protocol: counts the grants of each round and computes the
/// expiry of the lease.
class lease_tally {
 public:
  /// `first_round` starts the numbering of the rounds of lease requests. The value should be
  /// random, so that late replies to an earlier role actor match no round.
  lease_tally(duration hold, std::uint64_t first_round) : hold_time_(hold), round_(first_round) {}

  /// Starts a round of lease requests to the replicas of `granters`, and returns the round number.
  std::uint64_t start_round(time_point now, const assignment& granters);
  /// Records a lease grant from the node `granter`. Returns true if a majority has granted the
  /// lease in the request round `round`.
  ///
  /// `since` is the assignment version that added the granter, according to the granter itself. The
  /// grant is ignored unless the requester's assignment agrees. Suppose that b was removed and
  /// later added again, and has missed both changes. Then b still grants by its old promise, and
  /// knows nothing of the leases that were granted without b.
  bool record_grant(std::uint64_t round, node_id granter, std::uint64_t since);
  /// Returns the expiry of the lease, or time_point{} if no majority has granted the lease yet.
  time_point held_until() const { return held_until_; }

 private:
  static constexpr std::size_t rounds_max = 64;
  struct round {
    time_point started_at;
    std::size_t granter_count = 0;
    /// The granters that have not granted yet, each with the version that has added the granter.
    std::set<std::pair<node_id, std::uint64_t>> missing;
  };

  duration hold_time_;
  std::uint64_t round_;
  std::map<std::uint64_t, round> rounds_;
  time_point held_until_{};
};

}  // namespace understudy::active_passive::rules
