#include "tests/swarm/trial.hpp"

#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "tests/support/provocation.hpp"
#include "tests/swarm/actor_trial.hpp"
#include "tests/swarm/audit.hpp"
#include "tests/swarm/cluster_operator.hpp"
#include "tests/swarm/crash_drills.hpp"
#include "tests/swarm/effect_turns.hpp"
#include "tests/swarm/export_trial.hpp"
#include "tests/swarm/majority.hpp"
#include "tests/swarm/monitor_trial.hpp"
#include "tests/swarm/probes.hpp"
#include "tests/swarm/rollback_drill.hpp"
#include "tests/swarm/slow_nodes.hpp"
#include "tests/swarm/volume_drills.hpp"

namespace understudy::swarm {
namespace {

/// Returns how long a cluster may take for anything after its faults have ended. The fixed part
/// covers the longest backoffs, of one minute.
duration timeout_of(const deployment& cluster) {
  return 90s + 100 * cluster.config().timing.election_timeout_min;
}

void require(const std::string& check, const std::string& violation) {
  if (!violation.empty()) throw std::runtime_error{check + ": " + violation};
}

std::string describe_moves(const deployment& cluster) {
  const auto view = cluster.view();
  const auto list = [&](const std::vector<node_id>& nodes) {
    std::string text;
    for (const auto each : nodes) text += view->find(each) ? view->find(each)->name : "?";
    return text;
  };
  std::string text;
  for (const auto& [name, placement] : view->placements)
    for (int i = 0; const auto& row : placement.partitions) {
      if (row.is_moving() || !row.retiring.empty())
        text += fmt::format(
            "\n{}/{}: step {}, replicas [{}], previous [{}], joining [{}], retiring [{}]", name, i,
            static_cast<int>(row.step), list(row.replicas), list(row.previous), list(row.joining),
            list(row.retiring));
      ++i;
    }
  return text;
}

void require_soon(deployment& cluster, const std::string& check,
                  const std::function<std::string()>& problem, duration limit) {
  if (const auto text = cluster.await(problem, limit); !text.empty())
    require(check, text + "\n" + cluster.console().status() + find_broken_replica(cluster) +
                       describe_moves(cluster));
}

std::string find_unready_node(deployment& cluster) {
  for (const auto& name : cluster.members())
    if (const auto reason = cluster.console().unready_reason(name); !reason.empty())
      return name + " is not ready: " + reason;
  return {};
}

/// Waits until the cluster serves and is at rest. `backlog` is the time that its handlers may need.
void require_progress(deployment& cluster, cluster_operator& admin, const std::string& check,
                      duration backlog = {}) {
  const auto find_problem = [&] {
    auto problem = admin.finish();
    if (problem.empty()) problem = cluster.describe_pending_moves();
    if (problem.empty()) problem = find_unready_node(cluster);
    if (problem.empty()) problem = find_background_work(cluster);
    if (problem.empty()) problem = find_failing_request(cluster);
    return problem;
  };
  require_soon(cluster, check, find_problem, timeout_of(cluster) + backlog);
  require_soon(
      cluster, check,
      [&] {
        return find_background_work(cluster) + find_broken_replica(cluster) +
               admin.find_outdated_node();
      },
      timeout_of(cluster));
}

class trial {
 public:
  explicit trial(const scenario& plan)
      : plan_(plan),
        cluster_(plan),
        clients_(cluster_, plan, record_),
        admin_(cluster_),
        actors_(cluster_, plan),
        exports_(cluster_, plan),
        monitors_(cluster_, plan) {
    if (plan.backups_freeze) admin_.freeze_for_backups(record_);
  }

