// A request takes five steps. Each step is one section of the class below.
//
// 1. Route. The coordinator tells its node's clients which replica to name in new writes: the local
//    replica if it is ready, otherwise the first healthy replica of the preference list. A batch
//    goes to the replica that it names, also when retried, so a write is executed at most once.
// 2. Admit. The coordinator of the named replica determines R and W.
// 3. Read quorum. For R > 1, the batch waits for a round of status queries that started after the
//    batch arrived. The first R - 1 answers whose entries the replica has applied form the quorum.
// 4. Execute. The replica runs the handlers once, and sends the new entries to all other replicas.
// 5. Write quorum. The reply waits until W replicas have stored the entries. For R > 1, the reply
//    also waits until a majority has stored the versions that the handlers read.
#include "actors/leaderless/coordinator.hpp"

#include "actors/leaderless/client_acks.hpp"
#include "actors/leaderless/quorum_availability.hpp"
#include "actors/leaderless/quorum_levels.hpp"
#include "actors/leaderless/read_quorum.hpp"
#include "actors/leaderless/replica.hpp"
#include "actors/leaderless/replica_tracker.hpp"
#include "actors/multi_writer/reporting.hpp"
#include "actors/multi_writer/requests/write_quorum.hpp"
#include "actors/replica/client_messages.hpp"
#include "actors/replica/replica_interface.hpp"
#include "actors/replica/wait_queue.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

namespace {

/// A new round waits for the previous round, so that one round serves many batches. On slow links,
/// rounds overlap after this time.
constexpr duration round_linger_max = std::chrono::milliseconds{2};

class coordinator final : public node_actor {
 public:
  coordinator(caf::actor_config& config, node_ptr context, multi_writer::group replica_group,
              settings options)
      : node_actor(config, std::move(context)),
        group_(std::move(replica_group)),
        settings_(std::move(options)) {
    set_stop_handler([this] { stop(); });
    set_down_handler([this](const caf::down_msg& down) { quit(down.reason); });
  }

  const char* name() const override { return "leaderless coordinator"; }

  void on_exit() override {
    tracker_.set_local(0, readiness::UNAVAILABLE);
    watchers_.notify({.graceful = true, .routing = replica_routing{}});
    if (replica_) kill_now(std::exchange(replica_, nullptr));
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    using from_type = const understudy::sender&;
    register_as(replica_key(group_.service.name(), group_.partition));
    if (const auto heartbeats = node().registry->find(monitor_key()))
      post(heartbeats, watch_nodes{handle(), /*early=*/true});
    if (std::ranges::find(group_.replicas, node().id) != group_.replicas.end()) start_replica();
    tick();
    dispatch_table table{multi_writer::unsupported_command_handlers(*this, group_)};
    table.add(on_frame<message::SubmitBatch>(std::bind_front(&coordinator::route, this)));
    table.add(on_frame<message::OpenSession>(std::bind_front(&coordinator::route_session, this)));
    table.add(
        on<message::WatchLeader>([this](auto, from_type from) { watchers_.add(from, notice_); }));
    table.add(on<message::StatusRequest>([this](auto, from_type from) { send_status(from); }));
    table.add(on<message::WatchReplica>([this](auto, from_type from) { tracker_.on_watch(from); }));
    table.add(on<message::ReplicaAvailability>([this](auto report, from_type from) {
      tracker_.on_availability(report, from);
      advance();
    }));
    return serve(std::move(table),
                 {[this](const replica_state& update) { on_replica_state(update); },
                  [this](const multi_writer::executed_batch& batch) { on_executed(batch); },
                  [this](const task_finished& done) { schedule_task(done.task, done.has_more); },
                  [this](const export_snapshot& request) { post(replica_, request); },
                  [this](const view_changed& change) {
                    if (!group_.matches(*change.view))
                      send_exit(handle(), caf::exit_reason::user_shutdown);
                  },
                  [this](const node_status_changed& change) {
                    tracker_.on_node_changed(change);
                    advance();
                  }});
  }

 private:
  /// A batch or a periodic task between steps 2 and 4.
  struct waiting_request {
    quorum_levels levels;
    std::uint64_t round = 0;  ///< The first round that starts after the request's arrival.
    crdt::version_vector client_vector = {};  ///< The entries that the client has seen.
    execute_batch command = {};
    std::optional<std::size_t> task = {};  ///< If set, the request is this periodic task.
  };

  // -- 1. Route

