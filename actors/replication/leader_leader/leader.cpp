// A batch of requests takes five steps:
//
// 1. submit() lets the router forward the batch if another leader should execute it.
// 2. The session barrier holds the batch until this leader has the writes that the client has seen.
// 3. execute() queues the batch. The queue runs it in slices, so that other work gets a turn.
// 4. execute_slice() runs the handlers in the core, which stores and replicates the writes.
// 5. release_replies() sends the reply once enough leaders have stored the writes.
//
// The core calls advance() after each heartbeat, sync and message from a peer. That function
// decides whether the leader serves, and continues the batches that wait in steps 2 and 5.
#include "actors/replication/leader_leader/leader.hpp"

#include "actors/replication/leader_leader/session_barrier.hpp"
#include "actors/replication/multi_writer/requests/write_quorum.hpp"
#include "actors/replication/multi_writer/routing/request_router.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"
#include "actors/replication/replica/scheduling/periodic_tasks.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/node/controller_client.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy::leader_leader {

namespace {

using multi_writer::readiness;
using multi_writer::replica_phase;

/// How long a starting leader waits for the entries of its peers before it serves without them.
constexpr duration catch_up_timeout = std::chrono::seconds{1};

class leader final : public node_actor {
 public:
  leader(caf::actor_config& config, node_ptr context, multi_writer::group replica_group)
      : node_actor(config, std::move(context)), group_(std::move(replica_group)) {
    set_stop_handler([this] {
      core_->stop();
      update_routing();
    });
  }

  const char* name() const override { return "leader-leader replica"; }

  void on_exit() override {
    if (router_) router_->on_exit();
    node_actor::on_exit();
    if (core_ && core_->is_open()) stop_inspection(core_->inspection());
    barrier_.reset();
    core_.reset();
  }

 protected:
  caf::behavior make_behavior() override {
    // Tell the simulator and the watchdog what this actor may be waiting for.
    inspect_backlog("writes that await a quorum", [this] { return !write_quorum_.empty(); });
    register_as(replica_key(group_.service.name(), group_.partition));
    watch_progress(*this, key(), "requests", [this] { return requests_.progress(); });
    watch_progress(*this, key(), "replies", [this] { return write_quorum_.progress(now()); });

    // The core starts to open the store. Until it serves, the router knows that it is unavailable.
    core_.emplace(
        *this, group_,
        multi_writer::replica_core::events{[this] { on_opened(); }, [this] { advance(); }});
    barrier_.emplace(*this, *core_, group_.limits.pending_request_bytes,
                     std::bind_front(&leader::execute, this));
    router_.emplace(*this, group_, [] {});
    update_routing();

    // Frames from clients and from the other leaders.
    dispatch_table table{router_->handlers()};
    table.add(on_frame<message::SubmitBatch>(std::bind_front(&leader::submit, this)));
    table.add(on_frame<message::OpenSession>(std::bind_front(&leader::open_session, this)));
    table.add(on<message::StatusRequest>(
        [this](auto, const understudy::sender& from) { send_status(from); }));
    for (auto& each : core_->peer_handlers()) table.add(std::move(each));

    // Messages from the other actors of this node.
    return serve(std::move(table),
                 {[this](const export_snapshot& request) { core_->run_export_step(request); },
                  [this](const view_changed& change) { adopt(group_.assignment_in(*change.view)); },
                  [this](const conditions_changed&) { router_->on_conditions_changed(); },
                  [this](const node_status_changed& change) { router_->on_node_changed(change); }});
  }

 private:
  // -- Requests

  void open_session(const frame& request, const understudy::sender& from) {
    // The client repeats an OpenSession that gets no answer.
    if (!router_->route_session(request, from) || !core_->is_serving()) return;
    opened_frame opened{request};
    core_->open_session(opened.body<message::OpenSession>(), from);
  }

  /// The first step of a batch: forwards it, or hands it to the session barrier.
  void submit(const frame& request, const understudy::sender& from) {
    opened_frame opened{request};
    const bool is_local = router_->route(request, opened.body<message::SubmitBatch>(), from,
                                         /*prefers_local_read=*/false);
    if (!is_local) return;

    // The barrier needs an open store. execute_slice() reroutes the batch instead.
    if (!core_->is_serving()) {
      execute(request, from, std::nullopt);
      return;
    }
    barrier_->submit(request, from);
    core_->record_activity();
  }

