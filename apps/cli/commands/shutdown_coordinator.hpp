#pragma once
/// Waits in a program's first thread until the nodes that it runs have ended, and has them end in
/// order when a signal asks for it, or when one of them has given up.
///
/// What has not ended after 10 s is killed; 10 s later the process ends as it is, and so it does
/// at a second signal that does not come at once after the first.

#include "apps/cli/launcher/descriptors.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <memory>
#include <vector>

namespace understudy {

/// To be made before any thread starts: it takes the process's signals.
class shutdown_coordinator {
 public:
  /// `launched`: by a launcher, which kills what must end at once. Its signal may follow one of
  /// systemd's, so that a second one means nothing.
  explicit shutdown_coordinator(bool launched = false) : launched_(launched) {}

  /// `root`: of the node's actors.
  void add(node_ptr node, const caf::actor& root);
  /// Until all have ended. Calls `starting`, if it is given, every 10 ms until it returns false.
  /// The process's exit code: 0 when they have ended in order, else 1.
  int wait(const std::function<bool()>& is_starting = {});

 private:
  struct watched_node;

  void on_signal(const received_signal& received);
  void on_timer();
  void stop_all(caf::exit_reason reason);
  bool all_exited();

  signal_queue signals_;
  timer timer_;
  timer second_signal_timer_;  ///< went off: one more signal ends the process at once
  std::vector<std::shared_ptr<watched_node>> nodes_;
  bool launched_;
  bool signalled_ = false;
  bool stopping_ = false;
  bool killing_ = false;
  bool failed_ = false;
};

}  // namespace understudy
