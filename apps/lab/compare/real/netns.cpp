#include "apps/lab/compare/real/netns.hpp"

#include "runtime/live/probes/live_command.hpp"

#include <sched.h>

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <sstream>
#include <stdexcept>
#include <sys/wait.h>
#include <unistd.h>

namespace understudy::compare {

namespace {

/// Runs `command` and discards the output. The command is split at whitespace, without quoting.
/// Returns true if the command exits with code 0.
bool run_silently(const std::string& command) {
  std::istringstream text{command};
  std::vector<std::string> words;
  for (std::string word; text >> word;) words.push_back(word);
  const auto started = start_without_output(words, {});
  int status = 0;
  return started.error.empty() && ::waitpid(started.pid, &status, 0) == started.pid &&
         result_of(status).succeeded;
}

owned_socket open_current_namespace() {
  const int number = ::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  if (number < 0)
    throw std::runtime_error{std::string{"/proc/thread-self/ns/net: "} + std::strerror(errno)};
  return owned_socket{number};
}

/// Returns a path for the namespace that `ip ... netns` accepts.
std::string path_of(const owned_socket& namespace_fd) {
  return "/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(namespace_fd.get());
}

std::string device_name(const char* prefix, std::size_t rack) {
  return prefix + std::to_string(rack);
}

}  // namespace

bool netns_topology::is_supported() {
  return ::geteuid() == 0 && run_silently("ip -V") && run_silently("nft --version");
}

owned_socket netns_topology::create_namespace() const {
  if (::unshare(CLONE_NEWNET) != 0)
    throw std::runtime_error{std::string{"cannot create a network namespace: "} +
                             std::strerror(errno)};
  // The guard's destructor returns the thread to the original namespace.
  const scope guard{-1, original_namespace_.get()};
  return open_current_namespace();
}

netns_topology::netns_topology(std::size_t racks)
    : original_namespace_(open_current_namespace()), switch_namespace_(create_namespace()) {
  run_in(switch_namespace_, "ip link add name between type bridge");
  run_in(switch_namespace_, "ip link set dev between up");
  run_in(switch_namespace_, "nft add table bridge racks");
  run_in(switch_namespace_,
         "nft add chain bridge racks silent { type filter hook forward priority 0 ; }");
  for (std::size_t i = 0; i < racks; ++i) add_rack(i);
}

void netns_topology::run_in(const owned_socket& namespace_fd, const std::string& command) const {
  const scope guard{namespace_fd.get(), original_namespace_.get()};
  if (!run_silently(command)) throw std::runtime_error{"network setup command failed: " + command};
}

void netns_topology::connect_host(const owned_socket& namespace_fd, const std::string& port,
                                  const std::string& address) const {
  run_in(namespace_fd, "ip link add name e0 type veth peer name " + port + " netns " +
                           path_of(switch_namespace_));
  run_in(namespace_fd, "ip addr add " + address + "/24 dev e0");
  run_in(namespace_fd, "ip link set dev e0 up");
  run_in(namespace_fd, "ip link set dev lo up");
}

void netns_topology::add_rack(std::size_t number) {
  const auto bridge = device_name("rack", number), uplink = device_name("cable", number);
  run_in(switch_namespace_, "ip link add name " + bridge + " type bridge");
  run_in(switch_namespace_, "ip link set dev " + bridge + " up");
  run_in(switch_namespace_,
         "ip link add name " + uplink + " type veth peer name " + device_name("up", number));
  run_in(switch_namespace_, "ip link set dev " + uplink + " master between up");
  run_in(switch_namespace_,
         "ip link set dev " + device_name("up", number) + " master " + bridge + " up");
  const auto& hosts = racks_.emplace_back(rack{create_namespace(), create_namespace()});
  connect_host(hosts.node, device_name("node", number), address(number));
  connect_host(hosts.clients, device_name("clients", number),
               "10.79.0." + std::to_string(101 + number));
  for (const auto* host : {"node", "clients"})
    run_in(switch_namespace_,
           "ip link set dev " + device_name(host, number) + " master " + bridge + " up");
}

void netns_topology::partition(std::size_t rack) const {
  run_in(switch_namespace_, "ip link set dev " + device_name("cable", rack) + " down");
}

void netns_topology::drop_outgoing(std::size_t rack) const {
  run_in(switch_namespace_,
         "nft add rule bridge racks silent iifname " + device_name("cable", rack) + " drop");
}

void netns_topology::unplug(std::size_t rack) const {
  run_in(switch_namespace_, "ip link set dev " + device_name("node", rack) + " down");
}

void netns_topology::heal(std::size_t rack) const {
  run_in(switch_namespace_, "nft flush chain bridge racks silent");
  for (const auto* uplink : {"cable", "node"})
    run_in(switch_namespace_, "ip link set dev " + device_name(uplink, rack) + " up");
}

netns_topology::scope::scope(const netns_topology& topology, std::size_t rack, host host_kind)
    : scope(host_kind == host::node ? topology.racks_.at(rack).node.get()
                                    : topology.racks_.at(rack).clients.get(),
            topology.original_namespace_.get()) {}

/// Enters the namespace `namespace_fd`. If `namespace_fd` is -1, stays in the current namespace.
netns_topology::scope::scope(int namespace_fd, int original) : original_namespace_(original) {
  if (namespace_fd >= 0 && ::setns(namespace_fd, CLONE_NEWNET) != 0)
    throw std::runtime_error{std::string{"cannot enter a network namespace: "} +
                             std::strerror(errno)};
}

netns_topology::scope::~scope() {
  if (::setns(original_namespace_, CLONE_NEWNET) != 0)
    std::terminate();  // Continuing would run all later code in the wrong namespace.
}

}  // namespace understudy::compare