  /// Takes a batch that has left the barrier, which has rejected the batch if `reason` is set.
  void execute(const frame& request, const understudy::sender& from,
               std::optional<rejection> reason) {
    opened_frame opened{request};
    const auto batch = opened.body<message::SubmitBatch>();
    const auto deadline = multi_writer::reply_deadline(node(), batch, request.size());

    // A rejection runs no handler, so it need not wait for its turn.
    if (reason || !core_->is_serving()) {
      whole_batch slice{batch, from};
      execute_slice(slice, deadline, std::move(reason));
      return;
    }

    // The queue runs the batch in slices, and the merge of a snapshot may begin between two.
    requests_.submit(*this, request, from, [this, deadline](request_slice& slice) {
      execute_slice(slice, deadline,
                    core_->is_merging() ? std::optional{merging_rejection()} : std::nullopt);
    });
  }

  /// Runs the handlers, and holds the reply until enough leaders have stored the writes.
  void execute_slice(request_slice& slice, time_point deadline, std::optional<rejection> reason) {
    const auto batch = slice.batch();

    // The leader may have stopped serving while the batch was waiting.
    if (!core_->is_serving()) {
      if (batch.getReadOnly()) return;  // The client retries a read by itself.
      reason = multi_writer::rerouted_rejection();
    }

    const auto level = acknowledgement_of(batch, group_.acknowledge);
    const bool weak_read = batch.getReads() != message::ReadMode::LEADER;
    // "all" does not wait for unreachable leaders, but never accepts less than a majority.
    multi_writer::execute_options options{
        .required = {.level = level == acknowledgement::all ? acknowledgement::quorum : level,
                     .all_reachable = level == acknowledgement::all,
                     .deadline = deadline},
        .read_only = weak_read || batch.getReadOnly(),
        .reject_all = std::move(reason),
        .released_reply_bytes = write_quorum_.released_bytes()};

    // A weak read is one that accepts stale data. It learns the staleness: how long ago this leader
    // last had the entries of all peers.
    if (weak_read) {
      if (const auto synchronized_at = core_->replication().peers().synchronized_at())
        options.staleness = now() - *synchronized_at;
    }
    write_quorum_.add(core_->execute(slice, options));
  }

  /// Sends the replies whose writes enough leaders have stored.
  ///
  /// Over a one-way link, this node hears a peer, but the peer is deaf: it receives no entries, and
  /// so never acknowledges them. A write with the level "all" would wait for that peer in vain, so
  /// deaf peers count as unreachable.
  void release_replies() {
    auto progress = core_->replication().progress();
    for (const auto deaf : node().observed->links.reporters_deaf_to(node().id))
      for (auto& each : progress.peers)
        if (each.node == deaf) each.reachable = false;
    write_quorum_.release(progress, now());
  }

  /// Runs a task on the first reachable leader only, because all leaders would do the same work.
  /// Like a request, the task needs enough reachable leaders for the service's `acknowledge`.
  std::optional<periodic_task_result> run_periodic_task(const service::periodic_task& task) {
    if (core_->phase() == replica_phase::stopping) return std::nullopt;
    const auto& peers = core_->replication().peers();
    const bool has_quorum = group_.acknowledge == acknowledgement::async ||
                            peers.summarize().reachable + 1 >= group_.majority();
    const bool is_responsible = core_->is_serving() && has_quorum && peers.is_first_reachable();
    return is_responsible ? core_->run_periodic_task(task) : periodic_task_result{};
  }

  // -- Progress and routing

  void on_opened() {
    // Before a restart, this leader may have executed a request and lost the entry in the crash. It
    // cannot tell the retry of such a request from a new request, and would execute it twice. It
    // therefore rejects the retries of all requests that were first sent before now.
    auto& data = core_->local_store();
    data.requests().mark_evicted_until(data.clock().next(node().cluster_time_ms()));

    start_inspection(core_->inspection());
    start_periodic_tasks(*this, requests_, group_.service, group_.name(),
                         std::bind_front(&leader::run_periodic_task, this));
  }

  /// Re-evaluates everything that waits for replication or for a timeout.
  void advance() {
    // First decide whether this leader serves, because the waiting requests depend on that.
    check_for_foreign_nodes();
    if (core_->phase() == replica_phase::catching_up) try_start_serving();
    update_routing();

    // A leader that does not serve empties its queue, so that the clients can go elsewhere.
    if (!core_->is_serving()) requests_.flush();
    barrier_->release_ready();
    if (!write_quorum_.empty()) release_replies();

    if (core_->is_drained()) quit();
  }

