// Terms:
// - A replica is *merging* while it combines a peer's snapshot with its own records.
// - A replica is *switching in* while a move turns it from a joining node into a full replica.
#include "actors/replication/multi_writer/replica_core.hpp"

#include "actors/heartbeat/speed_rules.hpp"
#include "actors/replication/multi_writer/reporting.hpp"
#include "actors/replication/replica/replica_position.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"
#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/storage/quarantine.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// The longest time that a running node needs to connect to a node that has just started.
constexpr duration reconnect_time = std::chrono::seconds{2};

/// The other nodes of a starting cluster appear within this time, so a shorter wait is not logged.
constexpr duration quiet_wait_max = std::chrono::seconds{3};

/// Heartbeats are frequent, and the metrics need not follow each of them.
constexpr duration replica_metrics_interval = std::chrono::seconds{1};

/// Like no_data_text(), for a replica that has received some entries before their source was lost.
std::string partial_data_text(const std::string& service) {
  return "no node has a complete copy of " + service +
         ": restore the data directories, or run `recover` to continue with the remaining writes";
}

/// The records as a request handler would read them now.
class resolved_records final : public committed_records {
 public:
  resolved_records(const node_context& node, const group& replica_group, const store& data)
      : node_(node), group_(replica_group), store_(data) {}

  record_bytes get(std::string_view key) const override { return make_view().get(key); }
  std::uint32_t scan(std::uint32_t cursor, scan_budget& budget,
                     const record_callback& visit) const override {
    return make_view().scan(cursor, budget, visit);
  }

 private:
  crdt::request_view make_view() const {
    return {store_.records(), node_.cluster_time_ms(), group_.partition, group_.plans};
  }

  const node_context& node_;
  const group& group_;
  const store& store_;
};

/// Returns true if the record `key` has versions that only record::siblings() shows, and whose loss
/// the program has not accepted.
bool has_unresolved_siblings(const group& replica_group, const store& data, std::string_view key) {
  const auto& plans = replica_group.plans;
  const auto* plan = plans.exposes_siblings() ? plans.find(key) : nullptr;
  return plan != nullptr && plan->needs_siblings &&
         data.records().get(key).form == crdt::record_form::siblings;
}

}  // namespace

replica_core::replica_core(node_actor& self, const group& replica_group, events handlers)
    : self_(self), group_(replica_group), events_(std::move(handlers)), name_(group_.name()) {
  open(/*quarantine=*/false);
}

replica_core::components::components(replica_core& core, opened_files opened)
    : backlog(core.self_.node()),
      data(std::move(opened.data)),
      replication(core.self_, core.group_, *data, backlog, opened.has_lost_log),
      compactor(*data, core.group_.limits, core.self_.node().ports.clock,
                core.self_.node().disk_space),
      feed(core.self_.shared_node(), core.group_.service.name(), core.group_.partition,
           core.group_.on_commit,
           std::make_unique<resolved_records>(core.self_.node(), core.group_, *data),
           data->requests().exported(),
           std::bind_front(has_unresolved_siblings, std::cref(core.group_), std::cref(*data))),
      provider(core.self_, core.group_, *data, compactor),
      fetcher(core.self_, core.group_, *data, backlog,
              std::bind_front(&replica_core::on_merge_ended, &core)),
      executor(core.self_.node(), core.group_, *data, backlog,
               [this] { return replication.may_start_work(); }),
      lost_writes(core.self_, core.group_, *data, replication.peers()),
      move(core.self_, core.group_, *data, replication.peers(), lost_writes),
      inspection(core.self_.node().id, core.group_, *data, [&core] { return core.is_serving(); }) {}

