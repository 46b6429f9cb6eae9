#include "apps/cli/launcher/launcher.hpp"

#include "actors/node/vip_setup.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/common.hpp"
#include "apps/cli/launcher/child_process.hpp"
#include "apps/cli/launcher/service_notifier.hpp"
#include "runtime/core/backoff.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/net/io_loop.hpp"
#include "runtime/live/output/line_output.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <list>
#include <sys/wait.h>

namespace understudy {

namespace {

using std::chrono::milliseconds;

constexpr backoff restart_backoff{milliseconds{200}, milliseconds{5000}};
constexpr milliseconds backoff_reset_after{10'000};
/// Covers the stop of a node with plain actors under any profile, as the shipped systemd unit does.
/// A node ends itself after its own limit, so this matters only for a frozen process.
constexpr milliseconds kill_timeout{60'000};

std::vector<std::string> arguments_of(const cluster_config& config, const node_config& node,
                                      const run_options& options) {
  const auto& log = options.log;
  std::vector<std::string> arguments{"understudy-node", "run",
                                     "--config",        config.file,
                                     "--node",          node.name,
                                     "--log-format",    log.json ? "json" : "text",
                                     "--log-level",     name_of(log.level)};
  if (!options.accepted_schema_change.empty())
    arguments.push_back("--accept-schema-change=" + options.accepted_schema_change);
  return arguments;
}

std::string describe_endpoints(const cluster_config& config, const node_config& node) {
  auto line = fmt::format("  {}  ", node.name);
  for (const auto& [key, address] : node.frontends)
    line += fmt::format("{} {}  ", key, to_string(reachable_endpoint(node, address)));
  if (node.admin.port != 0)
    line += fmt::format("{}://{}/", config.uses_tls() ? "https" : "http",
                        to_string(admin_endpoint(node)));
  return line;
}

bool is_former_member(const std::string& data) {
  const auto storage = live_disk::open_read_only(data);
  if (!storage) return false;
  const auto member = check_membership(**storage);
  return !member && member.error().code == errc::wrong_owner;
}

class launcher {
 public:
  launcher(io_loop& io, const launch_plan& plan) : io_(io), plan_(plan) {}

  int run(signal_queue& signals) {
    for (const auto& line : plan_.banner) print_line(line);
    for (const auto& node : plan_.nodes) children_.push_back({node});
    for (auto& c : children_)
      if (!c.node.waits_for_first) start(c);
    while (!all_exited()) {
      io_.wait(io_.when_readable(signals.fd()));
      while (const auto received = signals.next()) on_signal(*received);
    }
    return exit_code_;
  }

 private:
  enum class phase { waiting, running, backing_off, exited };
  struct child {
    const launch_plan::node& node;
    phase state = phase::waiting;
    bool was_ready = false;
    unsigned failures = 0;  ///< The number of consecutive failures of this child process.
    child_process process = {};
    line_splitter lines = {};
    kj::Promise<void> output = nullptr;     ///< Reads from `process`.
    kj::Promise<void> readiness = nullptr;  ///< Likewise.
    kj::Promise<void> alarm = nullptr;      ///< Resets `failures`, restarts the child, or kills it.
  };

  /// Runs `task` until the returned promise is replaced. An exception ends the launcher.
  kj::Promise<void> in_background(kj::Promise<void> task) {
    return task.eagerlyEvaluate([this](kj::Exception&& error) { io_.spawn(kj::mv(error)); });
  }
  void set_alarm(child& c, milliseconds delay, std::function<void()> action) {
    c.alarm = in_background(io_.after(delay).then(std::move(action)));
  }

  void print_line(const std::string& text) { output_.write(line_output::stream::out, text + '\n'); }
  void print_output(const child& c, const std::string& line) {
    print_line(plan_.prefixes_output ? c.node.name + " | " + line : line);
  }

  /// Prints the complete lines of one read. Returns false at the end of the output.
  bool forward_lines(child& c) {
    const bool has_more = c.process.read_output(c.lines.buffer());
    while (const auto line = c.lines.next()) print_output(c, *line);
    return has_more;
  }

  kj::Promise<void> forward_output(child& c) {
    return io_.when_readable(c.process.output_fd()).then([this, &c]() -> kj::Promise<void> {
      return forward_lines(c) ? forward_output(c) : kj::READY_NOW;
    });
  }

  void start(child& c) {
    c.process = child_process::start(c.node.arguments);
    c.state = phase::running;
    c.output = in_background(forward_output(c));
    c.readiness = in_background(io_.when_readable(c.process.ready_fd()).then([this, &c] {
      forward_lines(c);  // The child's earlier output comes first.
      if (c.process.read_ready()) on_ready(c);
    }));
  }

  void on_ready(child& c) {
    if (!stopping_) set_alarm(c, backoff_reset_after, [&c] { c.failures = 0; });
    end_start(c);
  }

  /// Starts the nodes that have waited for `c`, and reports readiness if `c` was the last node.
  void end_start(child& c) {
    if (std::exchange(c.was_ready, true)) return;
    for (auto& other : children_)
      if (other.state == phase::waiting && &c == &children_.front()) start(other);
    if (!std::ranges::all_of(children_, &child::was_ready)) return;
    if (!plan_.dashboard_url.empty()) print_line("dashboard: " + plan_.dashboard_url);
    print_line("every node is up");
    if (!stopping_) notifier_.report_ready();
  }

  /// Handles what a child that has exited has left in its pipes, and closes them.
  void drain(child& c) {
    while (is_readable_within({}, c.process.output_fd()) && forward_lines(c)) continue;
    if (const auto rest = c.lines.take_remainder(); !rest.empty()) print_output(c, rest);
    if (c.process.read_ready()) on_ready(c);
    c.output = nullptr;
    c.readiness = nullptr;
    c.alarm = nullptr;
    c.process = {};
  }

  void on_child_exit(child& c, int status) {
    drain(c);
    c.state = phase::exited;
    if (stopping_) return;
    const auto& name = c.node.name;
    if (is_former_member(c.node.data)) {
      print_line(name + " is no longer a member of the cluster, and is not restarted");
      if (!all_exited()) return end_start(c);
      exit_code_ = exit_failed;
      return;
    }
    if (!c.was_ready && WIFEXITED(status)) {
      print_line(fmt::format("{} cannot start ({}); stopping", name, describe_exit(status)));
      return stop(WEXITSTATUS(status) == exit_usage ? exit_usage : exit_failed);
    }
    const auto delay = clamp_to_ms(restart_backoff.delay(c.failures++));
    print_line(fmt::format("{} exited with {}; restarting in {} ms", name, describe_exit(status),
                           delay.count()));
    c.state = phase::backing_off;
    set_alarm(c, delay, [this, &c] { start(c); });
  }

  void on_signal(const received_signal& received) {
    if (received.number == SIGCHLD) {
      for (auto& c : children_)
        if (const auto status = c.process.reap()) on_child_exit(c, *status);
    } else if (!received.requests_shutdown) {
      print_line(signal_text(received.number) + " is ignored");
    } else if (!stopping_) {
      print_line("stopping");
      stop(exit_ok);
    } else if (received.is_repeated) {
      const int number = may_wait_ ? SIGTERM : SIGKILL;
      may_wait_ = false;
      for (auto& c : children_) c.process.signal(number);
    }
  }

  void stop(int code) {
    notifier_.report_stopping();
    stopping_ = true;
    exit_code_ = code;
    for (auto& c : children_) {
      if (c.state != phase::running) c.state = phase::exited;
      c.process.signal(SIGTERM);
      set_alarm(c, plan_.stop_wait + kill_timeout, [&c] { c.process.signal(SIGKILL); });
    }
  }

  bool all_exited() const {
    return std::ranges::all_of(children_, [](const child& c) { return c.state == phase::exited; });
  }

  io_loop& io_;
  const launch_plan& plan_;
  service_notifier notifier_;
  /// Queues the output, so that a slow terminal or pipe blocks neither the launcher nor a child.
  line_output output_{
      [](std::uint64_t count) { return fmt::format("({} lines were dropped)\n", count); }};
  std::list<child> children_;
  bool stopping_ = false;
  bool may_wait_ = plan_.stop_wait.count() > 0;
  int exit_code_ = exit_ok;
};

}  // namespace

// KJ's own capture of signals would not do: it reserves SIGUSR1, and reaps every child process.
int launch(const launch_plan& plan) {
  signal_queue signals{SIGCHLD};
  const auto code = run_with_io_loop([&](io_loop& io) -> result<int> {
    return launcher{io, plan}.run(signals);
  });
  return code ? *code : report_failure(code.error().text);
}

int run_cluster(const cluster_config& config, const run_options& options) {
  if (auto valid = validate_single_host(config); !valid) return usage_error(valid.error().text);
  const auto count = config.nodes.size();
  launch_plan plan;
  plan.banner = {fmt::format("cluster {}: {} node{} on this machine; Ctrl-C stops {}", config.name,
                             count, count == 1 ? "" : "s", count == 1 ? "it" : "them all")};
  for (const auto& node : config.nodes) {
    plan.nodes.push_back({node.name, arguments_of(config, node, options), node.data});
    plan.banner.push_back(describe_endpoints(config, node));
  }
  if (const auto nodes = admin_nodes(config, {}); !nodes.empty())
    plan.dashboard_url = dashboard_url(*nodes.front(), config.uses_tls());
  return launch(plan);
}

}  // namespace understudy
