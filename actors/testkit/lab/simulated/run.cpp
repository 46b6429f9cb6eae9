// Both kinds of run use a simulated_testbed, which starts a cluster with its clients and waits
// until it serves. run_simulated() then plays the faults under load, heals the cluster, and reads
// back which writes have survived. measure_simulated_usage() compares an idle period with a busy
// one.
//
// To "track" writes is to store an ID with each of them (write_tracking.hpp). A loss journal is the
// file in which a replica lists the writes that it has discarded.
#include "actors/testkit/lab/simulated/run.hpp"

#include "actors/node/program.hpp"
#include "actors/testkit/lab/observations.hpp"
#include "actors/testkit/lab/simulated/simulated_transport.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

namespace understudy::compare {

namespace {

using namespace std::chrono_literals;

/// A node learns which writes have lost a conflict by reading its log. The log must therefore be
/// retained for the whole run, or the loss journals would miss such writes.
constexpr std::uint64_t retained_bytes = 16u << 20;

app stateless_app(const experiment& spec) {
  return {.name = "compare", .actors = {*spec.stateless_actor}};
}

/// Returns the node program that runs the service with the settings of `combo`, or the actor.
node_program program_of(const experiment& spec, const combination& combo, vip_tracker& addresses,
                        bool track_writes) {
  auto config = simulated_config();
  if (!combo.is_stateful()) return make_program(stateless_app(spec), config);

  // Configure the service with the patterns of this combination.
  const auto& factory = spec.service;
  config.log.retain_bytes = retained_bytes;
  service_config service{.name = factory().name(),
                         .failover = combo.failover,
                         .replication = *combo.replication,
                         .acknowledge = combo.acknowledge,
                         .client_coordinated = combo.clients_coordinate};
  if (combo.uses_vip())
    service.addresses = address_config{default_group(/*timings=*/{}, /*lease_heartbeats=*/5),
                                       {*parse_ip_prefix("10.0.0.100/24")}};
  config.services.push_back(std::move(service));

  const vip_manager_factory managers = [&addresses](const node_ptr& node, const std::string&) {
    return addresses.make_manager(node);
  };

  // Each start of a node creates the service anew, so that nothing in memory survives a crash.
  return [factory, track_writes, config, managers](caf::actor_system& system,
                                                   const starting_node_ptr& node) {
    const app application{.name = "compare",
                          .services = {track_writes ? with_write_tracking(factory()) : factory()}};
    return make_program(application, config, managers)(system, node);
  };
}

/// A simulated cluster and the cluster's clients. After construction, every node serves requests.
class simulated_testbed {
 public:
  simulated_testbed(const experiment& spec, const combination& combo, const fault_plan& plan,
                    std::uint64_t seed, const workload& load, bool track_writes)
      : service_(combo.is_stateful() ? spec.service()
                                     : each_node_services(stateless_app(spec)).front()),
        cluster_({.nodes = spec.nodes, .seed = seed, .plan = plan},
                 program_of(spec, combo, addresses_, track_writes),
                 combo.is_stateful() ? service_.name() : ""),
        transport_(cluster_, combo, addresses_, service_.name(), track_writes),
        clients_(transport_, combo, service_, load, spec.clients, cluster_.world().random()) {
    addresses_.attach(cluster_.world());
    // Start the fault plan only after the cluster serves requests.
    if (!clients_.wait_until_serving(10s))
      cluster_.world().fail("the nodes did not start serving requests");
    if (combo.uses_vip() &&
        !cluster_.advance_until([&] { return addresses_.holders().size() == 1; }, 10s))
      cluster_.world().fail("no node acquired the virtual IP address");
    // With active-passive failover, a fault aimed at the leader targets the node that holds the
    // virtual IP address.
    if (combo.uses_vip())
      cluster_.world().set_leader_locator([this] {
        const auto holders = addresses_.holders();
        return holders.empty() ? cluster_.leader() : holders.front();
      });

    // Let the cluster settle before the traffic is counted.
    cluster_.advance(1s);
    cluster_.network().set_observer(
        [this](const sim::frame_event& frame) { bytes_sent_ += frame.bytes; });
  }

  const std::string& service() const { return service_.name(); }
  simulated_cluster& cluster() { return cluster_; }
  compare::load_generator& clients() { return clients_; }
  std::uint64_t bytes_sent() const { return bytes_sent_; }
  std::uint64_t syncs() {
    std::uint64_t sum = 0;
    for (const auto& name : cluster_.nodes()) sum += cluster_.node(name).disk().stats().syncs;
    return sum;
  }