  void run() {
    if (!plan_.starts_early) run_calm();
    if (plan_.overloads_effect) run_effect_turns();
    if (plan_.slow_leader) run_slow_leader();
    if (plan_.unplugs_holder) require("address", find_unmoved_address(cluster_));
    if (!plan_.slow_leader && plan_.faults.empty() && plan_.disk_slowdowns.empty())
      forbid_slow_nodes();
    run_storm();
    if (std::ranges::count(plan_.faults, lasting, &fault::lasts) > 0) check_truth();
    if (plan_.absence) run_absence();
    if (plan_.heals_majority_first && !plan_.faults.empty()) run_majority();
    for (const auto& name : world().nodes()) cluster_.addresses.set_link_up(name, true);
    heal();
    if (plan_.overloads_effect && (cluster_.damage.has_lost_commits ||
                                   plan_.file.shared.at("service.shop").contains("durability")))
      repeat_pending_retry(cluster_);
    require_progress(cluster_, admin_, "progress", backlog() + copy_time());
    if (actors_.finish(timeout_of(cluster_))) require_progress(cluster_, admin_, "progress");
    require("exports", exports_.audit());
    require("monitors", monitors_.finish(timeout_of(cluster_)));
    check_truth();
    check_safety();
    require("memory", find_overdraft(cluster_, timeout_of(cluster_)));
    if (cluster_.config().find_service("kv")) cluster_.stats.mark(check::memory);
    check_leftovers();
    cluster_.stats.mark(check::end);
    if (admin_.last_backup()) check_restore(*admin_.last_backup());
    const choices draw{plan_.seed};
    if (plan_.waits_to_stop) {
      require("stops", find_outage_by_stops(cluster_, draw.stream("stops"), timeout_of(cluster_)));
      require_progress(cluster_, admin_, "stops");
    }
    if (plan_.regrets_rollout) {
      require("rollback", find_lasting_bad_change(cluster_, admin_, draw.stream("bad_file"),
                                                  timeout_of(cluster_)));
      require_progress(cluster_, admin_, "rollback", copy_time());
    }
    run_crash_drills(draw);
    if (plan_.backlog) require("backlog", find_spreading_backlog(*plan_.backlog));
    if (plan_.large_data) require("large data", find_wrong_large_data(*plan_.large_data));
    if (plan_.partitioning) require("partitioning", find_hidden_cart(*plan_.partitioning));
    if (plan_.starts_copies)
      require("copies",
              find_dialed_original(cluster_, copies_.emplace(plan_), draw.stream("copies")));
    if (!plan_.unmounted_service.empty())
      require("volumes",
              find_double_count(cluster_, plan_.unmounted_service, draw.stream("volumes")));
  }

  simulation& world() { return cluster_.world(); }
  statistics stats() const {
    auto counted = cluster_.stats;
    if (!is_void()) return counted;
    counted.runs_with = {};
    counted.checked_writes = {};
    return counted;
  }
  /// Returns true if an undetectable disk rollback has forked the history, after which nothing is
  /// promised. In the metadata group, a fork shows as two cluster views with the same version. If
  /// the image is from a time when its node was the only voter, that node leads a group of its own.
  bool is_void() const {
    return cluster_.damage.has_repeated_vote ||
           (cluster_.damage.may_have_forked() &&
            (cluster_.has_forked_view() || cluster_.damage.has_other_metadata_voters));
  }
  std::string timeline() {
    return world().timeline().text(SIZE_MAX) +
           (restored_ ? restored_->world().timeline().text(SIZE_MAX) : "") +
           (copies_ ? copies_->world().timeline().text(SIZE_MAX) : "");
  }

 private:
  /// Returns the time in which one node runs all handlers twice.
  duration backlog() const {
    return std::chrono::duration_cast<duration>(2 * plan_.length * plan_.load *
                                                plan_.file.nodes.size());
  }

  /// Returns the time in which one node sends its whole disk to all others, at the rate of moves.
  duration copy_time() {
    std::uint64_t bytes = 0;
    for (const auto& name : world().nodes())
      bytes = std::max(bytes, world().node(name).disk().used_bytes());
    const auto settings = upgrade_stored(cluster_.view()->settings.text);
    const auto rate = (*settings.tables()).moves.bytes_per_second;
    return std::chrono::seconds{bytes * world().nodes().size() / rate};
  }

  void await_outcomes() {
    if (!world().run_until([this] { return record_.pending == 0; }, timeout_of(cluster_)))
      require("progress", "a request has no outcome");
  }

