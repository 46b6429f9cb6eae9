#include "apps/cli/launcher/process_owner.hpp"

#include "actors/node/host/descriptors.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/vip_setup.hpp"
#include "apps/cli/commands/common.hpp"
#include "apps/cli/launcher/service_notifier.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/core/config/variables.hpp"
#include "runtime/live/output/line_output.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <fcntl.h>
#include <unistd.h>

namespace understudy {

namespace {

/// Stops the nodes on a shutdown signal, such as SIGINT or SIGTERM. A repeated signal ends the
/// wait of `--stop-wait`, or else the process. Construct the owner before any thread starts,
/// because the constructor blocks the process's signals.
class process_owner final : public node_owner {
 public:
  /// If a launcher has passed run_options::ready_fd, no signal ends the process, because both
  /// systemd and the launcher may send SIGTERM. The launcher uses SIGKILL to force an exit.
  explicit process_owner(const run_options& options)
      : ready_fd_(options.ready_fd),
        stop_wait_(options.stop_wait_seconds),
        on_failure_(options.on_failure) {}

  int request_descriptor() const override { return signals_.fd(); }
  bool take_stop_request(const event_logger& log) override;
  std::chrono::seconds stop_wait() const override { return stop_wait_; }
  void on_waiting(const std::string& reason) override { notifier_.report_waiting(reason); }
  void on_up() override;
  void on_stopping() override { notifier_.report_stopping(); }
  void on_failure(const std::string& reason) override {
    if (on_failure_) on_failure_(reason);
  }
  void on_stuck() override;

 private:
  service_notifier notifier_;
  signal_queue signals_;
  int ready_fd_;
  std::chrono::seconds stop_wait_;
  std::function<void(const std::string&)> on_failure_;
  bool is_signalled_ = false;
};

bool process_owner::take_stop_request(const event_logger& log) {
  const bool was_signalled = is_signalled_;
  while (const auto received = signals_.next())
    if (!received->requests_shutdown)
      log(ignored_signal_text(received->number));
    else if (received->is_repeated && stop_wait_.count() > 0)
      stop_wait_ = {};
    else if (received->is_repeated && ready_fd_ < 0)
      std::_Exit(exit_failed);
    else
      is_signalled_ = true;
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

/// Checks that this process can run its nodes of `config`.
status check_process(const cluster_config& config, const run_options& options) {
  const auto refuse = [](std::string text) {
    return failure{errc::invalid_config, std::move(text)};
  };
  if (!options.node.empty() && config.find_node(options.node) == nullptr)
    return refuse(unknown_node_message(config, options.node));
  if (options.node.empty())
    if (auto valid = validate_single_host(config); !valid) return valid;
  for (const auto& service : config.services)
    if (service.addresses && options.processes > 1)
      return refuse("the virtual addresses of " + service.name +
                    " need one process per network interface; run without --processes");
  for (const auto& node : config.nodes)
    if (options.node.empty() || options.node == node.name)
      if (auto valid = validate_client_ports(config, node); !valid) return valid;
  if (options.processes > 1 && config.find_node(options.node)->is_witness)
    return refuse("a witness stores no records and needs one process; omit --processes");
  return done{};
}

}  // namespace

int fail_start(const run_options& options, const std::string& error, int exit_code) {
  // The program's own code may have quoted a setting, and the text goes into the node's status.
  const auto text = conceal_secrets(error);
  if (options.on_failure) options.on_failure(text);
  return report_failure(text, exit_code);
}

int run_assembled_nodes(const assembly_factory& assemble, const cluster_config& config,
                        const run_options& options) {
  if (const auto valid = check_process(config, options); !valid)
    return fail_start(options, valid.error().text, exit_usage);
  process_owner owner{options};
  const auto code = run_owned_nodes(owner, assemble, config, options);
  return code ? *code : fail_start(options, code.error().text, exit_failed);
}

}  // namespace understudy
