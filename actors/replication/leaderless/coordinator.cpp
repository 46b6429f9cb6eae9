// A request takes five steps. Each step is one section of the class below.
//
// 1. Route. The request_router passes a batch to the replica that the batch names.
// 2. Admit. The coordinator of the named replica determines R and W.
// 3. Read quorum. For R > 1, the batch waits for a round of status queries that started after the
//    batch arrived. The first R - 1 answers whose entries the replica has applied form the quorum.
// 4. Execute. The replica runs the handlers once, and sends the new entries to all other replicas.
// 5. Write quorum. The reply waits until W replicas have stored the entries. For R > 1, the reply
//    also waits until a majority has stored the versions that the handlers read.
//
// A new assignment makes the batches in steps 3 and 5 count their answers again. A retiring replica
// reroutes the batches in step 3, and completes the batches in step 5.
#include "actors/replication/leaderless/coordinator.hpp"

#include "actors/heartbeat/speed_rules.hpp"
#include "actors/replication/leaderless/client_acks.hpp"
#include "actors/replication/leaderless/quorum_availability.hpp"
#include "actors/replication/leaderless/quorum_levels.hpp"
#include "actors/replication/leaderless/read_quorum.hpp"
#include "actors/replication/leaderless/replica.hpp"
#include "actors/replication/multi_writer/reporting.hpp"
#include "actors/replication/multi_writer/requests/write_quorum.hpp"
#include "actors/replication/multi_writer/routing/request_router.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"
#include "actors/replication/replica/requests/wait_queue.hpp"
#include "messages/text.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/cluster/link_table.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/supervision/child_registry.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

namespace {

using multi_writer::readiness;
using multi_writer::rerouted_rejection;

/// A new round waits for the previous round, so that one round serves many batches. On slow links,
/// rounds overlap after this time.
constexpr duration round_linger_max = std::chrono::milliseconds{2};

class coordinator final : public node_actor, public parent_actor {
 public:
  coordinator(caf::actor_config& config, node_ptr context, multi_writer::group replica_group,
              read_policy reads)
      : node_actor(config, std::move(context)),
        group_(std::move(replica_group)),
        service_reads_(std::move(reads)) {
    set_stop_handler([this] { stop(); });
    set_down_handler([this](const caf::down_msg& down) { quit(down.reason); });
  }

  const char* name() const override { return "leaderless coordinator"; }

  void on_exit() override {
    if (router_) router_->on_exit();
    if (replica_) kill_now(std::exchange(replica_, nullptr));
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    inspect_backlog("requests that await a quorum",
                    [this] { return !waiting_.empty() || !write_quorum_.empty(); });
    using from_type = const understudy::sender&;
    register_as(replica_key(group_.service.name(), group_.partition));
    watch_progress(*this, key(), "read quorums", [this] { return waiting_.progress(now()); });
    watch_progress(*this, key(), "replies", [this] { return write_quorum_.progress(now()); });
    router_.emplace(*this, group_, [this] { advance(); });
    start_replica();

    // Frames from clients and from the routers of other nodes.
    dispatch_table table{router_->handlers()};
    table.add(on_frame<message::SubmitBatch>(std::bind_front(&coordinator::route, this)));
    table.add(on_frame<message::OpenSession>([this](const frame& request, from_type from) {
      if (router_->route_session(request, from)) post(replica_, request);
    }));
    table.add(on<message::StatusRequest>([this](auto, from_type from) { send_status(from); }));

    // Messages from the replica, and from the other actors of this node.
    return serve(std::move(table),
                 {[this](const replica_state& update) { on_replica_state(update); },
                  [this](const multi_writer::executed_batch& batch) { on_executed(batch); },
                  [this](const task_finished& done) {
                    schedule_task(done.task, delay_of(done.task, done.has_more));
                  },
                  [this](const export_snapshot& request) { post(replica_, request); },
                  [this](const view_changed& change) { adopt(group_.assignment_in(*change.view)); },
                  [this](const conditions_changed&) { router_->on_conditions_changed(); },
                  [this](const node_status_changed& change) { router_->on_node_changed(change); }});
  }

