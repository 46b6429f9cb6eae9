#pragma once
/// Test fixture that runs the echo actor in real processes. A node in the test process sends a
/// request every few milliseconds while the test kills, pauses or stops one of the processes.

#include "runtime/live/live_node.hpp"
#include "tests/support/program.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace understudy::test {

struct load_plan {
  std::chrono::milliseconds length{1800};
  std::chrono::milliseconds interval{5};
  std::chrono::milliseconds timeout{500};
  /// Every n-th request is a non-idempotent Charge. 0 means that all requests are idempotent.
  unsigned charge_every = 0;
  std::chrono::milliseconds fault_at{600};
  /// Injects the fault. Called once, `fault_at` after the start of the load.
  std::function<void()> inject_fault;
};

struct load_result {
  unsigned sent = 0;
  unsigned done = 0;
  unsigned rejected = 0;
  unsigned unknown = 0;
  unsigned echoes_failed = 0;  ///< The number of idempotent requests that did not succeed.
  std::map<std::string, unsigned> answered_by;  ///< Reply counts by node.
};

class live_backends {
 public:
  /// Starts nodes a, b and c as processes of `echo_program`, and waits until all three report that
  /// they are up.
  explicit live_backends(const std::string& echo_program);
  ~live_backends();

  ::test::program& process(const std::string& node) { return *processes_.at(node); }
  /// Returns the HTTP ports of nodes a, b and c.
  const std::vector<std::uint16_t>& admin_ports() const { return admin_ports_; }
  /// Waits until all nodes are healthy, sends the requests of `plan`, and returns once every
  /// request has an outcome.
  load_result run(const load_plan& plan);

 private:
  ::test::temporary_directory directory_;
  std::vector<std::uint16_t> admin_ports_;
  std::map<std::string, std::unique_ptr<::test::program>> processes_;
  cluster_config config_;
  live_system system_;
  std::unique_ptr<live_node> live_;
  caf::actor monitor_;
  caf::actor proxy_;
};

}  // namespace understudy::test
