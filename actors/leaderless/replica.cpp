#include "actors/leaderless/replica.hpp"

#include "actors/client/service_client.hpp"
#include "actors/leaderless/placement.hpp"
#include "actors/multi_writer/reporting.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

namespace {

using namespace std::chrono_literals;

constexpr duration proxy_tick_interval = 1s;
/// By then the requests that were under way have their answers, unless another fault strikes.
constexpr duration yield_after_snapshot = 1s;
constexpr const char* no_replica_text = "no replica of the partition is serving requests";

/// Early: when the next owner goes on by mistake, each still sees what the other one executes.
void watch_nodes(node_actor& self) {
  if (const auto monitor = self.node().registry->find(monitor_key()))
    post(monitor, understudy::watch_nodes{self.handle(), true});
}

/// Whom its client has named, of all owners that it was sent to; none: it was sent to one.
node_id executor_named_by(const frame& request_frame) {
  if (request_frame.type() != capnp::typeId<message::SubmitBatch>()) return {};
  opened_frame opened{request_frame};
  return {opened.body<message::SubmitBatch>().getExecutor()};
}

std::vector<node_id> direct_targets_of(const multi_writer::group& replica_group,
                                       const replica_tracker& tracker) {
  return replica_group.clients_coordinate ? tracker.responsive_replicas() : std::vector<node_id>{};
}

}  // namespace

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group, std::size_t replication_factor) {
  std::vector<node_id> nodes;
  std::vector<std::string> names;
  for (const auto& each : node->nodes) {
    nodes.push_back(each.id);
    names.push_back(each.name);
  }
  replica_group.replicas = replicas_of(replica_group.partition, nodes, replication_factor);
  replica_group.strict = true;
  replica_group.placement_hash = placement_hash(
      make_placement(std::move(names), replication_factor, replica_group.partition.count));
  if (std::ranges::find(replica_group.replicas, node->id) == replica_group.replicas.end())
    return system.spawn<proxy>(node, std::move(replica_group));
  return system.spawn<replica>(node, std::move(replica_group));
}

// -- replica

replica::replica(caf::actor_config& config, node_ptr node, multi_writer::group replica_group)
    : multi_writer::replica_base(config, std::move(node), std::move(replica_group)),
      tracker_(*this, group_config().replicas, group_config().placement_hash,
               [this] { on_executor_changed(); }),
      forwarding_buffer_(group_config().limits.pending_request_bytes),
      standby_requests_(group_config().limits.pending_request_bytes) {}

caf::behavior replica::make_behavior() {
  watch_nodes(*this);
  return multi_writer::replica_base::make_behavior();
}

void replica::on_exit() {
  tracker_.announce_stop();  // the node may live on, and nobody shall wait for its answers
  majority_quorum_.reset();
  full_quorum_.reset();
  multi_writer::replica_base::on_exit();
}

std::vector<typed_handler> replica::extra_frame_handlers() {
  return {on<message::ReplicaAvailability>([this](auto state, const understudy::sender& from) {
            const bool executes = state.getReadiness() == replica_tracker::readiness::READY;
            if (state.getStopped())
              mark_unreachable(from.node);
            else if (executes && state.getPlacementHash() == group_config().placement_hash)
              expect_status(from.node);
            tracker_.on_update(state, from);
            advance_quorums();
          }),
          on<message::WatchReplica>([this](auto watch, const understudy::sender& from) {
            tracker_.reply_to_watch(from.reply_address());
            if (watch.getSwitchedAway() && !mutant(bug::executes_for_leaving_node))
              forwarding_buffer_.on_node_switched_away(from.node);
            if (!watch.getReconnected() || !majority_quorum_) return;
            if (watch.getMayHaveExecuted()) expect_status(from.node);
            majority_quorum_->query_all_replicas();
          }),
          on<message::ExecuteStandby>([this](auto which, const understudy::sender&) {
            const auto copy =
                standby_requests_.find({which.getSession()}, {which.getFirstSequence()});
            if (!copy.batch.empty()) handle_locally(copy.batch, copy.from);
          })};
}