 private:
  /// A batch or a periodic task between steps 2 and 4.
  struct waiting_request {
    quorum_levels levels = {};
    std::uint64_t round = 0;  ///< The first round that starts after the request's arrival.
    crdt::version_vector client_vector = {};  ///< The entries that the client has seen.
    execute_batch command = {};
    std::optional<std::size_t> task = {};  ///< If set, the request is this periodic task.
  };

  // -- 1. Route

  void route(const frame& request, const understudy::sender& from) {
    opened_frame opened{request};
    const auto batch = opened.body<message::SubmitBatch>();

    // A client that counts its own write quorum needs the acknowledgements of every replica,
    // whichever of them executes the batch.
    if (batch.getClientCoordinates() && is_serving())
      client_acks_.subscribe(from.reply_address(), multi_writer::reply_deadline(node(), batch, 0),
                             state_.progress);

    // A read with R = 1 needs no peer. But a replica with a full or stalled disk gets no new
    // entries, so its data would be stale. See replica_core::is_last_resort().
    const bool prefers_local_read =
        batch.getReadOnly() && levels_for(batch).reads == 1 && !state_.is_last_resort;
    const bool is_local = router_->route(request, batch, from, prefers_local_read);
    if (is_local) admit(request, batch, from);
  }

  /// Returns the number of available replicas that can answer a read round. Over a one-way link, a
  /// peer seems available, but never receives the round.
  std::size_t count_readers() const {
    if (!node().observed->links.has_cut_links()) return availability_.available();
    const auto deaf = node().observed->links.deaf_to(node().id);
    const auto peers = std::ranges::count_if(state_.progress.peers, [&](const auto& each) {
      return each.reachable && each.serving && !router_->is_suspected(each.node) &&
             std::ranges::count(deaf, each.node) == 0;
    });
    return 1 + static_cast<std::size_t>(peers);
  }

  /// Returns true if this node counts as slow, and the disk of another replica is much faster.
  bool has_slow_disk() const {
    const auto own = node().observed->speeds.of(node().id);
    return own.is_impaired && std::ranges::any_of(group_.replicas(), [&](node_id each) {
             const auto sync = node().observed->speeds.of(each).sync;
             return sync > duration{} && is_much_slower(own.sync, sync);
           });
  }

  /// Returns DEGRADED if this replica serves, but a ready one should be preferred as the executor.
  readiness local_readiness() const {
    if (!is_serving()) return readiness::UNAVAILABLE;
    const auto levels = service_levels();

    // A slow local disk matters only with W = 1, because other replicas can complete a quorum.
    if (state_.is_last_resort || (levels.writes == 1 && has_slow_disk()))
      return readiness::DEGRADED;

    // Another replica may reach more peers than this one.
    if (count_readers() < levels.reads || availability_.available() < levels.writes)
      return readiness::DEGRADED;

    // A peer that is far ahead counts for a read quorum only after this replica has caught up.
    const auto ahead = read_quorum_.peers_ahead_since(now() - 2 * node().timing.leader_heartbeat);
    if (levels.reads > 1 && availability_.available() < levels.reads + ahead)
      return readiness::DEGRADED;
    return readiness::READY;
  }

  // -- 2. Admit

  void admit(const frame& request, message::SubmitBatch::Reader batch,
             const understudy::sender& from) {
    const auto deadline = multi_writer::reply_deadline(node(), batch, request.size());
    waiting_request next{.command = {request, from, {}}};
    next.command.options.read_only = batch.getReadOnly();
    // During a move, acknowledgements may name several assignments, which only a node can count.
    next.command.options.required = {
        .level = acknowledgement_of(batch, group_.acknowledge),
        .counted_by_client = batch.getClientCoordinates() && !group_.assignment.is_moving(),
        .deadline = deadline};
    set_levels(next, batch);

    // The batch will also wait for the entries that its client has seen elsewhere.
    if (auto bytes = text_of(batch.getMinVector()); !bytes.empty()) {
      auto seen = crdt::version_vector::decode(bytes);
      if (!seen) {
        execute(next, {{message::Reason::MALFORMED, multi_writer::malformed_vector_text}});
        return;
      }
      next.client_vector = std::move(*seen);
    }

    if (!waiting_.has_room(request.size())) {
      execute(next, {{message::Reason::OVERLOADED,
                      "too many requests are waiting for a read quorum, try again"}});
      return;
    }
    queue_request(std::move(next), request.size(), deadline);
  }

