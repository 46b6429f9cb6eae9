#include "actors/multi_writer/replica_base.hpp"

#include "actors/client/service_client.hpp"
#include "actors/multi_writer/reporting.hpp"
#include "actors/replica/periodic_tasks.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

replica_base::replica_base(caf::actor_config& config, node_ptr node, group replica_group)
    : node_actor(config, std::move(node)), group_(std::move(replica_group)), name_(group_.name()) {
  set_stop_handler([this] { stop(); });
}

void replica_base::on_exit() {
  node_actor::on_exit();
  stop_inspection(*this);
  lost_writes_.reset();
  executor_.reset();
  transfer_.reset();
  anti_entropy_.reset();
  store_.reset();
}

caf::behavior replica_base::make_behavior() {
  register_as(replica_key(group_.service.name(), group_.partition));
  open(&store::open);
  // What comes before the store is open, or before this node may lead, is asked for again.
  dispatch_table table{
      {on_frame<message::SubmitBatch>(
           [this](const frame& request_frame, const understudy::sender& from) {
             handle_request(request_frame, from);
             unquiesce(true);
           }),
       on_frame<message::OpenSession>(
           [this](const frame& request_frame, const understudy::sender& from) {
             handle_request(request_frame, from);
           }),
       on_frame<message::EntryBatches>(
           [this](const frame& entries, const understudy::sender& from) {
             if (!anti_entropy_) return;
             anti_entropy_->handle_entries(entries, from);
             schedule_flush();
             on_peer_progress();
             try_start_serving();
             unquiesce();
           }),
       on<message::SyncStatus>([this](auto status, const understudy::sender& from) {
         anti_entropy_ ? anti_entropy_->handle_status(status, from)
                       : rebuild_if_possible(status, from);
         unquiesce();
       }),
       on<message::RecordsSnapshotRequest>(
           [this](auto snapshot_request, const understudy::sender& from) {
             if (!transfer_ || !node().has_node(from.node)) return;
             transfer_->handle_request(snapshot_request, from);
             schedule_flush();
           }),
       on<message::RecordsSnapshotChunk>([this](auto chunk, const understudy::sender& from) {
         if (transfer_) handle_snapshot_chunk(chunk, from);
       }),
       on<message::WatchLeader>([this](auto, const understudy::sender& from) {
         watchers_.add(from, make_leader_notice());
       }),
       on<message::TransferRequest>([this](auto request, const understudy::sender& from) {
         (void)send_frame<message::TransferReply>(
             from.reply_address(), {}, [&](message::TransferReply::Builder reply) {
               reply.setNonce(request.getNonce());
               reply.setReason(name_ + " " + std::string{group_.words.lead_unsupported});
             });
       }),
       on<message::ConfChangeRequest>([this](auto request, const understudy::sender& from) {
         (void)send_frame<message::ConfChangeReply>(
             from.reply_address(), {}, [&](message::ConfChangeReply::Builder reply) {
               reply.setNonce(request.getNonce());
               reply.setOutcome(message::ConfChangeReply::Outcome::REJECTED);
               reply.setText(name_ + " " + std::string{group_.words.members_unsupported});
             });
       }),
       on<message::StatusRequest>(
           [this](auto, const understudy::sender& from) { send_status(from); })}};
  for (auto& each : extra_frame_handlers()) table.add(std::move(each));
  return serve(std::move(table), extra_local_handlers());
}

// -- beginning

void replica_base::open(open_function open_store) {
  run_job(
      lane::log,
      [open_store, ports = node().ports, name = node().name, replica_group = group_] {
        return open_store(ports, name, replica_group);
      },
      [this](auto store) { on_opened(std::move(store)); });
}

