#pragma once
/// Implements the `prober` interface, which runs health checks, with real sockets and child
/// processes, all served by one thread.
///
/// Every probe ends by its timeout. A command that is still running at the timeout is killed
/// together with its process group and then reaped. No results are delivered after the prober is
/// destroyed.

#include "runtime/live/net/io_loop.hpp"
#include "runtime/ports/prober.hpp"

namespace understudy {

class live_prober final : public prober {
 public:
  void run(const probe_request& request, std::chrono::milliseconds timeout, caf::actor receiver,
           std::function<void(const probe_result&)> on_done) override;

 private:
  io_thread thread_;
};

}  // namespace understudy