  void run_calm() {
    require_progress(cluster_, admin_, "start");
    for (int i = 0; i < 12; ++i) {
      // A retry may run the handler once more, and the two runs together fit the timeout.
      const duration longest = plan_.has_habit("slow_handlers") && i >= 10
                                   ? cluster_.config().timing.request_timeout / 3
                                   : 1ms;
      clients_.send_one(world().random().between(0s, longest));
      await_outcomes();
    }
    require("outcomes", record_.first_unknown);
    if (!plan_.work.empty()) cluster_.stats.mark(check::outcomes);
  }

  void run_effect_turns() {
    require("turns", find_starved_effect(cluster_, choices{plan_.seed}.stream("effect_turns")));
    cluster_.stats.mark(check::turns);
  }

  void run_crash_drills(const choices& draw) {
    const auto limit = timeout_of(cluster_);
    const auto conclude = [this](const std::string& check, const std::string& problem) {
      require(check, problem);
      require_progress(cluster_, admin_, check);
    };
    if (plan_.actors.parks_export) conclude("parked send", exports_.drill_parked_send(limit));
    if (plan_.adds_singleton) conclude("new singleton", find_unstarted_singleton(cluster_, limit));
    if (plan_.repeats_poison)
      conclude("poison", find_spreading_poison(cluster_, draw.stream("poison")));
    if (plan_.deploys_bug)
      conclude("bad release", find_uncontained_bug(cluster_, draw.stream("bad_release"), limit));
    if (plan_.deploys_shared_bug)
      conclude("shared bug",
               find_uncontained_shared_bug(cluster_, draw.stream("shared_bug"), limit));
    if (plan_.shuts_disk_down)
      conclude("dead disk", find_node_on_dead_disk(cluster_, draw.stream("dead_disk"), limit));
  }

  void run_slow_leader() {
    require("slow leader", find_staying_leader(cluster_, *plan_.slow_leader));
    require_progress(cluster_, admin_, "slow leader");
  }

  /// Checks for the rest of the run, more often than a node can stop counting as slow.
  void forbid_slow_nodes() {
    if (const auto problem = find_slow_node(cluster_); !problem.empty())
      world().fail("without a fault, " + problem);
    world().after(2 * cluster_.config().timing.election_timeout_min,
                  [this] { forbid_slow_nodes(); });
  }

  void run_storm() {
    cluster_.note("the storm begins");
    const auto start = world().now();
    auto end = plan_.length * 5 / 4;  // Includes the last retries.
    std::deque<memory_claim> ballasts;
    for (const auto& name : plan_.has_scarce_log_memory ? cluster_.reachable() : names{}) {
      auto& ballast = ballasts.emplace_back(&*world().node(name).context(), memory_use::log_writes);
      ballast.set(ballast.limit() - 1);
    }
    for (const auto& name : plan_.fills_keys ? cluster_.reachable() : names{}) {
      if (plan_.seed % 2 == 0 && name != cluster_.reachable().back()) continue;
      auto& ballast =
          ballasts.emplace_back(&*world().node(name).context(), memory_use::idempotency_keys);
      ballast.set(ballast.limit() - ballast.limit() / 16 - 6000);
    }
    clients_.start_load();
    exports_.start_storm();
    monitors_.start_storm();
    actors_.start_storm(plan_.faults.empty() && plan_.commands.empty() && plan_.load == 0 &&
                        !plan_.has_habit("slow_handlers") && !plan_.starts_early);
    for (const auto& each : plan_.faults) {
      world().after(each.at, [this, each] { arm(each); });
      if (each.lasts != lasting) end = std::max(end, each.at + each.lasts + trigger_timeout());
    }
    for (const auto& each : plan_.commands) {
      world().run_for(std::max(start + each.at - world().now(), duration{}));
      if (world().now() < start + 2 * end) admin_.run(each);
    }
    world().run_for(std::max(start + end - world().now(), duration{}));
    // Under tight limits, the leader reads each entry from its disk for each follower. A slow disk
    // then allows about 400 writes in a storm, at a steady rate.
    const bool exceeds_disks = plan_.has_tight_limits && !plan_.disk_slowdowns.empty() &&
                               (plan_.burst > 1 || plan_.requests > 400);
    // Background work can fill the small windows too. A leadership transfer may then lose a
    // rejection (docs/patterns/leader-follower.md).
    const bool exceeds_windows =
        plan_.has_tight_limits &&
        world().timeline().count("cannot commit further writes in time") > 0;
    const bool is_overloaded = plan_.load > 0 || exceeds_disks || exceeds_windows;
    if (plan_.faults.empty() && plan_.commands.empty() && !is_overloaded &&
        !plan_.has_habit("slow_handlers")) {
      await_outcomes();
      require("outcomes", record_.first_unknown);
    }
  }