/// Messages that arrive before the store is open are dropped, and the peers repeat them later.
std::vector<typed_handler> replica_core::peer_handlers() {
  return {on<message::SyncStatus>(
              [this](auto status, const sender& from) { handle_status(status, from); }),
          on_frame<message::EntryBatches>([this](const frame& entries, const sender& from) {
            if (open_ && !is_merging()) handle_entries(entries, from);
          }),
          on<message::SnapshotRequest>([this](auto request, const sender& from) {
            if (open_ && open_->replication.may_provide_snapshots())
              open_->provider.handle_request(request, from.node);
          }),
          on<message::SnapshotReply>([this](auto reply, const sender& from) {
            if (open_) open_->provider.handle_reply(reply, from.node);
          }),
          on<message::SnapshotChunk>([this](auto chunk, const sender& from) {
            if (open_) open_->fetcher.handle_chunk(chunk, from.node);
          })};
}

void replica_core::handle_status(message::SyncStatus::Reader status, const sender& from) {
  // While the store is opening, answer with an empty status. It tells the peer that this replica is
  // loading, and not cut off (work_gate.hpp). An empty status, which has no incarnation, is not
  // answered itself, or two loading replicas would answer each other forever.
  if (phase_ == replica_phase::opening && status.getIncarnation() != 0)
    (void)self_.send_frame<message::SyncStatus>(
        {from.node, self_.key()}, {}, [](auto) {}, /*words_hint=*/20);

  if (!open_) {
    const bool has_data = status.getInitialized() && is_source(group_.assignment, from.node);
    if (phase_ == replica_phase::damaged && admit_damaged(has_data) == replica_admission::rebuild) {
      enter(replica_phase::opening);
      open(/*quarantine=*/true);
    }
    return;
  }
  open_->replication.handle_status(status, from);
  notify();
}

void replica_core::log_event(const std::string& text) const {
  self_.node().ports.log->write(severity::event, text);
}

void replica_core::enter(replica_phase next) {
  phase_ = next;
  phase_started_at_ = self_.now();
  if (open_) open_->replication.set_serving(next == replica_phase::serving);
}

// -- Opening

/// Opens the store off the event loop. If `quarantine` is true, first moves the old files aside.
void replica_core::open(bool quarantine) {
  self_.run_on_lane(
      lane::log,
      [quarantine, ports = self_.node().ports, node = self_.node().name,
       replica_group = group_]() -> result<opened_files> {
        const auto directory = parent_of(replica_group.directory);
        // A crash may have interrupted an earlier quarantine.
        if (auto finished = finish_quarantine(*ports.disk, directory); !finished)
          return finished.error();
        if (quarantine) {
          auto files = quarantine_replica(ports.disk, directory, quarantine_state::unexamined);
          if (!files) return files.error();
          ports.log->write(severity::event, node + ": data of " + replica_group.name() +
                                                " is damaged and will be rebuilt from the other "
                                                "replicas; the old files are kept in " +
                                                files->pattern());
        }
        auto data = store::open(ports, node, replica_group);
        if (!data) return data.error();
        if ((*data)->log().was_initialized()) return opened_files{std::move(*data)};

        // The log looks like that of a new group, unless an earlier one has been set aside.
        const auto set_aside = list_quarantines(*ports.disk, directory);
        if (!set_aside) return set_aside.error();
        return opened_files{std::move(*data), !(*set_aside).empty()};
      },
      [this](auto opened) { on_opened(std::move(opened)); });
}

