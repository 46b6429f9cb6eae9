#pragma once
/// The knowledge that a multi-writer replica has of its peers, learned from their SyncStatus
/// messages: version vectors, reachability and readiness. Sends nothing.
///
/// Within one incarnation of a peer, vectors and counters only grow, so duplicated and reordered
/// messages are harmless. A new incarnation resets the peer's state, because the peer may have lost
/// entries. If the new incarnation lacks entries that an earlier incarnation reported as durable,
/// the peer's disk was rolled back.
///
/// The peers are all other nodes of the assignment, including joining and retiring nodes. Entries
/// flow between any assignment versions, but a peer counts only while both nodes follow the same
/// version.

#include "actors/replication/multi_writer/crdt/renewal.hpp"
#include "actors/replication/multi_writer/log_exchange/heartbeat_history.hpp"
#include "actors/replication/multi_writer/log_exchange/replication_progress.hpp"
#include "actors/replication/multi_writer/moves/move_rules.hpp"
#include "actors/replication/multi_writer/storage/store.hpp"

#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "messages/multi_writer.capnp.h"

namespace understudy::multi_writer {

/// Returns how long a peer that is not quiescent counts as reachable after its latest message.
duration contact_timeout(const timing& intervals);

/// What a peer's status says about time and renewals. See renewal_horizons.hpp.
struct horizon_report {
  std::int64_t time_ms = 0;  ///< See SyncStatus.timeMillis.
  std::vector<std::pair<node_id, crdt::peer_horizon>> of_peers = {};
};

struct peer_state {
  node_id id;
  replica_role role = replica_role::replica;  ///< According to the local assignment.
  std::uint64_t incarnation = 0;              ///< 0 until the first status arrives.
  time_point last_contact{};
  time_point excused_at{};  ///< The end of a local stall in which the peer could not be heard.
  /// When the peer last acknowledged a new heartbeat, or became reachable.
  time_point acked_at{};
  crdt::origin_id origin = {};           ///< The origin of the entries that the peer now creates.
  std::uint64_t assignment_version = 0;  ///< The assignment that the peer follows.
  std::uint64_t directory_id = 0;        ///< See cluster_identity::directory_id().
  std::uint64_t snapshot_ticket = 0;     ///< See SyncStatus.snapshotTicket.

  std::uint64_t heartbeat = 0;        ///< The peer's newest heartbeat.
  std::uint64_t acked_heartbeat = 0;  ///< The newest local heartbeat that the peer has received.
  std::uint64_t round = 0;            ///< The peer's newest round of status queries.
  std::uint64_t acked_round = 0;      ///< The newest local round that the peer has received.
  std::uint64_t answered_round = 0;   ///< See peer_progress::answered_round.

  bool initialized = false;
  bool group_has_served = false;  ///< See SyncStatus.groupHasServed.
  bool serving = false;
  bool disk_full = false;
  bool reserve_exhausted = false;
  bool quiescent = false;
  bool outdated = false;          ///< True while the peer's work_gate is closed.
  bool rolled_back = false;       ///< True if the peer lacks entries of `previous_vector`.
  bool reports_rollback = false;  ///< True if the peer says the same about the local replica.

  /// When the peer's complete vector arrived. Until then, the vectors hold only deltas.
  std::optional<time_point> vector_known_since = {};
  crdt::version_vector durable_vector = {};
  crdt::version_vector answer_vector = {};    ///< The durable vector at `answered_round`.
  crdt::version_vector applied_vector = {};   ///< Also covers the peer's unsynced entries.
  crdt::version_vector previous_vector = {};  ///< The durable vectors of earlier incarnations.
  /// The durable vector when the peer first acknowledged the local incarnation.
  std::optional<crdt::version_vector> first_contact_vector = {};
  /// Like `first_contact_vector`, but taken again when both nodes have adopted an assignment, and
  /// when the peer's directory has been initialized. See replica_entries::at_adoption.
  std::optional<crdt::version_vector> adoption_vector = {};
  /// When the peer last reported new entries, by origin.
  std::map<crdt::origin_id, time_point> last_advance_at = {};

  time_point caught_up_at{};      ///< The local replica has all entries that the peer had then.
  time_point replicated_until{};  ///< The peer has all entries that the local replica had then.
  std::optional<time_point> snapshot_offered_at = {};
  horizon_report horizons = {};
};

class peer_table {
 public:
  /// `history` and `local_store` describe the local replica and must outlive the table.
  peer_table(const node_context& node, const group& replica_group, const store& local_store,
             const heartbeat_history& history);

  /// Identifies this start of the local replica. Random, and never 0.
  std::uint64_t incarnation() const { return incarnation_; }
  std::span<const peer_state> all() const { return peers_; }
  /// Returns the position of `node` in all(), or nullopt if `node` is not a peer.
  std::optional<std::size_t> index_of(node_id node) const;

  /// Adopts the group's assignment, and discards the answers that counted under the previous
  /// assignment. Invalidates all references to peers.
  void on_assignment_changed();
  replica_role local_role() const { return local_role_; }

