// The replica is a thin actor around a replica_core. It has three tasks, one per section below:
//
// 1. Run the coordinator's commands. Batches and periodic tasks share one queue.
// 2. Report its progress to the coordinator, which counts the quorums (advance(), publish()).
// 3. Decide when it may serve (update_phase()).
#include "actors/replication/leaderless/replica.hpp"

#include "actors/replication/multi_writer/replica_core.hpp"
#include "actors/replication/multi_writer/routing/request_router.hpp"
#include "actors/replication/replica/scheduling/periodic_tasks.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/limits/disk_limit.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

namespace {

using multi_writer::replica_phase;

class replica final : public node_actor {
 public:
  replica(caf::actor_config& config, node_ptr context, multi_writer::group replica_group,
          caf::actor coordinator)
      : node_actor(config, std::move(context)),
        group_(std::move(replica_group)),
        coordinator_(std::move(coordinator)) {
    set_stop_handler([this] { core_->stop(); });
    for (const auto& each : group_.service.periodic_tasks()) tasks_.push_back({each});
  }

  const char* name() const override { return "leaderless replica"; }

  void on_exit() override {
    node_actor::on_exit();
    if (core_ && core_->is_open()) stop_inspection(core_->inspection());
    core_.reset();
    coordinator_ = nullptr;
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(
        actor_key_of("storage/" + group_.name() + "/" + std::to_string(group_.partition.count)));
    watch_progress(*this, replica_key(group_.service.name(), group_.partition), "requests",
                   [this] { return requests_.progress(); });
    core_.emplace(
        *this, group_,
        multi_writer::replica_core::events{[this] { on_opened(); }, [this] { advance(); }});

    // Frames from the other replicas, and the OpenSession frames that the coordinator passes on.
    dispatch_table table{core_->peer_handlers()};
    table.add(on<message::OpenSession>([this](auto request, const understudy::sender& from) {
      if (core_->is_serving()) core_->open_session(request, from);
    }));

    // The commands of the coordinator.
    return serve(
        std::move(table),
        {[this](const execute_batch& command) { execute(command); },
         [this](const start_round& command) { core_->replication().start_round(command.round); },
         [this](const run_task& command) { queue_task(command); },
         [this](const adopt_assignment& command) { adopt(command.next); },
         [this](const export_snapshot& request) { core_->run_export_step(request); },
         [this](const report_status& command) { send_status(command); }});
  }

 private:
  // -- Commands

  bool can_execute() const { return core_->is_serving() && !core_->is_merging(); }

  void execute(const execute_batch& command) {
    // The queue runs the batch in slices, when it is the batch's turn.
    if (can_execute() && !command.options.reject_all) {
      requests_.submit(*this, command.batch, command.client,
                       std::bind_front(&replica::execute_slice, this, command.options));
      return;
    }

    // A rejection runs no handler, so it need not wait.
    opened_frame opened{command.batch};
    whole_batch slice{opened.body<message::SubmitBatch>(), command.client};
    execute_slice(command.options, slice);
  }

  void execute_slice(multi_writer::execute_options options, request_slice& slice) {
    // The replica may have stopped serving while the batch was waiting.
    if (!can_execute()) {
      if (options.read_only) return;  // The client retries a read by itself.
      options.reject_all = multi_writer::rerouted_rejection();
    }
    // The replies that were released while the batch was waiting no longer count as pending.
    released_reply_bytes_ = std::max(released_reply_bytes_, options.released_reply_bytes);
    options.released_reply_bytes = released_reply_bytes_;
    post(coordinator_, core_->execute(slice, options));
  }

  void adopt(const assignment& next) {
    const auto previous = std::exchange(group_.assignment, next);
    core_->on_assignment_changed(previous);
  }

  /// A task takes its turn among the requests.
  void queue_task(const run_task& command) {
    requests_.submit(*this, {[this, command](const rejection*) { run(command.task); }});
  }

  void run(std::size_t task) {
    const auto outcome = tasks_[task].run(node(), group_.name(), [this](const auto& copy) {
      return core_->is_serving() ? core_->run_periodic_task(copy) : periodic_task_result{};
    });
    post(coordinator_, task_finished{task, outcome && outcome->has_more});
  }

  /// Returns true if at least half of the replicas are short of disk space, so that the others
  /// cannot form a write quorum.
  bool is_majority_at_disk_reserve() const {
    const auto& replicas = group_.replicas();
    return 2 * node().disk_space->find_shortage(replicas, 0, false).size() >= replicas.size();
  }

  void send_status(const report_status& command) {
    const auto fill = [&](message::ServiceStatus::Builder status) {
      // A replica that does not serve reports that, and not the missing quorum.
      auto routing = command.routing;
      routing.lacks_quorum &= core_->is_serving();
      core_->fill_status(status, routing);
      status.setPeerDisksFull(command.peer_disks_full || is_majority_at_disk_reserve());
      if (routing.lacks_quorum) {
        status.setRole(message::Role::REJECTING);
        status.setReason(command.rejection);
      } else if (!waiting_reason_.empty()) {
        status.setReason(waiting_reason_);
      }
    };
    (void)send_frame<message::ServiceStatus>(command.client.reply_address(), {}, fill,
                                             /*words_hint=*/128);
  }