  void run_absence() {
    fill_logs(cluster_);
    // A client's second request may still be due, and must not renew a key that has expired.
    world().run_for(plan_.length / 4);
    cluster_.pass_time(plan_.absence->length);
    world().run_for(plan_.length / 2);
  }

  void run_majority() {
    end_faults();
    // A node's last memory report counts while it is down (docs/reference/limits.md).
    if (cluster_.damage.faults.contains(fault_kind::full_memory))
      world().run_for(cluster_.config().timing.heartbeat_timeout);
    auto random = choices{plan_.seed}.stream("majority");
    const auto core = fail_minority(cluster_, random);
    if (groups_served_by(cluster_, core).empty() || core.size() == cluster_.members().size())
      return world().run_for(4 * cluster_.config().timing.election_timeout_min);
    cluster_.stats.mark(check::majority);
    // A move that is under way may take a partition's majority out of the core.
    require_soon(
        cluster_, "majority",
        [&] { return find_unserved_group(cluster_, core, groups_served_by(cluster_, core)); },
        timeout_of(cluster_) + backlog() + copy_time());
  }

  /// Returns true if running nodes may have been unable to exchange entries after the absence.
  bool was_partitioned() const {
    using enum fault_kind;
    constexpr std::array absences{stop, kill, crash, pause};
    return plan_.heals_majority_first ||
           std::ranges::count(plan_.faults, lasting, &fault::lasts) > 1 ||
           std::ranges::any_of(plan_.faults, [&](const fault& each) {
             return each.lasts == lasting && std::ranges::count(absences, each.kind) == 0;
           });
  }

  /// Returns the node that a fault of the plan hits, which may have joined since.
  std::string resolve(const std::string& target, sim::random_stream& random) {
    names leaders;
    for (const auto& name : cluster_.reachable())
      for (const auto* replica : world().node(name).replicas())
        if (replica->view().role == "leader") leaders.push_back(name);
    if (target == current_leader && !leaders.empty()) return one_of(random, leaders);
    const auto other = one_of(random, cluster_.members());
    return target == current_leader || !plan_.file.nodes.contains(other) ? other : target;
  }

  bool is_witness(const std::string& name) const {
    const auto& host = cluster_.machines.at(name);
    return host.is_witness || host.file.parse()->find_node(name)->is_witness;
  }

  duration trigger_timeout() const { return plan_.length / 10; }

  void arm(const fault& next) {
    if (plan_.trigger == fault_trigger::time) return inject(next);
    if (plan_.trigger == fault_trigger::log_record)
      return await_log_record(next, world().now() + trigger_timeout());
    const auto inject_once = [this, next, is_injected = std::make_shared<bool>()] {
      if (!std::exchange(*is_injected, true)) inject(next);
    };
    record_.on_next_done.emplace_back(inject_once);
    world().after(trigger_timeout(), inject_once);
  }

  /// Injects `next` right after the next log record of any node, or at `deadline`.
  void await_log_record(fault next, duration deadline) {
    const auto interval = std::max<duration>(500us, plan_.distance / 2);
    world().after(interval, [this, next, deadline, interval]() mutable {
      const auto& last = world().timeline().entries().back();
      const bool is_new =
          cluster_.machines.contains(last.node) && last.time + interval >= world().now();
      if (!is_new && world().now() < deadline) return await_log_record(next, deadline);
      if (is_new && !next.nodes.empty() && std::ranges::count(next.nodes, last.node) == 0)
        next.nodes.front() = last.node;
      inject(next);
    });
  }