local_handlers replica::extra_local_handlers() {
  return {[this](const node_status_changed& change) {
    // `unknown`: it may be dead, so the next owner goes on, and yet it counts as one that is
    // reached.
    if (change.state == node_state::suspected) mark_unreachable(change.node);
    if (change.state == node_state::unknown) suspect(change.node);
    tracker_.on_update(change);
    advance_quorums();
  }};
}

void replica::handle_request(const frame& request_frame, const understudy::sender& from) {
  tracker_.on_request();
  const auto named = executor_named_by(request_frame);
  if (named.is_none() || named == node().id) return handle_locally(request_frame, from);
  if (!is_serving()) return;
  // Its entries may have come before it.
  if (standby_requests_.add(request_frame, from, now(), local_store().requests()))
    execute(request_frame, from, {.entries_only = true});
}

/// Tells clients whose requests others have executed that the entries are on this disk, too.
void replica::acknowledge_standby_requests() {
  const auto executed = drain_executed();
  if (!is_serving()) return;
  for (const auto& each : standby_requests_.find_containing(executed))
    execute(each.batch, each.from, {.entries_only = true});
}

std::vector<node_id> replica::direct_targets() const {
  return direct_targets_of(group_config(), tracker_);
}

/// Clients ask again for what nobody takes now.
void replica::handle_locally(const frame& request_frame, const understudy::sender& from) {
  forwarding_buffer_.on_request_from(from.node);
  if (is_serving()) {
    const auto by = route_of(request_frame);
    if (by == route::local) return execute(request_frame, from);
    if (by == route::local_after_read_all) return full_quorum().submit(request_frame, from);
  }
  const auto to = tracker_.executor();
  if (from.node == node().id && to != node().id) {
    if (!to.is_none()) (void)node().send(to, request_frame);
    return;
  }
  if (!is_serving()) return;
  if (to == node().id || !forwarding_buffer_.hold(request_frame, from, now()))
    majority_quorum().submit(request_frame, from);
}

/// The other owner may have executed some of them meanwhile.
void replica::drain_forwarding_buffer() {
  if (!is_serving()) return;
  auto next = forwarding_buffer_.pop_due(now(), is_executor_);
  if (!next.request.empty()) majority_quorum().query_all_replicas();
  for (; !next.request.empty(); next = forwarding_buffer_.pop_due(now(), is_executor_))
    majority_quorum().submit(next.request, next.from);
}

/// This owner: opening a session, and reads that ask for no more than what it has. What their
/// client has seen elsewhere is on a majority's disks: whoever executes requests knows it.
replica::route replica::route_of(const frame& request_frame) const {
  if (request_frame.type() != capnp::typeId<message::SubmitBatch>()) return route::local;
  opened_frame opened{request_frame};
  auto batch = opened.body<message::SubmitBatch>();
  (void)batch.getRequests();  // malformed ones end here, and not when others wait beside them
  auto bytes = text_of(batch.getMinVector());
  const auto reads = batch.getReads();
  if (reads == message::ReadMode::LEADER) return route::executor;
  if (reads == message::ReadMode::ALL) return route::local_after_read_all;
  const auto seen = crdt::version_vector::decode(bytes).value_or(crdt::version_vector{});
  if (!local_store().records().applied().covers(seen)) return route::executor;
  if (reads == message::ReadMode::LOCAL) return route::local;
  const auto age = replication().staleness();
  // It is executed a moment later, and judged once more.
  const bool fresh = age && *age + 1ms <= std::chrono::microseconds{batch.getStalenessMicros()};
  return fresh ? route::local : route::executor;
}

std::unique_ptr<leaderless::read_quorum> replica::make_read_quorum(bool all_replicas) {
  return std::make_unique<leaderless::read_quorum>(
      *this, group_config(), all_replicas, replication(),
      [this](const frame& request_frame, const understudy::sender& from,
             const std::optional<rejection>& rejection_reason) {
        if (is_serving()) execute(request_frame, from, {rejection_reason, !rejection_reason});
      });
}

leaderless::read_quorum& replica::majority_quorum() {
  if (!majority_quorum_) majority_quorum_ = make_read_quorum(false);
  return *majority_quorum_;
}

