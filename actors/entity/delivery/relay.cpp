// The actor finds out which partitions this node *drives*, that is, whose background work it does,
// and runs the passes of relay_pacer.hpp for them.
#include "actors/entity/delivery/relay.hpp"

#include "actors/entity/delivery/channel_driver.hpp"
#include "actors/entity/delivery/effect_runner.hpp"
#include "actors/entity/delivery/timer_driver.hpp"
#include "actors/entity/delivery/work_gauges.hpp"
#include "runtime/node/cluster/node_status.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <cstdlib>

#include "messages/status.capnp.h"

namespace understudy::entities {

namespace {

/// A replica that has ignored this many status requests in a row no longer drives the work.
constexpr unsigned unanswered_requests_max = 3;

/// What the relay knows about one multi-writer replica.
struct replica_readiness {
  bool is_serving = true;
  unsigned unanswered = 0;  ///< The number of status requests since the last reply.

  bool is_ready() const { return is_serving && unanswered < unanswered_requests_max; }
};

/// The relay's state for one partition.
struct partition_progress {
  channel_driver channels;
  timer_driver timers;
  bool is_leader = false;
  /// Since when this relay has driven the partition's work, or nullopt if the relay does not.
  std::optional<time_point> driver_since = {};
  std::uint64_t generation = 0;  ///< The latest reset of the local replica that the relay has seen.
  std::map<node_id, replica_readiness> replicas = {};
  relay_round scan = {};
};

class relay final : public node_actor {
 public:
  relay(caf::actor_config& config, node_ptr context, const std::string& service)
      : node_actor(config, std::move(context)), owner_(*node().entity_host->find_service(service)) {
    for (std::uint32_t i = 0; i < owner_.partitions; ++i) {
      const driver_context shared{*this, owner_, client_, pacer_, i};
      partitions_.push_back({channel_driver{shared}, timer_driver{shared}});
    }
    node().entity_host->effects_deadline() = time_point{};  // An earlier relay may have stopped.
    set_stop_handler([this] { finish_effects(); });
  }

  const char* name() const override { return "relay"; }

  caf::behavior make_behavior() override {
    inspect_backlog("requests of a relay", [this] { return client_.pending_count(); });
    inspect_backlog("running effects", [this] { return !effects_.is_idle(); });
    register_as(relay_key(owner_.name()));

    // With one leader, the leader table says who drives a partition. With several writers, that
    // depends on which nodes are alive.
    for (std::uint32_t i = 0; i < owner_.partitions && !owner_.is_multi_writer; ++i) {
      partition_by_replica_[replica_of(i)] = i;
      node().observed->leaders.subscribe(replica_of(i), handle());
    }
    if (owner_.is_multi_writer) post(node().registry->find(monitor_key()), watch_nodes{handle()});
    tick();

    return serve(
        dispatch_table{
            {on<message::ServiceStatus>(std::bind_front(&relay::on_replica_status, this)),
             on<message::RunningEffects>(std::bind_front(&relay::on_running_effects, this))}},
        {[this](const wake_relay&) { pacer_.wake_at(now()); },
         [this](const partition_leader& current) { on_leader_changed(current); },
         [this](const node_status_changed& change) { on_node_status_changed(change); }});
  }

 private:
  // -- Handlers

  void on_leader_changed(const partition_leader& current) {
    const auto partition = partition_by_replica_.at(current.replica);
    auto& progress = partitions_[partition];
    const bool is_leader = current.leader == node().id;
    if (progress.is_leader == is_leader) return;
    progress.is_leader = is_leader;

    // Only the leader delivers messages, so only its index keeps copies of them.
    progress.timers.refresh_clock();
    owner_.index.with(partition, [&](partition_work& work) { work.keeps_messages = is_leader; });
    update_driver(partition);
    pacer_.wake_at(now());
  }

  void on_node_status_changed(const node_status_changed& change) {
    is_alive_[change.node] = change.state == node_state::alive;
    pacer_.wake_at(now());
  }

