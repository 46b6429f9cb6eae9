// The actor plays two parts. Suppose that a browser asks node a for the state of the cluster:
// 1. On node a, dashboard_actor starts a *collection*: it sends ReportRequest to each node,
//    including itself, and asks the controller about the moves. Each of them is a *source*.
// 2. On each node, report_provider runs a *round*: it gets the status of the local replicas from
//    the admin actor, writes the reports on a separate thread, and sends them.
// 3. Node a adds each report to its cluster_record. When all sources have replied, or at the
//    timeout, it publishes a cluster_snapshot to the waiting queries.

#include "actors/admin/dashboard/dashboard_actor.hpp"

#include "actors/admin/dashboard/outage_monitor.hpp"
#include "actors/replication/replica/replica_interface.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>

namespace understudy {

namespace {

/// How long a collection waits for the reports before it publishes what it has.
constexpr std::chrono::milliseconds collection_timeout{800};
/// How long further queries get the same snapshot.
constexpr std::chrono::milliseconds snapshot_lifetime{400};
/// The shortest time between two collections of the local replicas' status.
constexpr std::chrono::milliseconds report_interval_min{200};
/// The time after which the last report of a live node is stale. The time also bounds the wait for
/// the admin actor.
constexpr std::chrono::seconds report_lifetime{3};

/// How long a ReportRequest stays open. That is longer than a collection, because a report that
/// misses its collection is still used by the following ones.
constexpr std::chrono::seconds report_timeout{10};
/// Stands for the controller among the sources of a collection.
constexpr node_id controller_source{};

/// Answers the ReportRequest messages of all nodes, including the local node.
///
/// It works in rounds: it asks the admin actor for the node's status, writes a report for each
/// waiting request, and sends the reports.
class report_provider {
 public:
  report_provider(node_actor& self, std::shared_ptr<const dashboard_settings> settings,
                  const outage_log& log)
      : self_(self), settings_(std::move(settings)), log_(log) {}

  void handle_request(message::ReportRequest::Reader request, const sender& from);

 private:
  struct pending_request {
    actor_key reply_key;
    report_cursor cursor = {};
  };

  /// Schedules a round, unless one is running or no request waits.
  void start_round();
  /// Asks the admin actor for the node_snapshot, the status of the local replicas.
  void query_snapshot();
  /// Writes the reports outside the event loop, because the node's status queries the file system.
  void write_reports(const std::shared_ptr<const node_snapshot>& snapshot);
  void finish_round(const std::map<node_id, frame>& reports);
  /// Sends `report`, or only the status if the report is too large for the network.
  void send(node_id to, const frame& report);

  node_actor& self_;
  std::shared_ptr<const dashboard_settings> settings_;
  const outage_log& log_;
  std::map<node_id, pending_request> requests_;  ///< The newest request of each node.
  time_point last_snapshot_at_{};  ///< When the admin actor last delivered a node_snapshot.
  time_point
      snapshot_awaited_until_{};  ///< In the future while the admin actor collects the status.
  bool is_writing_ = false;       ///< True while the reports are being written.
};

/// Collects the reports of all nodes, and answers each cluster_query with a snapshot of them.
class dashboard_actor final : public node_actor {
 public:
  dashboard_actor(caf::actor_config& config, node_ptr context, dashboard_settings settings)
      : node_actor(config, std::move(context)),
        settings_(std::make_shared<const dashboard_settings>(std::move(settings))) {}

  const char* name() const override { return "dashboard"; }