void replica_core::on_opened(result<opened_files> opened) {
  // stop() leaves it to this function to end an actor whose store was still opening.
  if (phase_ == replica_phase::stopping) {
    self_.quit();
    return;
  }

  // Peers can replace corrupted data. Any other error is left to the supervisor.
  if (!opened && opened.error().code == errc::corrupted) {
    on_damaged(opened.error().text);
    return;
  }
  if (!opened) {
    log_event(self_.node().name + " cannot use its change log of " + name_ + ": " +
              opened.error().text);
    self_.fail(opened.error().text);
    return;
  }

  // Connect the store to this actor, and pass on the conflicts that the replay has found.
  open_ = std::make_unique<components>(*this, std::move(*opened));
  open_->data->requests().keys().charge_to(memory_account_of(&self_.node()));
  open_->data->records().share_cache(group_.record_cache);
  group_.record_cache->set_limit(self_.node().memory->buffer_bytes(SIZE_MAX));
  open_->data->attach(
      self_.handle(),
      {[this] { on_durable(); }, [this](const failure& reason) { self_.fail(reason.text); },
       std::bind_front(&log_backlog::add, &open_->backlog)},
      &open_->feed);
  for (const auto& key : open_->data->drain_unresolved_keys()) open_->lost_writes.on_conflict(key);

  // If the directory is a copy, the original may have acknowledged writes after the copy was made.
  // The copy lacks those writes, so it must catch up like a new directory.
  if (auto& log = open_->data->log(); log.is_copied() && log.directory_id() != 0)
    log.mark_uninitialized();

  // The first heartbeat introduces this replica to its peers.
  enter(replica_phase::catching_up);
  watch_progress(self_, replica_key(group_.service.name(), group_.partition), "log writes",
                 [this] { return write_progress_of(open_->data->log().changes()); });
  watch_progress(self_, replica_key(group_.service.name(), group_.partition), "entries for peers",
                 [this] { return open_->replication.send_progress(); });
  events_.on_opened();
  tick();
}

void replica_core::on_damaged(const std::string& damage) {
  enter(replica_phase::damaged);
  const auto& node = self_.node().name;

  // The next status of a peer with data starts the repair (handle_status()).
  if (admit_damaged() == replica_admission::await_peers) {
    damage_ = damage;
    log_event(node + ": the change log of " + name_ +
              " is damaged and will be rebuilt once a replica that has the data is reachable: " +
              damage_);
    return;
  }

  damage_ = "the change log of " + name_ +
            " is damaged, and there is no other replica, so restore the data directory or a "
            "backup if you can: " +
            damage;
  log_event(node + ": " + damage_);
}

/// Tells the components that wait for the disk that the log has synced.
void replica_core::on_durable() {
  const auto& changes = open_->data->log().changes();
  open_->backlog.release(changes.durable_index(), changes.last_index());
  open_->compactor.compact();
  open_->replication.on_durable();
  open_->fetcher.on_durable();
  notify();
}

// -- Starting to serve

/// A replica without a store tracks no peers, so all have answered only if there is none.
replica_admission replica_core::admit_damaged(bool has_source) const {
  const bool is_alone = group_.assignment.involved_nodes().size() == 1;
  return admit(replica_past::damaged, {}, {.have_data = has_source, .have_answered = is_alone});
}

replica_admission replica_core::admit_opened(const peer_table::summary& peers,
                                             bool is_recovering) const {
  const auto& log = open_->data->log();
  auto past = log.was_initialized() ? replica_past::incomplete : replica_past::none;
  if (log.is_initialized()) past = replica_past::intact;
  peer_facts facts{.have_data = peers.initialized > 0,
                   .have_answered = peers.uncontacted.empty(),
                   .are_reachable = peers.reachable + 1 >= group_.replicas().size(),
                   .are_merged = peers.caught_up};

  // After a move, the replica needs the entries of the previous replicas.
  if (is_switching_in()) {
    past = replica_past::moved_in;
    facts.are_merged = open_->move.has_merged() || (peers.unmerged.empty() && facts.have_data);
  }
  const bool is_replica = role() == replica_role::replica;
  const bool has_existed = group_.existing || group_.assignment.is_bootstrapped ||
                           open_->replication.proves_group_has_served() || peers.group_has_served;
  return admit(past, {is_replica, has_existed, is_recovering}, facts);
}

bool replica_core::try_start_serving(const peer_table::summary& peers) {
  // Wait for the mark "initialized", and for a snapshot that is only partly installed.
  auto& log = open_->data->log();
  if (log.is_initializing() || is_merging() || log.is_installing()) return false;

  const auto next = admit_opened(peers, group_.assignment.is_recovering());
  if (next == replica_admission::initialize || next == replica_admission::start_empty) {
    if (!is_switching_in()) report_new_directory();
    log.mark_initialized(self_.node().id, [this] { notify(); });
  }
  if (next != replica_admission::serve) return false;
  if (!open_->feed.check_received_keys()) return false;
  enter(replica_phase::serving);
  log_event(self_.node().name + " is serving requests for " + name_);
  return true;
}