void replica_base::on_opened(result<std::unique_ptr<multi_writer::store>> store) {
  if (phase_ == phase::stopping) return quit();
  if (!store && store.error().code == errc::corrupted) {
    phase_ = phase::damaged;
    damage_ = store.error().text;
    return node().ports.log->write(
        severity::event, node().name + ": the change log of " + name_ +
                             " is damaged and will be rebuilt once a replica that has the data is "
                             "reachable: " +
                             damage_);
  }
  if (!store) {
    node().ports.log->write(severity::event, node().name + " cannot use its change log of " +
                                                 name_ + ": " + store.error().text);
    return fail(store.error().text);
  }
  store_ = std::move(*store);
  store_->attach(handle(),
                 {[this] { on_durable(); }, [this](const failure& reason) { fail(reason.text); }});
  anti_entropy_ = std::make_unique<anti_entropy>(
      *this, group_, *store_,
      anti_entropy::callbacks{[this](const crdt::conflict& detected) { on_conflict(detected); },
                              [this] {
                                on_peer_progress();
                                send_ready_replies();
                                try_start_serving();
                                quit_if_drained();
                              }});
  transfer_ =
      std::make_unique<snapshot_transfer>(*this, group_, *store_, anti_entropy_->incarnation());
  executor_ = std::make_unique<request_executor>(*this, group_, *store_, *anti_entropy_);
  lost_writes_ = std::make_unique<lost_write_tracker>(*this, group_, *store_, *anti_entropy_);
  for (const auto& key : store_->drain_unresolved_keys()) lost_writes_->on_conflict(key);
  if (!group_.strict) store_->evict_requests(node().cluster_time_ms());
  phase_ = phase::catching_up;
  phase_started_at_ = now();
  if (group_.strict && store_->is_copied() && store_->is_initialized())
    mark_uninitialized("the log files are copies");
  start_inspection(*this);
  tick();
}

/// Not while nobody else has the records: should all logs read wrongly at once, a person has to
/// decide which of them is given up.
void replica_base::rebuild_if_possible(message::SyncStatus::Reader status,
                                       const understudy::sender& from) {
  const auto& all = group_.replicas;
  if (phase_ != phase::damaged || !status.getInitialized()) return;
  if (std::ranges::find(all, from.node) == all.end()) return;
  phase_ = phase::opening;
  damage_.clear();
  node().ports.log->write(
      severity::event,
      node().name + ": data of " + name_ +
          " is damaged and will be rebuilt from the other replicas; the old log is "
          "kept in a directory whose name ends in .damaged");
  open(&store::open_empty);
}

void replica_base::tick() {
  const auto number = ++tick_count_;
  anti_entropy_->tick();
  if (!store_->is_snapshot_durable()) anti_entropy_->clear_snapshot_offers();
  if (const auto from = anti_entropy_->snapshot_source(); from && !store_->log().is_full())
    transfer_->fetch(*from);
  // A copy behind entries that are cut yet would go with them, and what it replaces is gone.
  const bool can_snapshot = anti_entropy_->is_sending();
  if (can_snapshot && !snapshotting_ && store_->is_snapshot_due()) continue_snapshot();
  if (const bool was = std::exchange(disk_full_, store_->log().is_full()); was != disk_full_)
    node().ports.log->write(severity::event,
                            disk_full_ ? "the disk of " + node().name + " is full: " + name_ +
                                             " rejects all writes except deletes"
                                       : "the disk of " + node().name + " has space again");
  lost_writes_->tick();
  if (now() - metrics_updated_at_ >= std::chrono::seconds{1}) {
    metrics_updated_at_ = now();
    update_metrics(node(), group_, *store_, *anti_entropy_, lost_writes_->unresolved_count());
    if (disk_full_ && can_snapshot) store_->snapshot_if_fits();
  }
  executor_->send_ready_replies();  // some clients give up
  on_tick();
  try_start_serving();
  log_waiting_reason();
  quit_if_drained();
  quiescent_ = phase_ == phase::serving && anti_entropy_->is_quiescent();
  after(quiescent_ ? anti_entropy_->quiescent_interval() : duration{node().timing.leader_heartbeat},
        [this, number] {
          if (number == tick_count_) tick();
        });
}

/// Leaves the quiescent state and sends a heartbeat immediately if there is new activity.
/// `client_activity` also postpones the next quiescence.
void replica_base::unquiesce(bool client_activity) {
  if (client_activity && anti_entropy_) anti_entropy_->unquiesce();
  if (!quiescent_ || (phase_ == phase::serving && anti_entropy_->is_quiescent())) return;
  quiescent_ = false;
  tick();
}

