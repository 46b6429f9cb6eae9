#include "tests/swarm/actor_trial.hpp"

#include "actors/application/calls/actor_proxy.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/node/cluster/priorities.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/supervision/supervision_rules.hpp"
#include "tests/support/outside_call.hpp"
#include "tests/swarm/application.hpp"
#include "tests/swarm/call_bursts.hpp"
#include "tests/swarm/porter.hpp"

#include <fmt/ranges.h>

namespace understudy::swarm {
namespace {

constexpr restart_policy actor_restarts{};

void require_of_actors(const std::string& violation) {
  if (!violation.empty()) throw std::runtime_error{"actors: " + violation};
}

std::string describe_life(const actor_life& life) {
  return fmt::format("{} on {} from {:.6f} to {:.6f}", life.actor, life.node,
                     life.started_at / 1.0s, life.ended_at.value_or(-1s) / 1.0s);
}

}  // namespace

actor_trial::actor_trial(deployment& cluster, const scenario& plan)
    : cluster_(cluster),
      plan_(plan.actors),
      storm_length_(plan.length),
      ledger_(cluster.actors),
      random_(choices{plan.seed}.stream("chores")),
      burst_random_(choices{plan.seed}.stream("bursts")),
      spread_random_(choices{plan.seed}.stream("spread chores")),
      connections_(cluster, plan, ledger_) {
  if (!cluster_.config().find_singleton("chief")) return;
  ledger_.on_start = std::bind_front(&actor_trial::check_start, this);
  world().add_check("actors", [this]() -> std::optional<std::string> {
    track_disturbances();
    if (ledger_.violation.empty()) return std::nullopt;
    return ledger_.violation;
  });
}

actor_trial::~actor_trial() {
  ledger_.on_start = nullptr;
}

const actor_life* actor_trial::running(const std::string& actor, const std::string& host) const {
  for (const auto& each : ledger_.lives)
    if (!each.ended_at && each.actor == actor && (host.empty() || each.node == host)) return &each;
  return nullptr;
}

/// A fault of the disk may crash an actor of the framework, and the root then restarts the others.
bool actor_trial::has_framework_restarts(const std::string& node) const {
  return cluster_.damage.failing_disks.contains(node);
}

duration actor_trial::slack() const {
  return cluster_.config().timing.heartbeat_timeout;
}

// -- Work and faults

void actor_trial::start_storm(bool is_calm) {
  if (!cluster_.config().find_singleton("chief")) return;
  // The singleton of a new cluster may still be on its way to the preferred node.
  is_calm_ = is_calm && running("chief") != nullptr && find_misplaced_chief().empty();
  schedule_work(storm_length_, plan_.calls);
}

void actor_trial::schedule_work(duration length, int calls) {
  const auto schedule = [&](int count, const std::function<void()>& f) {
    for (int i = 0; i < count; ++i) world().after(random_.between(0s, length), f);
  };
  const auto any_actor = [this] { return random_.bernoulli(0.5) ? "worker" : "chief"; };
  schedule(plan_.acts.empty() ? 0 : calls, [this] { send_random_chore(); });
  for (int i = 0; !plan_.acts.empty() && i < calls / 2; ++i)
    world().after(spread_random_.between(0s, length), [this] { send_chore_to_any_instance(); });
  for (int i = 0; i < plan_.crashes; ++i)
    world().after(spread_random_.between(0s, length), [this] {
      world().play({{{.at = {},
                      .lasts = {},
                      .kind = fault_kind::crash_actor,
                      .nodes = {},
                      .actor = "deputy"}}});
    });
  schedule(plan_.bursts, [this] { start_call_bursts(cluster_, burst_random_); });
  schedule(plan_.connections, [this] { connections_.start_client(); });
  schedule(plan_.crashes, [this, any_actor] {
    world().play({{{.at = {},
                    .lasts = {},
                    .kind = fault_kind::crash_actor,
                    .nodes = {},
                    .actor = any_actor()}}});
  });
  schedule(plan_.broken_starts, [this, any_actor, length] {
    auto hosts = cluster_.members();
    if (random_.bernoulli(0.7)) hosts = {one_of(random_, hosts)};
    const std::string actor = any_actor();
    break_start(actor, hosts, random_.between(0s, length / 2));
  });
}

void actor_trial::send_random_chore() {
  const auto callers = cluster_.reachable();
  if (callers.empty()) return;
  const duration usual = cluster_.config().timing.request_timeout;
  const auto from = one_of(random_, callers);
  const auto host = random_.bernoulli(0.5) ? one_of(random_, cluster_.members()) : "";
  const auto act = one_of(random_, plan_.acts);
  // Long jobs would fill the actor's queue for minutes.
  const bool is_long = plan_.has_long_timeouts && random_.bernoulli(0.1);
  const auto length = is_long ? random_.between(usual, 2 * usual) : random_.between(0s, slack());
  const auto timeout =
      is_long ? 3 * usual : one_of<duration>(random_, {{}, {}, slack(), usual / 2});
  std::optional<outsider> outside;
  if (plan_.has_outside_calls && random_.bernoulli(0.5))
    outside = {one_of(random_, names{"ann", "bob"}), random_.bernoulli(0.3)};
  if (!plan_.has_porters || random_.bernoulli(0.6))
    return void(send(from, host, act, length, timeout, outside));
  const auto manner = random_.bernoulli(0.1) ? random_.between(3, 4) : random_.between(0, 2);
  ledger_.routes[sent_->size()] = {host, static_cast<relay_manner>(manner),
                                   random_.between(1ms, usual)};
  const auto via = one_of(random_, cluster_.members());
  auto& sent = (*sent_)[send(from, host, act, length, timeout, {}, via)];
  sent.is_calm = false;  // The ledger does not record the lives of porters.
  // `settings apply` may double the request timeout.
  relayed_until_ = std::max(relayed_until_, sent.deadline + 2 * usual + slack());
}

void actor_trial::send_chore_to_any_instance() {
  const auto callers = cluster_.reachable();
  if (callers.empty()) return;
  const auto from = one_of(spread_random_, callers);
  const auto host = one_of(spread_random_, names{"any", "any deputy"});
  const auto act = one_of(spread_random_, plan_.acts);
  const auto length = spread_random_.between(0s, 2 * slack());
  std::optional<outsider> outside;
  if (plan_.has_outside_calls && spread_random_.bernoulli(0.5))
    outside = {"ann", spread_random_.bernoulli(0.3)};
  send(from, host, act, length, {}, outside);
}

std::uint64_t actor_trial::send(const std::string& from, const std::string& host, Chore::Act act,
                                duration length, duration timeout,
                                const std::optional<outsider>& outside, const std::string& via) {
  const auto id = sent_->size();
  const auto fill = [&](Chore::Builder out) {
    out.setId(id);
    out.setAct(act);
    out.setMillis(static_cast<std::uint32_t>(length / 1ms));
    out.setIsSlow(outside && outside->is_slow);
  };
  const submit_options options{.timeout = std::chrono::milliseconds{timeout / 1ms}};
  const auto start = world().now();
  const auto deadline =
      start + (timeout > 0s ? timeout : world().node(from).context()->timing.request_timeout);
  auto& client = cluster_.client(from);
  const bool is_for_deputy = host == "any deputy";
  const char* worker_name = is_for_deputy ? "deputy" : "worker";
  const test::outside_call connection{world().node(from), host.empty() ? "chief" : worker_name,
                                      is_for_deputy ? "any" : host, outside ? outside->user : "",
                                      id + 1};
  const auto result =
      outside         ? connection.send<Chore, Total>(fill, options)
      : !via.empty()  ? client.call<Chore>(ref<porter>{via}, fill, options)
      : is_for_deputy ? client.call<Chore>(ref<deputy>{}, fill, options)
      : host.empty()  ? client.call<Chore>(ref<chief>{}, fill, options)
                      : client.call<Chore>(ref<worker>{host == "any" ? "" : host}, fill, options);
  sent_->push_back({connection.actor, act, start, deadline, is_calm_, result});
  if (outside && outside->disconnects) {
    connection.disconnect();
    sent_->back().left_at = std::min(deadline, start + wait_after_disconnect);
  }
  // An outside call may have ended already, in a handler that has run ahead of the simulation.
  const auto& entry = world().node(from);
  const auto earliest =
      result.completed() && entry.running() ? entry.current_incarnation()->busy_until : duration{};
  result.then([weak = std::weak_ptr{sent_}, id, earliest, &sim = world()](const auto&) {
    if (const auto sent = weak.lock()) (*sent)[id].ended_at = std::max(sim.now(), earliest);
  });
  return id;
}

void actor_trial::break_start(const std::string& actor, const names& hosts, duration length) {
  cluster_.note(
      fmt::format("{} cannot start on {} for {} ms", actor, fmt::join(hosts, ""), length / 1ms));
  for (const auto& each : hosts) ledger_.broken_until[{actor, each}] = world().now() + length;
  for (const auto& each : hosts) crash_actor(world().node(each), actor);
}

// -- Checks under all faults

void actor_trial::track_disturbances() {
  for (const auto& name : world().nodes()) {
    const auto& host = world().node(name);
    auto& last = disturbances_[name];
    if (last.paused_since) {
      last.until = world().now();
      const auto& chief = *cluster_.config().find_singleton("chief");
      if (last.until - *last.paused_since > 2 * chief.heartbeat) last.paused_until = last.until;
    }
    last.paused_since =
        host.paused() ? std::optional{last.paused_since.value_or(world().now())} : std::nullopt;
    if (host.running()) last.until = std::max(last.until, host.current_incarnation()->busy_until);
  }
}

void actor_trial::check_start(std::size_t index) {
  const auto& next = ledger_.lives[index];
  // After a network partition, the last instance of a singleton need not be the youngest.
  const auto end_of = [this](std::size_t i) {
    return ledger_.lives[i].ended_at.value_or(duration::max());
  };
  std::optional<std::size_t> previous;
  for (std::size_t i = 0; i < index; ++i)
    if (const auto& each = ledger_.lives[i]; each.actor == next.actor &&
                                             (next.actor == "chief" || each.node == next.node) &&
                                             (!previous || end_of(i) >= end_of(*previous)))
      previous = i;
  if (!previous || !ledger_.violation.empty()) return;
  const auto& last = ledger_.lives[*previous];
  auto violation = last.node == next.node ? "" : find_needless_move(*previous, next);
  if (violation.empty()) violation = find_late_replacement(last, next);
  if (violation.empty() && next.actor == "clerk" && last.process == next.process &&
      !has_framework_restarts(next.node))
    violation = "a bystander has restarted";
  if (!violation.empty())
    ledger_.violation = violation + ": " + describe_life(last) + ", then on " + next.node;
}

std::string actor_trial::find_late_replacement(const actor_life& last, const actor_life& next) {
  const auto& disturbed = disturbances_[next.node];
  if (!last.ended_at || last.has_outside_cause || disturbed.paused_since ||
      has_framework_restarts(next.node) ||
      (next.actor == "chief" ? !is_calm_ : last.process != next.process))
    return {};
  // The slowest clock of a fault loses 5 %.
  const auto limit =
      actor_restarts.backoff_max * 106 / 100 + (next.actor == "chief" ? slack() : 0s);
  return next.started_at - std::max(*last.ended_at, disturbed.until) > limit
             ? "an actor is replaced after more than the longest backoff"
             : "";
}

/// Counts the objects of the chief on `node` that have failed after `since`, among the lives up to
/// the index `before`.
int actor_trial::count_recent_failures(const std::string& node, std::size_t before,
                                       duration since) const {
  int count = 0;
  for (std::size_t i = 0; i <= before; ++i)
    if (const auto& each = ledger_.lives[i]; each.actor == "chief" && each.node == node)
      count += each.ended_at > since && !each.is_stopped && !each.has_outside_cause &&
               each.process == world().node(node).start_count();
  return count;
}

/// Returns true if the chief has kept failing when it last ran in the current process of `node`:
/// its last two objects there were restarts, and have failed within `lifetime_max`. Considers the
/// lives before the index `end`.
bool actor_trial::has_given_way(const std::string& node, std::size_t end,
                                duration lifetime_max) const {
  int failed_restarts = 0;
  for (auto i = end; i-- > 0 && failed_restarts < 2;) {
    const auto& each = ledger_.lives[i];
    if (each.actor != "chief" || each.node != node) continue;
    if (each.process != world().node(node).start_count() || each.reason != start_reason::restart ||
        each.is_stopped || !each.ended_at || *each.ended_at - each.started_at > lifetime_max)
      return false;
    ++failed_restarts;
  }
  return failed_restarts == 2;
}

std::string actor_trial::find_needless_move(std::size_t last_index, const actor_life& next) {
  const auto& last = ledger_.lives[last_index];
  const auto& settings = *cluster_.config().find_singleton("chief");
  if (!last.ended_at) return is_calm_ ? "two instances of a singleton run" : "";
  // If the handover is lost, any node may take over after a timeout.
  const bool is_handover = last.is_stopped && next.reason == start_reason::takeover &&
                           next.started_at - *last.ended_at < settings.heartbeat;
  if (last.has_outside_cause || has_framework_restarts(last.node) || !(is_calm_ || is_handover))
    return {};
  // A node that keeps failing gives way once another node can take over, which may be much later.
  if (count_recent_failures(last.node, last_index, {}) >= 3 &&
      *last.ended_at - last.started_at < actor_restarts.window + slack())
    return {};
  if (!last.is_stopped) return "a singleton leaves its node after fewer than three failures";
  if (next.priority <= last.priority) return "a running singleton moves to no higher priority";
  // The preferred node waits by the election timeout with which it has started.
  const auto election_timeout = world().node(next.node).context()->timing.election_timeout_min;
  const auto stable_since = next.started_at - 10 * election_timeout / 2;
  const auto* bystander = running("clerk", next.node);
  // A request for a handover may be on its way when both nodes are paused.
  if ((disturbances_[next.node].paused_until > stable_since &&
       disturbances_[last.node].paused_until <= stable_since) ||
      (bystander != nullptr && bystander->started_at > stable_since))
    return "a running singleton moves to a node that has not been stable";
  // An object that has ended at once has certainly failed, and has not just lost its lease.
  if (is_calm_ && !has_framework_restarts(next.node) && has_given_way(next.node, last_index, 1ms))
    return "a running singleton moves to a node that has given way";
  return is_calm_ && count_recent_failures(next.node, last_index,
                                           next.started_at - actor_restarts.window) >= 3
             ? "a running singleton moves to a node where it has just kept failing"
             : "";
}

void actor_trial::check_chores() {
  if (relayed_until_ > world().now()) world().run_for(relayed_until_ - world().now());
  const auto is_open = [](const sent_chore& each) { return !each.ended_at; };
  const auto limit = 3 * cluster_.config().timing.request_timeout * 4 + slack();
  if (!world().run_until([&] { return std::ranges::none_of(*sent_, is_open); }, limit))
    require_of_actors("a call has no outcome");
  require_of_actors(find_disorder(cluster_));
  require_of_actors(connections_.finish(limit));
  for (std::uint64_t id = 0; const auto& sent : *sent_) {
    auto violation = find_wrong_outcome(id, sent);
    if (violation.empty() && sent.is_calm)
      violation = sent.actor == "deputy" ? find_wrong_repetition(id, sent)
                                         : find_untimely_outcome(id, sent);
    if (!violation.empty())
      require_of_actors(
          fmt::format("{}\n  chore {} to {}, act {}, from {:.6f} to {:.6f}, deadline {:.6f}: {}",
                      violation, id, sent.actor, static_cast<int>(sent.act), sent.sent_at / 1.0s,
                      *sent.ended_at / 1.0s, sent.deadline / 1.0s, sent.result.error_message()));
    ++id;
  }
}

std::string actor_trial::find_wrong_outcome(std::uint64_t id, const sent_chore& sent) const {
  const auto& trace = ledger_.chores[id];
  if (trace.executors.size() > 1 && sent.actor != "deputy") return "a call is executed twice";
  if (fails_after_calls(sent.act)) return find_false_rejection(id, sent);
  if (sent.result.outcome() == outcome_kind::rejected && !trace.executors.empty() &&
      sent.result.error_code() != "asked_for")
    return "a rejected call is executed";
  if (!sent.result.done()) return {};
  if (!trace.answered_at || sent.act == Chore::Act::DROP_RESPONDER)
    return "a call is done without a reply";
  const auto replier = static_cast<std::size_t>(sent.result.reply().getValue());
  return std::ranges::count(trace.executors, replier) > 0
             ? ""
             : "a call has the reply of another instance";
}

/// Checks that a chore has changed no entity if it has ended as unavailable, or with a rejection,
/// which it may have passed on.
std::string actor_trial::find_false_rejection(std::uint64_t id, const sent_chore& sent) const {
  if (sent.result.done()) return "a call is done although its handler has failed";
  if (!sent.result.rejected() || ledger_.chores[id].executors.empty()) return {};
  const auto stored =
      cluster_.client(cluster_.members().front()).read(ref<tally>{tally_key_of(id)});
  (void)cluster_.world().run_until([&] { return stored.completed(); },
                                   2 * cluster_.config().timing.request_timeout);
  return stored.done() && stored.exists() ? "a rejected call has changed an entity" : "";
}

/// Checks an idempotent call in a calm cluster, where only the end of an instance repeats a call.
std::string actor_trial::find_wrong_repetition(std::uint64_t id, const sent_chore& sent) const {
  if (*sent.ended_at > sent.deadline + slack()) return "a call outlasts its timeout";
  const auto& executors = ledger_.chores[id].executors;
  if (ledger_.chores[id].exception_count > 1) return "a call is repeated although it has thrown";
  if (fails_after_calls(sent.act)) return {};  // An unavailable instance passes the call on.
  for (std::size_t i = 0; i + 1 < executors.size(); ++i)
    if (ledger_.lives[executors[i]].ended_at.value_or(duration::max()) > *sent.ended_at)
      return "a call is repeated although its instance still runs";
  return {};
}

std::string actor_trial::find_untimely_outcome(std::uint64_t id, const sent_chore& sent) const {
  const auto& trace = ledger_.chores[id];
  const auto ended_at = *sent.ended_at;
  if (ended_at > sent.deadline + slack()) return "a call outlasts its timeout";
  const bool is_early = ended_at < sent.deadline - slack();
  if (trace.executors.empty()) {
    // A call that was in the mailbox of an ending instance may have been received.
    const bool may_be_received = std::ranges::any_of(ledger_.lives, [&](const actor_life& each) {
      return each.actor == sent.actor && each.ended_at >= sent.sent_at - slack() &&
             each.ended_at <= ended_at;
    });
    const bool is_explained =
        sent.result.outcome() == outcome_kind::unknown
            ? may_be_received
            : sent.result.state()->result().reason == message::Reason::OVERLOADED;
    // A waiting call gives up in the last tenth of its time, so that it can still be rejected.
    const auto shortest_wait = (sent.deadline - sent.sent_at) * 9 / 10 - slack();
    return ended_at - sent.sent_at < shortest_wait && !is_explained
               ? "a call does not wait for the next instance"
               : "";
  }
  if (trace.started_at > sent.left_at + slack())
    return "a handler starts for a caller that has left";
  if (trace.job_started_at > sent.left_at + slack())
    return "a job starts for a caller that has left";
  const auto gone_at = ledger_.lives[trace.executors.front()].ended_at.value_or(duration::max());
  const auto known_at = trace.answered_at.value_or(gone_at);
  if (ended_at - slack() > known_at) return "a call waits although its outcome is known";
  if (is_early && ended_at < known_at) return "a timeout is cut";
  const bool has_answer =
      trace.answered_at && sent.act != Chore::Act::DROP_RESPONDER && !fails_after_calls(sent.act);
  return has_answer && is_early && sent.result.outcome() == outcome_kind::unknown
             ? "a reply is lost"
             : "";
}

// -- Drills

bool actor_trial::finish(duration limit) {
  if (!cluster_.config().find_singleton("chief")) return false;
  check_chores();
  settle(limit);
  is_calm_ = true;
  cluster_.stats.mark(check::actors);
  for (const auto& drill : plan_.drills) {
    cluster_.note("drill: " + drill);
    const std::string actor = drill.starts_with("chief") ? "chief" : "worker";
    if (drill == "calls") {
      schedule_work(storm_length_ / 2, plan_.calls / 2);
      world().run_for(storm_length_ * 3 / 4);
    } else if (drill.ends_with("overloaded")) {
      // With a low `requests_max`, the callers' nodes keep the load from the chief.
      const bool takes_load = cluster_.config().find_singleton("chief")->requests_max >=
                              singleton_config{}.requests_max;
      const auto host = actor == "chief" && takes_load ? "" : one_of(random_, cluster_.members());
      drill_busy_jobs(host);
      drill_flood(host);
    } else if (drill.ends_with("lost")) {
      drill_lost_node(actor, limit);
    } else {
      drill_crash_loop(actor, drill.ends_with("everywhere"));
    }
    check_chores();
    settle(limit);
    is_calm_ = true;
  }
  is_calm_ = false;
  return !plan_.drills.empty();
}

void actor_trial::settle(duration limit) {
  const auto problem = cluster_.await([this] { return find_unsettled_actor(); }, limit);
  if (!problem.empty()) require_of_actors(problem + "\n" + cluster_.console().status());
}

std::string actor_trial::find_unsettled_actor() {
  const auto members = cluster_.members();
  for (const auto& host : members) {
    const auto* watcher = running("clerk", host);
    if (watcher == nullptr || running("worker", host) == nullptr ||
        running("deputy", host) == nullptr)
      return "an actor does not run on " + host;
    if (plan_.has_porters &&
        !world().node(host).context()->registry->find(plain_actor_key("porter")))
      return "a CAF actor is not replaced on " + host;
    const names seen(watcher->reachable.begin(), watcher->reachable.end());
    if (seen != members)
      return fmt::format("watch_nodes misses a change\n  {} sees {}", host, fmt::join(seen, " "));
  }
  if (running("chief") == nullptr) return "the singleton does not run";
  if (auto problem = find_misplaced_chief(); !problem.empty()) return problem;
  // The next drill needs actors whose failures are forgotten.
  for (const auto& each : ledger_.lives)
    if (each.ended_at && !each.is_stopped && !each.has_outside_cause &&
        world().now() - *each.ended_at < actor_restarts.backoff_max + actor_restarts.window)
      return "an actor keeps failing without a cause\n  " + describe_life(each);
  return cluster_.console().finds(finding_code::actor_failing)
             ? "the status names an actor that has recovered"
             : "";
}

std::string actor_trial::find_misplaced_chief() {
  const auto view = cluster_.view();
  const auto priority = [&](node_id node) {
    return understudy::priority_of(node, view->priorities);
  };
  const auto& host = running("chief")->node;
  const auto& granters = *view->find_assignment("chief", 0);
  // Only one node with the highest priority is made a granter. An operator's pause prevents that,
  // and a witness never is.
  const auto must_become_granter = [&](const peer& node) {
    return !view->are_moves_paused && !node.is_witness &&
           std::ranges::none_of(granters.replicas,
                                [&](node_id each) { return priority(each) >= priority(node.id); });
  };
  for (const auto& each : view->nodes)
    if (priority(each.id) > priority(node_id_of(host)) &&
        each.membership == node_membership::active &&
        !has_given_way(each.name, ledger_.lives.size(),
                       actor_restarts.window * 106 / 100 + slack()) &&
        (granters.has_replica(each.id) || must_become_granter(each)))
      return "a singleton stays on a lower priority\n  on " + host + ", not on " + each.name;
  return {};
}

void actor_trial::drill_crash_loop(const std::string& actor, bool is_everywhere) {
  const auto host = actor == "chief" ? running(actor)->node : one_of(random_, cluster_.members());
  const auto cured_at = world().now() + random_.between(3s, 20s) + 4 * slack();
  break_start(actor, is_everywhere ? cluster_.members() : names{host}, cured_at - world().now());
  world().run_for(1s + slack());
  // A preferred node may have taken the singleton back before it has failed often.
  const auto* successor = actor == "chief" && !is_everywhere ? running(actor) : nullptr;
  const bool has_returned =
      successor != nullptr &&
      successor->priority > understudy::priority_of(node_id_of(host), cluster_.view()->priorities);
  // A singleton that runs on another node no longer fails.
  for (const auto end = is_everywhere || actor != "chief" ? cured_at : world().now() + 1s;
       world().now() < end && !has_returned;
       world().run_for(std::min<duration>(1s, end - world().now()))) {
    const auto names_actor = [&](const finding& each) {
      return each.code == finding_code::actor_failing && each.values.at(0) == actor &&
             each.values.at(1).starts_with(planned_exception);
    };
    if (std::ranges::none_of(cluster_.console().findings(), names_actor))
      require_of_actors("the status does not name an actor that keeps failing\n" +
                        cluster_.console().status());
  }
  world().run_for(std::max(cured_at - world().now(), duration{}));
  const auto is_back = [&] { return running(actor, actor == "chief" ? "" : host) != nullptr; };
  if (!world().run_until(is_back, actor_restarts.backoff_max + slack()))
    require_of_actors("an actor is not back within the longest backoff after the cure");
}

/// Asks the worker on `host`, or the chief, for 1.5 times as many jobs as it can run.
void actor_trial::drill_busy_jobs(const std::string& host) {
  const duration timeout = cluster_.config().timing.request_timeout;
  const auto is_idle = [&] {
    const auto* life = running(host.empty() ? "chief" : "worker", host);
    return life != nullptr && life->job_count == 0;
  };
  world().run_for(2 * timeout);  // The longest job of an earlier object.
  if (!world().run_until(is_idle, 2 * timeout * worker::queued_jobs_max))
    require_of_actors("a job has no outcome");
  const auto length = random_.between(timeout / 20, timeout / 4);
  const auto capacity = static_cast<int>(4 * timeout / length * worker::concurrency);
  std::vector<std::uint64_t> ids;
  for (int i = 0; i < capacity * 3 / 2; ++i) {
    const auto from = one_of(random_, cluster_.members());
    const auto outside = random_.bernoulli(0.5) ? std::optional{outsider{"ann"}} : std::nullopt;
    ids.push_back(send(from, host, Chore::Act::REPLY_FROM_JOB, length, timeout, outside));
    if (i == capacity)  // Only the first of these jobs may be dropped.
      for (const auto act : {Chore::Act::REPLY_FROM_COROUTINE, Chore::Act::JOB_FROM_TIMER,
                             Chore::Act::JOB_AFTER_REPLY})
        send(from, host, act, {}, timeout, outsider{"bob", /*disconnects=*/true});
    world().run_for(length / worker::concurrency * 2 / 3);
  }
  world().run_for(timeout + slack());
  int served = 0;
  for (const auto id : ids) {
    // The actor also replies if the chore's job is rejected.
    if (!(*sent_)[id].result.done())
      require_of_actors("an overloaded actor neither serves nor rejects a call\n  " +
                        (*sent_)[id].result.error_message());
    served += ledger_.chores[id].job_started_at.has_value();
  }
  if (served < capacity / 2)
    require_of_actors(fmt::format("an overloaded actor serves {} of {} calls", served, capacity));
}

/// One user floods the worker on `host`, or the chief, and abandons every second call.
void actor_trial::drill_flood(const std::string& host) {
  const duration timeout = cluster_.config().timing.request_timeout;
  const auto from = one_of(random_, cluster_.members());
  const auto count =
      static_cast<std::uint64_t>(2 * (wait_after_disconnect + slack()) / slow_chore_time);
  for (std::uint64_t i = 0; i < count; ++i)
    send(from, host, Chore::Act::REPLY, {}, 3 * timeout,
         outsider{"mallory", i % 2 == 1, /*is_slow=*/true});
  const auto other = send(from, host, Chore::Act::REPLY, {}, timeout, outsider{"ann"});
  const auto& sent = (*sent_)[other];
  (void)world().run_until([&] { return sent.ended_at.has_value(); }, timeout + slack());
  std::uint64_t ahead = 0;
  for (auto id = other - count; id < other; ++id)
    if (const auto& each = ledger_.chores[id]; !each.executors.empty())
      ahead += each.started_at < ledger_.chores[other].started_at;
  if (!sent.result.done() || ahead >= count / 2)
    require_of_actors(fmt::format(
        "one user's call waits behind the flood of another\n  {} of {} calls ran first: {}", ahead,
        count, sent.result.error_message()));
}

/// Kills a node whose actor owes a reply.
void actor_trial::drill_lost_node(const std::string& actor, duration limit) {
  auto others = cluster_.members();
  const auto host = actor == "chief" ? running(actor)->node : one_of(random_, others);
  std::erase(others, host);
  if (others.empty()) return;
  is_calm_ = false;
  const auto caller = one_of(random_, others);
  const auto id =
      send(caller, actor == "chief" ? "" : host, Chore::Act::REPLY_FROM_TIMER, 200s, 250s);
  world().run_for(slack());
  const auto* watcher = running("clerk", caller);
  world().node(host).kill();
  // `settings apply` may raise the heartbeat timeout from half the profile's to twice that.
  if (!world().run_until([&] { return !watcher->reachable.contains(host); }, 8 * slack()))
    require_of_actors("watch_nodes misses the loss of a node");
  // A silent node may only be paused. A successor or a restart proves that the instance is gone.
  const auto has_ended = [&] { return (*sent_)[id].ended_at.has_value(); };
  const auto& settings = *cluster_.config().find_singleton("chief");
  if (actor == "chief" &&
      world().run_until([&] { return running(actor) != nullptr; }, 3 * settings.lease_duration) &&
      !world().run_until(has_ended, 5 * settings.heartbeat + 4 * slack()))
    require_of_actors("a call waits for an instance that has been replaced");
  world().node(host).start();
  if (!world().run_until([&] { return watcher->reachable.contains(host); }, limit))
    require_of_actors("watch_nodes misses the restart of a node");
  if (!world().run_until(has_ended, slack()))
    require_of_actors("a call waits for an instance whose node has restarted");
}

}  // namespace understudy::swarm