  /// Returns true if the peers remember each node's newest state, and tell a node that was rolled
  /// back.
  bool detects_rollbacks() const {
    using enum fault_kind;
    constexpr std::array harmless{disk_rollback, slow_disk,  duplicate,
                                  reorder,       clock_jump, full_memory};
    return plan_.commands.empty() &&
           std::ranges::count(plan_.faults, disk_rollback, &fault::kind) == 1 &&
           std::ranges::all_of(plan_.faults, [&](const fault& each) {
             return std::ranges::count(harmless, each.kind) > 0;
           });
  }

  void inject(fault next) {
    sim::random_stream random{static_cast<std::uint64_t>(std::exchange(next.at, {}).count())};
    for (auto& each : next.nodes) each = resolve(each, random);
    // A node that gets the files of the other kind of node asks the operator to empty its
    // directory.
    if (next.kind == fault_kind::clone && (is_witness(next.nodes[0]) || is_witness(next.nodes[1])))
      next = {{}, next.lasts, fault_kind::replace, {next.nodes[1]}};
    // A copy of a cluster's only node is a complete cluster, and cannot know that others have
    // joined.
    if ((next.kind == fault_kind::restore_backup || next.kind == fault_kind::disk_rollback) &&
        cluster_.members().size() == 1)
      return;
    // A log that cannot be read counts as lost.
    if (next.kind == fault_kind::fail_reads || next.kind == fault_kind::flip_bits) {
      next.nodes.resize(1);
      if (!cluster_.try_lose_disk(next.nodes[0], next.lasts)) return;
    }
    record_fault(next);
    if (plan_.poisons_storm && next.kind == fault_kind::kill)
      (void)fragile::provocation{.key = next.nodes[0], .bug = fragile::Bug::ABORT}.send(
          world().node(one_of(random, cluster_.members())));
    if (next.kind != fault_kind::damage_file) return (void)world().play({{next}});
    auto damages = choices{plan_.seed}.stream(fmt::format("damage {}", random.next()));
    cluster_.try_damage_file(next.nodes[0], next.lasts + 1ms, damages);
    world().after(next.lasts, [this, name = next.nodes[0]] { read_damaged_files(name); });
  }

  /// Damage that no start has read could meet the loss of another disk.
  void read_damaged_files(const std::string& name) {
    if (cluster_.damage.unread_files[name].empty() || !world().node(name).running()) return;
    world().node(name).kill();
    world().node(name).start();
  }

  void record_fault(const fault& next) {
    using enum fault_kind;
    constexpr std::array disk_faults{full_disk,     fail_writes,    fail_syncs,
                                     fail_reads,    flip_bits,      damage_file,
                                     disk_rollback, restore_backup, fault_kind::clone};
    auto& damage = cluster_.damage;
    const auto now = world().now();
    ++cluster_.stats.faults;
    if (std::ranges::count(disk_faults, next.kind) > 0)
      damage.failing_disks.insert(next.nodes.begin() + (next.kind == fault_kind::clone ? 1 : 0),
                                  next.nodes.end());
    for (const auto& name : next.kind == fail_syncs ? next.nodes : names{})
      cluster_.excused().add(name, loss_cause::cache, next.lasts);
    if (next.kind == disk_rollback && !detects_rollbacks())
      damage.hidden_rollbacks[{next.nodes[0], now + next.lasts}] = now;
    // Two nodes cannot tell whether one clock is behind or the other is ahead.
    if (next.kind == clock_jump && (next.amount > 0 || cluster_.members().size() == 2))
      damage.clock_ahead_since = std::min(damage.clock_ahead_since, now);
    if (next.lasts == lasting) damage.absent_since = now;
    if (next.kind == fault_kind::clock_drift)
      damage.drift_ppm = std::max(damage.drift_ppm, 2 * std::abs(next.amount));
    damage.faults.insert(next.kind);
  }

