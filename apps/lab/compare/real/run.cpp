#include "apps/lab/compare/real/run.hpp"

#include "apps/lab/compare/observations.hpp"
#include "apps/lab/compare/real/testbed.hpp"

#include <stdexcept>
#include <utility>

namespace understudy::compare {

using namespace std::chrono_literals;

std::string real_skip_reason(const combination& combo) {
  return combo.uses_vip() && !netns_topology::is_supported()
             ? "a virtual IP address needs network namespaces, which require root, ip and nft"
             : "";
}

std::string real_skip_reason(const fault_plan& plan) {
  // Generated faults overlap on one node and include kinds that only the simulator has.
  if (plan.generate) return "the faults of [generate] can only be simulated";
  for (const auto& each : plan.faults) switch (each.kind) {
      case fault_kind::kill:
      case fault_kind::stop:
      case fault_kind::pause: break;
      case fault_kind::crash:
      case fault_kind::partition:
      case fault_kind::partition_one_way:
        if (netns_topology::is_supported()) break;
        return to_string(each.kind) + " needs network namespaces, which require root, ip and nft";
      default: return to_string(each.kind) + " can only be simulated";
    }
  return "";
}

run_record run_real(const experiment& spec, const combination& combo, const fault_plan& plan,
                    std::uint64_t seed) {
  const auto& load = combo.is_stateful() ? spec.load : spec.stateless_load;
  real_testbed testbed{spec, combo, seed, load, combo.is_stateful()};
  run_record record;
  testbed.roles().start();
  for (const auto& each : plan.faults) testbed.play(each);
  testbed.clients().start();
  testbed.advance(plan.length);
  testbed.clients().stop();
  record.length = plan.length;
  record.role_spans = testbed.roles().finish();
  for (std::size_t i = 0; i < spec.nodes; ++i)
    record.node_names.push_back(testbed.nodes().layout(i).name);
  record.faults = fault_spans(plan);
  testbed.heal();
  testbed.advance(spec.clients.timeout + 5s);
  auto final_writes = testbed.clients().read_all(60s);
  if (!final_writes)
    throw std::runtime_error{"some records are unreadable after all faults were healed:\n" +
                             testbed.nodes().recent_output()};
  record.final_writes = std::move(*final_writes);
  record.journaled = testbed.journaled_writes();
  record.keys = testbed.clients().keys();
  record.requests = testbed.clients().take_requests();
  return record;
}

resource_usage measure_real_usage(const experiment& spec, const combination& combo,
                                  std::uint64_t seed) {
  constexpr auto length = 2s;
  const auto load = (combo.is_stateful() ? spec.load : spec.stateless_load).writes_only();
  real_testbed testbed{spec, combo, seed, load, false};
  struct period {
    double sent;
    double syncs;
    double cpu_us;
  };
  const auto measure_period = [&] {
    const auto before = testbed.read_traffic();
    const auto cpu = testbed.nodes().cpu_time();
    testbed.advance(length);
    const auto after = testbed.read_traffic();
    return period{
        after.bytes_sent - before.bytes_sent, after.syncs - before.syncs,
        std::chrono::duration<double, std::micro>(testbed.nodes().cpu_time() - cpu).count()};
  };
  const auto idle = measure_period();
  testbed.clients().start();
  const auto busy = measure_period();
  testbed.clients().stop();
  const auto writes = static_cast<double>(testbed.clients().take_requests().size());
  resource_usage usage;
  usage.nodes = spec.nodes;
  usage.disk_bytes = testbed.nodes().disk_bytes();
  usage.memory_bytes = testbed.nodes().memory_bytes();
  if (writes == 0) return usage;
  usage.bytes_sent_per_write = (busy.sent - idle.sent) / writes;
  usage.syncs_per_write = (busy.syncs - idle.syncs) / writes;
  usage.cpu_us_per_write = (busy.cpu_us - idle.cpu_us) / writes;
  return usage;
}

}  // namespace understudy::compare
