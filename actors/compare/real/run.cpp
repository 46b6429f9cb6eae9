#include "actors/compare/real/run.hpp"

#include "actors/compare/observed.hpp"
#include "actors/compare/real/laboratory.hpp"
#include "actors/compare/real/peers/peers.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace us::compare {

namespace {

using namespace std::chrono_literals;

std::vector<combination> with_peers(std::vector<combination> all) {
  for (const auto& other : peers()) {
    const auto last =
        std::ranges::find(all.rbegin(), all.rend(), other.how.failover, &combination::failover);
    all.insert(last.base(), other.how);
  }
  return all;
}

}  // namespace

const std::vector<combination>& real_combinations() {
  static const auto all = with_peers(combinations());
  return all;
}

std::string real_skip_reason(const combination& how) {
  if (const auto* other = find_peer(how))
    return find_program(other->program).empty()
               ? other->program + " is not installed (Debian has it in " + other->package + ")"
               : "";
  return how.one_address() && !cables::possible()
             ? "an address that moves needs network namespaces: root, ip and nft"
             : "";
}

std::string real_skip_reason(const fault_plan& plan) {
  for (const auto& each : plan.faults) switch (each.kind) {
      case fault_kind::kill:
      case fault_kind::stop:
      case fault_kind::pause: break;
      case fault_kind::crash:
      case fault_kind::partition:
      case fault_kind::partition_one_way:
        if (cables::possible()) break;
        return to_string(each.kind) + " needs network namespaces: root, ip and nft";
      default: return to_string(each.kind) + " can only be simulated";
    }
  return "";
}

run_record run_for_real(const experiment& what, const combination& under, const fault_plan& plan,
                        std::uint64_t seed) {
  const auto& load = under.keeps_records() ? what.load : what.stateless_load;
  real_laboratory where{what, under, seed, load, under.keeps_records()};
  run_record seen;
  where.roles().begin();
  for (const auto& each : plan.faults) where.play(each);
  where.clients().start();
  where.advance(plan.length);
  where.clients().stop();
  seen.length = plan.length;
  seen.nodes = where.roles().end();
  for (std::size_t i = 0; i < what.nodes; ++i)
    seen.node_names.push_back(where.nodes().place(i).name);
  seen.faults = spans_of(plan);
  where.mend();
  where.advance(what.clients.timeout + 5s);
  auto left = where.clients().read_all(60s);
  if (!left)
    throw does_not_work{"healed, and yet some records cannot be read:\n" +
                        where.nodes().last_words()};
  seen.at_end = std::move(*left);
  seen.told = where.told_losses();
  seen.keys = where.clients().keys();
  seen.requests = where.clients().take_requests();
  return seen;
}

costs real_costs(const experiment& what, const combination& under, std::uint64_t seed) {
  constexpr auto length = 2s;
  const auto load = (under.keeps_records() ? what.load : what.stateless_load).only_writes();
  real_laboratory where{what, under, seed, load, false};
  struct period {
    double sent;
    std::optional<double> syncs;
    double cpu_us;
  };
  const auto of_period = [&] {
    const auto before = where.counted();
    const auto cpu = where.nodes().cpu_time();
    where.advance(length);
    const auto after = where.counted();
    period seen{after.sent - before.sent,
                {},
                std::chrono::duration<double, std::micro>(where.nodes().cpu_time() - cpu).count()};
    if (after.syncs) seen.syncs = *after.syncs - *before.syncs;
    return seen;
  };
  const auto idle = of_period();
  where.clients().start();
  const auto busy = of_period();
  where.clients().stop();
  const auto writes = static_cast<double>(where.clients().take_requests().size());
  costs found;
  found.nodes = what.nodes;
  found.disk_bytes = where.nodes().disk_bytes();
  found.memory_bytes = where.nodes().memory_bytes();
  if (writes == 0) return found;
  found.sent_per_write = (busy.sent - idle.sent) / writes;
  if (busy.syncs) found.syncs_per_write = (*busy.syncs - *idle.syncs) / writes;
  found.cpu_us_per_write = (busy.cpu_us - idle.cpu_us) / writes;
  return found;
}

}  // namespace us::compare
