#pragma once
/// Anti-entropy by version vectors among the replicas of a multi-writer partition. Each heartbeat
/// (SyncStatus) carries the sender's durable version vector, and a replica sends each peer the
/// entries that the peer's vector lacks (EntryBatches). Runs inside the replica's actor.
///
/// Each peer has two streams. The local stream carries this replica's own entries, immediately or,
/// under load and if no client waits for the peer, a few milliseconds later. The relay stream
/// carries entries of other origins that the peer has not received for several heartbeats. Both
/// streams read the log in order, limit the unacknowledged bytes and retransmit after a timeout. A
/// peer applies an entry only after the entry's causal dependencies, so reordering and duplicates
/// are harmless. A peer with a full disk receives only deletes. A peer that lacks compacted entries
/// is offered a snapshot.
///
/// The heartbeat interval is timing.leader_heartbeat. The interval grows to quiescent_interval()
/// once all replicas are reachable and in sync and no request has arrived for 50 heartbeats.
///
/// Leaderless: frames and syncs have a fixed cost, so only the preferred peers, which form a
/// majority with this replica, receive quorum rounds and entries immediately. The other peers
/// receive them 4 ms later, or every 20 ms while writes are being acknowledged steadily. A peer
/// that overtakes a preferred peer becomes preferred instead.

#include <understudy/actor.hpp>

#include "actors/multi_writer/quorum_leases.hpp"
#include "actors/multi_writer/store.hpp"

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "messages/leader_leader.capnp.h"

namespace understudy::multi_writer {

class anti_entropy {
 public:
  struct callbacks {
    std::function<void(const crdt::conflict&)> on_conflict;
    /// Somebody has more, or more of what is here, than before.
    std::function<void()> on_progress;
  };

  anti_entropy(node_actor& self, const group& replica_group, store& local_store,
               callbacks handlers);

  // -- events that the replica's actor passes on
  void tick();
  /// Returns true if replication is idle and all peers know that the next heartbeat follows after
  /// quiescent_interval().
  bool is_quiescent() const;
  duration quiescent_interval() const;
  /// Somebody wants something: no rest for a while.
  void unquiesce() { last_active_heartbeat_ = heartbeat_; }
  void handle_status(message::SyncStatus::Reader status, const sender& from);
  /// Applies or buffers the entries of an EntryBatches frame.
  void handle_entries(const frame& entries_frame, const sender& from);
  /// More is on this replica's disk.
  void on_durable();
  /// That one lives no more: nobody waits for it until it is heard again.
  void mark_unreachable(node_id node);
  /// That one may be dead: nobody waits for its word until it is heard again.
  void suspect(node_id node);
  /// It takes requests, as it has said, and will say what it has: that is waited for.
  void expect_status(node_id node);
  /// It lacks something that is on the disk of a replica that takes requests.
  bool is_behind() const;
  /// Own entries were appended. `wanted`: clients wait until so many disks have them; async: for no
  /// peer's.
  void replicate_new_entries(acknowledgement wanted);

