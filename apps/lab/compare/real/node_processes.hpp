#pragma once
/// The nodes of a system under test as processes on this machine, each node with one or more.
///
/// With `cables` each node is on a host of its own; without them all are on loopback, and there is
/// no address that moves. The destructor ends them and removes their data. Errors:
/// std::runtime_error.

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
  /// `what` outlives this.
  node_processes(std::size_t nodes, system_under_test& system,
                 std::unique_ptr<netns_topology> network);
  ~node_processes();
  node_processes(const node_processes&) = delete;
  node_processes& operator=(const node_processes&) = delete;

  std::size_t size() const { return nodes_.size(); }
  const node_layout& layout(std::size_t node) const { return nodes_[node].layout; }
  const netns_topology* topology() const { return topology_.get(); }

  /// What does not run. False: processes that were asked to end have not yet, and none is started;
  /// they are killed, which may take the kernel seconds.
  [[nodiscard]] bool start(std::size_t node);
  void signal(std::size_t node, int signal_number);
  /// Whether all its processes are there, and none was killed; takes what they wrote and their
  /// ends.
  bool running(std::size_t node);
  /// Killed, and not ended yet: the kernel may take a while, in which the ports stay open.
  bool dying(std::size_t node);
  bool paused(std::size_t node) const { return nodes_[node].paused; }
  bool is_partitioned(std::size_t node) const { return nodes_[node].partitioned; }
  void partition(std::size_t node, bool one_way);
  /// The machine is gone before its processes are: nobody hears that they end.
  void power_off(std::size_t node);
  void heal(std::size_t node);

  std::uint64_t disk_bytes() const;
  std::uint64_t memory_bytes() const;
  /// User and system, of the processes as they run now.
  duration cpu_time() const;
  /// What the nodes wrote last, for people when a run fails.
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
    int stop_signal = 0;  ///< the signal that asked it to end, or killed it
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
