#pragma once
/// Anti-entropy by version vectors among the replicas of a multi-writer partition. Runs inside the
/// replica's actor.
///
/// Each heartbeat (SyncStatus) carries the sender's durable version vector (peer_table.hpp). A
/// replica sends each peer the entries that the peer's vector lacks (entry_sender.hpp). The
/// receiver applies the entries in causal order and ignores duplicates (causal_buffer.hpp).
///
/// Three exchanges do not wait for a heartbeat, because a client may be waiting:
/// - Rounds: start_round() queries all peers for their vectors, and the peers answer immediately.
/// - Acknowledgements: after await_durability(), the peers report entries as soon as they are
///   durable.
/// - Missing entries: a replica that lacks a causal dependency, or an entry named in an answer,
///   requests the entry from the sender of the message. A dead origin therefore blocks nobody.
///
/// The heartbeat interval is timing.leader_heartbeat. The replica becomes quiescent, with a longer
/// interval, once all replicas are in sync and no request has arrived for 50 heartbeats.

#include "actors/replication/multi_writer/log_exchange/causal_buffer.hpp"
#include "actors/replication/multi_writer/log_exchange/entry_sender.hpp"
#include "actors/replication/multi_writer/log_exchange/renewal_horizons.hpp"
#include "actors/replication/multi_writer/log_exchange/work_gate.hpp"
#include "actors/replication/replica/log_backlog.hpp"

#include <deque>
#include <vector>

namespace understudy::multi_writer {

class anti_entropy {
 public:
  /// `has_lost_log` tells that an earlier log of this directory was set aside or deleted.
  anti_entropy(node_actor& self, const group& replica_group, store& local_store,
               log_backlog& backlog, bool has_lost_log);

  const peer_table& peers() const { return peers_; }
  peer_table& peers() { return peers_; }
  /// Returns the entries that were durable on all replicas at a recent heartbeat.
  const crdt::version_vector& stable_vector() const { return stable_vector_; }
  replication_progress progress() const;
  /// Returns the first entry_sender::progress() that has work.
  progress_mark send_progress() const;
  /// Returns true if this directory proves that the group has served. Only a replica that serves
  /// creates entries, and only the data of a peer lets a replica set its log aside.
  bool proves_group_has_served() const {
    return has_lost_log_ || !store_.records().applied().empty();
  }
  /// Returns true if peers may fetch a snapshot of this replica.
  bool may_provide_snapshots() const;
  /// Returns true if this replica may start a task, a timer, an effect or a delivery now, and tells
  /// the peers about a change. See work_gate.hpp.
  bool may_start_work();
  /// Returns true if the latest call of may_start_work() has returned false.
  bool is_outdated() const { return outdated_; }
  const renewal_horizons& horizons() const { return horizons_; }

  // -- Events
  /// Starts the next heartbeat, and repeats whatever the peers have not acknowledged.
  void tick();
  void handle_status(message::SyncStatus::Reader status, const sender& from);
  /// Applies or buffers the entries of an EntryBatches frame. Returns the detected conflicts.
  std::vector<crdt::conflict> handle_entries(const frame& entries_frame, const sender& from);
  /// Acknowledges the entries that peers are waiting for. Call after each sync of the log.
  void on_durable();
  /// Continues with the peers of the group's new assignment. Rounds and writes in progress collect
  /// their answers again.
  void on_assignment_changed();

  // -- Commands
  /// Announces whether this replica accepts requests.
  void set_serving(bool serving);
  /// Queries all peers for their vectors. `round` must exceed all earlier rounds. The answers
  /// appear in peer_progress::answered_round.
  void start_round(std::uint64_t round);
  /// Starts a heartbeat and a round, so that the staleness drops to about one round trip.
  void refresh_staleness();
  /// Makes the next flush() obtain prompt acknowledgements for the log up to `index`.
  void await_durability(log_index index) { urgency_.awaited = std::max(urgency_.awaited, index); }
  /// Lets peers with a full disk receive the log up to `last`, which is a delete.
  void allow_on_full_disks(log_index last) { urgency_.last_delete = last; }
  /// Returns true if no peer is ahead of this replica in the queue for writing a snapshot
  /// (Lamport's bakery algorithm). The replica stays in the queue until a call with `is_wanted`
  /// false.
  bool take_snapshot_turn(bool is_wanted);
  /// Appends the store's pending batch to the log, and replicates the new local entries.
  void flush();