  void on_replica_status(message::ServiceStatus::Reader reported, const understudy::sender& from) {
    if (reported.getPartition() >= owner_.partitions) return;

    // A replica that is catching up, or whose disk is full, does not learn of new work. An outdated
    // replica would reject the steps.
    const bool has_role =
        reported.getRole() == message::Role::LEADER || reported.getRole() == message::Role::REPLICA;
    const bool is_serving = has_role && !reported.getDiskFull() && !reported.getOutdated();
    partitions_[reported.getPartition()].replicas[from.node] = {.is_serving = is_serving};
    pacer_.wake_at(now());
  }

  void on_running_effects(message::RunningEffects::Reader report, const understudy::sender& from) {
    if (node().has_node(from.node)) effects_.on_running_elsewhere(report);
  }

  // -- Scheduling

  /// Starts all work that is ready.
  void pass(std::uint64_t number) {
    // From here on, new work needs a new wake_relay.
    owner_.is_relay_waking = false;
    if (is_stopping() && effects_.is_idle()) return quit();
    effects_.stop_ended_attempts();

    const bool is_held = is_work_held();
    std::vector<std::uint32_t> driven;
    for (std::uint32_t i = 0; i < owner_.partitions; ++i) {
      // Rotates, so that the partitions share the limit on pending requests.
      const auto partition = static_cast<std::uint32_t>((number + i) % owner_.partitions);
      rebuild_index(partition);
      const bool has_work =
          owner_.index.with(partition, [](auto& work) { return work.has_pending_work(); });
      if (!has_work || !update_driver(partition)) continue;
      partitions_[partition].channels.start();
      partitions_[partition].timers.start(is_held);
      driven.push_back(partition);
    }
    if (!is_held) start_effects(std::move(driven));
  }

  /// Returns true while no timer may fire, and no effect may start.
  bool is_work_held() const {
    const auto view = node().view();
    return view->hold.holds_work() || node().observed->distrusted->is_apart_from(*view);
  }

  /// Runs once per second.
  void tick() {
    // Detect a step of the wall clock. A partition's clock does not follow such a step at once, so
    // the timer drivers must then ask for its time again.
    const auto wall_offset_ms = node().cluster_time_ms() - now().time_since_epoch() / 1ms;
    const bool has_stepped = std::abs(wall_offset_ms - wall_offset_ms_) > relay_clock_tolerance_ms;
    wall_offset_ms_ = wall_offset_ms;

    for (std::uint32_t i = 0; i < owner_.partitions; ++i) {
      auto& progress = partitions_[i];
      const bool is_driving = update_driver(i);
      // The choice of the driver matters only if there is work. A replica that has declined is
      // asked until it serves again.
      owner_.index.with(i, [&](const partition_work& work) {
        const auto has_declined = [](const auto& each) { return !each.second.is_serving; };
        if (work.has_pending_work() || std::ranges::any_of(progress.replicas, has_declined))
          query_replicas(i);
      });
      if (has_stepped) progress.timers.refresh_clock();
      progress.channels.tick(is_driving);
      progress.timers.tick(is_driving);
      if (is_driving) report_full_outboxes(i);
    }

    client_.expire_blocked();
    effects_.tick();
    gauges_.update(node(), owner_);
    pacer_.wake_at(now());
    after(1s, [this] { tick(); });
  }

  /// Names the receivers for which calls are rejected. A slow receiver makes progress, and so never
  /// counts as stuck. The report ends at half of the limit, so that it does not flap.
  void report_full_outboxes(std::uint32_t partition) {
    std::set<std::pair<std::string, bool>> receivers;  // The flag is true for an effect.
    owner_.index.with(partition, [&](const partition_work& work) {
      for (const auto& each : work.channels)
        receivers.emplace(channel_name::parse(each.first).group(), /*is_effect=*/false);
      for (const auto& each : work.effects) receivers.emplace(each.first, /*is_effect=*/true);
    });

    const auto limit = detail::service_access::outbox_bytes_max(owner_.definition);
    for (const auto& receiver : receivers) {
      report_scarce_share(receiver.first);
      const auto bytes = [this, partition, receiver] {
        return owner_.index.backlog_bytes(partition, receiver.first, receiver.second);
      };
      if (bytes() < limit) continue;
      client_.report_stuck("the outbox of " +
                               group_name(owner_.name(), {partition, owner_.partitions}) + " for " +
                               receiver.first + " is full, so calls that send there are rejected",
                           [bytes, limit] { return bytes() >= limit / 2; });
    }
  }

