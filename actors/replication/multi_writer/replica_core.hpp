#pragma once
/// The part of a multi-writer replica that does not depend on the replication pattern: the store,
/// anti-entropy, snapshots, moves, the loss journal and the life cycle. The actors of leader-leader
/// and leaderless replication each own one core, and decide when it serves and what it executes.
///
/// Life cycle: opening -> catching_up <-> serving -> stopping. admit() decides when a replica may
/// serve, and when a `damaged` one quarantines its log and opens an empty one. A disk failure
/// terminates the owning actor. Joining and retiring replicas stay in the phase `catching_up`
/// (moves/move_participant.hpp).
///
/// Receives SyncStatus, EntryBatches and the messages of snapshot transfers from peers.

#include "actors/replication/multi_writer/condition.hpp"
#include "actors/replication/multi_writer/conflicts/lost_write_tracker.hpp"
#include "actors/replication/multi_writer/log_exchange/anti_entropy.hpp"
#include "actors/replication/multi_writer/moves/move_participant.hpp"
#include "actors/replication/multi_writer/replica_inspection.hpp"
#include "actors/replication/multi_writer/requests/request_executor.hpp"
#include "actors/replication/multi_writer/snapshots/snapshot_fetcher.hpp"
#include "actors/replication/multi_writer/snapshots/snapshot_provider.hpp"
#include "actors/replication/replica/admission.hpp"
#include "actors/replication/replica/catch_up_tracker.hpp"
#include "runtime/core/timer.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy::multi_writer {

class replica_core {
 public:
  /// The maximum time that a stopping replica waits for its peers to store its entries.
  static constexpr duration drain_max = std::chrono::seconds{1};

  struct events {
    /// Called once, when the store is open and before the first heartbeat.
    std::function<void()> on_opened;
    /// Called after each heartbeat, message from a peer, flush and sync.
    std::function<void()> on_progress;
  };

  /// Starts to open the store. `self` is the owning actor, which must already be registered.
  replica_core(node_actor& self, const group& replica_group, events handlers);

  /// Returns the handlers that the owning actor must add to its dispatch table.
  std::vector<typed_handler> peer_handlers();

  replica_phase phase() const { return phase_; }
  bool is_serving() const { return phase_ == replica_phase::serving; }
  /// Returns true while a peer's snapshot is being merged. No handler may run meanwhile.
  bool is_merging() const { return open_ && open_->data->is_merging(); }
  duration time_in_phase() const { return self_.now() - phase_started_at_; }
  bool is_open() const { return open_ != nullptr; }
  /// Returns true if another replica should execute the requests. That holds if the disk is full or
  /// the log's writes wait for the disk for more than half the request timeout, and afterwards
  /// until the replica has caught up. It also holds during change_feed::awaits_key_samples().
  bool is_last_resort() const;
  /// Describes the state for the operator.
  void fill_status(message::ServiceStatus::Builder status, const routing_facts& routing) const;
  /// Runs a step of an export, or rejects the request unless the replica is serving.
  void run_export_step(const export_snapshot& request);
  /// Follows the group's new assignment, which replaces `previous`.
  void on_assignment_changed(const assignment& previous);
  replica_role role() const { return role_in(group_.assignment, self_.node().id); }
  /// Starts to drain. The owning actor should quit once is_drained() returns true.
  void stop();
  /// Returns true if the replica is stopping, its log is durable and the reachable peers have its
  /// entries, or if `drain_max` has passed. A replica stays for at least two heartbeats, and
  /// reroutes the writes of nodes that have not yet heard of the stop. These would otherwise end as
  /// unknown.
  bool is_drained() const;

  // -- The remaining functions require is_open().
  store& local_store() { return *open_->data; }
  anti_entropy& replication() { return open_->replication; }
  const inspectable& inspection() const { return open_->inspection; }
  /// See move_participant::is_switching_in().
  bool is_switching_in() const { return open_->move.is_switching_in(); }