  void set_levels(waiting_request& request, message::SubmitBatch::Reader batch) const {
    request.levels = levels_for(batch);
    auto& options = request.command.options;
    // A quorum read may see a version that only one replica has stored. A later quorum read could
    // miss that replica, and return an older version. The reply therefore waits until a majority
    // has stored the version (the write-back of Attiya, Bar-Noy and Dolev).
    options.required.reads_on_majority = request.levels.reads > 1;
    options.staleness = request.levels.reads > 1 ? duration{0} : staleness();
  }

  duration delay_of(std::size_t task, bool has_more) const {
    return group_.service.periodic_tasks()[task].next_delay(has_more, node().cluster_time_ms());
  }

  /// Runs a periodic task on the first replica, under the same R and W as the service's requests.
  void schedule_task(std::size_t task, duration delay) {
    after(delay, [this, task] {
      if (router_->first_replica() != node().id || !is_serving()) {
        schedule_task(task, delay_of(task, /*has_more=*/false));
        return;
      }
      auto levels = service_levels();
      if (is_idle()) levels.reads = 1;
      applied_at_last_task_ = state_.progress.applied;
      queue_request({.levels = levels, .task = task}, 0, now() + node().timing.request_timeout);
    });
  }

  /// Returns true if no entry has arrived since the last task, and recent heartbeats of all
  /// replicas confirm that none is missing. A task then needs no read quorum, whose queries would
  /// be most of the traffic of an idle cluster. "Recent" means within the request timeout, because
  /// the answers of a quorum may be that old too.
  bool is_idle() const {
    const auto age = staleness();
    return age && *age <= node().timing.request_timeout &&
           availability_.available() >= group_.replicas().size() &&
           state_.progress.applied == applied_at_last_task_;
  }

  void queue_request(waiting_request request, std::size_t bytes, time_point deadline) {
    // Only a round that starts from now on finds all writes that were acknowledged before the
    // request.
    request.round = round_ + 1;
    const bool is_settled = try_execute(request, now() >= deadline);
    if (is_settled) return;
    waiting_.push(std::move(request), bytes, deadline);

    // Defer the round, so that the batches in the mailbox join it.
    if (round_wanted_) return;
    round_wanted_ = true;
    defer([this] { start_round_if_due(); });
    advance_after(deadline_timer_, node().timing.leader_heartbeat);
  }

  // -- 3. Read quorum

  void start_round_if_due() {
    if (!round_wanted_) return;

    // While the previous round is open, collect more batches for this one.
    const auto linger = round_started_at_ + round_linger_max - now();
    if (linger > duration{0} && read_quorum_.confirmed(round_) < group_.majority()) {
      advance_after(round_timer_, linger);
      return;
    }

    round_wanted_ = false;
    round_started_at_ = now();
    ++round_;
    post(replica_, start_round{round_});
  }