  /// Reports a destination that holds more than is left to it, because a sender may be refused from
  /// then on. The report ends at half of that backlog.
  void report_scarce_share(const std::string& destination) {
    const auto exceeds = [this, destination](std::uint64_t room_divisor) {
      const auto& host = *node().entity_host;
      const auto held = host.usage_of_backlog(owner_, destination, /*entity=*/"");
      return held.of_destination > room_of_destination(host.backlog_share(), held) / room_divisor;
    };
    if (!exceeds(/*room_divisor=*/1)) return;
    client_.report_stuck("the outbox of " + owner_.name() + " for " + destination +
                             " has used half of its share of memory_max, so calls that send there "
                             "may be rejected",
                         [exceeds] { return exceeds(/*room_divisor=*/3); });
  }

  // -- Leadership

  actor_key replica_of(std::uint32_t partition) const {
    return replica_key(owner_.name(), {partition, owner_.partitions});
  }

  /// With several writers, the first serving replica drives. So ask the replicas that precede the
  /// local one, and the local one itself, whether they are serving.
  void query_replicas(std::uint32_t partition) {
    if (!owner_.is_multi_writer) return;

    // A node that has no part in the partition cannot become its driver.
    const auto view = node().view();
    if (const auto* assigned = view->find_assignment(owner_.name(), partition);
        assigned != nullptr && !assigned->involves(node().id)) {
      partitions_[partition].replicas.clear();
      return;
    }

    for (const auto replica : view->replicas_of(owner_.name(), partition)) {
      // A missing reply counts against a replica, unless the replica is known to be busy with one
      // handler. That handler may never return. If the next replica took over, it would run the
      // same handler, and hang too.
      const auto busy_at = node().ports.busy_heartbeat->last_busy_at(replica);
      if (busy_at == time_point{} || now() - busy_at > node().timing.heartbeat_timeout)
        ++partitions_[partition].replicas[replica].unanswered;
      (void)send_frame<message::StatusRequest>(
          {replica, replica_of(partition)}, {}, [](auto) {}, /*words_hint=*/4);
      if (replica == node().id) break;
    }
  }

  /// Returns true if this relay should do the background work of `partition`.
  bool is_driver(std::uint32_t partition) {
    auto& progress = partitions_[partition];
    if (!owner_.is_multi_writer) return progress.is_leader;

    // With several writers, the first replica that is alive and ready drives.
    for (const auto replica : node().view()->replicas_of(owner_.name(), partition)) {
      const bool is_ready = progress.replicas[replica].is_ready();
      if (replica == node().id) return is_ready;
      if (is_ready && is_alive_[replica]) return false;
    }
    return false;
  }

  /// Brings partition_progress::driver_since up to date, and returns is_driver().
  bool update_driver(std::uint32_t partition) {
    auto& since = partitions_[partition].driver_since;
    if (!is_driver(partition)) {
      since.reset();
    } else if (!since) {
      since = now();
      // A leader learns that it is deposed. With several writers, nothing tells the last driver.
      if (owner_.is_multi_writer) effects_.ask_for_reports(partition);
    }
    owner_.index.with(partition, [&](auto& work) { work.is_driven = since.has_value(); });
    return since.has_value();
  }