  /// Merges a status of the peer at `index`. Returns false if the status is malformed or names an
  /// older assignment than an earlier status.
  bool update(std::size_t index, message::SyncStatus::Reader status);
  /// Records that entries arrived from the peer at `index`, which is therefore reachable.
  void record_contact(std::size_t index) { peers_[index].last_contact = now(); }
  /// Records whether the local replica is quiescent. Quiescent peers may then stay silent longer.
  void set_quiescent(bool quiescent);
  /// Records a tick of the replica. If the next comes later than `interval`, the loop has stalled.
  void expect_next_tick(duration interval);
  /// Returns the heartbeat interval of quiescent replicas.
  duration quiescent_interval() const;

  /// Returns how long a working peer may take to acknowledge a heartbeat or to supply an entry.
  duration answer_timeout() const;

  bool is_reachable(const peer_state& remote) const;
  /// Like is_reachable(), but excuses the silence during a stall of the local event loop. Suppose
  /// that a handler on node b takes longer than the contact timeout. The messages of its peers are
  /// then still unread, but b must send them the write, and wait for them. This presumption is no
  /// reason to trust their earlier acknowledgements.
  bool is_presumed_reachable(const peer_state& remote) const;
  /// Returns true if the peer is silent because one handler keeps its node busy.
  bool is_busy(const peer_state& remote) const;
  /// Returns true if the peer is reachable and also hears this replica. Over a one-way link, a
  /// reachable peer neither receives nor sends entries.
  bool is_in_touch(const peer_state& remote) const;
  /// Returns true if the peer follows the same assignment as the local replica.
  bool is_current(const peer_state& remote) const;
  /// Returns true if the peer is reachable, initialized and current, so that its entries count.
  bool is_trusted(const peer_state& remote) const;
  /// Returns true if a reachable peer creates the entries of `origin`.
  bool is_reachable_origin(crdt::origin_id origin) const;
  /// Returns true if no reachable replica that may work precedes this node in group::replicas(). A
  /// replica that is busy with one handler counts as reachable, so that a periodic task that never
  /// returns does not freeze one replica after another.
  bool is_first_reachable() const;
  /// Returns for how long the peer has lacked a local entry, or 0 if the peer lacks nothing.
  duration lag_of(const peer_state& remote) const;

  /// The facts that decide whether a starting replica may serve requests. Covers the other
  /// replicas and, during a switch, the previous replicas.
  struct summary {
    /// True if the entries that each contacted peer had at first contact are durable here.
    bool caught_up = true;
    bool caught_up_with_reachable = true;  ///< Like `caught_up`, but ignores unreachable peers.
    bool rollback_reported = false;        ///< True if a peer detected a local disk rollback.
    bool group_has_served = false;         ///< True if a contacted peer has proof of that.
    std::vector<node_id> uncontacted = {};
    std::size_t reachable = 0;    ///< The number of reachable replicas.
    std::size_t initialized = 0;  ///< The number of contacted peers that have data.
    std::size_t serving = 0;      ///< The number of reachable peers that accept requests.
    std::size_t acked = 0;        ///< The number of peers that have seen the local vector.
    /// The peers whose `adoption_vector` is unknown, or is not durable here.
    std::vector<node_id> unmerged = {};
    std::size_t merged_serving = 0;  ///< The number of serving peers that are not in `unmerged`.
  };
  summary summarize() const;

  /// Returns the entries that are durable on all replicas. Returns nullopt unless the local replica
  /// has applied all entries of all peers, because a missing entry could be concurrent.
  /// Also returns nullopt while a replica runs on a data directory that the view does not name.
  std::optional<crdt::version_vector> compute_stable_vector() const;
  /// Returns the index up to which the local log is durable on a majority. Never decreases.
  log_index majority_index() const;
  /// See replication_progress::synchronized_at.
  std::optional<time_point> synchronized_at() const;
  /// Returns the progress of the other replicas.
  std::vector<peer_progress> progress() const;

  /// Returns a peer from which to fetch a snapshot, or nullopt if no peer offers a snapshot.
  std::optional<node_id> snapshot_source() const;
  /// Forgets the offers, which become obsolete when a snapshot is installed.
  void clear_snapshot_offers();

 private:
  time_point now() const { return node_.ports.clock->now(); }
  bool is_recent(time_point when) const;
  bool was_reachable(const peer_state& remote, time_point when) const;
  bool was_reachable_before_stall(const peer_state& remote) const;
  bool counts_for_writes(const peer_state& remote) const;
  void reset(peer_state& remote, std::uint64_t new_incarnation) const;
  void update_flags(peer_state& remote, message::SyncStatus::Reader status) const;
  void update_acks(peer_state& remote, message::SyncStatus::Reader status) const;
  void update_times(peer_state& remote) const;

  const node_context& node_;
  const group& group_;
  const store& store_;
  const heartbeat_history& history_;
  std::uint64_t incarnation_;
  time_point opened_at_;
  std::vector<peer_state> peers_;  ///< The replicas come first, in the order of preference.
  replica_role local_role_ = replica_role::none;
  time_point tick_due_ = time_point::max();
  bool quiescent_ = false;
  time_point quiescence_changed_at_{};
  mutable log_index majority_index_;  ///< Caches the last result of majority_index().
};

}  // namespace understudy::multi_writer