  /// Executes or rejects `request` and returns true, or returns false if the request must wait.
  ///
  /// The first case that applies decides:
  /// 1. The replica has not reported under the new assignment yet: wait.
  /// 2. The replica does not serve: send the client to another replica.
  /// 3. The read quorum is complete, and the entries that the client has seen are here: execute.
  ///    A write first waits for missing replicas that are expected back.
  /// 4. The read quorum cannot be reached, or the deadline has passed: reject.
  /// 5. The router now prefers another replica for this node's clients: send the client there.
  /// 6. Otherwise: wait.
  bool try_execute(waiting_request& request, bool overdue) {
    // The answers so far belong to the previous assignment.
    if (is_adopting() && !overdue) return false;
    if (!is_serving()) {
      execute(request, rerouted_rejection());
      return true;
    }

    // A write waits for replicas in their grace period, because execute() would reject it now.
    const auto [reads, writes] = request.levels;
    const bool read_only = request.command.options.read_only;
    const auto expected = availability_.expected(now());
    const bool awaits_replicas =
        !read_only && availability_.available() < writes && expected >= writes && !overdue;
    const auto confirmed = reads > 1 ? read_quorum_.confirmed(request.round) : 1;
    const bool has_client_vector = state_.progress.applied.covers(request.client_vector);
    if (confirmed >= reads && has_client_vector && !awaits_replicas) {
      execute(request, std::nullopt);
      return true;
    }

    // Reject at once if too few replicas can answer, and otherwise at the deadline.
    const bool lacks_replicas = expected < reads || (overdue && availability_.available() < reads);
    if (confirmed < reads && lacks_replicas) {
      auto refused = availability_.too_few(reads, availability_.available());
      const bool has_lowered_only_writes =
          writes == 1 && group_.acknowledge != acknowledgement::async;
      if (has_lowered_only_writes)
        refused.text += ", for the read quorum; to write at one replica, also set reads to local";
      execute(request, std::move(refused));
      return true;
    }
    if (confirmed < reads && overdue) {
      execute(request, {{message::Reason::UNREACHABLE,
                         "the read quorum timed out: " + std::to_string(confirmed) + " of " +
                             std::to_string(reads) + " replicas were in sync"}});
      return true;
    }
    if (overdue) {
      execute(request, {{message::Reason::UNREACHABLE,
                         "no reachable replica has all writes that this client has seen"}});
      return true;
    }

    // If the local replica is degraded and another is ready, a local client need not wait here.
    const bool is_local_read = reads <= 1 && read_only;
    const bool is_local_client = request.command.client.node == node().id;
    if (!is_local_read && is_local_client && router_->executor() != node().id) {
      execute(request, rerouted_rejection());
      return true;
    }
    return false;
  }

  // -- 4. Execute

  /// A rejection also passes through the replica, which answers a retry with the earlier outcome
  /// and records the rejection as final.
  void execute(waiting_request& request, std::optional<rejection> reason) {
    const auto copies = request.levels.writes;
    auto reject_writes = availability_.check_write(copies, /*only_deletes=*/false);

    // A task has no client to tell. It skips this run instead.
    if (request.task) {
      if (reason || reject_writes)
        schedule_task(*request.task, delay_of(*request.task, /*has_more=*/false));
      else
        post(replica_, run_task{*request.task});
      return;
    }

    auto& options = request.command.options;
    // The client resends a read by itself when the routing changes.
    if (options.read_only && reason && reason->reason == rerouted_rejection().reason) return;

    // Only the handlers know which requests write or delete, so the replica gets a verdict for each
    // kind.
    options.reject_all = std::move(reason);
    if (reject_writes)
      options.reject_deletes = availability_.check_write(copies, /*only_deletes=*/true);
    options.reject_writes = std::move(reject_writes);
    options.released_reply_bytes = write_quorum_.released_bytes();
    post(replica_, std::move(request.command));
  }

  // -- 5. Write quorum

  /// Holds the reply. The replica's next report, which follows its flush, may then release it.
  void on_executed(const multi_writer::executed_batch& batch) { write_quorum_.add(batch); }

  void on_replica_state(const replica_state& update) {
    const bool started = update.serving && !state_.serving;
    state_ = update;
    // Progress under the previous assignment lists other peers, and must not count.
    if (!is_adopting()) read_quorum_.update(state_.progress, now());
    if (started) availability_.restart_grace(now());
    if (state_.serving) client_acks_.on_progress(state_.incarnation, state_.progress);
    advance();
  }

  /// Moves every waiting request as far as the known state allows.
  void advance() {
    // Readiness depends on the available peers, and the routing on the readiness.
    availability_.update(
        state_.progress, [this](node_id id) { return router_->is_suspected(id); }, now());
    router_->set_local({.incarnation = state_.incarnation,
                        .readiness = local_readiness(),
                        .waiting_reason = state_.waiting_reason});

    // Steps 3 to 5. The timer rejects overdue requests even if no report arrives.
    waiting_.release(now(), std::bind_front(&coordinator::try_execute, this));
    start_round_if_due();
    write_quorum_.release(state_.progress, now());
    if (!waiting_.empty()) advance_after(deadline_timer_, node().timing.leader_heartbeat);
  }

