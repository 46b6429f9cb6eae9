#include "tests/bench/failover/keepalived_hosts.hpp"

#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <sys/wait.h>

namespace understudy::test {

keepalived_hosts::keepalived_hosts(const std::string& advert_s) : probed_hosts({"a", "b"}) {
  std::array<char, 32> name{"/tmp/keepalived-XXXXXX"};
  directory_ = ::mkdtemp(name.data());
  for (const auto& host : hosts()) {
    std::ofstream file{directory_ + "/" + host + ".conf"};
    file << "global_defs {\n vrrp_version 3\n}\nvrrp_instance v {\n state BACKUP\n interface e0\n"
         << " virtual_router_id 51\n priority " << (host == "a" ? 150 : 100) << "\n advert_int "
         << advert_s << "\n nopreempt\n virtual_ipaddress { " << address << "/24 dev e0 }\n}\n";
  }
}

keepalived_hosts::~keepalived_hosts() {
  for (const auto& [host, pid] : std::map{pids_}) stop(host);
  std::filesystem::remove_all(directory_);
}

void keepalived_hosts::start(const std::string& host) {
  const netns_guard there{net(), host};
  const auto at = directory_ + "/" + host;
  pids_[host] = spawn_program({"/usr/sbin/keepalived", "-n", "-l", "-P", "-f", at + ".conf", "-p",
                               at + ".pid", "-r", at + ".vrrp"},
                              at + ".log");
}

int keepalived_hosts::child(const std::string& host) const {
  const auto parent = std::to_string(pids_.at(host));
  int pid = 0;
  std::ifstream{"/proc/" + parent + "/task/" + parent + "/children"} >> pid;
  return pid;
}

void keepalived_hosts::reap(const std::string& host) {
  ::waitpid(pids_.at(host), nullptr, 0);
  pids_.erase(host);
  std::filesystem::remove(directory_ + "/" + host + ".pid");
  std::filesystem::remove(directory_ + "/" + host + ".vrrp");
}

void keepalived_hosts::kill(const std::string& host) {
  if (!pids_.contains(host)) return;
  // Stop the parent first. A running parent would restart a killed child immediately, and a child
  // whose parent dies would shut down gracefully.
  ::kill(pids_.at(host), SIGSTOP);
  if (const auto pid = child(host); pid > 0)
    ::kill(pid, SIGKILL);
  else
    throw std::runtime_error{"keepalived has no child to kill"};
  ::kill(pids_.at(host), SIGKILL);
  reap(host);
}

void keepalived_hosts::stop(const std::string& host) {
  ::kill(pids_.at(host), SIGTERM);
  reap(host);
}

}  // namespace understudy::test
