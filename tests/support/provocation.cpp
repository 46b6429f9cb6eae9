#include "tests/support/provocation.hpp"

#include "messages/text.hpp"
#include "runtime/node/crashes/crash_reporter.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "tests/support/outside_call.hpp"

#include "messages/entity.capnp.h"

namespace understudy::fragile {

void strike(Bug bug) {
  simulate_work(std::chrono::microseconds{200});  // Slow enough for another thread.
  if (bug == Bug::LOOP)
    simulate_work(forever);
  else if (bug != Bug::NONE)
    simulate_crash();
}

call_result<Runs> provocation::send(sim::node& entry) const {
  const auto fill = [this](Provoke::Builder out) {
    out.setKey(key);
    out.setBug(bug);
    out.setPlace(place);
  };
  constexpr std::array gateways{"shop", "shop", "juggler", "clown"};
  const test::outside_call client{entry, gateways[static_cast<std::size_t>(to)], "", user, 1};
  if (to != receiver::entity) return client.send<Provoke, Runs>(fill);
  return client.send<message::Invoke, Runs>(
      [&](message::Invoke::Builder out) {
        out.setEntity("vase");
        out.setKey(data_of(key));
        out.setType(capnp::typeId<Provoke>());
        fill(out.getBody().initAs<Provoke>());
      },
      {.idempotency_key = idempotency_key});
}

call_outcome provocation::run(sim::node& entry, duration timeout) const {
  const auto call = send(entry).state();
  // The simulator ends a fatal handler by an exception, whose rejection no real client would see.
  const auto has_outcome = [&] {
    return call->is_complete() && (!entry.running() || entry.current_incarnation()->alive);
  };
  return entry.run_until(has_outcome, timeout) ? call->result()
                                               : call_outcome{outcome_kind::unknown};
}

void resume_parked(sim::node& entry) {
  entry.call(
      [&] { post(entry.context()->registry->find(crash_reporter_key()), resume_parked_work{}); });
}

}  // namespace understudy::fragile