  // -- Moves

  void adopt(assignment next) {
    if (next == group_.assignment) return;
    group_.assignment = std::move(next);
    post(replica_, adopt_assignment{group_.assignment});

    // R and W depend on the number of replicas, so the waiting requests start to count again. The
    // callback releases none of them.
    read_quorum_ = {};
    waiting_.release(now(), [this](waiting_request& each, bool) {
      if (each.task) {
        set_levels(each, {});
      } else {
        opened_frame opened{each.command.batch};
        set_levels(each, opened.body<message::SubmitBatch>());
      }
      return false;
    });
    router_->on_assignment_changed();
  }

  /// Returns true until the replica has reported its progress under the coordinator's assignment.
  bool is_adopting() const {
    return state_.incarnation != 0 &&
           state_.progress.assignment_version != group_.assignment.version;
  }

  // -- Life cycle and status

  void start_replica() {
    replica_ = spawn_replica(system(), shared_node(), group_, handle());
    monitor(replica_);
    registry_->show_only("replica");
    for (std::size_t i = 0; i < group_.service.periodic_tasks().size(); ++i)
      schedule_task(i, group_.service.periodic_tasks()[i].first_delay(node().cluster_time_ms()));
  }

  /// Announces the stop. The coordinator quits when the replica has drained.
  void stop() {
    advance();
    caf::anon_send_exit(replica_, caf::exit_reason::user_shutdown);
  }

  void advance_after(timer& own, duration delay) {
    own.start_unless_running(*this, delay, [this] { advance(); });
  }

  void send_status(const understudy::sender& to) {
    const auto executor = router_->executor();
    const auto [reads, writes] = service_levels();

    // The node rejects requests if it lacks a quorum, and has no better replica to forward them to.
    const auto needed = std::max(reads, writes);
    const auto available = count_readers() < reads ? count_readers() : availability_.available();
    const bool rejects = available < needed && executor == node().id;
    const auto reason =
        rejects ? multi_writer::quorum_unavailable_text(needed, group_.replicas().size(), available)
                : "";
    const bool peer_disks_full = available >= writes && availability_.check_write(writes, false);
    post(replica_, report_status{to, {executor, reads, writes, rejects}, reason, peer_disks_full});
  }

  bool is_serving() const { return state_.serving && !is_stopping(); }
  std::optional<duration> staleness() const {
    const auto& synchronized_at = state_.progress.synchronized_at;
    return synchronized_at ? std::optional{now() - *synchronized_at} : std::nullopt;
  }
  quorum_levels levels_for(message::SubmitBatch::Reader batch) const {
    return levels_of(batch, group_, service_reads_, staleness());
  }
  quorum_levels service_levels() const { return levels_for({}); }

  multi_writer::group group_;
  read_policy service_reads_;
  caf::actor replica_;
  replica_state state_;  ///< The last report of `replica_`.

  std::optional<multi_writer::request_router> router_;

  wait_queue<waiting_request> waiting_{&node(), group_.limits.pending_request_bytes};
  quorum_availability availability_{node().timing.heartbeat_timeout};
  read_quorum read_quorum_;
  crdt::version_vector applied_at_last_task_;
  std::uint64_t round_ = 0;  ///< The newest round that has started.
  time_point round_started_at_{};
  bool round_wanted_ = false;
  timer round_timer_;
  timer deadline_timer_;

  multi_writer::write_quorum write_quorum_{
      [this](node_id client, const frame& reply) { (void)node().send(client, reply); },
      commit_histogram(*node().metrics, group_.service.name())};
  client_acks client_acks_{*this};
};

}  // namespace

caf::actor spawn_coordinator(caf::actor_system& system, const node_ptr& node,
                             multi_writer::group replica_group, read_policy reads) {
  replica_group.serving_role = message::Role::REPLICA;
  replica_group.recovers_from_rollbacks = true;
  return system.spawn<coordinator>(node, std::move(replica_group), std::move(reads));
}

}  // namespace understudy::leaderless