/// Tells the operator if the partition is empty or has lost data.
void replica_core::report_new_directory() const {
  const auto& node = self_.node();
  if (open_->data->records().applied().empty()) {
    // A new cluster would log this event for every partition on every node. Only the first replica
    // reports it, and only for the first partition, or the first few if their replicas differ.
    const bool is_spread = group_.replicas().size() < node.nodes().size();
    const auto reporting_partitions = is_spread ? node.nodes().size() : 1;
    const bool reports =
        group_.partition.index < reporting_partitions && group_.replicas().front() == node.id;
    node.ports.log->write(reports ? severity::event : severity::info,
                          starts_empty_text(is_spread ? name_ : group_.service.name()));
  } else if (const auto with_data = open_->replication.peers().summarize().initialized;
             with_data > 0 && group_.replicas().size() >= group_.majority() + with_data) {
    // The replicas without data are a majority, so they may have been a whole write quorum.
    log_event(node.name + ": a majority of the disks of " + name_ +
              " is new or was lost. Writes that only those disks had are lost, even if "
              "acknowledged; the service continues with the data of the remaining replicas");
  }
}

void replica_core::stop_serving() {
  enter(replica_phase::catching_up);
}

std::string replica_core::bootstrap_reason(const peer_table::summary& peers) const {
  if (admit_opened(peers, group_.assignment.is_recovering()) == replica_admission::await_commit)
    return "waiting until a majority of the metadata group has stored the end of the recovery";

  // A recovery ends the loss only once the replica has started.
  const auto next = admit_opened(peers, /*is_recovering=*/false);
  const bool empty = open_->data->log().last_index().is_none();
  if (next == replica_admission::await_operator)
    return empty ? no_data_text(group_.service.name()) : partial_data_text(group_.service.name());
  if (next != replica_admission::await_peers || peers.uncontacted.empty()) return {};
  const auto missing = names_of(self_.node(), peers.uncontacted);
  return empty ? waiting_for_nodes_text(missing)
               : waiting_for_nodes_text(missing,
                                        "a restored cluster starts once all nodes are reachable");
}

/// Only the first partition logs, because all partitions of a node have the same reason.
void replica_core::log_waiting_reason(const std::string& reason) {
  if (reason == logged_waiting_reason_ || time_in_phase() < quiet_wait_max) return;
  logged_waiting_reason_ = reason;
  if (!reason.empty() && group_.partition.index == 0) log_event(self_.node().name + ": " + reason);
}

// -- Moves

void replica_core::on_assignment_changed(const assignment& previous) {
  // The lag of a former replica would otherwise keep its last value forever.
  for (const auto each : previous.replicas)
    if (each != self_.node().id && !group_.assignment.has_replica(each))
      clear_peer_metrics(self_.node(), group_, each);

  // A store that is still opening will start with the new assignment.
  if (!open_) return;
  open_->replication.on_assignment_changed();
  open_->move.on_assignment_changed();
  if (is_serving() && role() != replica_role::replica) stop_serving();
  tick();
}

// -- Heartbeats