  // -- Progress

  void advance() {
    if (core_->phase() != replica_phase::stopping) update_phase();
    if (!can_execute()) requests_.flush();

    // The last report releases the replies whose quorums were completed during the drain.
    if (core_->is_drained()) {
      publish();
      quit();
      return;
    }

    // One report covers all messages that are now in the mailbox.
    if (!publish_timer_.is_running()) defer(publish_timer_.arm([this] { publish(); }));
  }

  /// Sends the replica's state to the coordinator, which counts the quorums from it.
  void publish() {
    auto& replication = core_->replication();
    post(coordinator_, replica_state{.incarnation = replication.peers().incarnation(),
                                     .serving = can_execute(),
                                     .waiting_reason = waiting_reason_,
                                     .progress = replication.progress(),
                                     .is_last_resort = core_->is_last_resort()});
  }

  // -- Starting to serve

  void on_opened() {
    start_inspection(core_->inspection());
    if (core_->local_store().log().is_copied() && is_initialized())
      distrust_disk("the log files are copies or damaged");
  }

  bool is_initialized() { return core_->local_store().log().is_initialized(); }

  /// Stops serving, and treats the directory as new. If the disk has lost entries that the replica
  /// once acknowledged, a read quorum that counted this replica could miss acknowledged writes.
  void distrust_disk(const std::string& reason) {
    node().ports.log->write(
        severity::event, node().name + " may have lost durable entries of " + group_.name() + ": " +
                             reason + ". The replica serves again once it has caught up");
    core_->local_store().log().mark_uninitialized();
    core_->stop_serving();
  }

  /// Stops serving after a rollback of the disk, and starts once the replica is safe to count.
  void update_phase() {
    const auto peers = core_->replication().peers().summarize();
    if (peers.rollback_reported && is_initialized())
      distrust_disk("a peer detected that the disk was restored from an older copy");

    // An initialized replica only has to catch up. An uninitialized one must first merge with
    // enough peers. If a move has just made it a replica (it is "switching in"), the core applies
    // the rules for moves instead.
    if (!core_->is_serving() && !peers.rollback_reported) {
      const bool is_ready =
          is_initialized() ? has_caught_up(peers) : core_->is_switching_in() || may_join(peers);
      if (is_ready) (void)core_->try_start_serving(peers);
    }

    // A joining or retiring replica waits for its move, which is no problem to report.
    const bool is_moving =
        core_->role() != multi_writer::replica_role::replica || core_->is_switching_in();
    waiting_reason_ = is_initialized() || is_moving ? std::string{} : describe_wait(peers);
    core_->log_waiting_reason(waiting_reason_);
  }

  /// Returns true if a replica with an intact directory may serve. Until the timeout, the replica
  /// waits for a majority to check its disk for a rollback. While the replica catches up, the
  /// coordinator forwards requests to a serving peer, if there is one.
  bool has_caught_up(const multi_writer::peer_table::summary& peers) const {
    // After the timeout, a replica without serving peers starts alone.
    if (core_->time_in_phase() >= node().timing.heartbeat_timeout)
      return peers.caught_up_with_reachable || peers.serving == 0;
    return peers.caught_up_with_reachable && peers.acked + 1 >= group_.majority();
  }

  /// Returns true if an uninitialized replica has merged with enough peers, that is, has received
  /// their entries.
  ///
  /// The lost disk may have been part of a write quorum. A majority of the other replicas includes
  /// another member of every such quorum, and so has all acknowledged writes. But a peer that is
  /// not merged may still count an acknowledgement of the lost disk for a write in progress. The
  /// replica therefore first waits until such acknowledgements have expired.
  bool may_join(const multi_writer::peer_table::summary& peers) const {
    if (peers.unmerged.empty()) return true;
    const auto ack_lifetime = multi_writer::contact_timeout(node().timing);
    return peers.merged_serving >= group_.majority() && core_->time_in_phase() >= 2 * ack_lifetime;
  }

  /// Returns the condition that an uninitialized replica waits for, or an empty string.
  std::string describe_wait(const multi_writer::peer_table::summary& peers) const {
    if (peers.uncontacted.empty() || peers.initialized == 0) return core_->bootstrap_reason(peers);
    return waiting_for_nodes_text(
        names_of(node(), peers.uncontacted),
        "the directory of " + node().name +
            " is new, a copy or damaged, and the missing nodes may have writes "
            "that the other replicas lack");
  }

  multi_writer::group group_;
  std::vector<partition_task> tasks_;
  caf::actor coordinator_;
  std::optional<multi_writer::replica_core> core_;
  request_queue requests_;
  std::uint64_t released_reply_bytes_ = 0;  ///< The highest value that a slice has carried.
  std::string waiting_reason_;
  timer publish_timer_;
};

}  // namespace

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group, caf::actor coordinator) {
  return system.spawn<replica>(node, std::move(replica_group), std::move(coordinator));
}

}  // namespace understudy::leaderless
