#include "tests/system/namespaces/kv_hosts.hpp"

#include <gtest/gtest.h>

#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sys/wait.h>

namespace understudy::test {

kv_hosts::kv_hosts(const std::string& interface, const std::string& replication,
                   bool separate_network)
    : probed_hosts({"a", "b", "c"}) {
  std::array<char, 32> name{"/tmp/kv-hosts-XXXXXX"};
  directory_ = ::mkdtemp(name.data());
  config_ = directory_ + "/kv.toml";
  std::ofstream file{config_};
  file << "[cluster]\nname = \"test\"\nprofile = \"local\"\ninsecure = true\nauto_init = "
          "true\n\n[service.kv]\n"
       << "failover = \"active-passive\"\nreplication = \"" << replication << "\"\n"
       << "addresses = [\"" << address << "/24\"]\ninterface = \"" << interface << "\"\n\n";
  if (separate_network) net().add_second_switch();
  const std::string subnet = separate_network ? "10.78.0." : "10.77.0.";
  int number = 0;
  for (const auto& host : hosts()) {
    const auto n = std::to_string(++number);
    file << "[[node]]\nname = \"" << host << "\"\naddress = \"" << subnet << n
         << ":7101\"\nadmin = \"" << subnet << n << ":8101\"\nredis = \"0.0.0.0:" << redis_port
         << "\"\ndata = \"" << directory_ << "/" << host << "\"\n\n";
  }
}

kv_hosts::~kv_hosts() {
  while (!pids_.empty()) kill(pids_.begin()->first);
  if (::testing::Test::HasFailure())
    for (const auto& host : hosts()) {
      std::ifstream log{directory_ + "/" + host + ".log"};
      for (std::string line; std::getline(log, line);)
        std::printf("%s | %s\n", host.c_str(), line.c_str());
    }
  std::filesystem::remove_all(directory_);
}

void kv_hosts::start(const std::string& host) {
  const netns_guard in_namespace{net(), host};
  pids_[host] = spawn_program({KV_PROGRAM, "run", "--config", config_, "--node", host},
                              directory_ + "/" + host + ".log");
}

void kv_hosts::start_all() {
  for (const auto& host : hosts()) start(host);
}

void kv_hosts::kill(const std::string& host) {
  ::kill(pids_.at(host), SIGKILL);
  ::waitpid(pids_.at(host), nullptr, 0);
  pids_.erase(host);
}

std::string kv_hosts::holder() const {
  std::string found;
  for (const auto& [host, pid] : pids_) {
    if (!net().has_address(host, address)) continue;
    if (!found.empty()) return {};
    found = host;
  }
  return found;
}

}  // namespace understudy::test