void replica_base::try_start_serving() {
  if (phase_ != phase::catching_up || bootstrapping_ || !store_->is_snapshot_durable()) return;
  const auto peers = anti_entropy_->summarize_peers();
  if (!can_start_serving(peers, now() - phase_started_at_)) return;
  if (store_->is_initialized()) return start_serving();
  // All directories may have been put back from copies: then none has begun, and yet they have
  // data.
  const bool lacks_data = group_.existing && store_->log().last_index().is_none();
  if (!peers.caught_up || (peers.initialized_peers == 0 && (lacks_data || !peers.all_contacted)))
    return;
  bootstrap(peers);
}

/// Its directory is new, and it has what the others have.
void replica_base::bootstrap(const anti_entropy::peer_summary& peers) {
  const bool majority_new = group_.replicas.size() - peers.initialized_peers >= group_.majority();
  if (store_->records().applied().empty()) {
    // One event for all partitions that have the same replicas.
    const auto nodes = node().nodes.size();
    const bool apart = group_.replicas.size() < nodes;
    const bool logs_event =
        group_.partition.index < (apart ? nodes : 1) && group_.replicas.front() == node().id;
    node().ports.log->write(logs_event ? severity::event : severity::info,
                            starts_empty_text(apart ? name_ : group_.service.name()));
  } else if (group_.strict && peers.initialized_peers > 0 && majority_new) {
    node().ports.log->write(
        severity::event,
        node().name + ": a majority of the disks of " + name_ +
            " is new or was lost. Writes that only those disks had are lost, even if "
            "acknowledged; the service continues with the data of the remaining replicas");
  }
  bootstrapping_ = true;
  store_->mark_initialized(node().id, [this] {
    bootstrapping_ = false;
    try_start_serving();
  });
}

void replica_base::start_serving() {
  phase_ = phase::serving;
  anti_entropy_->set_serving(true);
  node().ports.log->write(severity::event, node().name + " is serving requests for " + name_);
  if (!std::exchange(periodic_tasks_started_, true))
    start_periodic_tasks(
        *this, group_.service, name_,
        [this](const service::periodic_task& task) -> std::optional<periodic_task_result> {
          if (phase_ == phase::stopping) return std::nullopt;
          // Every replica would do the same work on the same records.
          const bool more =
              is_serving() && runs_periodic_tasks() && executor_->run_periodic_task(task);
          schedule_flush();
          return periodic_task_result{more};
        });
  on_serving_changed();
  notify_watchers();
}

/// One that may lack what it had confirmed would break the promise of every majority with it.
void replica_base::mark_uninitialized(const std::string& reason) {
  node().ports.log->write(severity::event, node().name + " may have lost durable entries of " +
                                               name_ + ": " + reason +
                                               ". The replica serves again once it has caught up");
  store_->mark_uninitialized();
}

void replica_base::handle_rollback() {
  mark_uninitialized("a peer detected that the disk was restored from an older copy");
  stop_serving();
}

void replica_base::stop_serving() {
  anti_entropy_->set_serving(false);
  phase_ = phase::catching_up;
  phase_started_at_ = now();
  on_serving_changed();
  notify_watchers();
}

// -- all records

/// Piece by piece, so that neither the clients nor the disk wait for all of it.
void replica_base::continue_snapshot() {
  snapshotting_ = store_->is_snapshotting() || store_->is_snapshot_due();
  if (!snapshotting_) return;
  if (store_->log().is_full())
    return after(std::chrono::seconds{1}, [this] { continue_snapshot(); });
  executor_->flush_batch();
  const auto bytes = store_->append_snapshot_chunk();
  snapshotting_ = store_->is_snapshotting();
  if (!snapshotting_) return;
  const std::chrono::duration<double> pause{static_cast<double>(bytes) /
                                            static_cast<double>(group_.limits.snapshot_rate)};
  after(std::chrono::duration_cast<duration>(pause), [this] { continue_snapshot(); });
}