  // -- what it knows of the others
  struct peer_view {
    node_id node;
    bool reachable = false;  ///< of late
    duration lag{};          ///< since when it lacks something of what is here; 0: it does not
    const crdt::version_vector& durable_vector;  ///< on its disk
  };
  std::vector<peer_view> peers() const;
  /// On how many disks that is, for a majority; `here`: also on this one.
  std::size_t durable_copy_count(const crdt::dot& entry, bool here) const;
  /// Whether this disk counts for it (quorum_leases.hpp).
  bool local_disk_counts(const crdt::dot& entry) const;
  /// Of those that were heard of late, how many have not.
  std::size_t lagging_peer_count(const crdt::dot& entry) const;
  /// Starts a round of status queries and returns the round's number (see reply_count()). If
  /// `all_replicas` is true, queries all peers immediately. Otherwise queries a majority first and
  /// also requests leases.
  std::uint64_t start_round(bool all_replicas);
  /// The leases of so many run: this replica has all that is acknowledged, and need not ask.
  std::size_t active_lease_count() const;
  /// They will end soon.
  bool leases_need_renewal() const { return leases_.needs_renewal(self_.now()); }
  /// Starts a round with all peers, so that staleness() drops to about one round trip.
  void refresh_staleness();
  /// How many have answered it or a later one while they took requests, and all that they had then
  /// is here. Those that may lack what they once had do not count.
  std::size_t reply_count(std::uint64_t round) const;
  /// Whether all that were heard of late have, and all that they had then is here, but for what
  /// they may take back.
  bool all_replied(std::uint64_t round) const;
  /// Something that was executed here is not yet on as many disks as clients wait for.
  bool has_unacknowledged_writes();
  /// A client waits until others have what is here: they get it at once, whoever made it.
  void relay_now();
  /// What each of them has applied; nullopt while one is not heard, has not heard this replica, or
  /// takes no requests.
  std::optional<std::vector<crdt::version_vector>> peer_vectors() const;
  /// One of them has heard of more that this replica's disk once had.
  bool peer_detected_rollback() const;
  /// So many know what is on this replica's disk that they would have noticed.
  bool passed_rollback_check() const;
  /// Whether this replica takes requests: the others count its answers only then.
  void set_serving(bool serving);
  /// All that any of them had when it was heard again after a silence, or for the first time.
  crdt::version_vector reconnect_vector() const;
  /// How many were heard of late.
  std::size_t reachable_count() const;
  /// How many of these take requests, and so can answer a question.
  std::size_t serving_count() const;
  /// No majority could write down what is executed here.
  bool quorum_disks_full() const { return blocks_quorum(&peer::disk_full); }
  /// Nor even that it takes records away.
  bool quorum_reserves_exhausted() const { return blocks_quorum(&peer::reserve_exhausted); }
  /// The log goes to full disks, too, up to this entry, which only takes records away.
  void allow_on_full_disks(log_index last) { full_disk_limit_ = last; }
  /// Leaderless: gives others what was in the log at its opening. Not before it is sure that all of
  /// it stays.
  void start_sending();
  /// Whether the end of the log is settled: what is written behind it stays.
  bool is_sending() const { return sending_; }
  /// The log is on the disks of a majority up to here, this one's included.
  log_index majority_index();
  /// Everything that any replica had taken until so long ago is here; nullopt: not known.
  std::optional<duration> staleness() const;
  /// Summarizes the state of the peers. `caught_up` is true if this replica has applied all entries
  /// that each contacted peer had at first contact.
  struct peer_summary {
    bool caught_up = false;
    bool all_contacted = false;            ///< peer was heard
    std::size_t initialized_peers = 0;     ///< of them have data
    std::size_t acked_peers = 0;           ///< of them have heard what is on this replica's disk
    std::size_t serving_peers = 0;         ///< of them take requests now
    bool caught_up_with_reachable = true;  ///< caught up with those that are heard now
  };
  peer_summary summarize_peers() const;
  /// Those of which this is not known, as they have never said all that they have.
  std::vector<node_id> uncontacted_peers() const;
  /// What every replica has on its disk, while all that they had by then is here too; nullopt: that
  /// is not known.
  std::optional<crdt::version_vector> compute_stable_vector() const;
  /// The same as it was known last.
  const crdt::version_vector& stable_vector() const { return stable_vector_; }
  /// Whether this node's name is the first of all replicas that hear each other: it does for all
  /// what one is to do.
  bool is_first_reachable() const;
  /// A replica to get all records from: this replica lacks what that one's log has forgotten.
  std::optional<node_id> snapshot_source() const;
  /// They were made before the others could know what is here now.
  void clear_snapshot_offers();
  /// Of this replica: another number each time that it is opened.
  std::uint64_t incarnation() const { return incarnation_; }