leaderless::read_quorum& replica::full_quorum() {
  if (!full_quorum_) full_quorum_ = make_read_quorum(true);
  return *full_quorum_;
}

void replica::advance_quorums() {
  for (auto* each : {majority_quorum_.get(), full_quorum_.get()})
    if (each != nullptr) each->on_progress();
}

/// One that lost its disk may have been one of the majority that has a write: what the others have
/// is all only if so many of them are asked that one of each majority is left among them. One that
/// has its disk begins when the others would have noticed that it is an older one; or alone, and
/// then it can only say so.
bool replica::can_start_serving(const multi_writer::anti_entropy::peer_summary& peers,
                                duration waited) const {
  if (replication().peer_detected_rollback() || !tail_settled_) return false;
  if (!local_store().is_initialized() && peers.initialized_peers == 0 &&
      !tracker_.has_placement_quorum())
    return false;
  if (!local_store().is_initialized())
    return peers.all_contacted || peers.serving_peers >= group_config().majority() ||
           mutant(bug::lost_disk_trusted);
  const bool timed_out = waited >= duration{node().timing.heartbeat_timeout};
  // Others that begin at the same time are heard within a few heartbeats: both would execute.
  const bool alone = !peers.all_contacted && waited < 3 * duration{node().timing.heartbeat};
  if (replication().passed_rollback_check())
    return peers.caught_up_with_reachable && ((tracker_.all_reported() && !alone) || timed_out);
  return replication().reachable_count() + 1 < group_config().majority() && timed_out;
}

std::string replica::not_serving_reason() const {
  if (local_store().is_initialized()) return {};
  if (const auto other = tracker_.find_placement_mismatch(); !other.is_none())
    return "the configuration files of " + node().name + " and " + node().name_of(other) +
           " differ in nodes, replicas or partitions";
  const auto peers = replication().summarize_peers();
  if (!peers.all_contacted || peers.initialized_peers > 0 || tracker_.has_placement_quorum())
    return {};
  return "a new cluster starts once a majority of all nodes has the same nodes, replicas and "
         "partitions in its configuration";
}

/// Where nobody takes requests, nobody has gone on. For others it waits as long as one that lives
/// may be silent.
void replica::check_divergent_tail() {
  if (tail_settled_) return;
  if (opened_at_ == time_point{}) opened_at_ = now();
  const auto all = replication().peer_vectors();
  const auto peers = replication().summarize_peers();
  if (!all) {
    tail_settled_ = local_store().tail().last.is_none() ||
                    (peers.all_contacted && peers.serving_peers == 0) ||
                    now() - opened_at_ >= duration{node().timing.heartbeat_timeout};
    return;
  }
  const auto first = first_divergent_index(local_store().directory(), local_store().tail(), *all);
  if (!first.is_none())
    truncate_and_restart(first, "truncated the last log entries, which no other replica has");
  else
    tail_settled_ = true;
}

void replica::on_peer_progress() {
  if (replication().peer_detected_rollback() && local_store().is_initialized()) handle_rollback();
  check_divergent_tail();
  if (tail_settled_) replication().start_sending();
  acknowledge_standby_requests();
  advance_quorums();
}

void replica::on_local_progress() {
  advance_quorums();
}

/// It cannot tell whether a request that is under way was executed, so that one would end unknown.
void replica::on_snapshot_installed() {
  if (!mutant(bug::executes_right_after_snapshot)) yield_until_ = now() + yield_after_snapshot;
  on_serving_changed();
}

void replica::on_tick() {
  if (!local_store().is_initialized()) tracker_.query_placement();
  check_divergent_tail();
  if (tail_settled_) replication().start_sending();
  tracker_.tick();
  on_serving_changed();
  drain_forwarding_buffer();
  acknowledge_standby_requests();
  standby_requests_.evict_before(now() - 2 * duration{node().timing.request_timeout});
  for (auto* each : {majority_quorum_.get(), full_quorum_.get()})
    if (each != nullptr) each->tick();
}

void replica::on_serving_changed() {
  tracker_.set_readiness(compute_readiness());
}