  /// Starts to serve, unless the node is joining or retiring, or the directory is new and the peers
  /// do not allow that yet. A new directory is first marked as initialized; call the function again
  /// after the next progress.
  /// Returns true if the replica is now serving. Requires the phase `catching_up`.
  bool try_start_serving(const peer_table::summary& peers);
  /// Returns to the phase `catching_up`.
  void stop_serving();
  /// Returns the nodes or data that a new directory is waiting for, or an empty string.
  std::string bootstrap_reason(const peer_table::summary& peers) const;
  /// Logs why the replica is not serving, if the reason has changed and has lasted for a while.
  void log_waiting_reason(const std::string& reason);

  /// Sends SessionOpened to the client.
  void open_session(message::OpenSession::Reader request, const sender& from);
  /// Executes a slice of a batch. The new entries are logged and replicated after the messages
  /// that are now in the actor's mailbox (group commit).
  executed_batch execute(request_slice& slice, const execute_options& options);
  /// See request_executor::run_periodic_task(). Skips the run while the work_gate is closed.
  periodic_task_result run_periodic_task(const service::periodic_task& task);
  /// Leaves quiescence, because a client is active.
  void record_activity();

 private:
  struct opened_files {
    std::unique_ptr<store> data;
    bool has_lost_log = false;
  };

  /// The components that exist once the store is open.
  struct components {
    components(replica_core& core, opened_files opened);

    log_backlog backlog;
    std::unique_ptr<store> data;
    anti_entropy replication;
    log_compactor compactor;
    change_feed feed;
    snapshot_provider provider;
    snapshot_fetcher fetcher;
    request_executor executor;
    lost_write_tracker lost_writes;
    move_participant move;
    replica_inspection inspection;
    log_index last_chunk;  ///< The newest chunk of a local snapshot.
  };

  void handle_status(message::SyncStatus::Reader status, const sender& from);
  void open(bool quarantine);
  void on_opened(result<opened_files> opened);
  void on_damaged(const std::string& damage);
  void on_durable();
  void enter(replica_phase next);
  replica_admission admit_damaged(bool has_source = false) const;
  replica_admission admit_opened(const peer_table::summary& peers, bool is_recovering) const;
  void report_new_directory() const;
  void tick();
  void track_disk_stall();
  void track_catch_up();
  std::string catch_up_reason() const;
  replica_facts collect_facts(const routing_facts& routing) const;
  void report_disk_and_metrics();
  void notify();
  duration drain_min() const;
  void schedule_flush();
  void handle_entries(const frame& entries, const sender& from);
  void write_snapshot();
  void on_merge_ended(bool installed);
  void log_event(const std::string& text) const;

  node_actor& self_;
  const group& group_;
  events events_;
  std::string name_;  ///< The name of the partition in messages.
  replica_phase phase_ = replica_phase::opening;
  time_point phase_started_at_{};
  std::unique_ptr<components> open_;
  std::string damage_;                 ///< Describes the corruption in the phase `damaged`.
  crdt::version_vector drain_vector_;  ///< The applied entries when the replica began to stop.
  catch_up_tracker<crdt::version_vector> catch_up_;
  std::string logged_waiting_reason_;
  time_point metrics_updated_at_{};
  progress_mark write_mark_;        ///< The write_progress_of() the log at the last heartbeat.
  std::int64_t stalled_ticks_ = 0;  ///< The heartbeats for which that mark has not changed.
  /// While the disk is stalled, the entries that the peers had stored at the last heartbeat.
  std::optional<crdt::version_vector> missed_vector_;
  timer tick_timer_;
  bool quiescent_ = false;  ///< True if that timer uses the quiescent interval.
  timer flush_timer_;
  bool snapshotting_ = false;  ///< True while a timer paces the chunks of a local snapshot.
  bool disk_full_ = false;     ///< The state of the disk in the last event.
};

}  // namespace understudy::multi_writer