 private:
  /// Entries on their way to a peer, in the order of the log.
  struct peer_stream {
    log_index next{1};
    struct inflight_batch {
      log_index index;
      std::size_t size_bytes = 0;
      /// The last heartbeat sent before this batch. A peer that acknowledges a later heartbeat has
      /// received the batch.
      std::uint64_t heartbeat = 0;
    };
    std::deque<inflight_batch> inflight;  ///< not confirmed
    std::size_t inflight_bytes = 0;
    time_point
        last_progress_at{};  ///< something was confirmed, or the first may still be on its way
    time_point sent_at{};    ///< the newest frame
    unsigned retries = 0;    ///< since something was confirmed
    bool reading = false;
    void rewind_to(log_index from);
  };
  struct peer {
    node_id id;
    std::uint64_t incarnation = 0;
    std::uint64_t heartbeat = 0;  ///< its newest
    /// The newest heartbeat of this replica that the peer has acknowledged.
    std::uint64_t acked_heartbeat = 0;
    time_point last_contact{};
    time_point caught_up_at{};      ///< all that it had then is here
    time_point replicated_until{};  ///< it has all that was here then
    bool vector_known = false;      ///< Whether `durable_vector` is the peer's complete vector.
    time_point vector_known_since{};
    bool initialized = false;
    bool serving = false;
    bool tail_settled = false;  ///< what it has: it takes nothing back any more
    /// Whether the peer may have truncated its log when it restarted.
    bool may_have_truncated = false;
    bool disk_full = false;
    bool reserve_exhausted = false;  ///< not even for what frees some
    bool quiescent = false;
    bool ack_requested = false;        ///< to be told that its newest has come
    bool suspected = false;            ///< it may be dead
    time_point expected_at{};          ///< it has said elsewhere that it takes requests
    time_point last_status_sent_at{};  ///< anything
    crdt::origin_id origin;            ///< of the entries that it makes now
    bool rolled_back = false;          ///< its disk lacks some of what it had in a former run
    bool reports_rollback = false;     ///< it says the same of this replica's
    time_point snapshot_offered_at{};  ///< its records; the clock's epoch: it does not
    crdt::version_vector durable_vector;
    crdt::version_vector previous_vector;  ///< in its former runs
    crdt::version_vector unsynced_vector;  ///< applied there, and not on its disk yet
    std::optional<crdt::version_vector> first_contact_vector;  ///< when it was heard first
    crdt::version_vector reconnect_vector;  ///< when it was heard after a silence
    std::uint64_t round = 0;                ///< its newest
    /// Of this replica's questions, the newest
    std::uint64_t acked_round = 0;      ///< that it has heard,
    std::uint64_t replied_round = 0;    ///< that it has answered,
    std::uint64_t completed_round = 0;  ///< and all that it had then is here,
    std::uint64_t serving_round = 0;    ///< and it took requests then.
    time_point leased_until{};          ///< its newest lease for this replica
    std::uint64_t last_sequence = 0;    ///< of its newest message
    bool granted = false;               ///< it gets a lease with the answer to its question
    /// Leaderless: the part of `durable_vector` that counts for a write quorum.
    crdt::version_vector counted;
    bool uncounted = false;  ///< it was told what does not count for it yet
    struct round_reply {
      std::uint64_t round = 0;
      bool was_serving = false;
      time_point leased_until{};
      crdt::version_vector applied_vector;  ///< on its disk or not
    };
    std::deque<round_reply> pending_replies;  ///< of which something is not here yet
    bool preferred = false;                   ///< leaderless: it gets questions and entries at once
    log_index requested_index;                ///< it waits for the log up to here
    /// When it had more of an origin than before: it gets those entries from elsewhere.
    std::map<crdt::origin_id, time_point> last_advance_at;
    peer_stream local_stream;
    peer_stream relay_stream;
  };
  /// What a peer has done for this replica's clients.
  struct progress {
    std::uint64_t round = 0;  ///< the newest that it has heard
    std::uint64_t entry = 0;  ///< the newest of this replica's own that is on its disk
  };
  /// How far this replica's own work had got at some moment.
  struct progress_snapshot {
    std::uint64_t round = 0;
    log_index newest;
    log_index majority_index;
  };
  enum class send_action : unsigned char { skip, send, wait };