/// Runs one heartbeat, and starts the timer for the next. Also called ahead of the timer, when
/// the assignment changes or an idle partition becomes active.
void replica_core::tick() {
  quiescent_ = false;
  auto& peers = open_->replication.peers();
  const auto& log = open_->data->log();
  open_->replication.tick();

  // Snapshots: fetch one if the peers' logs do not suffice, serve those of others, and write our
  // own.
  if (log.is_installing()) peers.clear_snapshot_offers();
  if (role() == replica_role::joining && self_.node().view()->are_moves_paused)
    open_->fetcher.pause();
  else
    open_->fetcher.tick(log.is_full() ? std::nullopt : peers.snapshot_source());
  open_->provider.tick(peers);
  open_->data->requests().keys().expire(self_.node().cluster_time_ms());
  open_->compactor.check_retention();
  if (!snapshotting_) write_snapshot();

  // The records are inconsistent during a merge, so nothing may be decided from them.
  if (!is_merging()) open_->lost_writes.tick();
  if (!is_merging()) open_->move.tick(open_->fetcher.received_bytes());

  track_disk_stall();
  report_disk_and_metrics();
  events_.on_progress();
  track_catch_up();

  // An idle partition sends its heartbeats less often. No event tells it of the other partitions'
  // key samples.
  quiescent_ =
      is_serving() && open_->replication.is_quiescent() && !open_->feed.awaits_key_samples();
  const auto interval =
      quiescent_ ? peers.quiescent_interval() : self_.node().timing.leader_heartbeat;
  tick_timer_.restart(self_, interval, [this] { tick(); });
}

/// Decides whether the disk is stalled, and keeps the result in `missed_vector_`, which
/// is_last_resort() reports. The disk is stalled in three cases:
/// - It is full, because the peers then stop sending their entries.
/// - A write has waited too long, and much longer than the recent syncs took. The wait is counted
///   in heartbeats instead of time, so that a busy event loop is not held against the disk.
/// - The syncs themselves take too long.
///
/// The node's clients write through a peer meanwhile. They return only once this replica has caught
/// up, because they would otherwise read values that are older than their own writes.
void replica_core::track_disk_stall() {
  const auto& node = self_.node();

  // Count the heartbeats during which a write was pending, and made no progress.
  const auto writing = write_progress_of(open_->data->log().changes());
  const bool is_stuck = writing && writing == write_mark_;
  stalled_ticks_ = is_stuck ? stalled_ticks_ + 1 : 0;
  write_mark_ = writing;

  const bool is_full = open_->data->log().is_full();
  // A healthy, idle log needs no check. But a log that has no memory for a write is not idle by
  // choice: the writes of other partitions may be waiting for the same disk.
  if (!writing && !is_full && !missed_vector_ &&
      open_->backlog.admits_write(group_.limits.snapshot_chunk_bytes))
    return;

  const duration wait = stalled_ticks_ * node.timing.leader_heartbeat;
  const auto limit = std::max(node.timing.request_timeout / 2, node.timing.election_timeout_min);
  const auto own = node.observed->speeds.of(node.id);
  const bool is_write_overdue = wait > limit && is_much_slower(wait, own.sync);
  const bool are_syncs_too_slow = own.is_impaired && own.sync > limit;
  const bool is_stalled = is_full || is_write_overdue || are_syncs_too_slow;
  const bool is_behind =
      missed_vector_ && !open_->data->records().applied().covers(*missed_vector_);
  if (!is_stalled && !is_behind) {
    missed_vector_.reset();
    return;
  }

  // Remember what the peers have now. The replica is degraded until it has applied that.
  missed_vector_.emplace();
  const auto& peers = open_->replication.peers();
  for (const auto& each : peers.all())
    if (peers.is_reachable(each)) missed_vector_->merge(each.durable_vector);
}

/// Decides whether the status reports this replica as caught up.
///
/// A replica serves before it has caught up, so that a node is available without its peers. A
/// replica that hears no peer also counts as caught up, but only after the peers have had time to
/// connect.
void replica_core::track_catch_up() {
  const auto& peers = open_->replication.peers();
  const auto summary = peers.summarize();
  const bool needs_snapshot = peers.snapshot_source().has_value();
  if (!is_serving() || needs_snapshot || !summary.caught_up_with_reachable) {
    catch_up_.restart();
    return;
  }

  const bool awaits_peers = !summary.uncontacted.empty() &&
                            time_in_phase() < reconnect_time + contact_timeout(self_.node().timing);
  if (catch_up_.is_caught_up() || awaits_peers) return;

  // The replica has caught up once its own disk has what the reachable replicas have stored.
  crdt::version_vector wanted;
  for (const auto& each : peers.all())
    if (peers.is_reachable(each) && each.role == replica_role::replica)
      wanted.merge(each.durable_vector);
  catch_up_.update(wanted, self_.now(), [this](const crdt::version_vector& target) {
    return open_->data->log().durable_vector().covers(target);
  });
}

