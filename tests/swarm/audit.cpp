#include "tests/swarm/audit.hpp"

#include "messages/text.hpp"
#include "tests/support/vip_checks.hpp"

#include <fmt/ranges.h>

namespace understudy::swarm {
namespace {

bool has_leader(const deployment& cluster, const std::string& service) {
  return cluster.config().find_service(service)->replication ==
         replication_pattern::leader_follower;
}

std::string inbox_service(const deployment& cluster) {
  return cluster.config().find_service("depot") ? "depot" : "shop";
}

/// Returns the promises of the partition of `service` that has `key`.
tally_promises promises_of(deployment& cluster, const std::string& service,
                           const std::string& key) {
  const auto group = group_of(cluster, service, key);
  return {.pattern = cluster.config().find_service(service)->replication,
          .group = group,
          .excused = &cluster.excused(),
          .is_journaled = [&](const auto& request) { return cluster.journals.lists(request); },
          .has_dropped_losses = cluster.journals.has_dropped(group),
          .has_fresh_reads = !cluster.ever(service,
                                           [&](const service_config& each) {
                                             return each.read_lease &&
                                                    each.clock_drift_ppm < cluster.damage.drift_ppm;
                                           }),
          .key_lifetime = cluster.damage.expires_keys ? std::chrono::seconds{1} : duration::max(),
          .has_true_ages = !cluster.damage.faults.contains(fault_kind::clock_jump) &&
                           cluster.damage.drift_ppm == 0 &&
                           !cluster.damage.faults.contains(fault_kind::pause)};
}

template <class Reply>
call_result<Reply> must_succeed(deployment& cluster, const call_result<Reply>& call) {
  if (!call.wait().done())
    cluster.world().fail("progress: a final read fails: " + call.error_message());
  return call;
}

key_state read_key(deployment& cluster, const std::string& key) {
  auto& client = cluster.client(one_of(cluster.world().random(), cluster.reachable()));
  const auto lifetime = call_kv(client, {"PTTL", key});
  const auto value = must_succeed(cluster, call_kv(client, {"GET", key}));
  if (value.reply().isNil()) return {};
  return {std::string{text_of(value.reply().getBulk())},
          must_succeed(cluster, lifetime).reply().getInteger() != -1};
}

std::int64_t read_tally(deployment& cluster, const std::string& service, const std::string& key) {
  auto& client = cluster.client(one_of(cluster.world().random(), cluster.reachable()));
  return service == "kv"
             ? number_in(must_succeed(cluster, call_kv(client, {"GET", key})).reply())
             : number_in(must_succeed(cluster, client.call<Get>(ref<tally>{key})).reply());
}

/// Collects the traces of background work, and reads each inbox once.
class inbox_reader {
 public:
  explicit inbox_reader(deployment& cluster) : cluster_(cluster) {
    for (const auto& entry : cluster.world().timeline().entries())
      if (entry.name == "entity_log" && entry.message.find("job ") != std::string::npos)
        logged.insert(std::stoull(entry.message.substr(entry.message.find("job ") + 4)));
  }

  std::multiset<std::uint64_t> logged;  ///< The jobs that an entity has named in the log.

  std::size_t count(std::uint64_t id, mark_kind kind, int copy = 0) {
    return marks_of(inbox_key(id, copy)).count(mark_of(id, kind));
  }

  const std::multiset<std::uint64_t>& marks_of(const std::string& key) {
    const auto [found, is_new] = marks_.try_emplace(key);
    if (is_new) {
      const auto read = must_succeed(
          cluster_, cluster_.client(cluster_.reachable().front()).read(ref<inbox>{found->first}));
      for (const auto mark : read.reply().getMarks()) found->second.insert(mark);
    }
    return found->second;
  }

