#pragma once
/// Runs the nodes of a `lab compare --real` run as child processes on this machine.
///
/// With a netns_topology, each node runs in a separate network namespace. Without a topology, all
/// nodes use the loopback interface, and virtual IP addresses are unavailable. The destructor kills
/// all processes and deletes the data directories. Failures throw std::runtime_error.

#include <understudy/config.hpp>

#include "apps/cli/launcher/child_process.hpp"
#include "apps/lab/compare/real/netns.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace understudy::compare {

/// The name, addresses and data directory of one node.
struct node_layout {
  std::string name;       ///< The node name, such as "a".
  endpoint peer_address;  ///< The address for traffic from other nodes.
  endpoint client_address;
  std::string data_directory;  ///< The node's private directory, which does not exist yet.
};

struct node_command {
  std::string path;
  std::vector<std::string> args;  ///< The argument vector, including the program name.
};

class node_processes {
 public:
  /// Writes the configuration of `nodes` into `directory`, and returns the program of each node.
  using configure_function = std::function<std::vector<node_command>(
      const std::string& directory, const std::vector<node_layout>& nodes)>;

  /// Calls `configure` once. `network` may be null.
  node_processes(std::size_t nodes, const configure_function& configure,
                 std::unique_ptr<netns_topology> network);
  ~node_processes();
  node_processes(const node_processes&) = delete;
  node_processes& operator=(const node_processes&) = delete;

  std::size_t size() const { return nodes_.size(); }
  const node_layout& layout(std::size_t node) const { return nodes_[node].layout; }
  const netns_topology* topology() const { return topology_.get(); }

  /// Starts `node` unless it is running. If an earlier process of the node was
  /// signaled to stop but has not exited yet, sends SIGKILL instead and starts nothing.
  /// @returns false if nothing was started for that reason. The caller should retry, because the
  ///   kernel may need seconds to end a process.
  [[nodiscard]] bool start(std::size_t node);
  void signal(std::size_t node, int signal_number);
  /// Returns true if `node` is alive and was not sent SIGKILL. Also collects the node's output, and
  /// reaps its process if it has exited.
  bool running(std::size_t node);
  /// Returns true if `node` was sent SIGKILL but has not exited yet, so its TCP ports are still
  /// open.
  bool dying(std::size_t node);
  bool paused(std::size_t node) const { return nodes_[node].paused; }
  bool is_partitioned(std::size_t node) const { return nodes_[node].partitioned; }
  void partition(std::size_t node, bool one_way);
  /// Emulates a power loss. Disconnects `node` before killing its process, so that peers receive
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
  struct node {
    node_layout layout;
    node_command program;
    child_process child = {};
    std::string output_tail = {};
    bool paused = false;
    int stop_signal = 0;  ///< SIGTERM or SIGKILL if the node was signaled to stop, otherwise 0.
    bool partitioned = false;
  };

  static bool is_alive(node& each);

  std::string directory_;
  std::unique_ptr<netns_topology> topology_;
  std::vector<node> nodes_;
};

}  // namespace understudy::compare
