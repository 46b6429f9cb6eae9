#include "tests/swarm/export_trial.hpp"

#include "runtime/simulation/simulate_work.hpp"
#include "tests/support/provocation.hpp"

#include <fmt/format.h>

namespace understudy::swarm {
namespace {

const names exporter_keys{"x", "y", "z"};

/// Records an attempt. Returns how it must end.
Export::Ending record_attempt(actor_ledger& ledger, Export::Reader sent, const std::string& id,
                              std::uint64_t number) {
  auto& trace = ledger.exports[sent.getId()];
  trace.stream = fmt::format("{} to {} {}", sent.getSender().cStr(),
                             static_cast<int>(sent.getTarget()), sent.getHost().cStr());
  trace.position = sent.getPosition();
  trace.has_deadline = sent.getTarget() == Export::Target::WORKER;
  trace.ids.insert(id);
  trace.numbers.insert(number);
  ++trace.attempts;
  const auto turn = ++ledger.turn_count;
  if (!trace.first_turn) trace.first_turn = turn;

  using Ending = Export::Ending;
  const auto ending = sent.getEnding();
  const bool fails_once = ending == Ending::UNAVAILABLE_ONCE || ending == Ending::THROW_ONCE ||
                          ending == Ending::ABORT_ONCE;
  if (fails_once && trace.attempts == 1) return ending;
  trace.concluding_turn = std::min(trace.concluding_turn, turn);
  return fails_once ? Ending::SUCCEED : ending;
}

struct mirror : effect {
  using messages = list<Export>;
  static constexpr bool in_order = true;
  explicit mirror(actor_ledger* ledger) : ledger_(ledger) {}

  void on(Export::Reader sent) {
    const auto ending = record_attempt(*ledger_, sent, id(), sequence_number());
    if (ending == Export::Ending::REJECT) throw rejected{"the export asks for a rejection"};
    if (ending == Export::Ending::SLOW)
      simulate_work(50ms);
    else if (ending != Export::Ending::SUCCEED)
      throw retry_after{10ms, "the export asks for a retry"};
  }

 private:
  actor_ledger* ledger_;
};

struct exporter : entity<Exporter> {
  using requests = list<Export>;
  using messages = list<answer<Export>>;

  /// Replies with the position of the send.
  void on(Export::Reader request, Total::Builder out) {
    edit().setSent(read().getSent() + 1);
    auto sent = start(request);
    sent.setSender(key());
    sent.setPosition(read().getSent());
    out.setValue(static_cast<std::int64_t>(read().getSent()));
  }
  void on(answer<Export>) {}