 private:
  deployment& cluster_;
  std::map<std::string, std::multiset<std::uint64_t>> marks_;
};

/// Returns the promise that a journey has broken although an operator has abandoned it, or null.
/// Only the steps in `not_undone` may stay without their undo.
const char* check_abandoned_journey(const std::set<Order::Action>& actions,
                                    kj::FunctionParam<std::size_t(mark_kind)>& count) {
  using Action = Order::Action;
  const auto reserved = count(mark_kind::reserved);
  const auto released = count(mark_kind::released);
  if (reserved > 1 || released > reserved) return "a child's step or its undo has not run once";
  if (actions.contains(Action::SHIP) &&
      (actions != std::set{Action::CHARGE, Action::SHIP} || reserved == released))
    return "a step before a final step is missing or undone";
  if (actions.contains(Action::CHARGE) && !actions.contains(Action::REFUND) &&
      count(mark_kind::pay_not_undone) == 0)
    return "an abandoned flow does not report a missing refund";
  return reserved > released && count(mark_kind::deliver_not_undone) == 0
             ? "an abandoned flow does not report a child that is not undone"
             : nullptr;
}

/// Returns the promise of a flow that the journey `id` has broken, or null.
const char* check_journey(std::uint64_t id, const recorded_job& job, deployment& cluster,
                          kj::FunctionParam<std::size_t(mark_kind)> count) {
  using Action = Order::Action;
  const auto& actions = cluster.outside.actions[id];
  const auto done = count(mark_kind::done);
  const auto failed = count(mark_kind::failed);
  const auto abandoned = count(mark_kind::abandoned);
  if (job.outcome == outcome_kind::rejected && !actions.empty())
    return "a rejected request has started a flow";
  if (done + failed + abandoned != 1)
    return done + failed + abandoned + actions.size() > 0 || job.outcome == outcome_kind::done
               ? "a flow has not ended once"
               : nullptr;
  if (abandoned == 1 && job.may_be_abandoned) return check_abandoned_journey(actions, count);
  if (abandoned == 1 && !cluster.outside.has_run_second_version)
    return "a flow is abandoned without a missing step";
  if (failed == 0 && actions != std::set{Action::CHARGE, Action::SHIP})
    return "a flow is neither undone nor paid and shipped";
  if (failed == 1 && actions.contains(Action::SHIP)) return "a failed flow has shipped";
  if (failed == 1 && actions.contains(Action::CHARGE) && !actions.contains(Action::REFUND))
    return "a refund is lost";
  const auto reserved = count(mark_kind::reserved);
  return reserved > 1 || reserved != count(mark_kind::released) + 1 - failed
             ? "a child's step or its undo has not run once"
             : nullptr;
}

/// Returns true if `holds` is true for any partition of `service`.
bool any_group_of(const deployment& cluster, const std::string& service,
                  const std::function<bool(const std::string&)>& holds) {
  const auto count = cluster.config().find_service(service)->partitions;
  for (std::uint32_t i = 0; i < count; ++i)
    if (holds(group_name(service, {i, count}))) return true;
  return false;
}

/// Returns true if a partition may have lost commits while the handlers of the job `id` ran.
bool may_lose_work(std::uint64_t id, const recorded_job& job, deployment& cluster) {
  const auto until = std::max(job.completed_at, cluster.outside.last_handled_at[id]);
  const auto may_lose = [&](const std::string& group) {
    return cluster.excused().may_lose({group, job.invoked_at, until});
  };
  return any_group_of(cluster, "shop", may_lose) ||
         any_group_of(cluster, inbox_service(cluster), may_lose);
}

/// Returns the fate of the acknowledged request `id` if its work has left no trace.
write_fate fate_without_trace(std::uint64_t id, const write_span& span, deployment& cluster) {
  const bool needs_journal = span.level == acknowledgement::async && has_leader(cluster, "shop");
  if (cluster.excused().may_lose(span) ||
      (needs_journal && cluster.journals.has_dropped(span.group)))
    return write_fate::excused;
  return needs_journal && cluster.journals.lists(tag_of(id)) ? write_fate::journaled
                                                             : write_fate::lost;
}

/// Returns the promise that the background work of `job` has broken, or null. `is_durable` is true
/// if the work must have ended.
const char* check_background(std::uint64_t id, const recorded_job& job, deployment& cluster,
                             inbox_reader& inboxes, bool is_durable, bool keeps_commits) {
  const bool sender_has_leader = has_leader(cluster, "shop");
  const bool receiver_has_leader = has_leader(cluster, inbox_service(cluster));
  const bool fails = job.ending != Job::Ending::SUCCEED;
  const auto endings = inboxes.count(id, fails ? mark_kind::failed : mark_kind::done);
  const auto effects = cluster.outside.effect_ids[id].size();
  if (inboxes.count(id, mark_kind::fired_early) > 0) return "a timer has fired early";
  if (job.outcome == outcome_kind::rejected && endings + effects > 0)
    return "a rejected request has started work";
  if (!keeps_commits) return nullptr;
  if (job.kind == "journeys")
    return check_journey(id, job, cluster, [&](mark_kind kind) {
      // An inbox with several writers may handle a mark twice.
      return std::min(inboxes.count(id, kind), receiver_has_leader ? SIZE_MAX : 1);
    });
  if (inboxes.count(id, fails ? mark_kind::done : mark_kind::failed) > 0)
    return "work has the wrong ending";
  if (endings == 0 && (is_durable || (effects > 0 && sender_has_leader)))
    return "accepted work is lost";
  if (!sender_has_leader || !receiver_has_leader) return nullptr;
  if (endings > 1) return "work has ended twice";
  if (effects > 1) return "an effect has run under two ids";
  for (int copy = 1; job.kind == "fan_outs" && copy < fan_out_copies; ++copy)
    if (inboxes.count(id, mark_kind::done, copy) != endings)
      return "a fan-out has not reached each row once";
  if (job.kind == "steps" && (inboxes.count(id, mark_kind::reserved) != endings ||
                              inboxes.count(id, mark_kind::released) != (fails ? endings : 0)))
    return "a step or its undo has not run once";
  if (job.kind == "steps" && job.ending != Job::Ending::REJECT &&
      inboxes.count(id, mark_kind::refunded) != (fails ? endings : 0))
    return "an abandoned step was not undone once";
  if (inboxes.logged.count(id) > endings) return "a line was logged without a commit, or twice";
  return nullptr;
}

const char* check_unreplicated(int executions, outcome_kind outcome, bool is_idempotent) {
  if (executions > 1 && !is_idempotent) return "a call was executed twice";
  if (executions > 0 && outcome == outcome_kind::rejected) return "a rejected call was executed";
  return executions == 0 && outcome == outcome_kind::done ? "a call is done without an execution"
                                                          : nullptr;
}

/// Returns true if a commit has taken so long that a node has dropped its spans, as on a slow disk
/// under overload (`no_commit` in docs/reference/metrics.md).
bool has_dropped_spans(deployment& cluster) {
  return std::ranges::any_of(cluster.reachable(), [&](const std::string& name) {
    const auto text = cluster.world().node(name).context()->metrics->text();
    const auto series = text.find("reason=\"no_commit\"");
    return series != text.npos && std::stod(text.substr(text.find(' ', series))) > 0;
  });
}

std::string describe_violation(const std::string& violation, const tally_promises& promised,
                               const std::string& key) {
  return fmt::format("{}: {}\n  key {} of {}", traits_of(promised.pattern).name, violation, key,
                     promised.group);
}

std::string describe_trace(const deployment& cluster, const std::string& trace_id) {
  std::string text;
  for (const auto& each : cluster.outside.spans)
    if (each.trace_id == trace_id)
      text +=
          fmt::format("\n  {} below {}: {}, {} ms{}", each.span_id, each.parent_id, each.name,
                      (each.end_ns - each.start_ns) / 1'000'000, each.is_error ? ", failed" : "");
  return text;
}

}  // namespace

std::string audit_tallies(const client_record& record, deployment& cluster, statistics& stats) {
  for (const auto& [name, history] : record.tallies) {
    const auto promised = promises_of(cluster, name.first, name.second);
    auto violation = history.check(promised);
    if (violation.empty())
      violation =
          history.check_final(read_tally(cluster, name.first, name.second), promised, stats);
    if (!violation.empty()) return describe_violation(violation, promised, name.second);
    stats.mark(check::counters);
  }
  return {};
}

/// Repeats `write` with the highest age, which is true in any case. Returns true if it has run.
/// The retry may also be done without a run, because the backup carries the reply to its key.
static bool runs_again(deployment& restored, const std::string& service, const std::string& key,
                       const tally_operation& write) {
  auto& client = restored.client(restored.reachable().front());
  const submit_options retry{.idempotency_key = write.idempotency_key, .retry_age_ms = UINT32_MAX};
  const auto amount = tally_history::amount_of(*write.digit);
  const auto fill = [amount](Add::Builder add) { add.setAmount(amount); };
  const auto before = read_tally(restored, service, key);
  if (service == "kv")
    (void)call_kv(client, {"INCRBY", key, std::to_string(amount)}, retry).wait().done();
  else
    (void)client.call<Add>(ref<tally>{key}, fill, retry).wait().done();
  return read_tally(restored, service, key) != before;
}

std::string audit_restored_tallies(const client_record& record, deployment& origin,
                                   deployment& restored, duration time) {
  for (const auto& [name, history] : record.tallies) {
    const auto promised = promises_of(origin, name.first, name.second);
    if (const auto* write = history.find_keyed_write(time);
        write != nullptr && promised.pattern == replication_pattern::leader_follower &&
        runs_again(restored, name.first, name.second, *write))
      return describe_violation("a retry that states its age has run again", promised, name.second);
    const auto violation =
        history.check_backup(read_tally(restored, name.first, name.second), time, promised);
    if (!violation.empty()) return describe_violation(violation, promised, name.second);
  }
  return {};
}

std::string audit_keys(const client_record& record, deployment& cluster, statistics& stats) {
  for (const auto& [key, history] : record.keys) {
    const auto group = promises_of(cluster, "kv", key);
    const key_promises promised{
        cluster.excused(), has_leader(cluster, "kv"),
        cluster.config().find_service("kv")->conflicts == conflict_policy::siblings,
        [&](const key_write& write) { return cluster.journals.lists(write.request); },
        group.has_dropped_losses};
    const auto last = read_key(cluster, key);
    for (const auto& write : history.writes()) {
      if (write.outcome != outcome_kind::done) continue;
      const auto fate = history.fate_of(write, last, promised);
      const auto* violation = write.effect == key_effect::renew   ? "a renewed key is gone"
                              : write.effect == key_effect::erase ? "a deleted key is back"
                                                                  : "a write to a key is lost";
      if (fate == write_fate::lost)
        return describe_violation(
            fmt::format("{}\n  {:.40}, among:{}", violation, write.request, history.describe(last)),
            group, key);
      stats.count(fate);
      if (fate == write_fate::excused) continue;
      stats.mark(check::keys);
      if (write.effect == key_effect::renew && key.starts_with('n')) stats.mark(check::renewals);
    }
  }
  return {};
}

std::string audit_registers(const client_record& record, deployment& cluster) {
  if (record.registers.empty() || !has_leader(cluster, "kv") ||
      !promises_of(cluster, "kv", {}).has_fresh_reads)
    return {};
  std::set<std::string> excused_keys;
  for (const auto& [key, history] : record.keys)
    for (const auto& each : history.writes())
      if (each.outcome != outcome_kind::rejected && cluster.excused().may_lose(each.span))
        excused_keys.insert(key);
  // A slow handler runs ahead of the simulation, so the clients have not recorded in time order.
  std::multimap<std::int64_t, const checkers::operation*> events;
  for (const bool is_end : {false, true})
    for (const auto& each : record.registers)
      if (!excused_keys.contains(each.key))
        events.emplace(is_end ? each.completed_ns : each.time_ns, &each);
  if (!events.empty()) cluster.stats.mark(check::linearizability);
  checkers::history history;
  std::map<std::int64_t, checkers::history::index> invoked;
  for (const auto& [time, op] : events)
    if (invoked.contains(op->process))
      history.complete(invoked[op->process], {op->outcome, op->output, 0, time});
    else
      invoked[op->process] = history.invoke(*op);
  const auto checked = checkers::check_linearizable(history, checkers::object_model::key_value);
  return checked.verdict == checkers::verdict::linearizable
             ? ""
             : "kv is not linearizable\n" + checked.explanation;
}

std::string audit_jobs(const client_record& record, deployment& origin, deployment& holder,
                       statistics& stats) {
  inbox_reader inboxes{holder};
  for (const auto& [id, job] : record.jobs) {
    const char* violation = nullptr;
    if (job.kind == "stateless" || job.kind == "idempotent" || job.kind == "singleton") {
      violation =
          check_unreplicated(holder.outside.executions[id], job.outcome, job.kind == "idempotent");
    } else {
      const bool keeps_commits =
          !holder.damage.has_gaps_in_backup && !may_lose_work(id, job, origin);
      const auto fate = fate_without_trace(id,
                                           {group_of(origin, "shop", job.key), job.invoked_at,
                                            job.completed_at, job.acknowledge, job.node},
                                           origin);
      const bool is_done = job.outcome == outcome_kind::done;
      violation =
          check_background(id, job, holder, inboxes,
                           is_done && fate == write_fate::lost && !job.cancellation, keeps_commits);
      if (keeps_commits) stats.mark(check::jobs);
      if (is_done && keeps_commits)
        stats.count(fate != write_fate::lost ? fate
                    : job.cancellation       ? write_fate::overwritten
                                             : write_fate::present);
    }
    if (violation) return fmt::format("{}: {}\n  {}", job.kind, violation, job.story);
  }
  return {};
}

std::string audit_cancellations(const client_record& record, deployment& cluster,
                                bool was_partitioned, statistics& stats) {
  inbox_reader inboxes{cluster};
  const auto& excused = cluster.excused();
  for (const auto& [id, job] : record.jobs) {
    if (!job.cancellation || !job.cancellation->is_done) continue;
    const auto& span = job.cancellation->span;
    const auto is_known_everywhere = [&](duration time) {
      return excused.had_replicated(span.group, span.until, time, time);
    };
    // A clock that jumps ahead makes the timer due while the cancellation is still on its way.
    const auto due_at = std::min(cluster.damage.clock_ahead_since, job.invoked_at + long_lifetime);
    const bool is_early = due_at == cluster.damage.clock_ahead_since;
    const bool may_be_on_absent_node =
        span.level == acknowledgement::async && span.from < cluster.damage.absent_since;
    const bool may_fire = !has_leader(cluster, "shop") && !is_known_everywhere(due_at) &&
                          (is_early || was_partitioned || may_be_on_absent_node);
    const auto fate = fate_without_trace(job.cancellation->id, span, cluster);
    stats.count(fate == write_fate::lost ? write_fate::present : fate);
    if (fate != write_fate::lost) continue;
    const auto state = must_succeed(
        cluster, cluster.client(cluster.reachable().front()).read(ref<reminder>{job.key}));
    const auto* violation =
        state.reply().getEvents() < reminder::disarmed        ? "a cancellation is lost"
        : !may_fire && inboxes.count(id, mark_kind::done) > 0 ? "a cancelled timer has fired"
                                                              : nullptr;
    if (violation)
      return fmt::format("{}\n {}, cancelled ({}) from {:.6f} to {:.6f}, in {}", violation,
                         job.story, name_of(span.level), span.from / 1.0s, span.until / 1.0s,
                         span.group);
    if (!may_fire) stats.mark(check::cancelled_timers);
  }
  return {};
}

std::string audit_watches(const client_record& record, deployment& cluster) {
  for (const auto& watch : record.watches) {
    cluster.stats.mark(check::watches);
    const auto newest = read_tally(cluster, "shop", watch.key);
    const auto story = fmt::format("\n  {} at {}: {:x}; newest {:x}", watch.key, watch.node,
                                   fmt::join(watch.values, " "), newest);
    auto values = watch.values;
    values.push_back(newest);
    if (has_leader(cluster, "shop") &&
        !cluster.excused().may_lose({group_of(cluster, "shop", watch.key)}) &&
        std::ranges::adjacent_find(
            values, [](auto before, auto after) { return (before & ~after) != 0; }) != values.end())
      return "a watch has gone back, or has shown an uncommitted state" + story;
    if (std::ranges::count(cluster.reachable(), watch.node) > 0 &&
        cluster.world().node(watch.node).start_count() == watch.start_count &&
        (watch.values.empty() || watch.values.back() != newest))
      return "a watch has not reached the newest state" + story;
  }
  return {};
}

std::string audit_spans(deployment& cluster, bool is_calm) {
  const bool keeps_commits = cluster.keeps_commits("shop") && cluster.keeps_commits("depot");
  if (keeps_commits && !cluster.outside.spans.empty()) cluster.stats.mark(check::spans);
  std::map<std::string, const span*> by_id;
  std::map<std::string, std::size_t> deliveries;  // By inbox.
  for (const auto& each : cluster.outside.spans) {
    if (each.trace_id.size() != 32 || each.span_id.size() != 16 || each.end_ns < each.start_ns)
      return fmt::format("a span is malformed\n  {}, which lasts {} ns", each.name,
                         each.end_ns - each.start_ns);
    if (!by_id.emplace(each.span_id, &each).second && keeps_commits)
      return "a span was reported twice\n  " + each.name;
    if (each.name == "inbox.Deliver" && !each.is_error)
      ++deliveries[std::get<std::string>(each.attributes.at("understudy.entity.key"))];
  }
  for (const auto& each : cluster.outside.spans)
    if (const auto parent = by_id.find(each.parent_id);
        parent == by_id.end() ? is_calm && !each.parent_id.empty() && !has_dropped_spans(cluster)
                              : parent->second->trace_id != each.trace_id)
      return "a span has no parent in its trace\n  " + each.name +
             describe_trace(cluster, each.trace_id);
  if (deliveries.empty() || !keeps_commits || !has_leader(cluster, inbox_service(cluster)))
    return {};
  inbox_reader inboxes{cluster};
  // The probes deliver by calls, whose spans report what an `async` client was told.
  for (const auto& [key, count] : deliveries)
    if (!key.starts_with("probe") && count > inboxes.marks_of(key).size())
      return "a span reports work as done that was not committed\n  inbox " + key;
  return {};
}

std::string audit_leases(deployment& cluster) {
  const auto is_safe = [&](const auto& settings) {
    return settings.uses_lease &&
           static_cast<double>(settings.drift_ppm) >= cluster.damage.drift_ppm &&
           !cluster.damage.has_lost_commits;
  };
  for (const auto& service : cluster.config().services)
    if (service.addresses && is_safe(*service.addresses)) cluster.stats.mark(check::leases);
  if (const auto* desk = cluster.config().find_singleton("desk"); desk && is_safe(*desk))
    cluster.stats.mark(check::leases);
  const auto& tokens = cluster.outside.fencing_tokens;
  const auto older =
      std::ranges::is_sorted_until(tokens, {}, [](const auto& each) { return each.second; });
  if (older != tokens.end() && is_safe(*cluster.config().find_singleton("desk")))
    return fmt::format("a replaced singleton has run a handler\n  epoch {} at {:.6f}",
                       older->second, older->first.first / 1.0s);
  for (const auto& service : cluster.config().services)
    if (const auto overlaps = vip_overlaps(cluster.addresses);
        service.addresses && is_safe(*service.addresses) && !overlaps.empty())
      return fmt::format("two nodes have held the address\n  {} and {}, for {} us",
                         overlaps[0].first, overlaps[0].second, overlaps[0].length / 1us);
  return {};
}

}  // namespace understudy::swarm