  /// Continues the scan that rebuilds the work index after a reset of the local replica.
  void rebuild_index(std::uint32_t partition) {
    auto& progress = partitions_[partition];
    const auto [generation, needs_scan] = owner_.index.with(partition, [](auto& work) {
      return std::pair{work.generation, work.scan_cursor.has_value()};
    });
    if (progress.generation != generation) {
      progress.generation = generation;
      progress.driver_since.reset();  // The new index knows of no effects that run elsewhere.
      query_replicas(partition);
    }

    // The index belongs to this node, so the scan must read the local replica.
    if (!needs_scan || !pacer_.try_start(progress.scan)) return;
    client_.submit_to(
        owner_.name(), partition, {.reads = {read_policy::kind::local}, .read_only = true},
        [this](auto request) { request.setRebuildIndex(node().entity_host->incarnation()); },
        [this, partition](const outbox_reply* reply) {
          // During a restore, all partitions reject their scans. At most 1,000 retries per second
          // leave the node's time to the restore.
          const auto retry_delay = std::max<duration>(relay_retry_delay, owner_.partitions * 1ms);
          pacer_.end(partitions_[partition].scan, reply ? 0ms : retry_delay);
          if (reply) rebuild_index(partition);
        });
  }

  // -- Effects

  /// Starts the effects that are due.
  void start_effects(std::vector<std::uint32_t> driven) {
    const auto next = effects_.start_due(select_ready_partitions(std::move(driven)));
    if (next != time_point::max()) pacer_.wake_at(next);
  }

  /// Returns the partitions whose effects may start now, between two passes.
  std::vector<std::uint32_t> find_ready_partitions() {
    if (is_work_held()) return {};
    std::vector<std::uint32_t> driven;
    for (std::uint32_t i = 0; i < owner_.partitions; ++i) {
      // A reset of the index must first be noticed by a pass (rebuild_index()).
      const bool has_effects = owner_.index.with(i, [&](const partition_work& work) {
        return work.generation == partitions_[i].generation && !work.effects.empty();
      });
      if (has_effects && update_driver(i)) driven.push_back(i);
    }
    return select_ready_partitions(std::move(driven));
  }

  /// Returns those of `driven` whose effects may start now. A new driver first waits for the
  /// previous driver's report of its running effects.
  std::vector<std::uint32_t> select_ready_partitions(std::vector<std::uint32_t> driven) {
    // The deadline is unset until finish_effects() begins the shutdown.
    const bool is_node_stopping = node().entity_host->effects_deadline().load() != time_point{};
    if (is_node_stopping) return {};

    std::erase_if(driven, [this](std::uint32_t partition) {
      const auto start_at =
          *partitions_[partition].driver_since + node().timing.election_timeout_min;
      if (now() >= start_at) return false;
      pacer_.wake_at(start_at);
      return true;
    });
    return driven;
  }

  /// Starts a graceful shutdown, which pass() ends once the running effects are committed.
  void finish_effects() {
    if (effects_.is_idle()) return quit();

    // All relays of the node share one deadline, which the first of them sets.
    auto& deadline = node().entity_host->effects_deadline();
    if (deadline.load() == time_point{}) deadline = now() + effects_drain_timeout;
    after(deadline.load() - now(), [this] {
      node().ports.log->write(severity::event,
                              node().name + " stops while effects of " + owner_.name() +
                                  " are still running; another node will repeat them");
      quit();
    });
  }

  const hosted_service& owner_;
  std::vector<partition_progress> partitions_;
  relay_pacer pacer_{*this, [this](std::uint64_t number) { pass(number); }};
  outbox_client client_{*this, owner_};
  effect_runner effects_{*this, owner_, client_, [this] { pacer_.wake_at(now()); },
                         [this] { return find_ready_partitions(); }};
  std::map<actor_key, std::uint32_t> partition_by_replica_;
  std::map<node_id, bool> is_alive_;
  work_gauges gauges_;
  std::int64_t wall_offset_ms_ = 0;  ///< The wall time minus the monotonic time, at the last tick.
};

}  // namespace

actor_key relay_key(const std::string& service) {
  return actor_key_of("relay/" + service);
}

caf::actor spawn_relay(caf::actor_system& system, const node_ptr& node,
                       const std::string& service) {
  return system.spawn<relay>(node, service);
}

}  // namespace understudy::entities