std::string replica_core::catch_up_reason() const {
  const auto& node = self_.node();
  const auto& peers = open_->replication.peers();
  const auto& applied = open_->data->records().applied();

  // Name the first peer that is ahead. If there is none, name the peers that have not answered yet.
  for (const auto& each : peers.all()) {
    if (!peers.is_reachable(each) || applied.covers(each.durable_vector)) continue;
    auto wanted = applied;
    wanted.merge(each.durable_vector);
    return catching_up_text(node.name, node.name_of(each.id), entry_count(applied),
                            entry_count(wanted));
  }
  const auto missing = names_of(node, peers.summarize().uncontacted);
  if (missing.empty()) return catching_up_text(node.name, "the other replicas", 0, 0);
  return waiting_for_nodes_text(missing, node.name + " has just started and may lack writes");
}

bool replica_core::is_last_resort() const {
  return missed_vector_ || self_.node().disk_space->is_exhausted() ||
         (open_ && (open_->data->log().is_full() || open_->feed.awaits_key_samples()));
}

void replica_core::report_disk_and_metrics() {
  const auto& node = self_.node();
  const auto& records = open_->data->records();
  node.disk_space->set_replica_size(replica_key(group_.service.name(), group_.partition),
                                    records.usage().bytes, records.size(),
                                    open_->data->log().changes().disk_bytes());

  // Log each change between a full disk and one with space.
  const bool was_full = std::exchange(disk_full_, open_->data->log().is_full());
  if (was_full != disk_full_)
    log_event("the disk of " + node.name +
              (disk_full_ ? " is full: " + name_ + " rejects all writes except deletes"
                          : " has space again"));

  if (self_.now() - metrics_updated_at_ < replica_metrics_interval) return;
  metrics_updated_at_ = self_.now();
  update_metrics(node, group_, *open_->data, open_->replication.peers(),
                 open_->lost_writes.unresolved_count());

  // A snapshot lets the log delete segments, which frees space.
  if (disk_full_) open_->compactor.snapshot_if_fits();
}

/// Reports progress to the owning actor. If the event ends quiescence, a heartbeat does that.
///
/// While a flush is scheduled, the report is left to the flush. The new entries then leave before
/// the replies do, so the disks work while the replies are written to the clients' sockets.
void replica_core::notify() {
  const bool leaves_quiescence = quiescent_ && !(is_serving() && open_->replication.is_quiescent());
  if (leaves_quiescence)
    tick();
  else if (!flush_timer_.is_running())
    events_.on_progress();
}

void replica_core::record_activity() {
  open_->replication.record_activity();
  if (quiescent_) schedule_flush();
}

// -- Requests

void replica_core::open_session(message::OpenSession::Reader request, const sender& from) {
  const auto& node = self_.node();
  const session_id session{node.ports.random->next() | 1};  // Never 0.
  const understudy::address source{node.id, replica_key(group_.service.name(), group_.partition)};
  (void)node.send(from.node, make_session_opened(source, from, {}, request.getNonce(), session,
                                                 open_->data->clock().last().value + 1));
}

executed_batch replica_core::execute(request_slice& slice, const execute_options& options) {
  auto& replication = open_->replication;
  schedule_flush();
  replication.record_activity();
  if (!is_merging()) open_->lost_writes.before_write();
  auto result = open_->executor.execute(slice, options, replication.stable_vector());
  replication.allow_on_full_disks(open_->executor.last_delete_index());
  open_->move.record_request();

  // Ask for prompt acknowledgements of the entries that the reply waits for: its writes, and for a
  // quorum read the versions that it has read.
  if (options.required.level != acknowledgement::async)
    replication.await_durability(result.write_index);
  if (options.required.reads_on_majority &&
      result.read_index > replication.peers().majority_index())
    replication.await_durability(result.read_index);
  return result;
}

