#include "actors/node/host/shutdown_manager.hpp"

#include "actors/admin/dashboard/cluster_json.hpp"
#include "actors/admin/dashboard/dashboard_actor.hpp"
#include "actors/node/host/run_options.hpp"

#include <caf/send.hpp>
#include <kj/mutex.h>

namespace understudy {

namespace {

/// The time that the nodes get to transfer leadership and drain, besides that of their actors.
constexpr std::chrono::milliseconds shutdown_timeout{10'000};
constexpr std::chrono::milliseconds ready_poll_interval{10};
constexpr std::chrono::milliseconds stop_poll_interval{100};
constexpr std::chrono::milliseconds without_limit{-1};

}  // namespace

void shutdown_manager::add(node_ptr node, const caf::actor& root) {
  // The functor runs on an actor's thread, so it reports through the mailbox.
  root->attach_functor([box = mailbox_, position = nodes_.size()](const caf::error& reason) {
    const bool has_text = reason && reason.context().match_elements<std::string>();
    const std::lock_guard lock{box->mutex};
    box->content.exits[position] =
        has_text ? reason.context().get_as<std::string>(0) : caf::to_string(reason);
    box->changed.notify();
  });
  nodes_.push_back({std::move(node), root});
}

std::function<void()> shutdown_manager::restart_trigger() const {
  return [box = mailbox_] {
    const std::lock_guard lock{box->mutex};
    box->content.wants_restart = true;
    box->changed.notify();
  };
}

bool shutdown_manager::is_cancelled_within(std::chrono::milliseconds delay) {
  (void)is_readable_within(delay, owner_.request_descriptor());
  if (!owner_.take_stop_request([](const std::string&) {})) return false;
  owner_.on_stopping();
  return true;
}

int shutdown_manager::wait(const std::function<bool()>& is_starting,
                           const std::function<void()>& on_waited) {
  // Serve until something ends the run. Only the start needs polling.
  bool is_still_starting = true;
  while (true) {
    await_news(is_still_starting ? ready_poll_interval : without_limit);
    if (is_stop_requested_ || seen_.wants_restart || !seen_.exits.empty()) break;
    if (is_still_starting) is_still_starting = is_starting();
  }

  // A request to stop overrides a restart. Without either, a node has exited by itself.
  const bool restarts = seen_.wants_restart && !is_stop_requested_;
  const bool has_failed = !restarts && !is_stop_requested_;
  if (has_failed) report_failure();
  if (!restarts) owner_.on_stopping();

  // Announce the stop, and serve on until the other nodes can do without this one.
  for (const auto& each : nodes_)
    each.node->departure->stopping_since_ms = each.node->cluster_time_ms();
  if (const auto& node = *nodes_.front().node; !has_failed && node.departure->gives_notice) {
    await_other_nodes(node);
    on_waited();
  }

  // Ask the actors to exit, and kill those that do not.
  const bool is_graceful = stop_all(caf::exit_reason::user_shutdown);
  if (!is_graceful && !stop_all(caf::exit_reason::kill)) owner_.on_stuck();
  while (seen_.exits.size() < nodes_.size()) await_news(without_limit);
  nodes_.clear();  // The actor handles must not outlive the actor system.
  if (restarts && !is_stop_requested_) return start_again_code;
  return is_graceful && !has_failed ? exit_ok : exit_failed;
}

/// Waits up to `limit` for a request of the owner or a change of the mailbox, and then updates
/// `is_stop_requested_` and `seen_`.
void shutdown_manager::await_news(std::chrono::milliseconds limit) {
  (void)is_readable_within(limit, owner_.request_descriptor(), mailbox_->changed.fd());
  const auto log = [this](const std::string& text) {
    for (const auto& each : nodes_) each.node->ports.log->write(severity::event, text);
  };
  if (owner_.take_stop_request(log)) {
    is_stop_requested_ = true;
    for (const auto& each : nodes_)
      each.node->ports.log->write(severity::event, each.node->name + " is shutting down");
  }
  const std::lock_guard lock{mailbox_->mutex};
  mailbox_->changed.clear();
  seen_ = mailbox_->content;
}

/// Keeps serving until the other nodes can do without `node`, or until the owner's time is up.
void shutdown_manager::await_other_nodes(const node_context& node) {
  const auto latest = std::make_shared<kj::MutexGuarded<std::shared_ptr<const cluster_snapshot>>>();
  const auto start = node.ports.clock->now();
  const auto waited = [&] { return node.ports.clock->now() - start; };
  bool is_needed = false;  // True if the others need this node, by the last that they have said.
  std::string logged_obstacle;
  while (waited() < owner_.stop_wait() && seen_.exits.empty()) {
    // Ask the dashboard for the state of the cluster. It replies on another thread.
    post(node.registry->find(dashboard_key()),
         cluster_query{[latest](const auto& snapshot) { *latest->lockExclusive() = snapshot; }});
    await_news(stop_poll_interval);
    const auto snapshot = std::exchange(*latest->lockExclusive(), nullptr);
    if (!snapshot) continue;
    const auto advice = advise_stop(*snapshot);
    const auto& obstacle = advice.obstacle;
    if (!advice.is_worth_waiting) return;
    is_needed = advice.is_needed.value_or(is_needed);

    // The node may stop if nothing stands in the way. The silence of the others does not count as
    // such if they have said before that they need this node. In any case, it stays for the notice
    // time: other nodes that are stopping too learn from the notice that they may go.
    const bool may_stop = obstacle.empty() && !(advice.rests_on_silence && is_needed);
    if (may_stop && waited() >= node_departure::notice_time) return;

    // Log each obstacle once.
    if (obstacle == logged_obstacle) continue;
    logged_obstacle = obstacle;
    if (!obstacle.empty())
      node.ports.log->write(severity::event, node.name + " waits for " + obstacle);
  }
  node.ports.log->write(severity::event, node.name + " waits no longer for the other nodes");
}

void shutdown_manager::report_failure() {
  const auto& [position, text] = *seen_.exits.begin();
  const auto& node = *nodes_[position].node;
  node.ports.log->write(severity::event, "node " + node.name + " failed permanently: " + text);
  owner_.on_failure(text);
}

/// Sends `reason` to all root supervisors. Returns false if they have not all exited in time.
bool shutdown_manager::stop_all(caf::exit_reason reason) {
  for (const auto& each : nodes_) caf::anon_send_exit(each.root, reason);
  auto deadline = std::chrono::steady_clock::now() + shutdown_timeout;
  if (reason == caf::exit_reason::user_shutdown)
    deadline += nodes_.front().node->departure->actors_drain_timeout;
  while (seen_.exits.size() < nodes_.size()) {
    const auto rest = deadline - std::chrono::steady_clock::now();
    if (rest.count() <= 0) return false;
    await_news(std::chrono::ceil<std::chrono::milliseconds>(rest));
  }
  return true;
}

}  // namespace understudy