  /// Tells the local clients about changes of the executing replica and of the running replicas.
  void update_routing() {
    if (replica_) tracker_.set_local(state_.incarnation, local_readiness());
    replica_routing routing{tracker_.executor(), tracker_.running_replicas(),
                            settings_.client_coordinates};
    leader_notice next{.leader = tracker_.first_replica(),
                       .graceful = !tracker_.has_crashed(notice_.routing->executor.node)};
    if (routing.executor.is_none()) {
      // A node without a replica rejects requests once its last replica has been gone for a while.
      routing.unavailable = !replica_ && routing.replicas.empty() &&
                            now() - last_routed_at_ >= 2 * node().timing.heartbeat_timeout;
      next.reason =
          replica_ ? state_.waiting_reason
                   : "0 of " + std::to_string(group_.replicas.size()) + " replicas are serving";
    } else {
      last_routed_at_ = now();
    }
    next.routing = std::move(routing);
    if (next.leader == notice_.leader && next.routing == notice_.routing &&
        next.reason == notice_.reason)
      return;
    notice_ = std::move(next);
    watchers_.notify(notice_);
  }

  readiness local_readiness() const {
    if (!is_serving()) return readiness::UNAVAILABLE;
    const auto levels = service_levels();
    const auto behind = read_quorum_.peers_ahead_since(now() - 2 * node().timing.leader_heartbeat);
    const bool degraded = state_.progress.disk_full ||
                          availability_.available() < std::max(levels.reads, levels.writes) ||
                          (levels.reads > 1 && availability_.available() < levels.reads + behind);
    return degraded ? readiness::DEGRADED : readiness::READY;
  }

  void route(const frame& request, const understudy::sender& from) {
    opened_frame opened{request};
    const auto batch = opened.body<message::SubmitBatch>();
    const auto named = read_replica_id(batch.getExecutor());
    if (batch.getClientCoordinates() && is_serving())
      client_acks_.subscribe(from.reply_address(), multi_writer::reply_deadline(node(), batch, 0),
                             state_.progress);
    if (batch.getReadOnly()) {
      // A read may run anywhere, and more than once. A replica with a full disk gets no new
      // entries.
      const bool runs_here = from.node != node().id ||
                             notice_.routing->executor.node == node().id ||
                             (levels_for(batch).reads == 1 && !state_.progress.disk_full);
      if (runs_here && is_serving()) return admit(request, batch, from);
      return forward(notice_.routing->executor.node, request, from);
    }
    if (named.is_none()) return watchers_.add(from, notice_);  // The client lacks the routing.
    if (named.node != node().id) {
      // A coordinating client has already sent the batch to all replicas.
      return forward(batch.getClientCoordinates() ? node_id{} : named.node, request, from);
    }
    if (state_.incarnation == 0) return;
    if (named.incarnation == state_.incarnation || mutant(bug::other_incarnation_executed))
      return admit(request, batch, from);
    reply_restarted(batch, from);
  }

  /// Passes a local client's frame to the coordinator on `to`, which replies directly to the
  /// client.
  void forward(node_id to, const frame& request, const understudy::sender& from) {
    if (from.node != node().id || to == node().id) return;
    tracker_.on_forward();
    if (!to.is_none()) (void)node().send(to, request);
    update_routing();
  }

  void route_session(const frame& request, const understudy::sender& from) {
    const auto executor = notice_.routing->executor.node;
    if (from.node != node().id || executor == node().id) return post(replica_, request);
    forward(executor, request, from);
  }

  /// The named incarnation may have executed the batch, and its deduplication table is gone.
  void reply_restarted(message::SubmitBatch::Reader batch, const understudy::sender& from) {
    std::vector<request_reply> replies;
    for (const auto each : batch.getRequests())
      replies.push_back({{each.getSequence()},
                         message::Outcome::UNKNOWN,
                         message::Reason::UNREACHABLE,
                         replica_lost_text,
                         {}});
    for (const auto& each :
         encode_replies({node().id, key()}, from, {}, {{batch.getSession()}, {}, {}}, replies,
                        group_.limits.frame_bytes / 4))
      (void)node().send(from.node, each);
    watchers_.add(from, notice_);
    if (from.node != node().id) tracker_.on_watch({from.node, key(), {}});
  }

  // -- 2. Admit

  void admit(const frame& request, message::SubmitBatch::Reader batch,
             const understudy::sender& from) {
    if (from.node != node().id) last_remote_request_at_ = now();
    const auto deadline = multi_writer::reply_deadline(node(), batch, request.size());
    waiting_request next{levels_for(batch)};
    next.command = {request, from, {}};
    auto& options = next.command.options;
    options.read_only = batch.getReadOnly();
    options.required = {.copies = next.levels.writes,
                        .reads_on_majority = next.levels.reads > 1,
                        .counted_by_client = batch.getClientCoordinates(),
                        .deadline = deadline};
    options.staleness = next.levels.reads > 1 ? duration{0} : staleness();
    if (auto bytes = text_of(batch.getMinVector()); !bytes.empty()) {
      auto seen = crdt::version_vector::decode(bytes);
      if (!seen)
        return execute(next, {{message::Reason::MALFORMED, multi_writer::malformed_vector_text}});
      next.client_vector = std::move(*seen);
    }
    if (!waiting_.has_room(request.size()))
      return execute(next, {{message::Reason::OVERLOADED,
                             "too many requests are waiting for a read quorum, try again"}});
    enqueue(std::move(next), request.size(), deadline);
  }

