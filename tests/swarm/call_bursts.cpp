#include "tests/swarm/call_bursts.hpp"

#include <fmt/format.h>

namespace understudy::swarm {
namespace {

using call_kind = burst_call::kind;

bool has_failed(const burst_call& call) {
  return call.result && call.result->completed() && !call.result->done() &&
         call.result->reason() != message::Reason::FAILED &&
         call.result->reason() != message::Reason::FORBIDDEN;
}

bool is_known(const burst_call& call) {
  return call.result->done() || call.result->rejected();
}

/// Returns true if `later` cannot have left its node before `failed`, of the same burst, has ended.
bool was_unsent(const actor_ledger& ledger, const burst_call& failed, const burst_call& later) {
  using message::Reason;
  // Calls with different timeouts share no batch.
  if (failed.receiver == "tally") return failed.timeout != later.timeout;
  const auto reason = failed.result->reason();
  if (failed.result->rejected())
    return reason == Reason::NO_LEADER || reason == Reason::UNREACHABLE ||
           reason == Reason::OUT_OF_ORDER;
  // A call goes to another node only after the previous call has ended.
  return later.id == failed.id + 1 && !failed.starts.empty() && !later.starts.empty() &&
         ledger.lives[failed.starts[0].life].node != ledger.lives[later.starts[0].life].node;
}

/// A tally shows the order by its replies, because a handler may run again after a failover.
const char* find_broken_promise(deployment& cluster, const burst_call& first,
                                const burst_call& second) {
  const bool has_run = second.result->done() || !second.starts.empty();
  if (second.starts.size() > 1) return "an ordered call is executed twice";
  if (has_run && first.burst == second.burst && has_failed(first) &&
      was_unsent(cluster.actors, first, second))
    return "an unsent call runs behind a failed one";
  if (!first.starts.empty() && !second.starts.empty() && is_known(first) &&
      first.starts[0].turn > second.starts[0].turn)
    return "the handlers of an actor's calls start out of order";
  if (first.receiver == "tally" && first.result->done() && second.result->done() &&
      second.result->reply().getValue() <
          first.result->reply().getValue() + (second.action == call_kind::write) &&
      cluster.keeps_commits("shop") && !cluster.damage.has_lost_commits)
    return "the calls of an actor to an entity run out of order";
  return nullptr;
}

std::string describe_call(const burst_call& call) {
  return fmt::format("call {} to {} {} at {:.6f}: {}", call.id, call.receiver, call.host,
                     call.sent_at / 1.0s,
                     call.result->done() ? "done" : call.result->error_message());
}

}  // namespace

void start_call_bursts(deployment& cluster, sim::random_stream& random) {
  const auto callers = cluster.reachable();
  if (callers.empty()) return;
  names receivers{"worker", "chief"};
  if (const auto* shop = cluster.config().find_service("shop");
      shop != nullptr && shop->replication == replication_pattern::leader_follower)
    receivers.insert(receivers.end(), 2, "tally");
  const auto from = one_of(random, callers);
  const auto receiver = one_of(random, receivers);
  // Calls within a node pass only inboxes, and a long burst outlasts the other actors' turns.
  const bool is_local = receiver == "worker" && random.bernoulli(0.3);
  const auto other = receiver == "worker" ? one_of(random, cluster.members()) : "";
  const auto host = is_local ? from : other;
  const auto& timing = cluster.config().timing;
  auto& calls = cluster.actors.burst_calls;
  duration delay{};
  for (auto bursts = random.between(1, 6); bursts > 0; --bursts) {
    const auto first = calls.size();
    for (auto count = random.between(1, is_local ? 24 : 6); count > 0; --count)
      calls.push_back({.id = calls.size(),
                       .burst = first,
                       .receiver = receiver,
                       .host = host,
                       .action = one_of<call_kind>(random, {call_kind::write, call_kind::write,
                                                            call_kind::read, call_kind::reject}),
                       .bytes = random.bernoulli(0.03) ? 70'000u : 0u,
                       .timeout = random.bernoulli(0.1) ? timing.heartbeat : timing.request_timeout,
                       .reply_delay = random.bernoulli(0.1) ? timing.heartbeat_timeout : 0ms});
    cluster.world().after(delay, [&cluster, from, first, count = calls.size() - first] {
      if (std::ranges::count(cluster.reachable(), from) == 0) return;
      (void)cluster.client(from).call<Haul>(ref<clerk>{from}, [&](Haul::Builder burst) {
        burst.setFirst(first);
        burst.setCount(static_cast<std::uint32_t>(count));
      });
    });
    delay += random.between(0s, one_of<duration>(random, {1ms, timing.heartbeat_timeout}));
  }
}

std::string find_disorder(deployment& cluster) {
  for (const auto& [stream, ids] : cluster.actors.call_streams)
    for (std::size_t i = 0; i < ids.size(); ++i)
      for (std::size_t j = i + 1; j < ids.size(); ++j) {
        const auto& first = cluster.actors.burst_calls[ids[i]];
        const auto& second = cluster.actors.burst_calls[ids[j]];
        if (const auto* broken = find_broken_promise(cluster, first, second))
          return fmt::format("{}\n  from {}\n  {}\n  {}", broken,
                             cluster.actors.lives[stream.first].node, describe_call(first),
                             describe_call(second));
      }
  return {};
}

}  // namespace understudy::swarm