periodic_task_result replica_core::run_periodic_task(const service::periodic_task& task) {
  if (is_merging() || !replication().may_start_work()) return {};
  auto outcome = open_->executor.run_periodic_task(task, replication().horizons().all());

  // A run that changed nothing must not wake an idle partition.
  if (open_->data->latest_index() > open_->data->log().changes().durable_index()) schedule_flush();
  return outcome;
}

/// Group commit: one flush covers all requests that are now in the mailbox.
void replica_core::schedule_flush() {
  if (flush_timer_.is_running()) return;
  self_.defer(flush_timer_.arm([this] {
    open_->replication.flush();
    notify();
  }));
}

// -- Entries and snapshots

void replica_core::handle_entries(const frame& entries, const sender& from) {
  for (const auto& each : open_->replication.handle_entries(entries, from)) {
    open_->lost_writes.on_conflict(each.key, each.is_late);
    count_conflict(self_.node(), group_, each);
  }
  notify();
}

/// Appends the next chunk of a due snapshot, and paces the chunks by limits::snapshot_rate and by
/// the disk. One chunk at a time passes even a busy disk, because only a snapshot shortens the log.
void replica_core::write_snapshot() {
  auto& compactor = open_->compactor;
  const bool has_turn = open_->replication.take_snapshot_turn(compactor.wants_turn());
  snapshotting_ = compactor.prepare_chunk(has_turn);
  if (!snapshotting_) return;

  // Append a chunk unless the disk is busy or full, and choose the pause before the next call.
  std::chrono::duration<double> pause{1};
  const auto& log = open_->data->log().changes();
  const bool is_disk_busy = !open_->backlog.has_room(group_.limits.snapshot_chunk_bytes) ||
                            (!open_->backlog.is_short() && log.durable_index() < open_->last_chunk);
  if (is_disk_busy) {
    pause = self_.node().timing.leader_heartbeat;
  } else if (!log.is_full()) {
    // Pause for as long as the chunk takes at the configured rate. A full disk keeps the whole
    // second.
    pause *= static_cast<double>(compactor.append_chunk()) /
             static_cast<double>(group_.limits.snapshot_rate.get());
    open_->last_chunk = log.last_index();
  }
  self_.after(std::chrono::duration_cast<duration>(pause), [this] { write_snapshot(); });
}

void replica_core::on_merge_ended(bool installed) {
  if (is_merging()) return;  // The merge has failed the store, and the actor is terminating.
  open_->replication.peers().clear_snapshot_offers();
  if (installed) open_->lost_writes.on_snapshot_installed();
  for (const auto& key : open_->data->drain_unresolved_keys()) open_->lost_writes.on_conflict(key);
  notify();
}

/// A retiring replica completes the exports that have started before the switch.
void replica_core::run_export_step(const export_snapshot& request) {
  const bool is_retiring = role() == replica_role::retiring && open_ && !is_merging() &&
                           open_->data->log().is_initialized();
  if (!is_serving() && !is_retiring) {
    request.completion->finish(failure{errc::unreachable, "the replica is not serving"});
    return;
  }
  request.completion->finish(
      request.step(open_->feed, {.vector = open_->data->records().applied()}));
}

// -- Status and shutdown

