#pragma once
/// Runs one child process per node, and restarts children that exit. The subcommand `cluster` and
/// the option `run --processes` use the launcher.
///
/// The launcher is a poll() loop that prints each child's output, prefixed with the
/// node name. Restarts use exponential backoff from 200 ms to 5 s. The backoff resets after a child
/// has been up for 10 s. If a child exits before ever becoming ready, the launcher stops the whole
/// cluster, because a restart cannot fix causes such as a TCP port in use.
///
/// On SIGINT or SIGTERM, the launcher stops the children one at a time in reverse order. Each child
/// gets SIGTERM, and SIGKILL if the child is still running after 12 s. A second shutdown signal
/// kills all children, unless the signal arrives within second_signal_delay of the first.

#include "apps/cli/commands/commands.hpp"
#include "apps/cli/launcher/child_process.hpp"
#include "apps/cli/launcher/service_notifier.hpp"
#include "runtime/live/output/line_output.hpp"

#include <deque>
#include <poll.h>
#include <string>
#include <vector>

namespace understudy {

/// The processes that a launcher runs.
struct launch_plan {
  struct node {
    std::string name;
    std::vector<std::string> arguments;  ///< The command line, including the program's name.
    std::string data;                    ///< The node's data directory.
    bool waits_for_first = false;        ///< If true, starts only after the first node is up.
  };
  std::vector<node> nodes = {};
  std::vector<std::string> banner = {};  ///< The lines to print at the start.
  std::string dashboard_url = {};        ///< Printed once all nodes are up, unless empty.
  bool prefixes_output = true;           ///< If true, each line starts with the node's name.
};

class launcher {
 public:
  explicit launcher(launch_plan plan);
  /// Runs until every child has exited, and returns the process exit code.
  int run();

 private:
  enum class phase { waiting, starting, up, backing_off, exited };
  struct child {
    std::string node;
    std::vector<std::string> arguments;
    std::string data;
    child_process process;
    line_splitter lines;
    /// The timer of this child process. On expiry, the launcher resets the restart backoff of a
    /// running child, or restarts a child that has exited. During a shutdown, the launcher kills
    /// the child instead.
    timer alarm;
    phase state = phase::exited;
    bool was_ready = false;
    unsigned failures = 0;  ///< The number of consecutive failures of this child process.
  };

  void print_line(std::string text);
  void print_output(const child& c, const std::string& line);
  void start(child& c);
  void on_ready(child& c);
  /// Starts the nodes that have waited for `c`, and reports readiness if `c` was the last node.
  void end_start(child& c);
  void on_alarm(child& c);
  void on_child_exit(child& c, int status);
  void schedule_restart(child& c, int status);
  void on_signal(const received_signal& received);
  void stop(int code);
  void stop_next();
  bool all_exited() const;
  void forward_lines(child& c);
  void drain(child& c);
  void reap_children();

  std::vector<pollfd> poll_set();
  void handle_events(const std::vector<pollfd>& ready);

  service_notifier notifier_;
  signal_queue signals_;
  /// Queues the output, so that a slow terminal or pipe blocks neither the launcher nor a child.
  line_output output_;
  /// Started by the first shutdown signal. After this timer expires, another signal kills all child
  /// processes.
  timer second_signal_timer_;
  std::deque<child> children_;
  std::string dashboard_url_;  ///< Empty if no node has an admin address.
  bool prefixes_output_;
  bool stopping_ = false;
  bool ready_announced_ = false;
  int exit_code_ = exit_ok;
};

}  // namespace understudy