  void end_faults() {
    auto returning = world().nodes();
    std::erase_if(returning, [this](const auto& name) {
      return world().node(name).running() && !world().node(name).paused();
    });
    world().heal_all();
    for (const auto& name : world().nodes()) {
      limit_memory(world().node(name), std::nullopt);
      read_damaged_files(name);
    }
    if (!plan_.absence || plan_.absence->link_delay == 0s) return;
    for (const auto& name : returning)
      world().network().isolate_for({name}, plan_.absence->link_delay);
  }

  void heal() {
    end_faults();
    await_outcomes();
    if (cluster_.ever("shop", [](const auto& each) {
          return each.replication != replication_pattern::leader_follower;
        }))
      skip_past_clock_jumps(cluster_);
  }

  /// A timer that was set while the clocks were ahead is not due for hours, unless a leader keeps
  /// the time.
  void skip_past_clock_jumps(deployment& target) {
    for (const auto& each : plan_.faults)
      if (each.kind == fault_kind::clock_jump && each.amount > 0)
        for (const auto& name : target.world().nodes())
          target.world().node(name).clock().jump(
              std::chrono::milliseconds{static_cast<std::int64_t>(each.amount)});
  }

  void check_truth() {
    for (const auto& name : plan_.poisons_storm ? cluster_.reachable() : names{})
      fragile::resume_parked(world().node(name));
    const auto& timeouts = cluster_.config().timing;
    cluster_.await([this] { return find_background_work(cluster_); },
                   std::min(backlog(), timeout_of(cluster_)));
    // A busy node counts as failed only after the stall timeout.
    const bool is_busy = std::ranges::any_of(world().nodes(), [this](const auto& name) {
      return world().node(name).paused() && world().node(name).last_busy_heartbeat();
    });
    world().run_for(is_busy ? timeouts.stall_timeout : timeouts.heartbeat_timeout);
    require_soon(
        cluster_, "truth", [this] { return find_false_signal(cluster_); },
        10 * timeouts.heartbeat_timeout + 12 * timeouts.request_timeout);
  }

  void check_safety() {
    // A node journals the loser of a conflict a few seconds after the replicas agree.
    statistics audited;
    require_soon(
        cluster_, "safety", [&] { return audit_writes(audited = {}); }, 10s);
    cluster_.stats += audited;
    require("safety", audit_registers(record_, cluster_));
    require("safety", audit_leases(cluster_));
    require("spans", audit_spans(cluster_, plan_.faults.empty() && plan_.commands.empty()));
    require_soon(
        cluster_, "safety", [this] { return audit_watches(record_, cluster_); },
        2 * cluster_.config().timing.request_timeout);
    check_crashes();
    if (!cluster_.damage.has_lost_commits) cluster_.stats.mark(check::invariants);
    if (cluster_.config().find_service("shop") && cluster_.keeps_commits("shop") &&
        cluster_.keeps_commits("depot"))
      cluster_.stats.mark(check::messages);
  }

  std::string audit_writes(statistics& stats) {
    for (const auto& name : world().nodes()) cluster_.journals.read(world().node(name));
    auto violation = audit_tallies(record_, cluster_, stats);
    if (violation.empty()) violation = audit_keys(record_, cluster_, stats);
    if (violation.empty()) violation = audit_jobs(record_, cluster_, cluster_, stats);
    if (violation.empty())
      violation = audit_cancellations(record_, cluster_, was_partitioned(), stats);
    return violation;
  }

  /// A supervisor would hide a bug by restarting the actor.
  void check_crashes() {
    const auto& damage = cluster_.damage;
    // A replica that has kept what all voters have lost sets its log aside, and starts again.
    const bool may_diverge = damage.has_lost_commits ||
                             world().coverage().count(coverage_point::majority_lost_power) > 0;
    for (const auto& entry : world().timeline().entries())
      if (entry.name == "actor_failed" && !damage.failing_disks.contains(entry.node) &&
          !entry.field("reason").ends_with(planned_exception) &&
          !(may_diverge && entry.field("reason") == raft::truncation_journal::diverged_text))
        require("safety", entry.message + "\n  on " + entry.node);
    if (damage.failing_disks.empty()) cluster_.stats.mark(check::crashes);
  }

