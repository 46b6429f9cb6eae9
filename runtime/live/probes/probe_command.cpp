// Implements health check probes that run an external command.
#include "runtime/core/net/posix_error.hpp"
#include "runtime/live/probes/live_command.hpp"
#include "runtime/live/probes/probe_job.hpp"

#include <csignal>
#include <poll.h>
#include <sys/wait.h>
#include <utility>

namespace understudy {

namespace {

class command_job final : public probe_job {
 public:
  explicit command_job(started_command running) : running_(std::move(running)) {}
  ~command_job() override {
    if (running_.pid <= 0) return;
    kill_group();
    retry_interrupted([this] { return ::waitpid(running_.pid, nullptr, 0); });
  }

  int descriptor() const override { return running_.pidfd.get(); }
  short events() const override { return POLLIN; }

  std::optional<probe_result> on_ready() override {
    int status = 0;
    // Kill any processes that the command left behind. The process group id cannot be reused before
    // waitpid() reaps the command.
    kill_group();
    if (::waitpid(running_.pid, &status, WNOHANG) != running_.pid) return std::nullopt;
    running_.pid = -1;
    const auto outcome = result_of(status);
    return probe_result{outcome.succeeded, outcome.reason};
  }

  bool cancel() override {
    kill_group();
    return false;
  }

 private:
  void kill_group() const { (void)::kill(-running_.pid, SIGKILL); }

  started_command running_;
};

}  // namespace

started_probe start_command(const probe_request& probe) {
  if (probe.command.empty())
    return {nullptr, {false, "the node's own configuration file has no command for this check"}};
  auto running = start_without_output(probe.command, probe.environment);
  if (!running.error.empty()) return {nullptr, {false, running.error}};
  auto job = std::make_unique<command_job>(std::move(running));
  if (job->descriptor() < 0)
    return {nullptr, {false, "cannot monitor the command: pidfd_open failed"}};
  return {std::move(job), {}};
}

}  // namespace understudy