  /// Runs a periodic task on the first replica, under the same R and W as the service's requests.
  void schedule_task(std::size_t task, bool has_more) {
    after(group_.service.periodic_tasks()[task].next_delay(has_more), [this, task] {
      if (notice_.leader != node().id || !is_serving()) return schedule_task(task, false);
      const auto levels =
          mutant(bug::periodic_task_without_quorum) ? quorum_levels{} : service_levels();
      enqueue({.levels = levels, .task = task}, 0, now() + node().timing.request_timeout);
    });
  }

  void enqueue(waiting_request request, std::size_t bytes, time_point deadline) {
    request.round = round_ + 1;
    if (try_execute(request, now() >= deadline)) return;
    waiting_.push(std::move(request), bytes, deadline);
    if (std::exchange(round_wanted_, true)) return;
    defer([this] { start_round_if_due(); });  // Batches in the mailbox join the same round.
    arm_timer(deadline_timer_armed_, node().timing.leader_heartbeat);
  }

  // -- 3. Read quorum

  void start_round_if_due() {
    if (!round_wanted_) return;
    const auto linger = round_started_at_ + round_linger_max - now();
    if (linger > duration{0} && read_quorum_.confirmed(round_) < group_.majority())
      return arm_timer(round_timer_armed_, linger);
    round_wanted_ = false;
    round_started_at_ = now();
    post(replica_, start_round{++round_});
  }

  /// Executes or rejects `request` and returns true, or returns false if the request must wait.
  bool try_execute(waiting_request& request, bool overdue) {
    const auto [reads, writes] = request.levels;
    const bool read_only = request.command.options.read_only;
    const auto confirmed = reads > 1 ? read_quorum_.confirmed(request.round) : 1;
    const bool has_client_vector = state_.progress.applied.covers(request.client_vector);
    const auto expected = availability_.expected(now());
    const bool awaits_replicas =
        !read_only && availability_.available() < writes && expected >= writes && !overdue;
    if (!is_serving())
      execute(request, rerouted_rejection());
    else if (confirmed >= reads && has_client_vector && !awaits_replicas)
      execute(request, std::nullopt);
    else if (confirmed < reads &&
             (expected < reads || (overdue && availability_.available() < reads)))
      execute(request, availability_.too_few(reads, availability_.available()));
    else if (confirmed < reads && overdue)
      execute(request, {{message::Reason::UNREACHABLE,
                         "the read quorum timed out: " + std::to_string(confirmed) + " of " +
                             std::to_string(reads) + " replicas were in sync"}});
    else if (overdue)
      execute(request, {{message::Reason::UNREACHABLE,
                         "no reachable replica has all writes that this client has seen"}});
    else if ((reads > 1 || !read_only) && request.command.client.node == node().id &&
             notice_.routing->executor.node != node().id)
      execute(request,
              rerouted_rejection());  // The local replica is degraded, and another is ready.
    else
      return false;
    return true;
  }

  // -- 4. Execute

  /// A rejection also passes through the replica, which answers a retry with the earlier outcome
  /// and records the rejection as final.
  void execute(waiting_request& request, std::optional<rejection> reason) {
    const auto copies = request.levels.writes;
    auto reject_writes = availability_.check_write(copies, /*only_deletes=*/false);
    if (request.task)
      return reason || reject_writes ? schedule_task(*request.task, false)
                                     : post(replica_, run_task{*request.task});
    auto& options = request.command.options;
    // The client resends a read by itself when the routing changes.
    if (options.read_only && reason && reason->reason == rerouted_rejection().reason) return;
    options.reject_all = std::move(reason);
    if (reject_writes)
      options.reject_deletes = availability_.check_write(copies, /*only_deletes=*/true);
    options.reject_writes = std::move(reject_writes);
    options.released_reply_bytes = write_quorum_.released_bytes();
    post(replica_, std::move(request.command));
  }

  // -- 5. Write quorum

  /// The replica reports its state after flushing the batch, which then releases the reply.
  void on_executed(const multi_writer::executed_batch& batch) { write_quorum_.add(batch); }

  void on_replica_state(const replica_state& update) {
    const bool started = update.serving && !state_.serving;
    state_ = update;
    read_quorum_.update(state_.progress, now());
    if (started) availability_.restart_grace(now());
    if (state_.serving) client_acks_.on_progress(state_.incarnation, state_.progress);
    if (!state_.serving) {
      tracker_.query_placement();
      post(replica_,
           placement_status{tracker_.has_placement_quorum(), tracker_.find_placement_mismatch()});
    }
    advance();
  }

