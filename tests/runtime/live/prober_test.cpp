// Tests the live prober, which runs TCP, HTTP and command health checks, against real sockets and
// processes.
#include "runtime/caf/task.hpp"
#include "runtime/live/probes/live_command.hpp"
#include "runtime/live/probes/live_prober.hpp"
#include "tests/support/caf_config.hpp"
#include "tests/support/temporary_directory.hpp"

#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <csignal>
#include <fcntl.h>
#include <fstream>
#include <future>
#include <map>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct task_runner_actor : caf::event_based_actor {
  using event_based_actor::event_based_actor;
  caf::behavior make_behavior() override {
    return {[](const task& work) { work(); }};
  }
};

struct Prober : testing::Test {
  Prober() { receiver = system.spawn<task_runner_actor>(); }
  ~Prober() override { caf::anon_send_exit(receiver, caf::exit_reason::kill); }

  probe_result run_probe(const probe_request& request, std::chrono::milliseconds timeout = 20s) {
    auto promise = std::make_shared<std::promise<probe_result>>();
    auto result = promise->get_future();
    prober->run(request, timeout, receiver,
                [promise](const probe_result& r) { promise->set_value(r); });
    return result.get();
  }
  static probe_request command(const std::string& script) {
    probe_request request;
    request.kind = probe_kind::command;
    request.command = {"/bin/sh", "-c", script};
    return request;
  }

  understudy::test::caf_config config;
  caf::actor_system system{config};
  caf::actor receiver;
  std::unique_ptr<live_prober> prober = std::make_unique<live_prober>();
};

// A subreaper adopts orphans, as process 1 of a container does.
TEST_F(Prober, LeavesNoZombieOfAProcessThatACommandHasLeftBehind) {
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  const auto restore = kj::defer([] { ::prctl(PR_SET_CHILD_SUBREAPER, 0); });
  auto started = start_without_output({"/bin/sh", "-c", "sleep 1000 &"}, {});
  ASSERT_TRUE(started);
  ASSERT_TRUE(await_exit(started->pid));
  ::kill(-started->pid, SIGKILL);
  siginfo_t orphan{};
  ASSERT_EQ(::waitid(P_PGID, static_cast<id_t>(started->pid), &orphan, WEXITED | WNOWAIT), 0);

  run_probe(command("true"));
  EXPECT_EQ(::waitpid(orphan.si_pid, nullptr, WNOHANG), -1);
}

// A lease on a file blocks its execution, as a silent file server would.
TEST_F(Prober, RunsOtherProbesWhileACommandCannotStart) {
  const test::temporary_directory folder;
  const auto script = folder.path() + "/check";
  std::ofstream{script} << "#!/bin/sh\n";
  ASSERT_EQ(::chmod(script.c_str(), 0700), 0);
  const owned_socket file{::open(script.c_str(), O_RDONLY | O_CLOEXEC)};
  ASSERT_EQ(::fcntl(file.get(), F_SETSIG, SIGURG), 0);  // That signal is ignored.
  if (::fcntl(file.get(), F_SETLEASE, F_WRLCK) != 0) GTEST_SKIP() << "no leases on this disk";

  probe_request blocked;
  blocked.kind = probe_kind::command;
  blocked.command = {script};
  const auto has_ended = std::make_shared<std::atomic<bool>>(false);
  prober->run(blocked, 20s, receiver, [has_ended](const probe_result&) { *has_ended = true; });
  while (::fcntl(file.get(), F_GETLEASE) == F_WRLCK) std::this_thread::yield();

  EXPECT_TRUE(run_probe(command("sleep 0.1")).healthy);
  EXPECT_FALSE(*has_ended);
}

/// A TCP server that sends a fixed response to the first client and records the client's request.
struct fixed_response_server {
  explicit fixed_response_server(std::string text) : response(std::move(text)) {
    auto bound = listen_on_all({"127.0.0.1", 0}, "test");
    listener = std::move(bound->front());
    where = {"127.0.0.1", bound_port(listener)};
  }
  void serve() {
    thread = std::jthread{[this] {
      int taken = -1;
      while ((taken = ::accept(listener.get(), nullptr, nullptr)) < 0) std::this_thread::yield();
      const owned_socket client{taken};
      std::array<char, 1024> got;
      received.assign(got.data(),
                      static_cast<std::size_t>(::recv(client.get(), got.data(), got.size(), 0)));
      (void)::send(client.get(), response.data(), response.size(), MSG_NOSIGNAL);
    }};
  }
  std::string response;
  std::string received;
  owned_socket listener;
  endpoint where;
  std::jthread thread;
};

