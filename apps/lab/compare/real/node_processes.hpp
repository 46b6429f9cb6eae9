#pragma once
/// Runs the nodes of a system under test as child processes on this machine. A node may consist of
/// several processes.
///
/// With a netns_topology, each node runs in a separate network namespace. Without a topology, all
/// nodes use the loopback interface, and virtual IP addresses are unavailable. The destructor kills
/// all processes and deletes the data directories. Failures throw std::runtime_error.

#include "apps/cli/launcher/child_process.hpp"
#include "apps/lab/compare/real/netns.hpp"
#include "apps/lab/compare/real/system_under_test.hpp"

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace understudy::compare {

class node_processes {
 public:
  /// `system` must outlive this object. `network` may be null.
  node_processes(std::size_t nodes, system_under_test& system,
                 std::unique_ptr<netns_topology> network);
  ~node_processes();
  node_processes(const node_processes&) = delete;
  node_processes& operator=(const node_processes&) = delete;

  std::size_t size() const { return nodes_.size(); }
  const node_layout& layout(std::size_t node) const { return nodes_[node].layout; }
  const netns_topology* topology() const { return topology_.get(); }

  /// Starts each process of `node` that is not running. If an earlier process of the node was
  /// signaled to stop but has not exited yet, sends SIGKILL instead and starts nothing.
  /// @returns false if nothing was started for that reason. The caller should retry, because the
  ///   kernel may need seconds to end a process.
  [[nodiscard]] bool start(std::size_t node);
  void signal(std::size_t node, int signal_number);
  /// Returns true if all processes of `node` are alive and were not sent SIGKILL. Also collects the
  /// processes' output and reaps exited processes.
  bool running(std::size_t node);
  /// Returns true if `node` was sent SIGKILL but one of the node's processes has not exited yet.
  /// The node's TCP ports stay open until that process exits.
  bool dying(std::size_t node);
  bool paused(std::size_t node) const { return nodes_[node].paused; }
  bool is_partitioned(std::size_t node) const { return nodes_[node].partitioned; }
  void partition(std::size_t node, bool one_way);
  /// Emulates a power loss. Disconnects `node` before killing the processes, so that peers receive
  /// no TCP reset.
  void power_off(std::size_t node);
  void heal(std::size_t node);

  std::uint64_t disk_bytes() const;
  std::uint64_t memory_bytes() const;
  /// Returns the total user and system CPU time of the currently running processes.
  duration cpu_time() const;
  /// Returns the last output of each process, for error messages.
  std::string recent_output() const;

 private:
  struct process {
    child_process child = {};
    std::string output_tail = {};
  };
  struct node {
    node_layout layout;
    std::vector<process> processes = {};
    bool paused = false;
    int stop_signal = 0;  ///< SIGTERM or SIGKILL if the node was signaled to stop, otherwise 0.
    bool partitioned = false;
  };

  static bool is_alive(process& proc);
  void kill_all();

  system_under_test& system_;
  std::string directory_;
  std::unique_ptr<netns_topology> topology_;
  std::vector<node> nodes_;
};

}  // namespace understudy::compare
