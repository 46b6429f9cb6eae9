#include "apps/lab/compare/real/testbed.hpp"

#include "runtime/posix/live_disk.hpp"

#include <charconv>
#include <csignal>
#include <stdexcept>

namespace understudy::compare {

namespace {

using namespace std::chrono_literals;

std::unique_ptr<netns_topology> make_topology(std::size_t nodes) {
  return netns_topology::is_supported() ? std::make_unique<netns_topology>(nodes) : nullptr;
}

/// Returns the sum of the samples of the metric `name` in the Prometheus text `text`.
double sum_counters(std::string_view text, const std::string& name) {
  double sum = 0;
  const auto begin = "\n" + name;
  for (auto position = text.find(begin); position != text.npos;
       position = text.find(begin, position + 1)) {
    const auto line = text.substr(position + 1, text.find('\n', position + 1) - position - 1);
    const auto number = line.substr(line.rfind(' ') + 1);
    double value = 0;
    if (std::from_chars(number.begin(), number.end(), value).ec == std::errc{}) sum += value;
  }
  return sum;
}

void inject_real_fault(const fault& spec, std::size_t node, node_processes& nodes) {
  switch (spec.kind) {
    case fault_kind::crash: return nodes.power_off(node);
    case fault_kind::kill: return nodes.signal(node, SIGKILL);
    case fault_kind::stop: return nodes.signal(node, SIGTERM);
    case fault_kind::pause: return nodes.signal(node, SIGSTOP);
    case fault_kind::partition: return nodes.partition(node, false);
    case fault_kind::partition_one_way: return nodes.partition(node, true);
    default: throw std::invalid_argument{to_string(spec.kind) + " can only be simulated"};
  }
}

}  // namespace

real_testbed::real_testbed(const experiment& spec, const combination& combo, std::uint64_t seed,
                           const workload& load, bool track_writes)
    : service_(combo.is_stateful() ? spec.service() : spec.stateless_service()),
      random_(sim::seed_tree{seed}.stream("clients")),
      system_(combo, service_, track_writes),
      nodes_(spec.nodes, std::bind_front(&understudy_system::configure, &system_),
             make_topology(spec.nodes)),
      transport_(nodes_, system_, combo.uses_vip(), spec.clients.timeout),
      clients_(transport_, combo, service_, load, spec.clients, random_),
      roles_(nodes_, transport_, system_) {
  for (std::size_t i = 0; i < nodes_.size(); ++i) start(i);
  if (!transport_.run_until([this] { return transport_.leaders().all_reported(); }, 40s) ||
      !clients_.wait_until_serving(20s))
    throw std::runtime_error{"the nodes did not start serving requests:\n" +
                             nodes_.recent_output()};
  advance(1s);
}

void real_testbed::advance(duration length) {
  (void)transport_.run_until([] { return false; }, length);
}

void real_testbed::play(const fault& spec) {
  const auto targets = std::make_shared<std::vector<std::size_t>>();
  transport_.after(spec.at, [this, spec, targets] {
    for (const auto& name : spec.nodes)
      targets->push_back(name == current_leader ? transport_.leaders().latest_leader()
                                                : static_cast<std::size_t>(name.front() - 'a'));
    for (const auto node : *targets) inject_real_fault(spec, node, nodes_);
  });
  transport_.after(spec.at + spec.lasts, [this, targets] {
    for (const auto node : *targets) heal(node);
  });
}

void real_testbed::start(std::size_t node) {
  if (!nodes_.start(node)) transport_.after(20ms, [this, node] { start(node); });
}

void real_testbed::heal(std::size_t node) {
  if (nodes_.paused(node)) nodes_.signal(node, SIGCONT);
  nodes_.heal(node);
  start(node);
}

void real_testbed::heal() {
  for (std::size_t i = 0; i < nodes_.size(); ++i) heal(i);
}

std::set<write_ref> real_testbed::journaled_writes() {
  std::set<write_ref> journaled;
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    const auto disk = live_disk::open_read_only(nodes_.layout(i).data_directory);
    if (!disk) throw std::runtime_error{disk.error().text};
    if (const auto read = collect_journaled_writes(**disk, service_.name(), clients_, journaled);
        !read)
      throw std::runtime_error{read.error().text};
  }
  return journaled;
}

real_testbed::traffic real_testbed::read_traffic() {
  traffic sum;
  std::size_t pending = nodes_.size();
  for (std::size_t i = 0; i < nodes_.size(); ++i)
    transport_.query_node(i, "/metrics", [&](const tcp_client::tcp_response& response) {
      --pending;
      if (!response) return;
      sum.bytes_sent += sum_counters(*response, "understudy_link_sent_bytes_total");
      sum.syncs += sum_counters(*response, "understudy_disk_syncs_total");
    });
  (void)transport_.run_until([&] { return pending == 0; }, 5s);
  return sum;
}

}  // namespace understudy::compare