void replica_base::handle_snapshot_chunk(message::RecordsSnapshotChunk::Reader chunk,
                                         const understudy::sender& from) {
  if (!transfer_->handle_chunk(chunk, from)) return;
  executor_->flush_batch();
  const auto bytes = transfer_->bytes();
  anti_entropy_->clear_snapshot_offers();
  // What is not written would stay in memory.
  if (!store_->log().has_room(bytes)) return (void)transfer_->release_chunks();
  const handler_scope now{*node().ports.busy_heartbeat, "installing a snapshot"};
  const auto installed = store_->install_snapshot(transfer_->release_chunks());
  node().ports.log->write(
      severity::event,
      node().name + (installed ? " installed a snapshot of " + name_ + " from " +
                                     node().name_of(from.node) + ", " + std::to_string(bytes) +
                                     " bytes: the missing entries were already compacted"
                               : " cannot install the snapshot of " + name_ + " from " +
                                     node().name_of(from.node) + ": " + installed.error().text));
  if (installed) lost_writes_->on_snapshot_installed();
  for (const auto& key : store_->drain_unresolved_keys()) lost_writes_->on_conflict(key);
  if (installed) on_snapshot_installed();
  schedule_flush();
  try_start_serving();
}

// -- leading

void replica_base::truncate_and_restart(log_index first, const std::string& reason) {
  if (!store_->log().is_idle()) return;
  store_->log().truncate_after(first.previous());
  fail(name_ + " restarts on " + node().name + ": " + reason);
}

void replica_base::execute(const frame& request_frame, const understudy::sender& from,
                           const request_executor::execute_options& options) {
  opened_frame opened{request_frame};
  if (request_frame.head().type == capnp::typeId<message::OpenSession>())
    return executor_->open_session(opened.body<message::OpenSession>(), from);
  executor_->execute(opened.body<message::SubmitBatch>(), request_frame.size(), from, options);
  schedule_flush();
}

void replica_base::schedule_flush() {
  if (std::exchange(flush_scheduled_, true)) return;
  defer([this] {
    flush_scheduled_ = false;
    executor_->flush_batch();
    executor_->send_ready_replies();
    unquiesce();
  });
}

/// Sends the replies that are ready, unless a flush is scheduled. The flush sends the entries first
/// and the replies afterwards, so the disks work while the replies are written to the clients'
/// sockets. A stopping replica replies immediately, because the flush may never run.
void replica_base::send_ready_replies() {
  if (!flush_scheduled_ || phase_ == phase::stopping) executor_->send_ready_replies();
}

void replica_base::on_durable() {
  anti_entropy_->on_durable();
  on_local_progress();
  send_ready_replies();
  quit_if_drained();
}

void replica_base::on_conflict(const crdt::conflict& detected) {
  lost_writes_->on_conflict(detected.key, detected.is_late);
  count_conflict(node(), group_, detected);
}

// -- ending

void replica_base::stop() {
  const auto before = std::exchange(phase_, phase::stopping);
  if (before == phase::damaged) return quit();
  if (before == phase::opening) return;
  phase_started_at_ = now();
  executor_->flush_batch();
  anti_entropy_->set_serving(false);
  on_serving_changed();
  unquiesce();
  quit_if_drained();
}

void replica_base::quit_if_drained() {
  if (phase_ != phase::stopping || !store_) return;
  const auto peers = anti_entropy_->peers();
  const auto has_all_entries = [this](const auto& each) {
    return each.durable_vector.covers(store_->records().applied());
  };
  const auto lacks_own = [this, local_origin = store_->origin()](const auto& each) {
    return each.reachable &&
           each.durable_vector[local_origin] < store_->records().applied()[local_origin];
  };
  // Leaderless: an owner that lacks some of these entries would execute their requests again.
  const bool replicated = group_.strict && !mutant(bug::stops_before_replicated)
                              ? std::ranges::none_of(peers, lacks_own)
                              : std::ranges::any_of(peers, has_all_entries);
  const bool any_reachable =
      std::ranges::any_of(peers, [](const auto& each) { return each.reachable; });
  if (now() - phase_started_at_ >= drain_max ||
      (store_->log().is_idle() && (replicated || !any_reachable)))
    quit();
}

}  // namespace understudy::multi_writer
