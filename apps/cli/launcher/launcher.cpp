#include "apps/cli/launcher/launcher.hpp"

#include "actors/node/vip_setup.hpp"
#include "apps/cli/admin_client.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>

namespace understudy {

namespace {

using std::chrono::milliseconds;

constexpr milliseconds backoff_min{200};
constexpr milliseconds backoff_max{5000};
constexpr milliseconds backoff_reset_after{10'000};
constexpr milliseconds kill_timeout{12'000};

milliseconds backoff(unsigned failures) {
  auto doubled = backoff_min * (1u << std::min(failures, 10u));
  return std::min(doubled, backoff_max);
}

std::vector<std::string> arguments_of(const cluster_config& config, const node_config& node,
                                      const logging_options& log) {
  std::vector<std::string> arguments{"understudy-node", "run",
                                     "--config",        config.file,
                                     "--node",          node.name,
                                     "--log-format",    log.json ? "json" : "text",
                                     "--log-level",     name_of(log.level)};
  if (!config.accepted_schema_change.empty())
    arguments.push_back("--accept-schema-change=" + config.accepted_schema_change);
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

}  // namespace

int run_cluster(const cluster_config& config, const logging_options& log) {
  if (auto valid = validate_single_host(config); !valid) return usage_error(valid.error().text);
  const auto count = config.nodes.size();
  launch_plan plan;
  plan.banner = {fmt::format("cluster {}: {} node{} on this machine; Ctrl-C stops {}", config.name,
                             count, count == 1 ? "" : "s", count == 1 ? "it" : "them all")};
  for (const auto& node : config.nodes) {
    plan.nodes.push_back({node.name, arguments_of(config, node, log), node.data});
    plan.banner.push_back(describe_endpoints(config, node));
  }
  if (const auto nodes = admin_nodes(config, {}); !nodes.empty())
    plan.dashboard_url = dashboard_url(*nodes.front(), config.uses_tls());
  return launcher{std::move(plan)}.run();
}

launcher::launcher(launch_plan plan)
    : signals_{SIGCHLD},
      output_{[](std::uint64_t count) { return fmt::format("({} lines were dropped)\n", count); }},
      dashboard_url_(std::move(plan.dashboard_url)),
      prefixes_output_(plan.prefixes_output) {
  for (auto& node : plan.nodes) {
    auto& c = children_.emplace_back();
    c.node = std::move(node.name);
    c.arguments = std::move(node.arguments);
    c.data = std::move(node.data);
    if (node.waits_for_first) c.state = phase::waiting;
  }
  for (auto& line : plan.banner) print_line(std::move(line));
}

void launcher::print_line(std::string text) {
  output_.write(line_output::stream::out, std::move(text) + '\n');
}

void launcher::print_output(const child& c, const std::string& line) {
  print_line(prefixes_output_ ? c.node + " | " + line : line);
}

int launcher::run() {
  for (auto& c : children_)
    if (c.state != phase::waiting) start(c);
  while (!all_exited()) {
    auto ready = poll_set();
    if (poll(ready.data(), ready.size(), -1) < 0 && errno != EINTR)
      throw std::system_error{errno, std::generic_category(), "poll"};
    handle_events(ready);
  }
  return exit_code_;
}

void launcher::start(child& c) {
  c.process = child_process::start(c.arguments);
  c.state = phase::starting;
}

void launcher::on_ready(child& c) {
  c.state = phase::up;
  if (!stopping_) c.alarm.arm(backoff_reset_after);
  end_start(c);
}

void launcher::end_start(child& c) {
  c.was_ready = true;
  for (auto& other : children_)
    if (other.state == phase::waiting && &c == &children_.front()) start(other);
  if (ready_announced_ || !std::ranges::all_of(children_, &child::was_ready)) return;
  ready_announced_ = true;
  if (!dashboard_url_.empty()) print_line("dashboard: " + dashboard_url_);
  print_line("every node is up");
  if (!stopping_) notifier_.report_ready();
}

void launcher::on_alarm(child& c) {
  if (stopping_) return c.process.signal(SIGKILL);
  if (c.state == phase::up) c.failures = 0;
  if (c.state == phase::backing_off) start(c);
}

void launcher::on_child_exit(child& c, int status) {
  drain(c);
  c.alarm.disarm();
  c.process = {};
  c.state = phase::exited;
  if (stopping_) return stop_next();
  if (is_former_member(c.data)) {
    print_line(c.node + " is no longer a member of the cluster, and is not restarted");
    if (!all_exited()) return end_start(c);
    exit_code_ = exit_failed;
    return;
  }
  if (!c.was_ready && WIFEXITED(status)) {
    print_line(fmt::format("{} cannot start ({}); stopping", c.node, describe_exit(status)));
    return stop(WEXITSTATUS(status) == exit_usage ? exit_usage : exit_failed);
  }
  schedule_restart(c, status);
}

void launcher::schedule_restart(child& c, int status) {
  auto delay = backoff(c.failures++);
  print_line(fmt::format("{} exited with {}; restarting in {} ms", c.node, describe_exit(status),
                         delay.count()));
  c.state = phase::backing_off;
  c.alarm.arm(delay);
}

void launcher::on_signal(const received_signal& received) {
  if (received.number == SIGCHLD) return reap_children();
  if (!received.requests_shutdown) return print_line(signal_text(received.number) + " is ignored");
  if (!stopping_) {
    print_line("stopping");
    second_signal_timer_.arm(second_signal_delay);
    return stop(exit_ok);
  }
  if (!second_signal_timer_.expired()) return;
  for (auto& c : children_) c.process.signal(SIGKILL);
}

void launcher::stop(int code) {
  notifier_.report_stopping();
  stopping_ = true;
  exit_code_ = code;
  for (auto& c : children_)
    if (c.state == phase::backing_off || c.state == phase::waiting) {
      c.alarm.disarm();
      c.state = phase::exited;
    }
  stop_next();
}

void launcher::stop_next() {
  for (auto c = children_.rbegin(); c != children_.rend(); ++c) {
    if (!c->process.is_running()) continue;
    c->process.signal(SIGTERM);
    c->alarm.arm(kill_timeout);
    return;
  }
}

bool launcher::all_exited() const {
  return std::ranges::all_of(children_, [](const child& c) { return c.state == phase::exited; });
}

void launcher::forward_lines(child& c) {
  while (auto line = c.lines.next()) print_output(c, *line);
}

// Forwards the remaining output of a child that has exited.
void launcher::drain(child& c) {
  while (c.process.output_fd() >= 0) {
    auto size = c.lines.buffer().size();
    if (!c.process.read_output(c.lines.buffer()) || c.lines.buffer().size() == size) break;
    forward_lines(c);
  }
  forward_lines(c);
  if (auto rest = c.lines.take_remainder(); !rest.empty()) print_output(c, rest);
  if (c.process.ready_fd() >= 0 && c.process.read_ready()) on_ready(c);
}

void launcher::reap_children() {
  for (auto& c : children_)
    if (auto status = c.process.reap()) on_child_exit(c, *status);
}

// Returns the signal descriptor, followed by three descriptors per child. poll()
// ignores negative descriptors.
std::vector<pollfd> launcher::poll_set() {
  std::vector<pollfd> fds{{signals_.fd(), POLLIN, 0}};
  for (auto& c : children_) {
    fds.push_back({c.process.output_fd(), POLLIN, 0});
    fds.push_back({c.process.ready_fd(), POLLIN, 0});
    fds.push_back({c.alarm.fd(), POLLIN, 0});
  }
  return fds;
}

void launcher::handle_events(const std::vector<pollfd>& ready) {
  for (std::size_t i = 0; i < children_.size(); ++i) {
    auto& c = children_[i];
    // Print the child's earlier output before handling the readiness notification.
    if (ready[1 + 3 * i].revents != 0 || ready[2 + 3 * i].revents != 0) {
      c.process.read_output(c.lines.buffer());
      forward_lines(c);
    }
    if (ready[2 + 3 * i].revents != 0 && c.process.read_ready()) on_ready(c);
    if (ready[3 + 3 * i].revents != 0 && c.alarm.expired()) on_alarm(c);
  }
  // Handle signals last, because reaping a child invalidates the child's descriptors in `ready`.
  if (ready[0].revents != 0)
    while (auto received = signals_.next()) on_signal(*received);
}

}  // namespace understudy
