#include "actors/compare/simulated/run.hpp"

#include "actors/compare/observed.hpp"
#include "actors/compare/simulated/access.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"

#include <memory>
#include <optional>
#include <utility>

namespace us::compare {

namespace {

using namespace std::chrono_literals;

/// All that a run writes: what conflicting writes have lost is found in the logs.
constexpr std::uint64_t retained_bytes = 16u << 20;

/// A node's program: the service under that combination.
node_program program_of(const std::function<us::service()>& make, const combination& how,
                        std::size_t nodes, vip_tracker& addresses, bool marks) {
  auto config = simulated_config();
  config.log.retain_bytes = retained_bytes;
  service_config service{.name = make().name(),
                         .failover = how.failover,
                         .replication = how.replication,
                         .acknowledge = how.acknowledge,
                         .clients_coordinate = how.clients_coordinate};
  if (how.one_address())
    service.addresses =
        address_config{default_group(nodes, {}, 5), {*parse_ip_prefix("10.0.0.100/24")}};
  config.services.push_back(std::move(service));
  const vip_manager_factory managers = [&addresses](const node_ptr& node, const std::string&) {
    return addresses.make_manager(node);
  };
  return [make, marks, config, managers](caf::actor_system& system, const node_ptr& node) {
    const app application{.name = "compare", .services = {marks ? marked(make()) : make()}};
    return make_program(application, config, managers)(system, node);
  };
}

/// A cluster of the service with its clients, ready to be asked.
class simulated_laboratory {
 public:
  simulated_laboratory(const experiment& what, const combination& under, fault_plan plan,
                       std::uint64_t seed, const workload& load, bool marks)
      : service_(under.keeps_records() ? what.service() : what.stateless()),
        cluster_({.nodes = what.nodes, .seed = seed, .plan = std::move(plan)},
                 program_of(under.keeps_records() ? what.service : what.stateless, under,
                            what.nodes, addresses_, marks),
                 service_.name()),
        access_(cluster_, under, addresses_, service_.name(), marks),
        clients_(access_, under, service_, load, what.clients, cluster_.world().random()) {
    addresses_.attach(cluster_.world());
    // A plan begins with a cluster that works.
    if (!clients_.wait_until_serving(10s)) cluster_.world().fail("the nodes do not begin to answer");
    if (under.one_address() &&
        !cluster_.advance_until([&] { return addresses_.holders().size() == 1; }, 10s))
      cluster_.world().fail("nobody took the address");
    // Where clients ask one address, a fault of the leader strikes who holds it.
    if (under.one_address())
      cluster_.world().set_leader_locator([this] {
        const auto held = addresses_.holders();
        return held.empty() ? cluster_.leader() : held.front();
      });
    cluster_.advance(1s);
    cluster_.network().set_observer([this](const sim::frame_event& frame) { sent_ += frame.bytes; });
  }

  const std::string& service() const { return service_.name(); }
  simulated_cluster& cluster() { return cluster_; }
  compare::clients& clients() { return clients_; }
  std::uint64_t sent() const { return sent_; }
  std::uint64_t syncs() {
    std::uint64_t sum = 0;
    for (const auto& name : cluster_.nodes()) sum += cluster_.node(name).disk().stats().syncs;
    return sum;
  }

 private:
  vip_tracker addresses_;
  us::service service_;
  simulated_cluster cluster_;
  simulated_access access_;
  compare::clients clients_;
  std::uint64_t sent_ = 0;
};

/// No other node hears it, or it hears none.
bool cut_off(simulated_cluster& cluster, std::size_t node) {
  const auto count = cluster.nodes().size();
  bool speaks = count == 1, hears = speaks;
  for (std::size_t other = 0; other < count; ++other) {
    if (other == node) continue;
    speaks |= !cluster.network().is_cut(node, other);
    hears |= !cluster.network().is_cut(other, node);
  }
  return !speaks || !hears;
}

std::string role_of(simulated_cluster& cluster, std::size_t node) {
  const auto& at = cluster.node(cluster.nodes()[node]);
  if (!at.running()) return "down";
  if (at.paused()) return "hung";
  std::string what = "ready";
  for (const auto* replica : at.replicas()) what = replica->view().role;
  return cut_off(cluster, node) ? what + ", cut off" : what;
}

std::set<write_name> told_losses(simulated_laboratory& where) {
  std::set<write_name> told;
  auto& cluster = where.cluster();
  for (const auto& name : cluster.nodes()) {
    const auto disk =
        sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node(name).disk()));
    if (const auto read = add_told(*disk, where.service(), where.clients(), told); !read)
      cluster.world().fail("a loss journal cannot be read: " + read.error().text);
  }
  return told;
}

}  // namespace

run_record simulate(const experiment& what, const combination& under, const fault_plan& plan,
                    std::uint64_t seed) {
  const auto& load = under.keeps_records() ? what.load : what.stateless_load;
  simulated_laboratory where{what, under, plan, seed, load, under.keeps_records()};
  auto& cluster = where.cluster();
  run_record seen;
  const auto began = cluster.now();
  const auto roles = std::make_shared<role_log>(what.nodes);
  cluster.run_every(10ms, [&cluster, began, roles] {
    for (std::size_t i = 0; i < cluster.nodes().size(); ++i)
      roles->note(i, role_of(cluster, i), cluster.now() - began);
    return true;
  });
  where.clients().start();
  cluster.run_safety_phase();
  where.clients().stop();
  seen.length = cluster.plan().length;
  seen.nodes = roles->end(cluster.now() - began);
  seen.node_names = cluster.nodes();
  seen.faults = spans_of(cluster.plan());
  cluster.network().set_observer({});
  cluster.world().heal_all();
  cluster.advance(what.clients.timeout + 5s);
  auto left = where.clients().read_all(30s);
  if (!left) cluster.world().fail("healed, and yet some records cannot be read");
  seen.at_end = std::move(*left);
  seen.told = told_losses(where);
  seen.keys = where.clients().keys();
  seen.requests = where.clients().take_requests();
  return seen;
}

costs simulate_costs(const experiment& what, const combination& under, std::uint64_t seed) {
  constexpr auto length = 2s;
  const auto load = (under.keeps_records() ? what.load : what.stateless_load).only_writes();
  simulated_laboratory where{what, under, {}, seed, load, false};
  const auto of_period = [&] {
    const auto sent = where.sent(), syncs = where.syncs();
    where.cluster().advance(length);
    return std::pair{static_cast<double>(where.sent() - sent),
                     static_cast<double>(where.syncs() - syncs)};
  };
  const auto idle = of_period();
  where.clients().start();
  const auto busy = of_period();
  where.clients().stop();
  const auto writes = static_cast<double>(where.clients().take_requests().size());
  costs found;
  found.nodes = what.nodes;
  for (const auto& name : where.cluster().nodes()) {
    auto& node = where.cluster().node(name);
    found.disk_bytes += node.disk().used_bytes();
    for (const auto* replica : node.replicas()) found.memory_bytes += replica->record_bytes();
  }
  if (writes == 0) return found;
  found.sent_per_write = (busy.first - idle.first) / writes;
  found.syncs_per_write = (busy.second - idle.second) / writes;
  return found;
}

}  // namespace us::compare
