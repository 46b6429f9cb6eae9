#pragma once
/// Runs programs as in containers: each pod is a network namespace, and the test decides which
/// names resolve. The pods "a", "b" and "c" have the addresses 10.77.0.1 to 10.77.0.3.
///
/// The fixture moves the test into a mount namespace with its own /etc/hosts and /etc/resolv.conf.
/// The name server is 127.0.0.53, where nothing listens unless a test opens the port.

#include "runtime/core/transport/socket.hpp"
#include "tests/support/network_namespaces.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <optional>

namespace understudy::test {

class pod_fixture : public testing::Test {
 protected:
  void SetUp() override;
  void TearDown() override;

  /// Replaces the content of a file in the working directory of all commands.
  void write(const std::string& file, const std::string& text) const;
  /// Replaces /etc/hosts.
  void set_hosts(const std::string& text) const { write("hosts", text); }

  /// Runs a shell command in `pod`, and returns the output. The programs of the project are on the
  /// PATH, and read cluster.toml.
  std::string run(const std::string& pod, const std::string& command) const;
  /// Starts a program in `pod`. `name` identifies the process in the other functions.
  void start(const std::string& name, const std::string& pod, const std::string& command);
  /// Sends a signal to a process, and returns the exit code, or -1 if the process was killed or is
  /// still running after 10 s.
  int stop(const std::string& name, int signal);
  /// Returns the output of all processes that were started as `name`.
  std::string log_of(const std::string& name) const;

  /// Repeats `command` in `pod` until the output contains `text`.
  testing::AssertionResult prints(const std::string& pod, const std::string& command,
                                  const std::string& text) const;
  /// Waits until the output of a process contains `text`.
  testing::AssertionResult logs(const std::string& name, const std::string& text) const;

  const temporary_directory directory;
  std::optional<network_namespaces> pods;

 private:
  std::vector<std::string> arguments_of(const std::string& pod, const std::string& command) const;
  testing::AssertionResult await_text(const std::function<std::string()>& read,
                                      const std::string& text) const;

  std::map<std::string, pid_t> processes_;
};

}  // namespace understudy::test