  bool blocks_quorum(bool peer::*condition) const;
  bool can_quiesce() const;
  peer* find(node_id node);
  bool is_recent(time_point when) const;
  bool is_reachable(const peer& from) const;
  void record_heartbeat();
  bool needs_status(const peer& to) const;
  void broadcast_status();
  void send_status(peer& to);
  void on_peer_restarted(peer& remote, std::uint64_t incarnation);
  void merge_peer_vector(peer& remote, const crdt::version_vector& delta);
  void check_rollback(peer& remote, message::SyncStatus::Reader status);
  void discount_truncated_tail(peer& remote);
  void handle_round_fields(peer& from, message::SyncStatus::Reader status);
  void complete_rounds(peer& remote);
  void handle_lease_fields(peer& remote, message::SyncStatus::Reader status);
  bool grants(const peer& to, message::SyncStatus::Reader status);
  bool holder_has(const crdt::dot& entry) const;
  bool counts_for(const peer& remote) const;
  const crdt::version_vector& counted(const peer& remote) const;
  void count_again_later();
  bool should_pull_from(const peer& remote) const;
  bool is_reachable_origin(crdt::origin_id origin) const;
  void acknowledge_inflight(const peer& remote, peer_stream& stream);
  void retransmit_if_due(const peer& to, peer_stream& stream);
  bool needs_snapshot(const peer& remote) const;
  bool should_offer_snapshot(const peer& to) const;
  send_action action_for(const peer& to, const peer_stream& stream, log_index index) const;
  log_index send_limit(const peer& to, const peer_stream& stream) const;
  void send_missing_entries(peer& to, peer_stream& stream, bool ack_requested = false);
  bool send_entries(peer& to, peer_stream& stream, const std::vector<log_entry>& candidates,
                    bool ack_requested);
  bool is_deferred(const peer& to) const;
  void send_local_entries(peer& to, bool ack_requested = false);
  void count_frame();
  void schedule_deferred_send();
  void send_deferred(const progress_snapshot& before);
  progress progress_of(const peer& remote) const;
  void promote_if_faster(peer& later, const progress& before);
  bool has_room_for(message::EntryBatches::Reader entries) const;
  void handle_entries(entry_bytes batch);
  void drain_causal_buffer();
  void clear_causal_buffer();
  duration heartbeats(int count) const {
    return count * duration{self_.node().timing.leader_heartbeat};
  }

  node_actor& self_;
  const group& group_;
  store& store_;
  callbacks callbacks_;
  std::vector<peer> peers_;
  std::uint64_t incarnation_;
  time_point opened_at_;
  std::uint64_t heartbeat_ = 0;
  /// The first heartbeat that carried the current status.
  std::uint64_t status_changed_heartbeat_ = 0;
  /// The last heartbeat at which this replica had new activity.
  std::uint64_t last_active_heartbeat_ = 0;
  bool quiescent_ = false;      ///< as the others are told
  time_point unquiesced_at_{};  ///< when it rested last
  std::uint64_t round_ = 0;
  std::uint64_t status_sequence_ = 0;  ///< of the newest message
  multi_writer::quorum_leases leases_;
  bool counts_later_ = false;             ///< others, or clients, wait for the end of a lease
  log_index last_local_index_;            ///< of this replica's entries
  bool remote_acks_wanted_ = false;       ///< clients wait for other disks than this one to have it
  bool deferred_send_scheduled_ = false;  ///< peers will be served that are not among the first
  /// The number of flushed batches with local entries since `frame_window_start_`.
  unsigned recent_frame_count_ = 0;
  time_point frame_window_start_{};
  bool serving_ = false;
  bool sending_;
  log_index majority_index_;
  log_index full_disk_limit_;
  struct heartbeat_record {
    std::uint64_t heartbeat;
    time_point recorded_at;
    crdt::version_vector advertised_vector;
    log_index last_index;  ///< of the log
    bool disk_full;
  };
  crdt::version_vector stable_vector_;
  std::deque<heartbeat_record> heartbeat_history_;  ///< The state at the most recent heartbeats.
  std::vector<std::pair<node_id, log_index>>
      ack_requests_;  ///< who waits until the log is on the disk
  /// By origin and number: came before what they build on.
  std::map<crdt::origin_id, std::map<std::uint64_t, entry_bytes>> causal_buffer_;
  std::size_t causal_buffer_bytes_ = 0;
  std::vector<crdt::conflict> conflicts_;
  std::string rejection_reason_;  ///< why the last entries that were no good were
};

}  // namespace understudy::multi_writer
