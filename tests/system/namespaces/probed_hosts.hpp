#pragma once
/// Test fixture that connects several hosts and a client to one switch, using network namespaces.
/// Each host runs a UDP server that listens on all addresses of the host and replies with the
/// host's name. The client sends a probe to the virtual address every 2 ms and records the replies.

#include "tests/support/network_namespaces.hpp"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace understudy::test {

using test_clock = std::chrono::steady_clock;

class probed_hosts {
 public:
  static constexpr const char* address = "10.77.0.100";

  explicit probed_hosts(std::vector<std::string> hosts);
  ~probed_hosts();
  probed_hosts(const probed_hosts&) = delete;
  probed_hosts& operator=(const probed_hosts&) = delete;

  network_namespaces& net() { return net_; }
  const network_namespaces& net() const { return net_; }
  const std::vector<std::string>& hosts() const { return hosts_; }

  /// Waits until the most recent `in_a_row` replies all come from `host` and arrived after the
  /// start of the call. Returns false after 60 s.
  bool answered_by(const std::string& host, int in_a_row = 10);
  /// Waits until `host` is the only host with the virtual address. Returns false after 60 s.
  bool address_is_only_at(const std::string& host);
  /// Waits until the predicate returns true. Returns false after 60 s.
  bool eventually(const std::function<bool()>& predicate);

  /// Returns the longest time without a reply between `from` and `to`.
  std::chrono::microseconds longest_gap(test_clock::time_point from, test_clock::time_point to);
  /// Returns the number of replies that `host` has sent since the given time.
  int answers(const std::string& host, test_clock::time_point since);

 private:
  struct answer {
    test_clock::time_point when;
    std::string responder;
  };
  void serve(int socket, const std::string& name);
  void send_probes(int socket);

  network_namespaces net_;
  std::vector<std::string> hosts_;
  std::atomic<bool> stopping_{false};
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<answer> answers_;
  std::vector<std::thread> threads_;
};

/// Starts a program in the background and returns the process id. Appends the program's stdout and
/// stderr to the file `output`.
int spawn_program(const std::vector<std::string>& command_line, const std::string& output);

}  // namespace understudy::test