  void adopt(assignment next) {
    // Most new views concern other partitions.
    if (next == group_.assignment) return;
    const auto previous = std::exchange(group_.assignment, std::move(next));
    router_->on_assignment_changed();
    core_->on_assignment_changed(previous);
  }

  /// Returns true if a move keeps the leader from serving, so that other leaders serve the node.
  bool forwards_requests() const {
    if (core_->is_serving()) return false;
    const auto& nodes = group_.assignment;
    return !nodes.has_replica(node().id) || std::ranges::count(nodes.joining, node().id) > 0;
  }

  /// Tells the router the state of this leader. The node's requests stay here (`is_exclusive`),
  /// unless a move or replica_core::is_last_resort() makes another leader the better choice.
  void update_routing() {
    const bool is_degraded = core_->is_serving() && core_->is_last_resort();
    const auto if_serving = is_degraded ? readiness::DEGRADED : readiness::READY;
    router_->set_local(
        {.incarnation = core_->is_open() ? core_->replication().peers().incarnation() : 0,
         .readiness = core_->is_serving() ? if_serving : readiness::UNAVAILABLE,
         .is_exclusive = !forwards_requests() && !is_degraded,
         .waiting_reason = waiting_reason()});
  }

  // -- Starting to serve, and status

  void try_start_serving() {
    const auto peers = core_->replication().peers().summarize();
    // Prefer to start with the writes of all peers, but do not depend on a peer that is down.
    const bool has_all_writes = peers.caught_up && peers.uncontacted.empty();
    const bool has_waited_enough = core_->time_in_phase() >= catch_up_timeout;
    const bool is_ready = has_waited_enough || core_->is_switching_in() || has_all_writes;
    if (is_ready && foreign_cluster_reason_.empty()) {
      const bool has_started = core_->try_start_serving(peers);
      if (has_started) return;
    }
    core_->log_waiting_reason(waiting_reason());
  }

  /// Stops serving if this node seems to have started with the data directory of another cluster.
  ///
  /// A foreign node belongs to another cluster. When two such nodes meet, either may be the wrong
  /// one. This node blames itself only if it has heard no peer, and foreign nodes answer at a
  /// majority of its group's addresses. Foreign nodes that only connect to this node do not count.
  void check_for_foreign_nodes() {
    const auto peers = core_->replication().peers().all();
    foreign_cluster_reason_.clear();

    // A peer that has ever answered proves that this node is in the right cluster.
    if (std::ranges::any_of(peers, [](const auto& each) { return each.incarnation != 0; })) return;

    std::size_t foreign_nodes = 0;
    for (const auto& each : peers) {
      if (!node().identity->is_address_foreign(each.id, now())) continue;
      ++foreign_nodes;
      if (foreign_nodes == group_.majority())
        foreign_cluster_reason_ = node().identity->foreign_reason(each.id, now());
    }
    if (!foreign_cluster_reason_.empty() && core_->is_serving()) core_->stop_serving();
  }

  /// Returns what keeps a starting leader from serving, or an empty string.
  std::string waiting_reason() {
    if (core_->phase() != replica_phase::catching_up) return {};
    if (!foreign_cluster_reason_.empty()) return foreign_cluster_reason_;
    return core_->bootstrap_reason(core_->replication().peers().summarize());
  }

  void send_status(const understudy::sender& to) {
    const auto fill = [this](message::ServiceStatus::Builder status) {
      // With `all`, a write waits only for the reachable nodes, which must be a majority.
      const auto writes = std::min(group_.required_acks(group_.acknowledge), group_.majority());
      core_->fill_status(status, {.executor = router_->executor(), .write_quorum = writes});
      if (const auto reason = waiting_reason(); !reason.empty()) status.setReason(reason);
    };
    (void)send_frame<message::ServiceStatus>(to.reply_address(), {}, fill, /*words_hint=*/128);
  }

  multi_writer::group group_;
  std::optional<multi_writer::replica_core> core_;
  std::optional<session_barrier> barrier_;
  request_queue requests_;
  multi_writer::write_quorum write_quorum_{
      [this](node_id client, const frame& reply) { (void)node().send(client, reply); },
      commit_histogram(*node().metrics, group_.service.name())};
  std::optional<multi_writer::request_router> router_;
  std::string foreign_cluster_reason_;  ///< Why this node seems to belong to another cluster.
};

}  // namespace

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group) {
  return system.spawn<leader>(node, std::move(replica_group));
}

}  // namespace understudy::leader_leader
