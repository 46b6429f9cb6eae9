// Tests the command line of an application (the counter example) with real processes on loopback:
// launching and stopping nodes, signals, operator commands, error messages and exit codes.
#include "runtime/live/net/http/http_client.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/program.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <regex>

namespace {

using test::program;
using testing::ContainsRegex;
using testing::HasSubstr;

const std::string counter = COUNTER_PROGRAM;

struct Cluster : testing::Test {
  test::temporary_directory directory;
  std::string file = directory.path() + "/counter.toml";
  std::vector<std::uint16_t> ports = understudy::free_ports(6);
  std::string service_name = "counter";

  Cluster() { write_config("demo"); }

  /// Writes the configuration file. `admin` is an admin address for all nodes; if empty, each node
  /// gets a separate port. `service` holds extra lines for the service's table.
  void write_config(const std::string& cluster, const std::string& admin = "",
                    const std::string& service = "") {
    std::ofstream out{file};
    out << "[cluster]\ninsecure = true\nname = \"" << cluster << "\"\n[service." << service_name
        << "]\n"
        << service;
    for (unsigned i = 0; i < 3; ++i) {
      std::string name(1, static_cast<char>('a' + i));
      out << "[[node]]\nname = \"" << name << "\"\naddress = \"127.0.0.1:" << ports[i]
          << "\"\nadmin = \""
          << (admin.empty() ? "127.0.0.1:" + std::to_string(ports[3 + i]) : admin)
          << "\"\ndata = \"" << directory.path() << "/" << name << "\"\n";
    }
  }

  std::vector<std::string> command_line(const std::string& command,
                                        std::vector<std::string> more = {}) {
    std::vector<std::string> all{command, "--config", file};
    all.insert(all.end(), more.begin(), more.end());
    return all;
  }
  test::run_result run(const std::string& command, std::vector<std::string> more = {}) {
    return test::run(counter, command_line(command, std::move(more)));
  }
  test::run_result add(const std::string& amount) {
    return run("call", {"counter", "x", "Add", R"({"amount":)" + amount + "}"});
  }

