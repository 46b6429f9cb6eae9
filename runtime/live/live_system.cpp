#include "runtime/live/live_system.hpp"

#include "runtime/core/transport/quiet_thread.hpp"
#include "runtime/live/memory/allocator.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/posix/live_crash_recorder.hpp"

#include <csignal>

namespace understudy {

live_system::live_system(bool owns_process, unsigned workers,
                         std::function<void(std::size_t)> on_abandoned)
    : loop_system(workers, std::move(on_abandoned), live_crash_recorder::watch_caf_worker) {
  if (!owns_process) return;
  retain_freed_memory(true);
  raise_descriptor_limit();
  ignore_signal(SIGPIPE);
}

}  // namespace understudy
