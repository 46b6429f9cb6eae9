#pragma once
/// The base class of the replica actors of the multi-writer patterns (leader-leader and
/// leaderless). The derived class decides where a request executes, when the replica starts
/// serving, and which node clients see as the leader.
///
/// Owns the store, anti-entropy and the pending replies. Receives OpenSession, SubmitBatch,
/// WatchLeader and StatusRequest from clients, and SyncStatus, EntryBatches, RecordsSnapshotRequest
/// and RecordsSnapshotChunk from peers.
///
/// A replica with a new directory serves only after catching up with its peers or, if no peer has
/// data, after contacting all peers. A replica with a corrupted log quarantines the log once an
/// initialized peer is reachable, and continues as a new replica. A disk failure terminates the
/// actor, and the supervisor restarts it. On user_shutdown, the replica stops serving and exits
/// once its log is durable and one peer has all entries (leaderless: once every reachable peer has
/// this replica's own entries), or after `drain_max`.

#include "actors/multi_writer/lost_write_tracker.hpp"
#include "actors/multi_writer/request_executor.hpp"
#include "actors/multi_writer/snapshot_transfer.hpp"
#include "actors/replica/client_messages.hpp"
#include "runtime/node/inspection.hpp"

#include <memory>
#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"
#include "messages/members.capnp.h"
#include "messages/status.capnp.h"

namespace understudy::multi_writer {

class replica_base : public node_actor, private inspectable {
 public:
  static constexpr duration drain_max = std::chrono::seconds{1};

  replica_base(caf::actor_config& config, node_ptr node, group replica_group);

  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

  // -- what the pattern decides
  /// A client's SubmitBatch or OpenSession, from this node or passed on by another.
  virtual void handle_request(const frame& request_frame, const understudy::sender& from) = 0;
  /// Who executes the requests of this node's clients; none: nobody yet.
  virtual node_id current_leader() const = 0;
  /// Returns the replicas to which this node's clients send requests directly. If the result is
  /// empty, the clients send requests to this actor.
  virtual std::vector<node_id> direct_targets() const { return {}; }
  /// Whether this replica may begin to take requests, `waited` after its store was opened.
  virtual bool can_start_serving(const anti_entropy::peer_summary& peers,
                                 duration waited) const = 0;
  /// Returns true if this replica runs the service's periodic tasks on behalf of all replicas.
  virtual bool runs_periodic_tasks() const = 0;
  /// More is here, or known of the others.
  virtual void on_peer_progress() {}
  /// More of the log is on this replica's disk.
  virtual void on_local_progress() {}
  /// It has merged all records of another replica, and does not know which requests made them.
  virtual void on_snapshot_installed() {}
  /// Called on each heartbeat.
  virtual void on_tick() {}
  /// Called when is_serving() changes.
  virtual void on_serving_changed() {}
  /// Of frames, and of plain messages.
  virtual std::vector<typed_handler> extra_frame_handlers() { return {}; }
  virtual local_handlers extra_local_handlers() { return {}; }

  /// Why it takes no requests although it has what the others have; empty: it does.
  virtual std::string not_serving_reason() const { return {}; }
  /// Why it refuses every request now; empty: it does not.
  virtual std::string rejection_reason() const { return {}; }
  /// What has to happen before it takes requests, if it is not on its way there by itself.
  std::string waiting_reason() const;

  // -- what it decides about
  const group& group_config() const { return group_; }
  bool is_serving() const { return phase_ == phase::serving; }
  /// It takes no requests from now on, as after a start.
  void stop_serving();
  /// Only while it takes requests.
  void execute(const frame& request_frame, const understudy::sender& from,
               const request_executor::execute_options& options = {});
  /// The disk lacks what it once had: this replica takes no requests before it has caught up, as
  /// one whose disk was lost.
  void handle_rollback();
  /// Truncates the log from `first` on and terminates the actor, which the supervisor then
  /// restarts. Has no effect while a log write is in progress.
  void truncate_and_restart(log_index first, const std::string& reason);
  anti_entropy& replication() { return *anti_entropy_; }
  const anti_entropy& replication() const { return *anti_entropy_; }
  const multi_writer::store& local_store() const { return *store_; }
  auto drain_executed() { return store_->drain_executed(); }
  /// That one answers no more.
  void mark_unreachable(node_id node) {
    if (anti_entropy_) anti_entropy_->mark_unreachable(node);
  }
  /// It may be dead.
  void suspect(node_id node) {
    if (anti_entropy_) anti_entropy_->suspect(node);
  }
  /// It takes requests.
  void expect_status(node_id node) {
    if (anti_entropy_) anti_entropy_->expect_status(node);
  }
  /// Notifies the watching clients that current_leader() may have changed. For `graceful`, see
  /// leader_notice.
  void notify_watchers(bool graceful = false) { watchers_.notify(make_leader_notice(graceful)); }

 private:
  leader_notice make_leader_notice(bool graceful = false) const {
    return {.leader = current_leader(),
            .reason = waiting_reason(),
            .graceful = graceful,
            .replicas = direct_targets()};
  }

  enum class phase : unsigned char { opening, damaged, catching_up, serving, stopping };

  using open_function = decltype(&multi_writer::store::open);
  void open(open_function open_store);
  void on_opened(result<std::unique_ptr<multi_writer::store>> store);
  void rebuild_if_possible(message::SyncStatus::Reader status, const understudy::sender& from);
  void tick();
  void unquiesce(bool client_activity = false);
  void try_start_serving();
  void bootstrap(const anti_entropy::peer_summary& peers);
  void log_waiting_reason();
  void start_serving();
  void mark_uninitialized(const std::string& reason);
  void continue_snapshot();
  void handle_snapshot_chunk(message::RecordsSnapshotChunk::Reader chunk,
                             const understudy::sender& from);
  void schedule_flush();
  void send_ready_replies();
  void on_durable();
  void on_conflict(const crdt::conflict& detected);
  void send_status(const understudy::sender& to);
  void stop();
  void quit_if_drained();

  // inspected
  replica_view view() const override;
  void check_invariants() const override;
  std::optional<std::uint64_t> entry_digest(log_index) const override { return std::nullopt; }
  std::optional<std::int64_t> entry_time_ms(log_index) const override { return std::nullopt; }
  std::uint64_t state_digest() const override;
  std::uint64_t record_bytes() const override;

  group group_;
  std::string name_;  ///< of the group
  phase phase_ = phase::opening;
  std::string damage_;             ///< of the log, while nobody is heard who has the records
  time_point phase_started_at_{};  ///< of the phase
  std::unique_ptr<store> store_;
  std::unique_ptr<anti_entropy> anti_entropy_;
  std::unique_ptr<snapshot_transfer> transfer_;
  std::unique_ptr<request_executor> executor_;
  std::unique_ptr<lost_write_tracker> lost_writes_;
  leader_watchers watchers_{*this};
  time_point metrics_updated_at_{};
  std::uint64_t tick_count_ = 0;
  bool quiescent_ = false;             ///< Whether heartbeats use the longer quiescent interval.
  std::string logged_waiting_reason_;  ///< The last waiting_reason() that was logged.
  bool flush_scheduled_ = false;
  bool periodic_tasks_started_ = false;  ///< Whether the periodic tasks have started.
  bool bootstrapping_ = false;           ///< its directory is being told that it has begun
  bool snapshotting_ = false;            ///< all records into the log
  bool disk_full_ = false;               ///< its disk is, as it has said
};

}  // namespace understudy::multi_writer
