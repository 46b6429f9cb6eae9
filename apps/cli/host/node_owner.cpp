#include "apps/cli/host/node_owner.hpp"

#include "apps/cli/commands/common.hpp"
#include "runtime/live/output/line_output.hpp"

#include <cstdlib>
#include <fcntl.h>
#include <unistd.h>

namespace understudy {

bool process_owner::take_stop_request(const event_logger& log) {
  const bool was_signalled = is_signalled_;
  while (const auto received = signals_.next())
    if (!received->requests_shutdown)
      log(ignored_signal_text(received->number));
    else if (!std::exchange(is_signalled_, true))
      second_signal_timer_.arm(second_signal_delay);
    else if (ready_fd_ < 0 && second_signal_timer_.expired())
      std::_Exit(exit_failed);
  return is_signalled_ && !was_signalled;
}

void process_owner::on_up() {
  notifier_.report_ready();
  if (ready_fd_ < 0) return;
  line_output::shared({})->flush();  // The launcher must see the log lines before the ready byte.
  [[maybe_unused]] auto written = write(ready_fd_, "1", 1);
  // The number stays taken, because the program may start again with the same arguments.
  const owned_socket null{::open("/dev/null", O_WRONLY | O_CLOEXEC)};
  ::dup2(null.get(), ready_fd_);
}

void process_owner::on_stuck() {
  std::_Exit(exit_failed);
}

}  // namespace understudy
