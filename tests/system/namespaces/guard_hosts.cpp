#include "tests/system/namespaces/guard_hosts.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <sys/wait.h>

namespace understudy::test {

namespace {

std::string guard_program() {
  const auto* other = std::getenv("UNDERSTUDY_GUARD");
  return other != nullptr ? other : GUARD_PROGRAM;
}

/// Returns the column ACTIVE in the row of `host`, given the output of `guard status`.
std::string active_node_of(const std::string& host, const std::string& table) {
  std::istringstream lines{table};
  for (std::string line; std::getline(lines, line);) {
    std::string node, role, epoch, active;
    std::istringstream{line} >> node >> role >> epoch >> active;
    if (node == host) return active;
  }
  return {};
}

}  // namespace

guard_hosts::guard_hosts(guard_options options) : probed_hosts(options.hosts) {
  if (options.second_path) net().add_second_switch();
  std::array<char, 32> name{"/tmp/guard-test-XXXXXX"};
  directory_ = ::mkdtemp(name.data());
  config_ = directory_ + "/guard.toml";
  write_config(options);
  if (options.tls)
    for (const auto& host : hosts()) issue_certificate(host);
}

void guard_hosts::issue_certificate(const std::string& host, const std::string& authority) {
  const auto from = directory_ + "/" + authority;
  std::string output;
  if (!std::filesystem::exists(from))
    run_command({guard_program(), "certs", "init", "--dir", from}, &output);
  EXPECT_EQ(
      run_command({guard_program(), "certs", "node", host, "--dir", from, "--config", config_},
                  &output),
      0)
      << output;
  std::filesystem::copy(
      from + "/" + host, directory_ + "/" + host + ".tls",
      std::filesystem::copy_options::overwrite_existing | std::filesystem::copy_options::recursive);
}

guard_hosts::~guard_hosts() {
  for (const auto& [host, pid] : std::map{pids_}) {
    ::kill(pid, SIGCONT);
    kill(host);
  }
  if (::testing::Test::HasFailure())
    for (const auto& host : hosts())
      std::printf("-- log of %s\n%s", host.c_str(), log(host).c_str());
  std::filesystem::remove_all(directory_);
}

void guard_hosts::write_config(const guard_options& options) {
  std::ofstream file{config_};
  file << "[cluster]\nname = \"test\"\nprofile = \"local\"\ninsecure = true\n\n[vip]\naddresses = "
       << (options.has_address ? "[\"" + std::string{address} + "/24\"]\n" : "[]\n") << options.vip
       << (options.vip.find("safety") == std::string::npos ? "safety = \"heartbeat\"\n" : "")
       << "\n"
       << options.extra_tables << "\n";
  int number = 0;
  for (const auto& host : hosts()) {
    const auto n = std::to_string(++number);
    file << "[[node]]\nname = \"" << host << "\"\naddress = \"10.77.0." << n << ":7101\"\n"
         << "admin = \"10.77.0." << n << ":8101\"\ndata = \"" << directory_ << "/" << host
         << "\"\npriority = " << 200 - number << "\n";
    if (host == options.witness)
      file << "witness = true\n";
    else if (options.has_address)
      file << "interface = \"e0\"\n";
    if (options.tls) file << "tls = \"" << directory_ << "/" << host << ".tls\"\n";
    if (options.second_path) file << "second_address = \"10.78.0." << n << ":7102\"\n";
  }
}

void guard_hosts::start(const std::string& host) {
  const netns_guard in_namespace{net(), host};
  pids_[host] = spawn_program({guard_program(), "run", "--config", config_, "--node", host},
                              directory_ + "/" + host + ".log");
}

void guard_hosts::start_all() {
  for (const auto& host : hosts()) start(host);
}

bool guard_hosts::start_group() {
  start_all();
  if (!answered_by("a")) return false;

  // The address can answer before the first heartbeat of the active node has arrived. A standby
  // that lost node a in between would take over too, but with "no node was active" as the reason.
  return eventually([this] {
    std::string table;
    command("a", {"status", "--config", config_}, table);
    return std::ranges::all_of(
        hosts(), [&](const std::string& host) { return active_node_of(host, table) == "a"; });
  });
}

void guard_hosts::signal(const std::string& host, int number) {
  ::kill(pids_.at(host), number);
}

void guard_hosts::kill(const std::string& host) {
  signal(host, SIGKILL);
  ::waitpid(pids_.at(host), nullptr, 0);
  pids_.erase(host);
}

int guard_hosts::stop(const std::string& host) {
  signal(host, SIGTERM);
  int status = 0;
  ::waitpid(pids_.at(host), &status, 0);
  pids_.erase(host);
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

std::string guard_hosts::log(const std::string& host) const {
  std::ifstream file{directory_ + "/" + host + ".log"};
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

int guard_hosts::command(const std::string& host, const std::vector<std::string>& arguments,
                         std::string& output) {
  const netns_guard in_namespace{net(), host};
  std::vector<std::string> all{guard_program()};
  all.insert(all.end(), arguments.begin(), arguments.end());
  return run_command(all, &output);
}

bool guard_hosts::log_has(const std::string& host, const std::string& text) {
  return eventually([&] { return log(host).find(text) != std::string::npos; });
}

}  // namespace understudy::test