  caf::behavior make_behavior() override {
    register_as(dashboard_key());
    post(node().registry->find(monitor_key()), watch_nodes{handle()});
    post(node().registry->find(partition_manager_key()), watch_view{handle()});
    monitor_.start();
    return serve(dispatch_table{{on<message::ReportRequest>(
                     std::bind_front(&report_provider::handle_request, &provider_))}},
                 {[this](const cluster_query& query) { handle_query(query); },
                  [this](const node_status_changed& change) { on_node_changed(change.node); },
                  [this](const view_changed&) { monitor_.update_nodes(); },
                  [this](const partition_leader& next) { monitor_.on_leader_changed(next); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    queries_.clear();
    next_queries_.clear();
  }

 private:
  void handle_query(const cluster_query& query) {
    // Some queries must see everything that happened before them. The running collection began
    // earlier, so they wait for the next one.
    if (query.needs_new_collection && !queries_.empty()) {
      next_queries_.push_back(query);
      return;
    }

    const bool has_fresh_snapshot = snapshot_ && now() < snapshot_expires_at_;
    if (has_fresh_snapshot && !query.needs_new_collection) {
      query.callback(snapshot_);
      return;
    }

    // The first query starts a collection, and the others share it.
    queries_.push_back(query);
    if (queries_.size() == 1) collect();
  }

  /// Starts a collection. It ends when all sources have replied, or at the timeout.
  void collect() {
    ++round_;
    for (const auto& each : known_nodes())
      if (each.state == node_state::alive) request_report(each);
    request_controller_report();
    after(collection_timeout, [this, round = round_] {
      if (round == round_) publish();
    });
  }

  /// Asks the controller about the progress of the moves.
  ///
  /// If the cluster has no controller, the command gets no answer until the request timeout. Only
  /// one command is open at a time, so the later collections do not wait for it.
  void request_controller_report() {
    if (!is_elastic(*node().view()) || is_asking_controller_) return;
    is_asking_controller_ = true;
    awaited_.insert(controller_source);
    send_cluster_command(
        node(), [](auto command) { command.setDescribe(); },
        [this, actor = handle()](const auto& reply) {
          // The reply is valid only during this callback, which runs outside this actor.
          const auto report =
              reply ? std::make_shared<const controller_report>(controller_report::read(*reply))
                    : nullptr;
          post(actor, task{[this, report] { on_controller_report(report); }});
        });
  }

  void on_controller_report(std::shared_ptr<const controller_report> report) {
    is_asking_controller_ = false;
    controller_ = std::move(report);
    stale_at_[controller_source] = now() + report_lifetime;
    stop_awaiting(controller_source);
  }

  void request_report(const node_status& target) {
    awaited_.insert(target.node);
    // With the cursor, the node sends only the requests and events that the record lacks.
    const auto fill = [known = record_.find(target.name)](message::ReportRequest::Builder request) {
      if (known != nullptr) known->cursor.write(request.initCursor());
    };
    ask<message::ReportRequest, message::NodeReport>(
        {target.node, dashboard_key()}, report_timeout, fill,
        [this, target, round = round_](const auto& reply) {
          // A late report still goes into the record, but must not end a later collection.
          const bool is_added = reply && record_.add(target.name, (*reply).message, round,
                                                     node().ports.clock->wall_ms());
          if (is_added) stale_at_[target.node] = now() + report_lifetime;
          if (round == round_) stop_awaiting(target.node);
        });
  }

  /// Handles a node that has failed or restarted. Its last report no longer describes it, so the
  /// report and the snapshot become stale at once, and the collection stops waiting for the node.
  void on_node_changed(node_id changed) {
    monitor_.update_nodes();
    stale_at_.erase(changed);
    snapshot_expires_at_ = {};
    stop_awaiting(changed);
  }

  /// Publishes the snapshot if `source` was the last one that the collection waited for.
  void stop_awaiting(node_id source) {
    const bool was_awaited = awaited_.erase(source) > 0;
    if (was_awaited && awaited_.empty()) publish();
  }

  /// Ends the collection, and answers its queries with a new snapshot.
  void publish() {
    if (queries_.empty()) return;  // The collection has ended before its timeout.
    awaited_.clear();
    cluster_snapshot next{.settings = settings_,
                          .cluster = node().cluster,
                          .node = node().name,
                          .time_ms = node().ports.clock->wall_ms(),
                          .record = record_,
                          .timeline = monitor_.log().timeline(),
                          .view = node().view()};
    if (now() < stale_at_[controller_source]) next.controller = controller_;
    record_.forget_removed_nodes(*next.view);

    // Note for each node whether its last report is still current, and whether it is from this
    // collection.
    for (const auto& each : known_nodes()) {
      next.nodes.push_back(each.name);
      if (each.state == node_state::alive && now() < stale_at_[each.node])
        next.current.push_back(each.name);
      if (const auto* known = record_.find(each.name); known != nullptr && known->round == round_)
        next.replied.push_back(each.name);
    }

    snapshot_ = std::make_shared<const cluster_snapshot>(std::move(next));
    snapshot_expires_at_ = now() + snapshot_lifetime;
    const auto queries = std::exchange(queries_, {});
    for (const auto& each : queries) each.callback(snapshot_);

    // Some queries have waited for a collection that starts after them.
    queries_.swap(next_queries_);
    if (!queries_.empty()) collect();
  }

  /// Returns the state of all nodes of the view, including the local node, ordered by name.
  std::vector<node_status> known_nodes() const {
    auto nodes = settings_->node_table->snapshot();
    const auto view = node().view();
    std::erase_if(nodes, [&](const auto& each) { return !view->find(each.node); });

    // The heartbeat monitor lists neither this node, nor one that has only just joined.
    for (const auto& each : view->nodes) {
      if (std::ranges::count(nodes, each.id, &node_status::node) > 0) continue;
      const auto state = each.id == node().id ? node_state::alive : node_state::unknown;
      nodes.push_back({each.id, each.name, state, 0, "", std::nullopt});
    }
    std::ranges::sort(nodes, {}, &node_status::name);
    return nodes;
  }

  std::shared_ptr<const dashboard_settings> settings_;
  outage_monitor monitor_{*this, settings_->layout, *settings_->node_table};
  report_provider provider_{*this, settings_, monitor_.log()};

  cluster_record record_;
  std::map<node_id, time_point> stale_at_;  ///< When the last report of each node becomes stale.
  std::uint64_t round_ = 0;                 ///< The number of the last collection.
  std::set<node_id> awaited_;  ///< The sources that have yet to reply in this collection.
  std::shared_ptr<const controller_report> controller_;  ///< Null if the last command has failed.
  bool is_asking_controller_ = false;
  std::vector<cluster_query> queries_;       ///< Not empty while a collection runs.
  std::vector<cluster_query> next_queries_;  ///< The queries that wait for the next collection.
  std::shared_ptr<const cluster_snapshot> snapshot_;  ///< The result of the last collection.
  time_point snapshot_expires_at_{};
};

// -- Answering the other nodes

void report_provider::handle_request(message::ReportRequest::Reader request, const sender& from) {
  const pending_request pending{from.actor, report_cursor::read(request.getCursor())};
  if (requests_.size() < assessed_nodes_max) requests_[from.node] = pending;
  start_round();
}

void report_provider::start_round() {
  const bool is_round_running = is_writing_ || self_.now() < snapshot_awaited_until_;
  if (requests_.empty() || is_round_running) return;

  // Asking all replicas is expensive, so keep `report_interval_min` between two rounds. The admin
  // actor never answers if it exits, so a new round may start after `report_lifetime` in any case.
  const auto delay = std::max(duration{0}, last_snapshot_at_ + report_interval_min - self_.now());
  snapshot_awaited_until_ = self_.now() + delay + report_lifetime;
  self_.after(delay, [this] { query_snapshot(); });
}

void report_provider::query_snapshot() {
  const auto admin = self_.node().registry->find(admin_key());
  if (!admin) snapshot_awaited_until_ = {};  // The node is starting or stopping.

  // The callback runs in the admin actor, so it passes the result back to this one.
  const auto on_snapshot = [this, actor = self_.handle()](const auto& snapshot) {
    post(actor, task{[this, snapshot] { write_reports(snapshot); }});
  };
  post(admin, node_snapshot_query{on_snapshot});
}

void report_provider::write_reports(const std::shared_ptr<const node_snapshot>& snapshot) {
  snapshot_awaited_until_ = {};
  last_snapshot_at_ = self_.now();

  // The answer to a query that was given up may arrive during a later round.
  if (is_writing_) return;
  is_writing_ = true;

  // Each requester gets a report of its own, because each has its own cursor.
  const auto reports = std::make_shared<std::map<node_id, frame>>();
  const auto item = [reports, snapshot, node = self_.shared_node(), settings = settings_,
                     requests = std::exchange(requests_, {}),
                     outages = log_.outages(self_.node().ports.clock->wall_ms())] {
    for (const auto& each : requests) {
      const auto fill = [&](message::NodeReport::Builder report) {
        write_report_status(report, *node, *snapshot, settings->layout);
        // A bug in the program's hook must not end this thread, and with it every node.
        if (settings->add_status)
          (void)kj::runCatchingExceptions([&] { settings->add_status(*node, report.getStatus()); });
        write_report_details(report, *node, each.second.cursor, outages,
                             *settings->root_supervisor);
      };
      (*reports)[each.first] = make_frame<message::NodeReport>(
          {0, {node->id, dashboard_key()}, each.second.reply_key, {}}, fill, 2048);
    }
  };
  self_.node().ports.executor->run_blocking(item, self_.handle(),
                                            task{[this, reports] { finish_round(*reports); }});
}

void report_provider::finish_round(const std::map<node_id, frame>& reports) {
  for (const auto& [to, report] : reports) send(to, report);
  is_writing_ = false;
  start_round();  // Further requests may have arrived meanwhile.
}

void report_provider::send(node_id to, const frame& report) {
  if (self_.node().send(to, report) != errc::overloaded) return;
  opened_frame opened{report};
  const auto whole = opened.body<message::NodeReport>();
  (void)self_.send_frame<message::NodeReport>(
      {to, report.head().to}, {},
      [&](message::NodeReport::Builder out) { out.setStatus(whole.getStatus()); }, 256);
}

}  // namespace

actor_key dashboard_key() {
  return actor_key_of("dashboard");
}

caf::actor spawn_dashboard(caf::actor_system& system, node_ptr node, dashboard_settings settings) {
  return system.spawn<dashboard_actor>(std::move(node), std::move(settings));
}

}  // namespace understudy