  /// Moves every waiting request as far as the known state allows.
  void advance() {
    availability_.update(
        state_.progress, [this](node_id id) { return tracker_.is_suspected(id); }, now());
    update_routing();
    waiting_.release(now(), std::bind_front(&coordinator::try_execute, this));
    start_round_if_due();
    write_quorum_.release(state_.progress, now());
    if (!waiting_.empty()) arm_timer(deadline_timer_armed_, node().timing.leader_heartbeat);
  }

  // -- Life cycle and status

  void start_replica() {
    replica_ = spawn_replica(system(), shared_node(), group_, handle());
    monitor(replica_);
    for (std::size_t i = 0; i < group_.service.periodic_tasks().size(); ++i)
      schedule_task(i, false);
  }

  /// Announces the stop first. Batches that other nodes have already forwarded are then rerouted,
  /// and their outcome does not become unknown. The coordinator quits when the replica has drained.
  void stop() {
    if (!replica_) return quit();
    advance();
    const bool forwarded = now() - last_remote_request_at_ < std::chrono::seconds{1};
    after(forwarded ? duration{node().timing.heartbeat} : duration{0},
          [this] { caf::anon_send_exit(replica_, caf::exit_reason::user_shutdown); });
  }

  void tick() {
    tracker_.tick();
    update_routing();
    after(std::chrono::seconds{1}, [this] { tick(); });
  }

  /// Calls advance() after `delay`, unless the timer that `armed` stands for is already running.
  void arm_timer(bool& armed, duration delay) {
    if (std::exchange(armed, true)) return;
    after(delay, [this, &armed] {
      armed = false;
      advance();
    });
  }

  void send_status(const understudy::sender& to) {
    const auto executor = notice_.routing->executor.node;
    const auto [reads, writes] = service_levels();
    const auto needed = std::max(reads, writes);
    const auto available = replica_ ? availability_.available() : notice_.routing->replicas.size();
    const bool rejects = available < needed && (!replica_ || executor == node().id);
    const auto reason =
        rejects ? quorum_unavailable_text(needed, group_.replicas.size(), available) : "";
    if (replica_)
      return post(replica_,
                  report_status{to, executor, reason,
                                available >= writes && availability_.check_write(writes, false)});
    const auto fill = [&](message::ServiceStatus::Builder status) {
      multi_writer::fill_settings(status, node(), group_);
      status.setRole(message::Role::PROXY);
      status.setCaughtUp(true);
      if (rejects || executor.is_none()) return status.setReason(rejects ? reason : notice_.reason);
      status.setLeader(node().name_of(executor));
    };
    (void)send_frame<message::ServiceStatus>(to.reply_address(), {}, fill, 64);
  }

  bool is_serving() const { return state_.serving && !is_stopping(); }
  std::optional<duration> staleness() const {
    const auto& synchronized_at = state_.progress.synchronized_at;
    return synchronized_at ? std::optional{now() - *synchronized_at} : std::nullopt;
  }
  quorum_levels levels_for(message::SubmitBatch::Reader batch) const {
    return levels_of(batch, group_, settings_.reads, staleness());
  }
  quorum_levels service_levels() const { return levels_for({}); }

  multi_writer::group group_;
  settings settings_;
  caf::actor replica_;   ///< Null on a node that does not store the partition.
  replica_state state_;  ///< The last report of `replica_`.

  replica_tracker tracker_{*this, group_.replicas, group_.placement_hash};
  leader_watchers watchers_{*this};
  leader_notice notice_{.routing = replica_routing{}};  ///< The last notice to the local clients.
  time_point last_routed_at_ = now();
  time_point last_remote_request_at_{};

  wait_queue<waiting_request> waiting_{group_.limits.pending_request_bytes};
  quorum_availability availability_{node().timing.heartbeat_timeout};
  read_quorum read_quorum_;
  std::uint64_t round_ = 0;  ///< The newest round that has started.
  time_point round_started_at_{};
  bool round_wanted_ = false;
  bool round_timer_armed_ = false;
  bool deadline_timer_armed_ = false;

  multi_writer::write_quorum write_quorum_{
      [this](node_id client, const frame& reply) { (void)node().send(client, reply); },
      commit_histogram(node().metrics.get(), group_.service.name())};
  client_acks client_acks_{*this};
};

}  // namespace

caf::actor spawn_coordinator(caf::actor_system& system, const node_ptr& node,
                             multi_writer::group replica_group, settings options) {
  replica_group.serving_role = message::Role::REPLICA;
  return system.spawn<coordinator>(node, std::move(replica_group), std::move(options));
}

}  // namespace understudy::leaderless
