#include "actors/compare/real/cables.hpp"

#include <sched.h>
#include <spawn.h>

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <sstream>
#include <stdexcept>
#include <sys/wait.h>
#include <unistd.h>

extern char** environ;

namespace us::compare {

namespace {

/// Runs a command of words without spaces, silently. False: it failed.
bool runs(const std::string& line) {
  std::istringstream text{line};
  std::vector<std::string> words;
  for (std::string word; text >> word;) words.push_back(word);
  std::vector<char*> arguments;
  for (auto& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  for (const int output : {STDOUT_FILENO, STDERR_FILENO})
    posix_spawn_file_actions_addopen(&actions, output, "/dev/null", O_WRONLY, 0);
  pid_t pid = -1;
  const auto error = ::posix_spawnp(&pid, arguments[0], &actions, nullptr, arguments.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  int status = 0;
  return error == 0 && ::waitpid(pid, &status, 0) == pid && WIFEXITED(status) &&
         WEXITSTATUS(status) == 0;
}

int open_own_network() {
  const int number = ::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  if (number < 0)
    throw std::runtime_error{std::string{"/proc/thread-self/ns/net: "} + std::strerror(errno)};
  return number;
}

/// As `ip` takes it.
std::string path_of(int network) {
  return "/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(network);
}

std::string numbered(const char* what, std::size_t rack) {
  return what + std::to_string(rack);
}

}  // namespace

bool cables::possible() {
  return ::geteuid() == 0 && runs("ip -V") && runs("nft --version");
}

int cables::make_network() const {
  if (::unshare(CLONE_NEWNET) != 0)
    throw std::runtime_error{std::string{"cannot make a network namespace: "} +
                             std::strerror(errno)};
  const inside there{-1, home_};  // goes home at its end
  return open_own_network();
}

cables::cables(std::size_t racks) : home_(open_own_network()), switches_(make_network()) {
  run_in(switches_, "ip link add name between type bridge");
  run_in(switches_, "ip link set dev between up");
  run_in(switches_, "nft add table bridge racks");
  run_in(switches_, "nft add chain bridge racks silent { type filter hook forward priority 0 ; }");
  for (std::size_t i = 0; i < racks; ++i) add(i);
}

cables::~cables() {
  for (const auto& each : racks_) {
    ::close(each.node);
    ::close(each.clients);
  }
  ::close(switches_);
  ::close(home_);
}

void cables::run_in(int network, const std::string& line) const {
  const inside there{network, home_};
  if (!runs(line)) throw std::runtime_error{"this did not work: " + line};
}

void cables::plug_in(int network, const std::string& port, const std::string& address) const {
  run_in(network,
         "ip link add name e0 type veth peer name " + port + " netns " + path_of(switches_));
  run_in(network, "ip addr add " + address + "/24 dev e0");
  run_in(network, "ip link set dev e0 up");
  run_in(network, "ip link set dev lo up");
}

void cables::add(std::size_t number) {
  const auto own = numbered("rack", number), cable = numbered("cable", number);
  run_in(switches_, "ip link add name " + own + " type bridge");
  run_in(switches_, "ip link set dev " + own + " up");
  run_in(switches_, "ip link add name " + cable + " type veth peer name " + numbered("up", number));
  run_in(switches_, "ip link set dev " + cable + " master between up");
  run_in(switches_, "ip link set dev " + numbered("up", number) + " master " + own + " up");
  const auto node = racks_.emplace_back(rack{make_network(), make_network()});
  plug_in(node.node, numbered("node", number), address(number));
  plug_in(node.clients, numbered("clients", number), "10.79.0." + std::to_string(101 + number));
  for (const auto* host : {"node", "clients"})
    run_in(switches_, "ip link set dev " + numbered(host, number) + " master " + own + " up");
}

void cables::cut(std::size_t rack) const {
  run_in(switches_, "ip link set dev " + numbered("cable", rack) + " down");
}

void cables::silence(std::size_t rack) const {
  run_in(switches_,
         "nft add rule bridge racks silent iifname " + numbered("cable", rack) + " drop");
}

void cables::unplug(std::size_t rack) const {
  run_in(switches_, "ip link set dev " + numbered("node", rack) + " down");
}

void cables::mend(std::size_t rack) const {
  run_in(switches_, "nft flush chain bridge racks silent");
  for (const auto* cable : {"cable", "node"})
    run_in(switches_, "ip link set dev " + numbered(cable, rack) + " up");
}

cables::inside::inside(const cables& all, std::size_t rack, host which)
    : inside(which == host::node ? all.racks_.at(rack).node : all.racks_.at(rack).clients,
             all.home_) {}

/// -1: where this thread is already.
cables::inside::inside(int network, int home) : home_(home) {
  if (network >= 0 && ::setns(network, CLONE_NEWNET) != 0)
    throw std::runtime_error{std::string{"cannot enter a network namespace: "} +
                             std::strerror(errno)};
}

cables::inside::~inside() {
  if (::setns(home_, CLONE_NEWNET) != 0) std::terminate();  // all else would run on that host
}

}  // namespace us::compare