replica_facts replica_core::collect_facts(const routing_facts& routing) const {
  const bool is_only_copy_damaged =
      phase_ == replica_phase::damaged && admit_damaged() == replica_admission::await_operator;
  const bool stays_empty =
      open_ && admit_opened(open_->replication.peers().summarize(),
                            group_.assignment.is_recovering()) == replica_admission::await_operator;
  replica_facts facts{.node = self_.node().id,
                      .phase = is_merging() ? replica_phase::catching_up : phase_,
                      .is_only_copy_lost = is_only_copy_damaged || stays_empty,
                      .is_caught_up = catch_up_.is_caught_up(),
                      .routing = routing};
  if (!open_) return facts;

  // A replica counts as joining until it has completed the switch.
  facts.role =
      role() == replica_role::replica && is_switching_in() ? replica_role::joining : role();

  // A full disk leaves this replica behind if the others can form write quorums without it.
  const auto& peers = open_->replication.peers();
  const std::size_t with_room = std::ranges::count_if(peers.all(), [&](const peer_state& each) {
    return each.role == replica_role::replica && peers.is_reachable(each) && !each.disk_full;
  });
  facts.is_left_behind = open_->data->log().changes().is_full() && routing.write_quorum > 1 &&
                         with_room >= routing.write_quorum;

  // A backup or a restore can block the partition through a special record, the marker. Only a
  // replica that serves has a current copy of that record.
  if (facts.phase == replica_phase::serving && facts.role == replica_role::replica)
    facts.marker = marker_cause(open_->data->records().get(restore_marker_key).value);
  return facts;
}

void replica_core::fill_status(message::ServiceStatus::Builder status,
                               const routing_facts& routing) const {
  const auto facts = collect_facts(routing);
  write_condition(status, condition_of(facts));
  fill_settings(status, self_.node(), group_);
  if (!routing.executor.is_none() && !routing.lacks_quorum)
    status.setLeader(self_.node().name_of(routing.executor));
  switch (facts.phase) {
    case replica_phase::opening: status.setRole(message::Role::OPENING); break;
    case replica_phase::damaged:
      status.setRole(message::Role::DAMAGED);
      status.setReason(damage_);
      break;
    case replica_phase::serving: status.setRole(group_.serving_role); break;
    default: status.setRole(message::Role::CATCHING_UP);
  }
  if (!open_) return;

  // The rest needs an open store.
  fill_state(status, self_.node(), *open_->data, open_->replication.peers());
  status.setOutdated(open_->replication.is_outdated());
  status.setIncomplete(!open_->data->log().is_initialized());
  if (facts.role != replica_role::replica) {
    status.setRole(facts.role == replica_role::retiring ? message::Role::RETIRING
                                                        : message::Role::JOINING);
    status.setCaughtUp(true);  // The node forwards its requests.
    return;
  }

  // The status has room for one reason. Each of these replaces the less specific one before it.
  status.setCaughtUp(is_serving() && catch_up_.is_caught_up());
  if (!status.getCaughtUp() && phase_ != replica_phase::stopping)
    status.setReason(catch_up_reason());
  if (facts.is_left_behind)
    status.setReason("the disk of " + self_.node().name + " is full, so it misses the writes");
  if (!is_serving() || is_merging()) return;
  if (const auto* reason = marker_reason(open_->data->records().get(restore_marker_key).value))
    status.setReason(reason);
}

/// If the store is still opening, on_opened() terminates the actor.
void replica_core::stop() {
  // A damaged replica has nothing to drain.
  if (phase_ == replica_phase::damaged) {
    self_.quit();
    return;
  }
  enter(replica_phase::stopping);
  if (!open_) return;

  // Hurry the remaining entries to the peers. The timer makes the owner check is_drained() even if
  // no peer answers.
  drain_vector_ = open_->data->records().applied();
  open_->replication.await_durability(open_->data->latest_index());
  schedule_flush();
  self_.after(drain_min(), [this] { notify(); });
}

/// Returns how long a stopping replica stays at least, so that its peers hear of the stop. Two
/// heartbeats exceed the round trip for which the timing profile is made.
duration replica_core::drain_min() const {
  return std::min<duration>(2 * self_.node().timing.heartbeat, drain_max);
}

bool replica_core::is_drained() const {
  if (phase_ != replica_phase::stopping || !open_) return false;
  if (time_in_phase() < drain_min()) return false;
  const auto& peers = open_->replication.peers();
  const auto lags = [&](const peer_state& each) {
    return peers.is_reachable(each) && !each.durable_vector.covers(drain_vector_);
  };
  return time_in_phase() >= drain_max ||
         (open_->data->log().changes().is_idle() && std::ranges::none_of(peers.all(), lags));
}

}  // namespace understudy::multi_writer
