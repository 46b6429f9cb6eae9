#include "tests/system/namespaces/pod_fixture.hpp"

#include "tests/support/process_cluster.hpp"

#include <sched.h>
#include <spawn.h>

#include <csignal>
#include <fstream>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

namespace understudy::test {

void pod_fixture::SetUp() {
  if (const auto reason = netns_skip_reason(); !reason.empty()) GTEST_SKIP() << reason;
  ASSERT_EQ(::unshare(CLONE_NEWNS), 0);
  ASSERT_EQ(::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr), 0);
  set_hosts("");
  write("resolv.conf", "nameserver 127.0.0.53\n");
  for (const std::string file : {"hosts", "resolv.conf"})
    ASSERT_EQ(
        ::mount((directory / file).c_str(), ("/etc/" + file).c_str(), nullptr, MS_BIND, nullptr),
        0);
  pods.emplace(std::vector<std::string>{"a", "b", "c"});
}

void pod_fixture::TearDown() {
  while (!processes_.empty()) {
    const auto name = processes_.begin()->first;
    if (HasFailure()) std::printf("output of %s:\n%s", name.c_str(), log_of(name).c_str());
    stop(name, SIGKILL);
  }
  if (!pods) return;
  ::umount2("/etc/hosts", MNT_DETACH);
  ::umount2("/etc/resolv.conf", MNT_DETACH);
}

void pod_fixture::write(const std::string& file, const std::string& text) const {
  std::ofstream{directory / file} << text;
}

std::vector<std::string> pod_fixture::arguments_of(const std::string& pod,
                                                   const std::string& command) const {
  return {"ip",
          "netns",
          "exec",
          pods->namespace_of(pod),
          "sh",
          "-c",
          "cd " + directory.path() +
              "; export PATH=" PROGRAM_DIRECTORY
              ":$PATH UNDERSTUDY_CONFIG=cluster.toml no_proxy='*'; " +
              command};
}

std::string pod_fixture::run(const std::string& pod, const std::string& command) const {
  std::string output;
  run_command(arguments_of(pod, command), &output);
  return output;
}

void pod_fixture::start(const std::string& name, const std::string& pod,
                        const std::string& command) {
  auto words = arguments_of(pod, "exec env " + command + " >>" + name + ".log 2>&1");
  std::vector<char*> pointers;
  for (auto& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  pid_t pid = 0;
  ASSERT_EQ(::posix_spawnp(&pid, "ip", nullptr, nullptr, pointers.data(), environ), 0);
  processes_[name] = pid;
}

int pod_fixture::stop(const std::string& name, int signal) {
  const auto pid = processes_.at(name);
  processes_.erase(name);
  ::kill(pid, signal);
  int status = 0;
  if (eventually([&] { return ::waitpid(pid, &status, WNOHANG) == pid; }, std::chrono::seconds{10}))
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  ::kill(pid, SIGKILL);
  ::waitpid(pid, &status, 0);
  return -1;
}

std::string pod_fixture::log_of(const std::string& name) const {
  std::ifstream in{directory / (name + ".log")};
  return {std::istreambuf_iterator<char>{in}, {}};
}

testing::AssertionResult pod_fixture::await_text(const std::function<std::string()>& read,
                                                 const std::string& text) const {
  std::string output;
  if (eventually([&] { return (output = read()).find(text) != output.npos; }))
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << "\"" << text << "\" is missing from:\n" << output;
}

testing::AssertionResult pod_fixture::prints(const std::string& pod, const std::string& command,
                                             const std::string& text) const {
  return await_text([&] { return run(pod, command); }, text);
}

testing::AssertionResult pod_fixture::logs(const std::string& name, const std::string& text) const {
  return await_text([&] { return log_of(name); }, text);
}

}  // namespace understudy::test