  void check_leftovers() {
    for (const auto& watch : record_.watches)
      if (auto& node = world().node(watch.node);
          node.running() && node.start_count() == watch.start_count)
        node.call([&] { watch.handle.cancel(); });
    require("leftovers", find_leftover(cluster_, timeout_of(cluster_)));
  }

  void check_restore(const stored_backup& backup) {
    auto target = plan_;
    if (backup.has_second_version) set_version(target.file, true);
    for (const auto& [name, factor] : plan_.restore_factors)
      target.file.shared["service." + name]["partitions"] =
          std::to_string(factor * cluster_.config().find_service(name)->partitions);
    cluster_operator admin{restored_.emplace(target)};
    if (backup.history) continue_history(backup.history->outside);
    skip_past_clock_jumps(*restored_);
    // The backup contains the gaps between the messages that the origin has lost.
    restored_->damage.has_lost_commits = restored_->damage.has_gaps_in_backup =
        !cluster_.keeps_commits("shop") || !cluster_.keeps_commits("depot");
    require_soon(
        *restored_, "start", [&] { return admin.create_cluster() + find_unready_node(*restored_); },
        timeout_of(cluster_));
    if (plan_.absence) restored_->pass_time(plan_.absence->length);
    require("restore", admin.restore(backup));
    const auto actions = restored_->outside.actions;
    restored_->world().run_for(1s);
    if (restored_->outside.actions != actions) require("restore", "a cluster on hold has acted");
    require("restore", admin.resume());
    require_progress(*restored_, admin, "restore", backlog());
    require("restore", audit_restored_tallies(record_, cluster_, *restored_, backup.started_at));
    require("restore", exports_.audit_restored(*restored_));
    if (backup.history) require("restore", audit_frozen_jobs(backup.history->jobs));
    cluster_.stats.mark(check::restore);
  }

  /// Lets the restored cluster meet the outside world that the frozen cluster has left.
  void continue_history(const outside_world& before) {
    auto& outside = restored_->outside;
    outside.effect_ids = before.effect_ids;
    outside.actions = before.actions;
    outside.has_run_second_version |= before.has_run_second_version;
  }

  /// Checks that the two clusters together have run each message, timer, effect and flow as often
  /// as one cluster would.
  std::string audit_frozen_jobs(const std::map<std::uint64_t, recorded_job>& at_freeze) {
    client_record seen;
    for (auto [id, job] : at_freeze) {
      if (job.kind == "stateless" || job.kind == "idempotent" || job.kind == "singleton") continue;
      // A job that still waited for its outcome counts as rejected, unless it has ended otherwise.
      if (job.outcome == outcome_kind::rejected &&
          record_.jobs.at(id).outcome != outcome_kind::rejected)
        job.outcome = outcome_kind::unknown;
      seen.jobs.emplace(id, std::move(job));
    }
    statistics ignored;
    return audit_jobs(seen, cluster_, *restored_, ignored);
  }

  const scenario& plan_;
  client_record record_;
  deployment cluster_;
  workload clients_;
  cluster_operator admin_;
  actor_trial actors_;
  export_trial exports_;
  monitor_trial monitors_;
  std::optional<deployment> restored_;
  std::optional<deployment> copies_;
};

}  // namespace

trial_result run_trial(const scenario& plan) {
  std::optional<trial> running;
  trial_result result;
  try {
    running.emplace(plan).run();
  } catch (const simulation_failure& error) {
    const std::string text = error.what();  // "seed 1, event 2, 3.0 s: VIOLATION\nTIMELINE"
    const auto start = text.find(" s: ") + 4;
    result.finding = "invariant: " + text.substr(start, text.find('\n') - start);
  } catch (const std::exception& error) {
    result.finding = error.what();
  }
  if (!running) return result;
  if (running->is_void()) result.finding.clear();
  result.stats = running->stats();
  result.coverage = running->world().coverage();
  if (!result.finding.empty()) result.timeline = running->timeline();
  return result;
}

}  // namespace understudy::swarm
