#pragma once
/// Implements the `prober` interface, which runs health checks, with real sockets and child
/// processes, all polled by one thread.
///
/// Every probe ends by its timeout. A command that is still running at the timeout is killed
/// together with its process group and then reaped. No results are delivered after the prober is
/// destroyed.

#include "runtime/core/net/socket.hpp"
#include "runtime/ports/prober.hpp"

#include <memory>
#include <thread>

namespace understudy {

class live_prober final : public prober {
 public:
  live_prober();
  ~live_prober() override;

  void run(const probe_request& request, std::chrono::milliseconds timeout, caf::actor receiver,
           std::function<void(const probe_result&)> on_done) override;

 private:
  struct impl;
  std::shared_ptr<impl> impl_;
  std::thread thread_;
};

}  // namespace understudy