TEST_F(Prober, TcpProbeSucceedsOnlyIfThePortIsOpen) {
  fixed_response_server server{""};
  probe_request request;
  request.address = server.where;
  EXPECT_TRUE(run_probe(request).healthy);
  server.listener = owned_socket{};
  const auto refused = run_probe(request);
  EXPECT_FALSE(refused.healthy);
  EXPECT_EQ(refused.reason, "connection refused");
}

TEST_F(Prober, HttpProbeChecksTheStatusCode) {
  for (const auto& [response_text, reason] : std::map<std::string, std::string>{
           {"HTTP/1.1 204 No Content\r\n\r\n", ""},
           {"HTTP/1.1 200 OK\n", ""},
           {"HTTP/1.0 503 Service Unavailable\r\n\r\n", "status 503"},
           {"SSH-2.0-OpenSSH_9.2\r\n", "invalid HTTP response"},
           {"HTTP/1.1", "connection closed before the HTTP status line"}}) {
    fixed_response_server server{response_text};
    server.serve();
    probe_request request;
    request.kind = probe_kind::http;
    request.address = server.where;
    request.path = "/up";
    request.host = "www.example.test";
    const auto got = run_probe(request);
    server.thread.join();
    EXPECT_EQ(got.healthy, reason.empty()) << response_text;
    EXPECT_EQ(got.reason, reason) << response_text;
    EXPECT_THAT(
        server.received,
        testing::StartsWith("GET /up HTTP/1.1\r\nConnection: close\r\nHost: www.example.test\r\n"));
  }
}

TEST_F(Prober, FailsAProbeAtTheTimeout) {
  fixed_response_server server{""};  // the connection succeeds, but no response follows
  probe_request request;
  request.kind = probe_kind::http;
  request.address = server.where;
  const auto got = run_probe(request, 30ms);
  EXPECT_FALSE(got.healthy);
  EXPECT_EQ(got.reason, "no response within 30 ms");
}

TEST_F(Prober, HungProbesDelayNeitherAnotherProbeNorTheShutdown) {
  fixed_response_server silent{""};
  probe_request request;
  request.kind = probe_kind::http;
  request.address = silent.where;
  for (const auto& hung : {request, command("sleep 100000")})
    prober->run(hung, 100'000s, receiver, [](const probe_result&) { ADD_FAILURE(); });
  EXPECT_TRUE(run_probe(command("exit 0")).healthy);
  prober.reset();
}

TEST_F(Prober, ACommandWhoseExitCodeIsLostHasFailed) {
  const auto previous = std::signal(SIGCHLD, SIG_IGN);
  EXPECT_FALSE(run_probe(command("exit 1")).healthy);
  EXPECT_FALSE(run_command({.arguments = {"/bin/sh", "-c", "exit 1"}, .environment = {}}).outcome);
  std::signal(SIGCHLD, previous);
}

TEST_F(Prober, CommandProbeChecksTheExitCode) {
  EXPECT_TRUE(run_probe(command("exit 0")).healthy);
  EXPECT_EQ(run_probe(command("exit 3")).reason, "exit code 3");
  EXPECT_EQ(run_probe(command("kill -9 $$")).reason, "signal 9");
  probe_request missing = command("");
  missing.command = {"/no/such/program"};
  EXPECT_THAT(run_probe(missing).reason, testing::HasSubstr("/no/such/program"));
}

TEST_F(Prober, VariablesOfACommandReplaceInheritedOnes) {
  ASSERT_NE(std::getenv("PATH"), nullptr);
  auto request = command("[ \"$PATH\" = /given ]");
  request.environment = {"PATH=/given"};
  EXPECT_TRUE(run_probe(request).healthy);
}

TEST_F(Prober, KillsATimedOutCommandAndItsChildren) {
  int pipe_ends[2];
  ASSERT_EQ(::pipe(pipe_ends), 0);
  owned_socket reads{pipe_ends[0]};
  owned_socket writes{pipe_ends[1]};  // both child processes inherit this end
  const auto got = run_probe(command("sleep 1000 & sleep 1000"), 300ms);
  EXPECT_EQ(got.reason, "no response within 300 ms");
  writes = owned_socket{};
  char byte = 0;
  EXPECT_EQ(::read(reads.get(), &byte, 1), 0);  // EOF means that both processes have exited
}

TEST_F(Prober, RunsManyProbesConcurrently) {
  fixed_response_server server{""};
  std::atomic<int> ended{0};
  std::promise<void> all;
  probe_request request;
  request.address = server.where;
  for (int i = 0; i < 200; ++i)
    prober->run(request, 20s, receiver, [&](const probe_result&) {
      if (++ended == 200) all.set_value();
    });
  all.get_future().get();
}

}  // namespace
}  // namespace understudy
