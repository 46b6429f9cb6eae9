#include "actors/node/host/shutdown_coordinator.hpp"

#include "actors/node/host/run_options.hpp"

#include <caf/send.hpp>

#include <cerrno>
#include <cstdlib>
#include <mutex>
#include <optional>
#include <poll.h>
#include <system_error>
#include <utility>

namespace understudy {

namespace {

/// The time that the nodes get to transfer leadership and drain.
constexpr std::chrono::milliseconds shutdown_timeout{10'000};
constexpr std::chrono::milliseconds ready_poll_interval{10};

}  // namespace

/// A node and the exit reason of its root supervisor. The event loop writes `reason`, and the main
/// thread reads `reason`.
struct shutdown_coordinator::watched_node {
  node_ptr node;
  caf::actor root;  ///< May be the only strong reference to the actor.
  wakeup exited = {};
  std::mutex mutex = {};
  std::optional<caf::error> reason = {};

  std::optional<caf::error> exit_reason() {
    std::lock_guard lock{mutex};
    return reason;
  }
  void log(severity level, const std::string& text) const { node->ports.log->write(level, text); }
};

void shutdown_coordinator::add(node_ptr node, const caf::actor& root) {
  const auto& watched = nodes_.emplace_back(new watched_node{std::move(node), root});
  root->attach_functor([watched](const caf::error& reason) {
    {
      std::lock_guard lock{watched->mutex};
      watched->reason = reason;
    }
    watched->exited.notify();
  });
}

bool shutdown_coordinator::is_cancelled_within(std::chrono::milliseconds delay) {
  pollfd pending{owner_.request_descriptor(), POLLIN, 0};
  (void)poll(&pending, 1, static_cast<int>(delay.count()));
  if (!owner_.take_stop_request([](const std::string&) {})) return false;
  owner_.on_stopping();
  return true;
}

int shutdown_coordinator::wait(const std::function<bool()>& is_starting) {
  if (is_starting) timer_.arm(ready_poll_interval);
  while (!all_exited()) {
    std::vector<pollfd> fds{{owner_.request_descriptor(), POLLIN, 0},
                            {timer_.fd(), POLLIN, 0},
                            {stopping_ ? -1 : restart_requested_->fd(), POLLIN, 0}};
    for (const auto& watched : nodes_)
      if (!watched->exit_reason()) fds.push_back({watched->exited.fd(), POLLIN, 0});
    if (poll(fds.data(), fds.size(), -1) < 0 && errno != EINTR)
      throw std::system_error{errno, std::generic_category(), "poll"};
    take_stop_request();
    if (fds[2].revents != 0 && !stopping_) {
      restarting_ = true;
      stop_all(caf::exit_reason::user_shutdown);
    }
    if (!timer_.expired()) continue;
    if (stopping_)
      on_timer();
    else if (is_starting())
      timer_.arm(ready_poll_interval);
  }
  nodes_.clear();  // The actor handles must not outlive the actor system.
  if (restarting_ && !is_stop_requested_) return start_again_code;
  return failed_ ? exit_failed : exit_ok;
}

void shutdown_coordinator::take_stop_request() {
  const auto log = [this](const std::string& text) {
    for (const auto& watched : nodes_) watched->log(severity::event, text);
  };
  if (!owner_.take_stop_request(log)) return;
  is_stop_requested_ = true;
  for (const auto& watched : nodes_)
    watched->log(severity::event, watched->node->name + " is shutting down");
  stop_all(caf::exit_reason::user_shutdown);
}

void shutdown_coordinator::on_timer() {
  if (std::exchange(killing_, true)) return owner_.on_stuck();
  failed_ = true;
  stop_all(caf::exit_reason::kill);
}

void shutdown_coordinator::stop_all(caf::exit_reason reason) {
  if (!std::exchange(stopping_, true) && !restarting_) owner_.on_stopping();
  timer_.arm(shutdown_timeout);
  for (const auto& watched : nodes_)
    if (!watched->exit_reason()) caf::anon_send_exit(watched->root, reason);
}

bool shutdown_coordinator::all_exited() {
  bool exited = true;
  for (const auto& watched : nodes_) {
    const auto reason = watched->exit_reason();
    exited = exited && reason.has_value();
    if (!reason || stopping_) continue;
    const bool has_text = *reason && reason->context().match_elements<std::string>();
    const auto text = has_text ? reason->context().get_as<std::string>(0) : caf::to_string(*reason);
    watched->log(severity::event, "node " + watched->node->name + " failed permanently: " + text);
    owner_.on_failure(text);
    failed_ = true;
    stop_all(caf::exit_reason::user_shutdown);
  }
  return exited;
}

}  // namespace understudy
