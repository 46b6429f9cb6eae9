#include "actors/compare/real/laboratory.hpp"

#include "actors/compare/real/own_system.hpp"
#include "actors/compare/real/peers/peers.hpp"
#include "runtime/live/live_disk.hpp"

#include <charconv>
#include <csignal>
#include <stdexcept>

namespace us::compare {

namespace {

using namespace std::chrono_literals;

std::unique_ptr<system_under_test> system_for(const combination& under, const us::service& service,
                                              bool marks) {
  if (const auto* other = find_peer(under))
    return other->make(find_program(other->program), under, marks);
  return std::make_unique<own_system>(under, service, marks);
}

std::unique_ptr<cables> hosts_for(std::size_t nodes) {
  return cables::possible() ? std::make_unique<cables>(nodes) : nullptr;
}

double sum_of(std::string_view told, const std::vector<std::string>& names) {
  double sum = 0;
  for (const auto& name : names) {
    const auto begin = "\n" + name;
    for (auto at = told.find(begin); at != told.npos; at = told.find(begin, at + 1)) {
      const auto line = told.substr(at + 1, told.find_first_of("\r\n", at + 1) - at - 1);
      const auto number = line.substr(line.find_last_of(" :") + 1);
      double value = 0;
      if (std::from_chars(number.begin(), number.end(), value).ec == std::errc{}) sum += value;
    }
  }
  return sum;
}

void strike(const fault& what, std::size_t node, processes& nodes) {
  switch (what.kind) {
    case fault_kind::crash: return nodes.power_off(node);
    case fault_kind::kill: return nodes.signal(node, SIGKILL);
    case fault_kind::stop: return nodes.signal(node, SIGTERM);
    case fault_kind::pause: return nodes.signal(node, SIGSTOP);
    case fault_kind::partition: return nodes.cut(node, false);
    case fault_kind::partition_one_way: return nodes.cut(node, true);
    default: throw std::invalid_argument{to_string(what.kind) + " can only be simulated"};
  }
}

}  // namespace

real_laboratory::real_laboratory(const experiment& what, const combination& under,
                                 std::uint64_t seed, const workload& load, bool marks)
    : service_(under.keeps_records() ? what.service() : what.stateless()),
      chance_(sim::seed_tree{seed}.stream("clients")),
      system_(system_for(under, service_, marks)),
      nodes_(what.nodes, *system_, hosts_for(what.nodes)),
      through_(nodes_, *system_, under.one_address(), what.clients.timeout),
      clients_(through_, under, service_, load, what.clients, chance_),
      roles_(nodes_, through_, *system_) {
  for (std::size_t i = 0; i < nodes_.size(); ++i) start(i);
  if (!through_.run_until([this] { return through_.leaders().complete(); }, 40s) ||
      !clients_.wait_until_serving(20s))
    throw does_not_work{"the nodes do not begin to work:\n" + nodes_.last_words()};
  advance(1s);
}

void real_laboratory::advance(duration length) {
  (void)through_.run_until([] { return false; }, length);
}

void real_laboratory::play(const fault& what) {
  const auto struck = std::make_shared<std::vector<std::size_t>>();
  through_.after(what.at, [this, what, struck] {
    for (const auto& name : what.nodes)
      struck->push_back(name == current_leader ? through_.leaders().newest()
                                           : static_cast<std::size_t>(name.front() - 'a'));
    for (const auto node : *struck) strike(what, node, nodes_);
  });
  through_.after(what.at + what.lasts, [this, struck] {
    for (const auto node : *struck) mend(node);
  });
}

void real_laboratory::start(std::size_t node) {
  if (!nodes_.start(node)) through_.after(20ms, [this, node] { start(node); });
}

void real_laboratory::mend(std::size_t node) {
  if (nodes_.paused(node)) nodes_.signal(node, SIGCONT);
  nodes_.mend(node);
  start(node);
}

void real_laboratory::mend() {
  for (std::size_t i = 0; i < nodes_.size(); ++i) mend(i);
}

std::set<write_name> real_laboratory::told_losses() {
  std::set<write_name> told;
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    const auto disk = live_disk::look_at(nodes_.place(i).data);
    if (!disk) throw std::runtime_error{disk.error().text};
    if (const auto read = add_told(**disk, service_.name(), clients_, told); !read)
      throw std::runtime_error{read.error().text};
  }
  return told;
}

real_laboratory::traffic real_laboratory::counted() {
  const auto names = system_->counters();
  traffic sum;
  if (!names.syncs.empty()) sum.syncs = 0;
  std::size_t open = nodes_.size();
  for (std::size_t i = 0; i < nodes_.size(); ++i)
    through_.ask_node(i, system_->ask_counters(i), [&](const exchange_loop::tcp_response& came) {
      --open;
      if (!came) return;
      sum.sent += sum_of(*came, names.sent);
      if (sum.syncs) *sum.syncs += sum_of(*came, names.syncs);
    });
  (void)through_.run_until([&] { return open == 0; }, 5s);
  return sum;
}

}  // namespace us::compare