replica_tracker::readiness replica::compute_readiness() const {
  if (!is_serving()) return replica_tracker::readiness::UNAVAILABLE;
  // It cannot take what it lacks, and without that it answers nothing: the next owner can.
  if (local_store().log().is_full() && replication().is_behind())
    return replica_tracker::readiness::UNAVAILABLE;
  // While it lacks what the others had when it heard them again, the next owner is faster.
  const bool current = local_store().records().applied().covers(replication().reconnect_vector()) &&
                       now() >= yield_until_;
  const bool can = current && replication().serving_count() + 1 >= group_config().majority() &&
                   !local_store().log().is_full();
  return can ? replica_tracker::readiness::READY : replica_tracker::readiness::REJECTING;
}

std::string replica::rejection_reason() const {
  const auto reached = replication().serving_count() + 1;
  return reached < group_config().majority()
             ? quorum_unavailable_text(group_config().majority(), group_config(), reached)
             : std::string{};
}

void replica::on_executor_changed() {
  const bool executes = current_leader() == node().id;
  if (std::exchange(is_executor_, executes) != executes) {
    forwarding_buffer_.clear_bypasses();
    if (executes) {
      majority_quorum().query_all_replicas();
      drain_forwarding_buffer();
    } else if (majority_quorum_) {
      for (const auto& each : majority_quorum_->release_all())
        if (!forwarding_buffer_.hold(each.request, each.from, now()))
          majority_quorum_->submit(each.request, each.from);
    }
  }
  notify_watchers(tracker_.previous_executor_alive());
}

// -- proxy

proxy::proxy(caf::actor_config& config, node_ptr node, multi_writer::group replica_group)
    : node_actor(config, std::move(node)),
      group_(std::move(replica_group)),
      tracker_(*this, group_.replicas, group_.placement_hash,
               [this] { watchers_.notify(make_leader_notice()); }) {}

caf::behavior proxy::make_behavior() {
  register_as(replica_key(group_.service.name(), group_.partition));
  watch_nodes(*this);
  after(proxy_tick_interval, [this] { tick(); });
  const auto pass = [this](const frame& request_frame, const understudy::sender& from) {
    forward(request_frame, from);
  };
  return serve(
      dispatch_table{
          {on_frame<message::SubmitBatch>(pass), on_frame<message::OpenSession>(pass),
           on<message::ReplicaAvailability>([this](auto state, const understudy::sender& from) {
             tracker_.on_update(state, from);
           }),
           on<message::WatchReplica>([this](auto, const understudy::sender& from) {
             tracker_.reply_to_watch(from.reply_address());
           }),
           on<message::WatchLeader>([this](auto, const understudy::sender& from) {
             tracker_.on_request();  // a client that waits asks now and then
             watchers_.add(from, make_leader_notice());
           }),
           on<message::StatusRequest>(
               [this](auto, const understudy::sender& from) { send_status(from); })}},
      {[this](const node_status_changed& change) { tracker_.on_update(change); }});
}

leader_notice proxy::make_leader_notice() const {
  const auto executes = tracker_.executor();
  return {.leader = executes,
          .reason = executes.is_none() ? no_replica_text : "",
          .graceful = tracker_.previous_executor_alive(),
          .replicas = direct_targets_of(group_, tracker_)};
}

void proxy::tick() {
  tracker_.tick();
  after(proxy_tick_interval, [this] { tick(); });
}

/// Another node's requests come here only if the configurations differ: they are dropped.
void proxy::forward(const frame& request_frame, const understudy::sender& from) {
  if (from.node != node().id) return;
  tracker_.on_request();
  if (const auto to = tracker_.executor(); !to.is_none()) (void)node().send(to, request_frame);
}

void proxy::send_status(const understudy::sender& to) {
  (void)send_frame<message::ServiceStatus>(
      to.reply_address(), {},
      [this](message::ServiceStatus::Builder status) {
        multi_writer::fill_settings(status, node(), group_);
        status.setRole("proxy");
        const auto now = tracker_.executor();
        if (now.is_none())
          status.setReason(no_replica_text);
        else
          status.setLeader(node().name_of(now));
      },
      64);
}

}  // namespace understudy::leaderless
