#pragma once
/// Runs a process per node of a cluster and keeps them running.
///
/// Single-threaded, around poll(). Prints what the children write, prefixed with their node.
/// A child that dies is started again after a backoff that doubles from 200 ms to 5 s; one
/// that stayed up for ten seconds begins at 200 ms again. A child that exits before it ever was
/// ready has a problem that a restart does not mend (a port in use): everything stops.
/// SIGINT, SIGTERM: children are stopped one after another, last first, each with SIGTERM
/// and after 12 s with SIGKILL. A second signal, not at once after the first, kills all of them.

#include "apps/cli/commands/commands.hpp"
#include "apps/cli/launcher/child_process.hpp"
#include "apps/cli/launcher/terminal.hpp"

#include <deque>
#include <poll.h>
#include <string>
#include <vector>

namespace understudy {

class launcher {
 public:
  launcher(const cluster_config& config, const logging_options& log);
  /// Returns the exit code once every child has ended.
  int run();

 private:
  enum class phase { starting, up, backing_off, exited };
  struct child {
    std::string node;
    std::vector<std::string> arguments;
    child_process process;
    line_splitter lines;
    timer alarm;  ///< starting, up: that it runs well; waiting: restart; stopping: kill
    phase state = phase::exited;
    bool was_ready = false;
    unsigned failures = 0;  ///< in a row
  };

  void print_banner(const cluster_config& config);
  void start(child& c);
  void on_ready(child& c);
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
  void flush();

  signal_queue signals_;
  terminal terminal_;
  timer second_signal_timer_;  ///< went off: one more signal kills
  std::deque<child> children_;
  bool stopping_ = false;
  bool ready_announced_ = false;
  int exit_code_ = exit_ok;
};

}  // namespace understudy
