#include "tests/support/network_namespaces.hpp"

#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>
#include <sched.h>
#include <spawn.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <stdexcept>
#include <sys/wait.h>
#include <unistd.h>

extern char** environ;

namespace understudy::test {

std::string netns_skip_reason() {
  if (::geteuid() != 0) return "network namespaces need root: run this test as root";
  return {};
}

int run_command(const std::vector<std::string>& args, std::string* output) {
  std::vector<char*> arguments;
  for (const auto& word : args) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  std::array<int, 2> pipe{};
  if (::pipe2(pipe.data(), O_CLOEXEC) != 0) throw std::runtime_error{"pipe"};
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, pipe[1], 1);
  posix_spawn_file_actions_adddup2(&actions, pipe[1], 2);
  pid_t pid = -1;
  const auto error =
      ::posix_spawnp(&pid, arguments[0], &actions, nullptr, arguments.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  ::close(pipe[1]);
  std::string text;
  std::array<char, 4096> buffer;
  for (ssize_t n = 0; (n = ::read(pipe[0], buffer.data(), buffer.size())) > 0;)
    text.append(buffer.data(), static_cast<std::size_t>(n));
  ::close(pipe[0]);
  if (error != 0) return 127;
  int status = 0;
  ::waitpid(pid, &status, 0);
  if (output != nullptr) *output = text;
  const int code = WIFEXITED(status) ? WEXITSTATUS(status) : 128;
  if (code != 0 && output == nullptr)
    ADD_FAILURE() << args.front() << " " << args[1] << "...: " << text;
  return code;
}

network_namespaces::network_namespaces(std::vector<std::string> hosts) : hosts_(std::move(hosts)) {
  static int count = 0;
  tag_ = "us" + std::to_string(::getpid()) + "x" + std::to_string(count++);
  run_command({"ip", "netns", "add", namespace_of("switch")});
  for (const auto& host : hosts_) {
    run_command({"ip", "netns", "add", namespace_of(host)});
    ip(host, {"link", "set", "lo", "up"});
  }
  make_switch("e0", "br0", "10.77.0.", "fd77::");
}

network_namespaces::~network_namespaces() {
  for (const auto& host : hosts_) run_command({"ip", "netns", "del", namespace_of(host)});
  run_command({"ip", "netns", "del", namespace_of("switch")});
}

std::string network_namespaces::namespace_of(const std::string& host) const {
  return tag_ + host;
}

void network_namespaces::ip(const std::string& host, const std::vector<std::string>& args) const {
  std::vector<std::string> command{"ip", "-n", namespace_of(host)};
  command.insert(command.end(), args.begin(), args.end());
  run_command(command);
}

void network_namespaces::make_switch(const std::string& interface, const std::string& bridge,
                                     const std::string& subnet4, const std::string& subnet6) {
  ip("switch", {"link", "add", "name", bridge, "type", "bridge"});
  ip("switch", {"link", "set", "dev", bridge, "up"});
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const auto& host = hosts_[i];
    const auto number = std::to_string(i + 1);
    add_interface(host, interface, bridge);
    ip(host, {"addr", "add", subnet4 + number + "/24", "dev", interface});
    if (!subnet6.empty())
      ip(host, {"addr", "add", subnet6 + number + "/64", "dev", interface, "nodad"});
    ip(host, {"link", "set", interface, "up"});
  }
  for (const auto& host : hosts_) await_forwarding(host, interface);
}

/// The kernel reports a new carrier up to a second late, and drops the link's frames until then.
void network_namespaces::await_forwarding(const std::string& host,
                                          const std::string& interface) const {
  const auto shows = [this](const std::string& where, const std::string& device, const char* text) {
    std::string output;
    run_command({"ip", "-n", namespace_of(where), "-d", "link", "show", "dev", device}, &output);
    return output.find(text) != std::string::npos;
  };
  const auto forwards = [&] {
    return shows(host, interface, " state UP ") &&
           shows("switch", interface + host, " state forwarding ");
  };
  if (!eventually(forwards, std::chrono::seconds{60}))
    throw std::runtime_error{"the switch does not forward the frames of " + host};
}

void network_namespaces::add_interface(const std::string& host, const std::string& interface,
                                       const std::string& bridge) const {
  const auto port = interface + host;
  run_command({"ip", "link", "add", interface, "netns", namespace_of(host), "type", "veth", "peer",
               "name", port, "netns", namespace_of("switch")});
  ip("switch", {"link", "set", port, "master", bridge, "up"});
}

void network_namespaces::add_second_switch() {
  make_switch("e1", "br1", "10.78.0.", "");
}

void network_namespaces::set_link_up(const std::string& host, bool up,
                                     const std::string& interface) const {
  ip("switch", {"link", "set", interface + host, up ? "up" : "down"});
}

bool network_namespaces::has_address(const std::string& host, const std::string& address) const {
  std::string output;
  run_command({"ip", "-n", namespace_of(host), "-o", "addr", "show", "dev", "e0"}, &output);
  return output.find(" " + address + "/") != std::string::npos;
}

netns_guard::netns_guard(const network_namespaces& namespaces, const std::string& host) {
  previous_fd_ = ::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  const int target_fd =
      ::open(("/run/netns/" + namespaces.namespace_of(host)).c_str(), O_RDONLY | O_CLOEXEC);
  if (previous_fd_ < 0 || target_fd < 0 || ::setns(target_fd, CLONE_NEWNET) != 0)
    throw std::runtime_error{std::string{"cannot enter the namespace: "} + std::strerror(errno)};
  ::close(target_fd);
}

netns_guard::~netns_guard() {
  if (::setns(previous_fd_, CLONE_NEWNET) != 0) std::abort();
  ::close(previous_fd_);
}

}  // namespace understudy::test