  // -- Quiescence
  /// Returns true if replication is idle and all peers expect the quiescent heartbeat interval.
  bool is_quiescent() const;
  /// Postpones quiescence, because a client is active.
  void record_activity() { last_active_heartbeat_ = history_.number(); }

 private:
  /// The state of the exchange with one peer.
  struct channel {
    const peer_state& remote;
    entry_sender entries;
    time_point status_sent_at{};
    bool status_requested = false;  ///< True if the peer waits for the next heartbeat.
    std::uint64_t sent_round = 0;
    unsigned rounds_in_flight = 0;
    crdt::version_vector wanted = {};     ///< The entries that this replica needs from the peer.
    crdt::version_vector awaited = {};    ///< The entries that the peer needs acknowledged.
    crdt::version_vector reported = {};   ///< The durable vector in the last status.
    crdt::version_vector requested = {};  ///< The value of `wanted` at the last request.
    bool request_scheduled = false;
  };

  void open_channels();
  void record_heartbeat();
  bool can_quiesce() const;
  bool needs_status(const channel& to) const;
  duration pause_between_news(const channel& to) const;
  /// Sets a flag of the status, and tells all peers if it has changed.
  void announce(bool& flag, bool value);
  void send_status(channel& to);
  void send_round(channel& to);
  bool needs_ack(const channel& to) const;
  void check_for_newer_view(message::SyncStatus::Reader status, node_id from);
  void check_own_origin(const peer_state& remote);
  bool needs_entries_from(const channel& source) const;
  bool has_orphaned_entries(const peer_state& remote) const;
  void request_missing_entries(channel& source);
  bool should_offer_snapshot(const channel& to) const;
  bool has_room_for(message::EntryBatches::Reader entries) const;
  bool should_linger();
  void send_local_entries();

  node_actor& self_;
  const group& group_;
  store& store_;
  log_backlog& backlog_;
  const bool has_lost_log_;
  heartbeat_history history_;
  peer_table peers_;
  work_gate gate_{self_.node(), store_, peers_, history_};
  renewal_horizons horizons_{self_.node(), store_, peers_};
  std::deque<channel> channels_;  ///< In the order of peer_table::all().
  causal_buffer causal_buffer_;
  crdt::version_vector stable_vector_;
  time_point next_view_request_at_{};
  bool serving_ = false;
  bool backlogged_ = false;  ///< See SyncStatus.backlogged.
  bool outdated_ = true;     ///< See SyncStatus.outdated.
  bool quiescent_ = false;
  std::uint64_t status_changed_heartbeat_ = 0;  ///< The first heartbeat with the current status.
  std::uint64_t last_active_heartbeat_ = 0;
  std::uint64_t round_ = 0;
  std::uint64_t snapshot_ticket_ = 0;   ///< See SyncStatus.snapshotTicket.
  std::uint64_t ticket_heartbeat_ = 0;  ///< The first heartbeat with that ticket.

  crdt::dot flushed_entry_;  ///< The newest local entry at the last flush().
  entry_sender::urgency urgency_;
  log_index acks_requested_;  ///< The value of `urgency_.awaited` at the last flush().
  /// Statuses set awaitsDurability until the log is durable on a majority up to this index.
  log_index announced_index_;
  time_point linger_window_start_{};
  unsigned frames_in_window_ = 0;
  bool lingering_ = false;  ///< True while new local entries wait for a timer.
};

}  // namespace understudy::multi_writer