 private:
  vip_tracker addresses_;
  understudy::service service_;
  simulated_cluster cluster_;
  simulated_transport transport_;
  compare::load_generator clients_;
  std::uint64_t bytes_sent_ = 0;
};

/// Returns true if `node` cannot send to any other node, or cannot receive from any other node.
bool is_partitioned(simulated_cluster& cluster, std::size_t node) {
  const auto count = cluster.nodes().size();
  bool can_send = count == 1, can_receive = can_send;
  for (std::size_t other = 0; other < count; ++other) {
    if (other == node) continue;
    can_send |= !cluster.network().is_cut(node, other);
    can_receive |= !cluster.network().is_cut(other, node);
  }
  return !can_send || !can_receive;
}

/// Returns the label of `node` in the timeline of the report.
std::string role_of(simulated_cluster& cluster, const combination& combo, std::size_t node) {
  const auto& host = cluster.node(cluster.nodes()[node]);
  if (!host.running()) return "down";
  if (host.paused()) return "hung";
  std::string role = "ready";
  for (const auto* replica : host.replicas()) role = replica->view().role;
  // The simulator calls every replica that accepts writes a leader.
  const bool is_leaderless = combo.is_stateful() && has_coordinator(*combo.replication);
  if (is_leaderless && role == "leader") role = "replica";
  return is_partitioned(cluster, node) ? role + ", partitioned" : role;
}

/// Returns the writes that the loss journals of all nodes list.
std::set<write_ref> journaled_writes(simulated_testbed& testbed) {
  std::set<write_ref> journaled;
  auto& cluster = testbed.cluster();
  for (const auto& name : cluster.nodes()) {
    const auto disk =
        sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node(name).disk()));
    if (const auto read =
            collect_journaled_writes(*disk, testbed.service(), testbed.clients(), journaled);
        !read)
      cluster.world().fail("a loss journal cannot be read: " + read.error().text);
  }
  return journaled;
}

}  // namespace

run_record run_simulated(const experiment& spec, const combination& combo, const fault_plan& plan,
                         std::uint64_t seed) {
  const auto& load = combo.is_stateful() ? spec.load : spec.stateless_load;
  simulated_testbed testbed{spec, combo, plan, seed, load, /*track_writes=*/combo.is_stateful()};
  auto& cluster = testbed.cluster();
  run_record record;

  // Sample the role of each node, for the timeline.
  const auto started_at = cluster.now();
  const auto roles = std::make_shared<role_log>(spec.nodes);
  cluster.run_every(10ms, [&cluster, combo, started_at, roles] {
    for (std::size_t i = 0; i < cluster.nodes().size(); ++i)
      roles->record(i, role_of(cluster, combo, i), cluster.now() - started_at);
    return true;
  });

  // Play the faults under load.
  testbed.clients().start();
  cluster.run_safety_phase();
  testbed.clients().stop();
  record.length = cluster.plan().length;
  record.role_spans = roles->finish(cluster.now() - started_at);
  record.node_names = cluster.nodes();
  record.faults = fault_spans(cluster.plan());

  // Heal the cluster, and let the pending requests end. The records then show which writes have
  // survived.
  cluster.network().set_observer({});
  cluster.world().heal_all();
  cluster.advance(spec.clients.timeout + 5s);
  auto final_writes = testbed.clients().read_all(30s);
  if (!final_writes)
    cluster.world().fail("some records are unreadable after all faults were healed");
  record.final_writes = std::move(*final_writes);
  record.journaled = journaled_writes(testbed);
  record.keys = testbed.clients().keys();
  record.requests = testbed.clients().take_requests();
  return record;
}

resource_usage measure_simulated_usage(const experiment& spec, const combination& combo,
                                       std::uint64_t seed) {
  constexpr auto length = 2s;
  const auto load = (combo.is_stateful() ? spec.load : spec.stateless_load).writes_only();
  simulated_testbed testbed{spec, combo, /*plan=*/{}, seed, load, /*track_writes=*/false};

  // Returns the bytes sent and the disk syncs during one period.
  const auto measure_period = [&] {
    const auto sent = testbed.bytes_sent(), syncs = testbed.syncs();
    testbed.cluster().advance(length);
    return std::pair{static_cast<double>(testbed.bytes_sent() - sent),
                     static_cast<double>(testbed.syncs() - syncs)};
  };

  // An idle cluster sends heartbeats, so measure it first, and subtract its share below.
  const auto idle = measure_period();
  testbed.clients().start();
  const auto busy = measure_period();
  testbed.clients().stop();

  // Add up the disks and the records of all nodes, and divide the traffic by the number of writes.
  const auto writes = static_cast<double>(testbed.clients().take_requests().size());
  resource_usage usage;
  usage.nodes = spec.nodes;
  for (const auto& name : testbed.cluster().nodes()) {
    auto& node = testbed.cluster().node(name);
    usage.disk_bytes += node.disk().used_bytes();
    for (const auto* replica : node.replicas()) usage.memory_bytes += replica->record_bytes();
  }
  if (writes == 0) return usage;
  usage.bytes_sent_per_write = (busy.first - idle.first) / writes;
  usage.syncs_per_write = (busy.second - idle.second) / writes;
  return usage;
}

}  // namespace understudy::compare
