#include "tests/actors/node/vip_cluster.hpp"

#include "actors/node/program.hpp"
#include "tests/support/record_counter.hpp"
#include "tests/support/vip_checks.hpp"

namespace understudy::test {

namespace {

using namespace std::chrono_literals;

node_program make_vip_program(const cluster_options& cluster, bool lease, vip_tracker& tracker) {
  app application{.name = "counter", .services = {record_counter_service()}, .frontends = {}};
  auto config = simulated_config("counter", cluster);
  auto& options = config.services.front();
  options.failover = failover_pattern::active_passive;
  options.addresses = address_config{default_group({}, 5), {*parse_ip_prefix("10.0.0.100/24")}};
  options.addresses->uses_lease = lease;
  options.addresses->drift_ppm = 55'000;  // The fault plans let clocks drift by up to 5 %.
  return make_program(application, config, [&tracker](const node_ptr& node, const std::string&) {
    return tracker.make_manager(node);
  });
}

}  // namespace

vip_cluster::vip_cluster(cluster_options options, bool lease)
    : nodes_(options, make_vip_program(options, lease, tracker_), "counter") {
  tracker_.attach(nodes_.world());
  if (lease)
    nodes_.world().add_check("one holder", [this] { return check_single_holder(tracker_); });
}

std::string vip_cluster::holder() const {
  const auto found = tracker_.holders();
  return found.size() == 1 ? found.front() : "";
}

bool vip_cluster::settles(duration limit) {
  const auto end = nodes_.now() + limit;
  auto since = nodes_.now();
  auto before = holder();
  while (nodes_.now() < end) {
    nodes_.advance(1ms);
    const auto now = holder();
    if (now.empty() || now != before || now != leader()) since = nodes_.now();
    before = now;
    if (nodes_.now() - since >= 1s) return true;
  }
  return false;
}

bool vip_cluster::held_by(const std::string& node, duration limit) {
  return nodes_.advance_until([&] { return holder() == node; }, limit);
}

}  // namespace understudy::test