 private:
  Export::Builder start(Export::Reader request) {
    const backoff_range quickly{20ms, 200ms};
    switch (request.getTarget()) {
      case Export::Target::EFFECT: return send(ref<mirror>{}, request, {.backoff = quickly});
      case Export::Target::CHIEF: return send(ref<chief>{}, request, {.backoff = quickly});
      case Export::Target::ANY_DEPUTY: return send(ref<deputy>{}, request, {.backoff = quickly});
      default:  // The worker's node may be removed.
        return send(ref<worker>{request.getHost()}, request, {.within = 5s, .backoff = quickly});
    }
  }
};

std::string describe_export(const char* violation, std::uint64_t id, const export_trace& trace) {
  return fmt::format("{}\n  export {}, number {} of {}", violation, id, trace.position,
                     trace.stream);
}

const char* find_wrong_order(const export_trace& earlier, const export_trace& later) {
  if (*earlier.numbers.begin() >= *later.numbers.begin()) return "a sequence number goes back";
  if (!earlier.has_deadline && earlier.concluding_turn > *later.first_turn)
    return "a send starts before the previous one has ended";
  return nullptr;
}

}  // namespace

coroutine<> chore_actor::on(Export::Reader sent) {
  switch (record_attempt(*ledger_, sent, send_id(), sequence_number())) {
    case Export::Ending::SUCCEED: break;
    case Export::Ending::REJECT: throw rejected{"the export asks for a rejection"};
    case Export::Ending::UNAVAILABLE_ONCE: throw unavailable{"the export asks for a retry"};
    case Export::Ending::THROW_ONCE: throw std::runtime_error{planned_exception};
    case Export::Ending::SLOW: co_await after(50ms); break;
    case Export::Ending::ABORT_ONCE: simulate_crash();
  }
}

void add_exporter(app& application, const cluster_config& config, actor_ledger& ledger) {
  const auto* settings = config.find_service("shop");
  if (settings == nullptr || settings->replication != replication_pattern::leader_follower) return;
  auto& shop = *std::ranges::find(application.services, "shop", &service::name);
  shop.add<exporter>("exporter").add<mirror>("mirror", &ledger);
}

export_trial::export_trial(deployment& cluster, const scenario& plan)
    : cluster_(cluster), plan_(plan), random_(choices{plan.seed}.stream("exports")) {}

void export_trial::start_storm() {
  for (int i = 0; i < plan_.actors.exports; ++i)
    cluster_.world().after(random_.between(0s, plan_.length), [this] { send_random(); });
}

void export_trial::send_random() {
  if (cluster_.reachable().empty()) return;
  using Ending = Export::Ending;
  const auto key = one_of(random_, exporter_keys);
  const auto target = static_cast<Export::Target>(random_.between(0, 3));
  // Each exception replaces the actor after a growing delay.
  const auto ending = random_.bernoulli(0.03)
                          ? Ending::THROW_ONCE
                          : one_of<Ending>(random_, {Ending::SUCCEED, Ending::REJECT,
                                                     Ending::UNAVAILABLE_ONCE, Ending::SLOW});
  send(key, target, ending);
}

call_result<Total> export_trial::send(const std::string& key, Export::Target target,
                                      Export::Ending ending) {
  return calls_.emplace_back(call(cluster_, calls_.size(), key, target, ending));
}

call_result<Total> export_trial::call(deployment& through, std::uint64_t id, const std::string& key,
                                      Export::Target target, Export::Ending ending) {
  const auto fill = [&](Export::Builder out) {
    out.setId(id);
    out.setTarget(target);
    out.setEnding(ending);
    if (target == Export::Target::WORKER) out.setHost(one_of(random_, through.members()));
  };
  auto& client = through.client(one_of(random_, through.reachable()));
  const submit_options durably{.acknowledge = acknowledgement::quorum};
  if (target == Export::Target::WORKER) through.actors.exports[id].has_deadline = true;
  return client.call<Export>(ref<exporter>{key}, fill, durably);
}

bool export_trial::keeps_commits() const {
  return plan_.actors.exports > 0 && cluster_.keeps_commits("shop") &&
         !cluster_.damage.has_lost_commits;
}

std::string export_trial::audit() {
  if (!keeps_commits()) return {};
  cluster_.stats.mark(check::exports);

  std::map<std::string, std::map<std::uint64_t, std::uint64_t>> streams;  // The ids by position.
  for (std::uint64_t id = 0; id < calls_.size(); ++id) {
    const auto& trace = cluster_.actors.exports[id];
    if (calls_[id].done() && !trace.has_deadline && trace.concluding_turn == UINT64_MAX)
      return describe_export("a send is lost", id, trace);
    if (trace.attempts == 0) continue;
    if (calls_[id].rejected()) return describe_export("a rejected call has sent", id, trace);
    if (trace.ids.size() > 1 || trace.numbers.size() > 1)
      return describe_export("the attempts of a send differ in their id or number", id, trace);
    streams[trace.stream][trace.position] = id;
  }

  for (const auto& [name, ids] : streams)
    for (const export_trace* earlier = nullptr; const auto& [position, id] : ids) {
      const auto& later = cluster_.actors.exports[id];
      if (const auto* violation = earlier ? find_wrong_order(*earlier, later) : nullptr)
        return describe_export(violation, id, later);
      earlier = &later;
    }
  return {};
}

std::string export_trial::audit_restored(deployment& restored) {
  if (!keeps_commits()) return {};
  // The original cluster never sees these sends, so `calls_` must not list them.
  for (auto next_id = calls_.size(); const auto& key : exporter_keys) {
    const auto id = next_id++;
    const auto sent =
        call(restored, id, key, Export::Target::EFFECT, Export::Ending::SUCCEED).wait();
    if (!sent.done()) return "a restored exporter fails: " + sent.error_message();
    const auto& first = restored.actors.exports[id];
    if (!restored.world().run_until([&] { return first.attempts > 0; }, 30s))
      return "a send of a restored exporter is lost";

    // The backup has the sends before this position.
    for (const auto& [other_id, other] : cluster_.actors.exports)
      if (other.stream.starts_with(key) && other.position < first.position &&
          *other.numbers.begin() >= *first.numbers.begin())
        return describe_export("a sequence number goes back in a restore", other_id, other);
  }
  return {};
}

std::string export_trial::drill_parked_send(duration limit) {
  const auto first = calls_.size();
  const auto target =
      one_of<Export::Target>(random_, {Export::Target::CHIEF, Export::Target::ANY_DEPUTY});
  const auto& seen = cluster_.actors.exports;
  const auto has_ended = [&](std::uint64_t id) {
    return seen.contains(id) && seen.at(id).concluding_turn != UINT64_MAX;
  };
  send("p", target, Export::Ending::ABORT_ONCE);
  cluster_.world().run_for(cluster_.config().timing.request_timeout);
  if (!cluster_.world().run_until([&] { return !cluster_.reachable().empty(); }, limit))
    return "no node is back after a send has crashed one";
  const auto next = send("p", target, Export::Ending::SUCCEED).wait();
  if (!keeps_commits() || !seen.contains(first) || !next.done()) return {};

  const auto problem = cluster_.await(
      [&]() -> std::string {
        for (const auto& name : cluster_.reachable())
          fragile::resume_parked(cluster_.world().node(name));
        return has_ended(first) && has_ended(first + 1) ? "" : "a send that was parked is lost";
      },
      limit);
  return problem.empty() ? audit() : problem;
}

}  // namespace understudy::swarm
