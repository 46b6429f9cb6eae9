#include "tests/support/shared_bug_drill.hpp"

#include "messages/text.hpp"
#include "runtime/node/crashes/pause_rules.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "tests/support/outside_call.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "messages/entity.capnp.h"

namespace understudy::fragile {

std::string shared_bug::describe() const {
  constexpr std::array names{"an entity", "an effect", "an actor", "a service"};
  return fmt::format("a helper of {} {} for {} callers", names.at(static_cast<std::size_t>(owner)),
                     bug == Bug::LOOP ? "hangs" : "crashes", callers);
}

shared_bug_drill::shared_bug_drill(const drill_site& site, const shared_bug& planted)
    : site_(site), planted_(planted), release_(site, {shared_helper, planted.bug}) {}

bool shared_bug_drill::are_all_nodes_alive() {
  return std::ranges::all_of(site_.nodes, [this](const auto& name) {
    auto& node = site_.world.node(name);
    return node.running() && node.current_incarnation()->alive;
  });
}

template <class Chore>
void shared_bug_drill::call(const std::string& user) {
  latest_key_ = fmt::format("chore{}", ++call_count_);
  const auto fill = [this](typename Chore::Builder out) {
    out.setKey(latest_key_);
    out.setIsForEffect(planted_.owner == handler_class::effect);
  };
  const auto invoke = [&](message::Invoke::Builder out) {
    out.setEntity("gadget");
    out.setKey(data_of(latest_key_));
    out.setType(capnp::typeId<Chore>());
    fill(out.getBody().initAs<Chore>());
  };
  const bool is_for_actor = planted_.owner == handler_class::actor;
  const bool is_for_entity = !is_for_actor && planted_.owner != handler_class::records;
  auto& entry = site_.world.node(site_.nodes[call_count_ % site_.nodes.size()]);
  const test::outside_call client{entry, is_for_actor ? "artisan" : site_.service, "", user, 1};
  const auto sent =
      is_for_entity ? client.send<message::Invoke, Runs>(invoke) : client.send<Chore, Runs>(fill);

  // The bound does not hold for a burst, so the next call waits.
  const auto& state = sent.state();
  release_.run_for(pause_length_min, [&] { return state->is_complete() && are_all_nodes_alive(); });
  const bool is_parked = state->is_complete() && state->result().reason == message::Reason::PARKED;
  latest_parking_ = is_parked ? state->result().text : "";
}

std::string shared_bug_drill::find_problem(duration limit) {
  const auto& crashes = release_.crashes();
  const auto started_at = site_.world.now();
  const auto is_over = [&] {
    const auto end = crashes.empty() ? started_at + limit : crashes.front() + pause_length_min;
    return site_.world.now() >= end;
  };
  for (std::size_t round = 0; !is_over(); ++round) {
    const auto user = fmt::format("user{}", round % planted_.callers);
    call<Saw>(user);
    call<Sand>(user);
    call<Glue>(user);
    call<Paint>(user);
    call<Sweep>(user);
    if (!latest_parking_.empty()) return "a sound handler was rejected: " + latest_parking_;
  }
  if (crashes.empty()) return "the helper has not run";
  if (const auto count = release_.count_crashes_within(pause_length_min);
      count > faulty_handlers + 3)
    return fmt::format("{} processes have ended within a minute:{}", count,
                       release_.describe_crashes());

  // The faulty handlers are still parked, and only the sound one passes any key.
  auto& passed = current_release().passed_keys;
  passed.clear();
  for (const auto end = site_.world.now() + limit; passed.empty(); call<Sweep>("user0"))
    if (site_.world.now() >= end) return "the sound handler does not run";
  return {};
}

}  // namespace understudy::fragile
