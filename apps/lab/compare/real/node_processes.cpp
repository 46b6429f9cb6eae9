#include "apps/lab/compare/real/node_processes.hpp"

#include "runtime/net/free_ports.hpp"
#include "runtime/posix/socket.hpp"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <poll.h>
#include <sstream>
#include <stdexcept>
#include <unistd.h>
#include <utility>

namespace understudy::compare {

namespace {

constexpr std::uint16_t links_port = 7101, clients_port = 8101;
constexpr std::size_t output_tail_bytes_max = 4096;

std::string make_temp_directory() {
  std::string name = (std::filesystem::temp_directory_path() / "compare-XXXXXX").string();
  if (::mkdtemp(name.data()) == nullptr)
    throw std::runtime_error{"cannot create a temporary directory"};
  return name;
}

}  // namespace

node_processes::node_processes(std::size_t nodes, const configure_function& configure,
                               std::unique_ptr<netns_topology> network)
    : directory_(make_temp_directory()), topology_(std::move(network)) {
  const auto ports = topology_ ? std::vector<std::uint16_t>{} : free_ports(2 * nodes);
  std::vector<node_layout> layouts;
  for (std::size_t i = 0; i < nodes; ++i) {
    const std::string name(1, static_cast<char>('a' + i));
    const auto host = topology_ ? netns_topology::address(i) : "127.0.0.1";
    layouts.push_back({name,
                       {host, topology_ ? links_port : ports[2 * i]},
                       {host, topology_ ? clients_port : ports[2 * i + 1]},
                       directory_ + "/" + name});
  }
  const auto programs = configure(directory_, layouts);
  for (std::size_t i = 0; i < nodes; ++i) nodes_.push_back({layouts[i], programs.at(i)});
}

node_processes::~node_processes() {
  for (std::size_t i = 0; i < nodes_.size(); ++i) signal(i, SIGKILL);
  for (auto& each : nodes_)
    while (each.child.is_running() && !each.child.reap()) ::poll(nullptr, 0, 1);
  std::error_code ignored;
  std::filesystem::remove_all(directory_, ignored);
}

bool node_processes::start(std::size_t node) {
  auto& each = nodes_.at(node);
  if (each.stop_signal != 0 && is_alive(each)) {
    signal(node, SIGKILL);
    return false;
  }
  std::optional<netns_topology::scope> guard;
  if (topology_) guard.emplace(*topology_, node, netns_topology::host::node);
  if (!is_alive(each)) each.child = child_process::start(each.program.path, each.program.args);
  each.paused = false;
  each.stop_signal = 0;
  return true;
}

void node_processes::signal(std::size_t node, int signal_number) {
  auto& each = nodes_.at(node);
  each.child.signal(signal_number);
  if (signal_number == SIGSTOP) each.paused = true;
  if (signal_number == SIGCONT || signal_number == SIGKILL) each.paused = false;
  if (signal_number == SIGTERM || signal_number == SIGKILL) each.stop_signal = signal_number;
}

bool node_processes::is_alive(node& each) {
  if (!each.child.is_running()) return false;
  pollfd output{each.child.output_fd(), POLLIN, 0};
  while (output.fd >= 0 && ::poll(&output, 1, 0) > 0 && each.child.read_output(each.output_tail))
    if (each.output_tail.size() > output_tail_bytes_max)
      each.output_tail.erase(0, each.output_tail.size() - output_tail_bytes_max);
  return !each.child.reap();
}

bool node_processes::running(std::size_t node) {
  auto& each = nodes_.at(node);
  return is_alive(each) && each.stop_signal != SIGKILL;
}

bool node_processes::dying(std::size_t node) {
  auto& each = nodes_.at(node);
  return each.stop_signal == SIGKILL && is_alive(each);
}

void node_processes::partition(std::size_t node, bool one_way) {
  if (one_way)
    topology_->drop_outgoing(node);
  else
    topology_->partition(node);
  nodes_.at(node).partitioned = true;
}

void node_processes::power_off(std::size_t node) {
  topology_->unplug(node);
  nodes_.at(node).partitioned = true;
  signal(node, SIGKILL);
}

void node_processes::heal(std::size_t node) {
  if (std::exchange(nodes_.at(node).partitioned, false)) topology_->heal(node);
}

std::uint64_t node_processes::disk_bytes() const {
  std::uint64_t sum = 0;
  std::error_code error;  // A running node may delete a file during the scan.
  for (std::filesystem::recursive_directory_iterator it{directory_, error}, end; it != end;
       it.increment(error))
    if (it->is_regular_file(error))
      if (const auto size = it->file_size(error); !error) sum += size;
  return sum;
}

std::uint64_t node_processes::memory_bytes() const {
  std::uint64_t kib = 0;
  for (const auto& each : nodes_) {
    std::ifstream status{"/proc/" + std::to_string(each.child.pid()) + "/status"};
    for (std::string line; std::getline(status, line);)
      if (line.starts_with("VmRSS:")) kib += std::stoull(line.substr(6));
  }
  return kib * 1024;
}

duration node_processes::cpu_time() const {
  std::uint64_t ticks = 0;
  for (const auto& each : nodes_) {
    std::ifstream file{"/proc/" + std::to_string(each.child.pid()) + "/stat"};
    std::string text{std::istreambuf_iterator<char>{file}, {}};
    std::istringstream fields{text.substr(std::min(text.rfind(')') + 1, text.size()))};
    std::string skipped;
    // Skip to utime and stime, which are fields 14 and 15 in proc(5).
    for (int i = 3; i < 14; ++i) fields >> skipped;
    std::uint64_t user = 0, system = 0;
    fields >> user >> system;
    ticks += user + system;
  }
  return std::chrono::duration_cast<duration>(std::chrono::duration<double>(
      static_cast<double>(ticks) / static_cast<double>(::sysconf(_SC_CLK_TCK))));
}

std::string node_processes::recent_output() const {
  std::string output;
  for (const auto& each : nodes_) output += each.layout.name + ":\n" + each.output_tail + "\n";
  return output;
}

}  // namespace understudy::compare