  // Waits for the startup line of `node` and returns the pid in that line. An empty `node` matches
  // any node. Throws if the line does not appear.
  static pid_t pid_of(program& cluster, const std::string& node) {
    auto line = cluster.line_with(node + " is up, process ");
    std::smatch found;
    if (!line || !std::regex_search(*line, found, std::regex{"process ([0-9]+)"}))
      throw std::runtime_error{node + " is not up:\n" + cluster.output()};
    return std::stoi(found[1]);
  }
};

TEST_F(Cluster, ServesRequestsAndShutsDownGracefully) {
  program cluster{counter, command_line("cluster")};
  ASSERT_TRUE(cluster.line_with("every node is up")) << cluster.output();
  for (const auto port : {ports[3], ports[4], ports[5]}) {  // Unlike `call`, curl does not retry.
    const auto listed = understudy::http_call({"127.0.0.1", port}, {"GET", "/api/v1/services", ""},
                                              std::chrono::seconds{30});
    EXPECT_TRUE(listed && (*listed).status == 200);
  }
  auto added = add("2");
  EXPECT_EQ(added.code, 0) << added.output;
  EXPECT_EQ(added.output, "{\"value\":2}\n");
  for (auto node : {"a", "b", "c"}) {
    auto got = run("call", {"--node", node, "counter", "x"});
    EXPECT_EQ(got.output, "{\"value\":2}\n") << node;
  }
  auto read = run("call", {"--node", "c", "--reads", "0ms", "counter", "x"});
  EXPECT_THAT(read.output, HasSubstr("{\"value\":2}\n"));
  EXPECT_THAT(read.output, HasSubstr("staleness at most "))
      << "c serves the read and reports the staleness";
  auto changes = run("call", {"--reads", "local", "counter", "x", "Add", R"({"amount":1})"});
  EXPECT_EQ(changes.code, 2);
  EXPECT_THAT(changes.output, HasSubstr("notReadOnly"));
  auto status = run("status");
  EXPECT_EQ(status.code, 0) << status.output;
  EXPECT_THAT(status.output, ContainsRegex("a +up +counter +(leader|follower)"));
  EXPECT_THAT(run("status", {"--json"}).output, HasSubstr("\"reachable\":true"));
  cluster.signal(SIGTERM);
  EXPECT_EQ(cluster.wait(), 0) << cluster.output();
  EXPECT_EQ(run("status").code, 1);
  EXPECT_EQ(add("1").code, 1);
}

TEST_F(Cluster, TransfersLeadershipToTheRequestedNode) {
  program cluster{counter, command_line("cluster")};
  const auto stopped = pid_of(cluster, "a");
  ASSERT_TRUE(cluster.line_with("every node is up")) << cluster.output();
  ASSERT_EQ(add("2").code, 0);
  for (auto node : {"b", "c", "b"}) {
    // On a busy machine, the successor may miss its election, which the command then reports.
    auto led = run("lead", {"--node", node});
    for (int i = 0; i < 10 && led.output.find("did not take over") != std::string::npos; ++i)
      led = run("lead", {"--node", node});
    EXPECT_EQ(led.code, 0) << led.output;
    EXPECT_THAT(led.output, HasSubstr(std::string{node} + " leads counter"));
    EXPECT_THAT(run("status").output, ContainsRegex(std::string{node} + " +up +counter +leader"));
  }
  EXPECT_THAT(run("lead", {"--node", "b"}).output, HasSubstr("b leads counter already"));
  EXPECT_EQ(add("1").output, "{\"value\":3}\n");
  auto unknown_node = run("lead", {"--node", "x"});
  EXPECT_EQ(unknown_node.code, 2);
  EXPECT_THAT(unknown_node.output, HasSubstr("there is no node x"));
  EXPECT_THAT(run("lead", {"--node", "a", "--service", "kv"}).output,
              HasSubstr("there is no service kv; it has counter"));
  EXPECT_EQ(run("lead").code, 2);
  ASSERT_EQ(kill(stopped, SIGSTOP), 0);
  auto silent = run("lead", {"--node", "a"});
  EXPECT_EQ(silent.code, 1);
  EXPECT_THAT(silent.output, HasSubstr("a is unreachable"));
  kill(stopped, SIGCONT);
  cluster.signal(SIGTERM);
  EXPECT_EQ(cluster.wait(), 0) << cluster.output();
}

TEST_F(Cluster, RestartsAKilledNode) {
  program cluster{counter, command_line("cluster")};
  auto first = pid_of(cluster, "b");
  ASSERT_EQ(add("1").output, "{\"value\":1}\n");
  kill(first, SIGKILL);
  EXPECT_TRUE(cluster.line_with("b exited with signal 9")) << cluster.output();
  EXPECT_NE(pid_of(cluster, "b"), first);
  EXPECT_EQ(add("1").output, "{\"value\":2}\n");
  cluster.signal(SIGINT);
  EXPECT_EQ(cluster.wait(), 0) << cluster.output();
}

TEST_F(Cluster, NodesExitWhenTheLauncherIsKilled) {
  program cluster{counter, command_line("cluster")};
  std::vector<pid_t> nodes;
  for (int i = 0; i < 3; ++i) nodes.push_back(pid_of(cluster, ""));
  cluster.signal(SIGKILL);
  for (auto node : nodes) EXPECT_TRUE(test::wait_for_process_exit(node));
}

// systemd and timeout(1) can deliver SIGTERM twice. The duplicate must not abort the graceful
// shutdown.
TEST_F(Cluster, TreatsADuplicateSigtermAsOne) {
  program cluster{counter, command_line("cluster")};
  ASSERT_TRUE(cluster.line_with("every node is up")) << cluster.output();
  cluster.signal(SIGTERM);
  ASSERT_TRUE(cluster.line_with("stopping")) << cluster.output();
  cluster.signal(SIGTERM);
  EXPECT_EQ(cluster.wait(), 0) << cluster.output();
  EXPECT_THAT(cluster.output(), HasSubstr("a is shutting down"));
}

// The default action would not do, because the kernel skips it for process 1 of a container.
TEST_F(Cluster, HandlesSigtermDuringAJoin) {
  program process{
      counter,
      {"run", "--node", "d", "--join", "127.0.0.1:" + std::to_string(ports[0]), "--address",
       "127.0.0.1:" + std::to_string(ports[1]), "--data", directory.path() + "/d"}};
  ASSERT_TRUE(process.line_with("d tries to join")) << process.output();
  process.signal(SIGTERM);
  EXPECT_EQ(process.wait(), 0) << process.output();
}

TEST_F(Cluster, RunsAllNodesInOneProcess) {
  program process{counter, command_line("run")};
  ASSERT_TRUE(process.line_with("c is up")) << process.output();
  EXPECT_EQ(add("3").output, "{\"value\":3}\n");
  process.signal(SIGTERM);
  EXPECT_EQ(process.wait(), 0) << process.output();
}

// By default, each of these signals terminates a process.
TEST_F(Cluster, IgnoresSignalsThatDoNotRequestShutdown) {
  for (auto command : {"run", "cluster"}) {
    program process{counter, command_line(command)};
    ASSERT_TRUE(process.line_with("c is up")) << process.output();
    for (int signal : {SIGHUP, SIGPIPE, SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGIO,
                       SIGXCPU, SIGXFSZ, SIGSTKFLT, SIGRTMIN, SIGRTMAX})
      process.signal(signal);
    EXPECT_TRUE(process.line_with("signal 10 (User defined signal 1) is ignored"));
    const auto added = add("1");
    EXPECT_EQ(added.code, 0) << added.output;
    process.signal(SIGQUIT);
    EXPECT_EQ(process.wait(), 0) << process.output();
  }
}

TEST_F(Cluster, ShutsDownGracefullyWhenTheTerminalCloses) {
  for (auto command : {"run", "cluster"}) {
    program process{counter, command_line(command), test::output_mode::terminal};
    ASSERT_TRUE(process.line_with("c is up")) << process.output();
    process.signal(SIGHUP);
    ASSERT_TRUE(process.line_with("signal 1 (Hangup) is ignored")) << process.output();
    process.close_terminal();
    EXPECT_EQ(process.wait(), 0) << process.output();
  }
}

TEST_F(Cluster, ReportsInvalidRequests) {
  program process{counter, command_line("run")};
  ASSERT_TRUE(process.line_with("c is up")) << process.output();
  EXPECT_EQ(run("call", {"counter", "x", "Add", R"({"amont":1})"}).code, 2);
  EXPECT_EQ(run("call", {"counter", "x", "Sub", "{}"}).output,
            "{\"error\":\"counter has no public request Sub; choose one of: Add\"}\n");
  EXPECT_EQ(run("call", {"--node", "z", "counter", "x"}).code, 2);
}

TEST_F(Cluster, FailsToStartWhenAPortIsInUse) {
  program process{counter, command_line("run", {"--node", "b"})};
  ASSERT_TRUE(process.line_with("b is up")) << process.output();
  auto second = run("run", {"--node", "b"});
  EXPECT_EQ(second.code, 1);
  EXPECT_THAT(second.output, HasSubstr("node b: "));
  EXPECT_THAT(second.output, HasSubstr("in use"));
  auto all = run("cluster");
  EXPECT_EQ(all.code, 1) << all.output;
  EXPECT_THAT(all.output, HasSubstr("b cannot start"));
}

TEST_F(Cluster, RejectsTheDataDirectoryOfAnotherCluster) {
  {
    program process{counter, command_line("run", {"--node", "a"})};
    ASSERT_TRUE(process.line_with("a is up")) << process.output();
    process.signal(SIGTERM);
    EXPECT_EQ(process.wait(), 0) << process.output();
  }
  write_config("other");
  auto refused = run("run", {"--node", "a"});
  EXPECT_EQ(refused.code, 1);
  EXPECT_THAT(refused.output, HasSubstr("belongs to node a of cluster demo"));
}

// Without this check, the service would start empty and silently ignore the data on disk.
TEST_F(Cluster, RejectsAnotherReplicationOnExistingData) {
  service_name = "kv";
  write_config("demo");
  {
    program process{KV_PROGRAM, command_line("run", {})};
    ASSERT_TRUE(process.line_with("is leader")) << process.output();
    process.signal(SIGTERM);
    EXPECT_EQ(process.wait(), 0) << process.output();
  }
  // The stored view would overrule the file.
  std::filesystem::remove(directory.path() + "/a/cluster-view");
  write_config("demo", "", "replication = \"leaderless\"\n");
  const auto refused = test::run(KV_PROGRAM, command_line("run", {"--node", "a"}));
  EXPECT_EQ(refused.code, 1);
  EXPECT_THAT(refused.output, HasSubstr("holds kv of replication = \"leader-follower\""));
}

TEST_F(Cluster, FailsToStartIfTheDataDirectoryCannotBeCreated) {
  std::ofstream{directory.path() + "/a"} << "a file";
  auto refused = run("run", {"--node", "a"});
  EXPECT_EQ(refused.code, 1);
  EXPECT_EQ(std::count(refused.output.begin(), refused.output.end(), '\n'), 1) << refused.output;
}

// All nodes have the same wildcard admin address, so every command reaches node a. The command must
// not attribute the responses of node a to other nodes or to another cluster.
TEST_F(Cluster, VerifiesTheIdentityOfTheRespondingNode) {
  write_config("demo", "0.0.0.0:" + std::to_string(ports[3]));
  program process{counter, command_line("run", {"--node", "a"})};
  ASSERT_TRUE(process.line_with("a is up")) << process.output();
  const auto status = run("status").output;
  EXPECT_THAT(status, ContainsRegex("a +up"));
  for (const auto* other : {"b", "c"}) {
    EXPECT_THAT(status, ContainsRegex(std::string{other} + " +unreachable +another node responds"));
    const auto called = run("call", {"--node", other, "counter", "x", "Add", R"({"amount":1})"});
    EXPECT_EQ(called.code, 1);
    EXPECT_THAT(called.output, HasSubstr("this is node a of cluster demo"));
  }
  write_config("staging", "0.0.0.0:" + std::to_string(ports[3]));
  EXPECT_THAT(run("status").output, ContainsRegex("a +unreachable"));
  EXPECT_EQ(run("nodes", {"remove", "b"}).code, 1);
}

// --config overrides UNDERSTUDY_CONFIG, which overrides the default file name. For example, an
// operator has the production file in the variable and passes the file of a test system.
TEST_F(Cluster, PrefersConfigOptionThenEnvironmentThenDefaultFile) {
  const std::vector<std::vector<std::string>> commands{
      {"run"},
      {"cluster"},
      {"status"},
      {"lead", "--node", "a"},
      {"nodes", "remove", "a"},
      {"losses", "--data", directory.path(), "--replay"},
      {"call", "counter", "x"}};
  const auto file_of = [](const test::run_result& command) {
    return command.output.substr(0, command.output.find(':'));
  };
  for (auto words : commands) {
    ::unsetenv("UNDERSTUDY_CONFIG");
    EXPECT_EQ(file_of(test::run(counter, words)), "counter.toml") << words[0];
    ::setenv("UNDERSTUDY_CONFIG", "variable.toml", 1);
    EXPECT_EQ(file_of(test::run(counter, words)), "variable.toml") << words[0];
    words.insert(words.begin() + 1, {"--config", "option.toml"});
    EXPECT_EQ(file_of(test::run(counter, words)), "option.toml") << words[0];
    ::unsetenv("UNDERSTUDY_CONFIG");
  }
}

TEST_F(Cluster, ExitsWithCodeTwoOnUsageErrors) {
  EXPECT_EQ(test::run(counter, {}).code, 2);
  EXPECT_EQ(test::run(counter, {"fly"}).code, 2);
  EXPECT_EQ(test::run(counter, {"--help"}).code, 0);
  EXPECT_EQ(run("run", {"--node", "z"}).output, file + ": there is no node z; it has a, b, c\n");
  auto missing = test::run(counter, {"run", "--config", "no-such.toml"});
  EXPECT_EQ(missing.code, 2);
  EXPECT_EQ(missing.output, "no-such.toml: cannot be read: No such file or directory\n");
}

}  // namespace
