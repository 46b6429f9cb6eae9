// The monitor judges each other node by its heartbeats:
//
// | from | to | when |
// |---|---|---|
// | unknown, suspected | alive | a heartbeat arrives (record_sign_of_life()) |
// | alive | suspected | the node is silent for too long (check_liveness()) |
// | alive | suspected | the node sends Leave, or its port refuses connections |
//
// set_state() reports each such change to all *watchers*, the actors that have sent watch_nodes. An
// *early* watcher also hears of weaker evidence, such as a closed connection, which changes no
// state.
//
// *Phi* is the suspicion level of phi_accrual.hpp. The *reports* are the facts that a heartbeat
// carries besides the sign of life, such as the sender's free disk space.
#include "actors/heartbeat/heartbeat_monitor.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/heartbeat/clock_skew_monitor.hpp"
#include "actors/heartbeat/phi_accrual.hpp"
#include "actors/heartbeat/speed_monitor.hpp"
#include "messages/text.hpp"
#include "runtime/node/cluster/node_discovered.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/node_actor.hpp"

#include <algorithm>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

using std::chrono::milliseconds;

/// The thresholds for notifying early watchers (see watch_nodes::early). The time without a
/// heartbeat must reach this phi value, and must exceed the scheduling delays of a loaded host.
constexpr double early_phi = 3;
constexpr milliseconds early_silence_min{100};

/// The most pauses of the local process that can excuse one silence of a peer. Between two pauses,
/// the event loop reads its links, so a live peer would have been heard.
constexpr int excusing_pauses_max = 16;

/// Stands for the incarnation of a node that has not been heard, or whose process has ended.
constexpr std::uint64_t no_incarnation = 0;

constexpr auto alive_metric = "understudy_node_alive";

/// What the monitor knows about one other node.
struct monitored_node {
  monitored_node(peer other, phi_accrual::options options)
      : identity(std::move(other)), detector(options) {}

  peer identity;
  phi_accrual detector;
  node_state state = node_state::unknown;
  // The last change of `state`: its number among the changes of all nodes, and why it happened.
  std::uint64_t version = 0;
  std::string reason;
  status_cause cause = status_cause::none;
  std::uint64_t incarnation = no_incarnation;        ///< That of the latest heartbeat.
  std::uint64_t ended_incarnation = no_incarnation;  ///< The last one that left or was replaced.
  /// Until this time, heartbeats of `ended_incarnation` are ignored as delayed.
  time_point ignore_ended_until;
  std::optional<time_point> last_contact;
  int local_pauses = 0;    ///< The pauses of the local process since the last sign of life.
  time_point grace_until;  ///< A local pause excuses the silence until this time.
  /// True while the node is `alive`, but the early watchers have been warned. A missed heartbeat or
  /// a closed connection sets the flag, and the next heartbeat or change of `state` clears it.
  bool suspected_early = false;
  metrics::gauge alive_gauge;
};

node_status_changed status_of(const monitored_node& target, status_cause cause) {
  return {.node = target.identity.id,
          .state = target.state,
          .version = target.version,
          .reason = target.reason,
          .cause = cause,
          .name = target.identity.name,
          .incarnation = target.incarnation};
}

/// Sends `change` to a watcher, as a message or as a call of its callback in its own context.
void notify_watcher(const watch_nodes& watch, const node_status_changed& change) {
  if (!watch.on_change) return post(watch.watcher, change);
  post(watch.watcher, task{[f = watch.on_change, change] { f(change); }});
}

class heartbeat_monitor final : public node_actor {
 public:
  heartbeat_monitor(caf::actor_config& config, node_ptr context,
                    std::shared_ptr<node_status_table> table);

 protected:
  caf::behavior make_behavior() override;

 private:
  // Handlers.
  void handle_heartbeat(message::Heartbeat::Reader heartbeat, const understudy::sender& from);
  void handle_leave(message::Leave::Reader leave, const understudy::sender& from);
  void on_link_down(const link_down& down);
  void on_node_discovered(const node_discovered& discovered);
  void add_watcher(const watch_nodes& watch);
  void on_watcher_down(const caf::down_msg& down);
  void on_exit_request(const caf::exit_msg& exit);
  void tick();
  // Detecting failures.
  void record_sign_of_life(monitored_node& target, std::uint64_t incarnation);
  void check_liveness(monitored_node& target, time_point time);
  void discount_local_pause(time_point time);
  void end_incarnation(monitored_node& target, time_point time);
  // Telling the watchers.
  void set_state(monitored_node& target, node_state state, status_cause cause, std::string reason);
  void confirm_exit(const monitored_node& target, status_cause cause, const char* reason);
  void notify_early(const monitored_node& target, node_state state, status_cause cause,
                    const char* reason);
  void notify_callbacks(const node_status_changed& change);
  void publish(const monitored_node& target);
  // Exchanging reports.
  void send_heartbeats();
  void send_leave();
  void record_reports(const monitored_node& target, message::Heartbeat::Reader heartbeat);
  void forget_reports(node_id of);
  std::vector<node_id> unheard_nodes() const;
  void check_links(time_point time);
  void check_clocks(time_point time);
  void poll_resources();
  // Following the cluster view.
  void follow_view();
  bool was_removed(const peer& other) const;
  void add(const peer& other);
  void forget(const monitored_node& target);
  monitored_node* find(node_id id);

  std::shared_ptr<node_status_table> table_;
  phi_accrual::options detector_options_;
  view_ptr view_ = node().view();  ///< The view that `nodes_` reflects.
  std::vector<monitored_node> nodes_;
  std::vector<watch_nodes> watchers_;
  std::uint64_t last_version_ = 0;  ///< Counts the changes of all nodes' states.
  std::uint64_t sequence_ = 0;      ///< Counts the rounds of heartbeats that this node has sent.
  time_point tick_due_;             ///< When the next tick should run.
  metrics::histogram loop_delays_ = node().metrics->make_histogram(
      "understudy_event_loop_delay_seconds", "Time by which the heartbeat timer fired late");
  time_point on_schedule_since_;  ///< The time since which no local tick has been late.
  metrics::counter local_pauses_;
  clock_skew_monitor skew_monitor_;
  speed_monitor speed_monitor_{node()};
  time_point clock_check_due_;  ///< When the peers' clocks are next compared with this node's.
  time_point compaction_due_;   ///< When a full disk may next prompt the replicas to compact.
};

heartbeat_monitor::heartbeat_monitor(caf::actor_config& config, node_ptr context,
                                     std::shared_ptr<node_status_table> table)
    : node_actor(config, std::move(context)), table_(std::move(table)), skew_monitor_(node()) {
  const auto& timing = node().timing;
  // With these options, phi reaches 8 after about 9 heartbeat intervals without a heartbeat.
  detector_options_ = {timing.heartbeat, timing.heartbeat * 3 / 2};
  for (const auto& other : view_->nodes) add(other);
  local_pauses_ = node().metrics->make_counter(
      "understudy_local_pauses_total",
      "Number of pauses of this process that delayed the failure detector");
  register_as(monitor_key());
}

caf::behavior heartbeat_monitor::make_behavior() {
  set_down_handler([this](const caf::down_msg& down) { on_watcher_down(down); });
  set_exit_handler([this](const caf::exit_msg& exit) { on_exit_request(exit); });

  tick_due_ = now();
  on_schedule_since_ = tick_due_;
  tick();

  dispatch_table table{{
      on<message::Heartbeat>(std::bind_front(&heartbeat_monitor::handle_heartbeat, this)),
      on<message::Leave>(std::bind_front(&heartbeat_monitor::handle_leave, this)),
  }};
  return serve(std::move(table),
               {[this](const watch_nodes& watch) { add_watcher(watch); },
                [this](const link_down& down) { on_link_down(down); },
                [this](const link_up&) { send_heartbeats(); },
                [this](const node_discovered& discovered) { on_node_discovered(discovered); }});
}

// -- Handlers

void heartbeat_monitor::handle_heartbeat(message::Heartbeat::Reader heartbeat,
                                         const understudy::sender& from) {
  // Fetch a newer view even from an unknown sender, which only that view may list.
  if (heartbeat.getViewVersion() > node().view()->version)
    post(node().registry->find(view_agent_key()), newer_view_seen{from.node});

  auto* other = find(from.node);
  if (other == nullptr) return;
  record_sign_of_life(*other, heartbeat.getIncarnation());
  node().views->record_peer_version(from.node, heartbeat.getViewVersion());
  node().observed->clocks.record(from.node, heartbeat.getWallMillis(), now());
  record_reports(*other, heartbeat);
}

void heartbeat_monitor::handle_leave(message::Leave::Reader leave, const understudy::sender& from) {
  // The delayed Leave of an earlier process says nothing about the one that runs now.
  const auto incarnation = leave.getIncarnation();
  auto* target = find(from.node);
  if (target == nullptr) return;
  if (incarnation == no_incarnation || target->incarnation != incarnation) return;

  // A crashing process sends Leave too, which anticipates the refusal of its port.
  const bool has_crashed = std::ranges::any_of(node().crashes->crashes(), [&](const auto& each) {
    return each.node == from.node && each.incarnation == incarnation;
  });
  const auto cause = has_crashed ? status_cause::connection : status_cause::shutdown;
  const auto* reason = has_crashed ? "is gone (it has announced its crash)" : "has shut down";

  end_incarnation(*target, now());
  if (target->state == node_state::alive)
    set_state(*target, node_state::suspected, cause, reason);
  else
    confirm_exit(*target, cause, reason);
}

/// Handles a closed or refused connection.
///
/// A refusal proves that the peer's process is gone. A closed connection does not, but comes
/// sooner: with a busy disk, the port of a dead process may take another second to refuse
/// connections. A closed connection therefore notifies only the early watchers.
void heartbeat_monitor::on_link_down(const link_down& down) {
  auto* target = find(down.node);
  if (target == nullptr) return;
  constexpr auto refusal = "is gone (its port refuses connections)";
  if (down.refused) confirm_exit(*target, status_cause::connection, refusal);
  if (target->state != node_state::alive) return;

  if (down.refused) {
    set_state(*target, node_state::suspected, status_cause::connection, refusal);
  } else if (!target->suspected_early) {
    target->suspected_early = true;
    notify_early(*target, node_state::unknown, status_cause::connection,
                 "has closed its connection");
  }
}

void heartbeat_monitor::on_node_discovered(const node_discovered& discovered) {
  // The current view tells whether the node has been removed, in which case add() refuses it.
  follow_view();
  add({discovered.node, discovered.name});
}

void heartbeat_monitor::add_watcher(const watch_nodes& watch) {
  const auto& watcher = watch.watcher;
  if (!watcher) return;

  // Register a watcher without a callback only once, so that it gets no message twice. An actor may
  // register any number of callbacks.
  const auto is_same = [&](const watch_nodes& other) {
    return other.watcher == watcher && !other.on_change && !watch.on_change;
  };
  if (std::ranges::none_of(watchers_, is_same)) {
    watchers_.push_back(watch);
    monitor(watcher);
  }

  // The watcher starts from the current states.
  for (const auto& target : nodes_) notify_watcher(watch, status_of(target, status_cause::none));
}

void heartbeat_monitor::on_watcher_down(const caf::down_msg& down) {
  std::erase_if(watchers_,
                [&](const watch_nodes& watch) { return watch.watcher.address() == down.source; });
}

void heartbeat_monitor::on_exit_request(const caf::exit_msg& exit) {
  if (!exit.reason) return;
  // After a Leave, the peers need not wait for the timeout before they fail over.
  if (exit.reason == caf::exit_reason::user_shutdown) send_leave();
  quit(exit.reason);
}

/// Runs once per heartbeat interval.
void heartbeat_monitor::tick() {
  const auto time = now();
  node().ports.busy_heartbeat->on_loop_iteration();

  // A late tick shows that this process was paused or busy, which is no fault of the peers.
  const auto delay = time - tick_due_;
  loop_delays_.observe(delay);
  node().observed->failures.record_busy_loop(delay, time, node().timing.request_timeout);
  const bool was_paused = delay > node().timing.heartbeat_timeout / 4;
  const bool is_off_schedule = delay > node().timing.heartbeat / 2;
  if (was_paused) discount_local_pause(time);
  if (is_off_schedule) on_schedule_since_ = time;

  // Refresh what this node knows, and tell the peers.
  follow_view();
  poll_resources();
  check_links(time);
  if (speed_monitor_.tick())
    post(node().registry->find(partition_manager_key()), conditions_changed{});
  send_heartbeats();

  // Suspect the peers that have been silent for too long.
  for (auto& target : nodes_)
    if (time >= target.grace_until) check_liveness(target, time);
  if (time >= clock_check_due_) check_clocks(time);

  tick_due_ = time + node().timing.heartbeat;
  after(node().timing.heartbeat, [this] { tick(); });
}

// -- Detecting failures

/// Marks `target` as alive, because a heartbeat of its process `incarnation` has arrived.
void heartbeat_monitor::record_sign_of_life(monitored_node& target, std::uint64_t incarnation) {
  const auto time = now();
  if (incarnation == no_incarnation) return;
  // A heartbeat that was delayed must not revive a process that has ended.
  if (incarnation == target.ended_incarnation && time < target.ignore_ended_until) return;

  // The intervals from before a restart or an outage say nothing about the coming ones.
  const bool restarted = target.incarnation != no_incarnation && target.incarnation != incarnation;
  if (restarted) end_incarnation(target, time);
  if (restarted || target.state != node_state::alive) {
    target.detector.reset(time);
    node().ports.busy_heartbeat->set_incarnation(target.identity.id, incarnation);
  }
  target.incarnation = incarnation;
  target.detector.record_heartbeat(time);
  target.last_contact = time;
  target.local_pauses = 0;
  if (table_) table_->record_contact(target.identity.id, time);

  // Report a change of the state to all watchers. If only the early watchers were warned, tell only
  // them that the node is back.
  const bool suspected_early = std::exchange(target.suspected_early, false);
  if (restarted)
    set_state(target, node_state::alive, status_cause::restart, "was restarted");
  else if (target.state == node_state::unknown)
    set_state(target, node_state::alive, status_cause::heartbeat, "is reachable");
  else if (target.state == node_state::suspected)
    set_state(target, node_state::alive, status_cause::heartbeat, "is reachable again");
  else if (suspected_early)
    notify_early(target, node_state::alive, status_cause::heartbeat, "is reachable again");
}

/// Suspects `target`, or warns the early watchers, if it has been silent for too long.
void heartbeat_monitor::check_liveness(monitored_node& target, time_point time) {
  if (target.state != node_state::alive) return;
  if (target.detector.silence(time) < node().timing.heartbeat) return;  // None is missing yet.

  // A node that runs a long task cannot send normal heartbeats, so count from the last busy
  // heartbeat.
  const auto last_busy = node().ports.busy_heartbeat->last_busy_at(target.identity.id);
  if (time - last_busy < target.detector.silence(time)) {
    target.detector.skip_interval(last_busy);
    target.local_pauses = 0;
    node().observed->failures.record_busy_loop(last_busy - target.last_contact.value_or(last_busy),
                                               time, node().timing.request_timeout);
  }

  // Below both limits, the node stays alive, and at most the early watchers hear of it.
  const auto silence = target.detector.silence(time);
  const auto phi = target.detector.phi(time);
  if (silence < node().timing.heartbeat_timeout && phi < node().timing.phi_threshold) {
    // Warn early only if the local ticks were on time. Under CPU load, the peers are probably
    // delayed as much as this node.
    const bool unusual = silence >= early_silence_min && phi >= early_phi;
    const bool was_on_schedule = on_schedule_since_ <= time - silence;
    if (unusual && was_on_schedule && !target.suspected_early) {
      target.suspected_early = true;
      notify_early(target, node_state::unknown, status_cause::silence, "has missed heartbeats");
    }
    return;
  }

  // The operator is told the whole silence, including the part that was excused.
  auto elapsed = target.last_contact ? time - *target.last_contact : silence;
  auto ms = std::chrono::duration_cast<milliseconds>(elapsed).count();
  set_state(target, node_state::suspected, status_cause::silence,
            "sent no heartbeat for " + std::to_string(ms) + " ms");
}

/// Starts a grace period after the local process was paused or starved of CPU. Heartbeats missed
/// during the pause are no evidence that a peer has failed. The grace is limited, because an
/// overloaded node is late at every tick, and would otherwise never notice a dead peer.
void heartbeat_monitor::discount_local_pause(time_point time) {
  local_pauses_.add();
  for (auto& target : nodes_) {
    if (target.local_pauses == excusing_pauses_max) continue;
    ++target.local_pauses;
    target.grace_until = time + node().timing.heartbeat_timeout;
    target.detector.skip_interval(time);
  }
  auto delay = std::chrono::duration_cast<milliseconds>(time - tick_due_);
  node().ports.log->write(severity::warning, "heartbeat_late", {{"late_ms", delay.count()}});
}

/// Ignores the heartbeats of the ended incarnation for one timeout, because some may still be in
/// flight. If the incarnation is in fact still running, later heartbeats mark the node as alive
/// again.
void heartbeat_monitor::end_incarnation(monitored_node& target, time_point time) {
  target.ended_incarnation = target.incarnation;
  target.ignore_ended_until = time + node().timing.heartbeat_timeout;
  node().ports.busy_heartbeat->set_incarnation(target.identity.id, no_incarnation);
}

// -- Telling the watchers

void heartbeat_monitor::set_state(monitored_node& target, node_state state, status_cause cause,
                                  std::string reason) {
  target.state = state;
  target.suspected_early = false;
  target.cause = cause;
  target.reason = std::move(reason);
  target.version = ++last_version_;

  // The last reports of a node that is down must not restrict the nodes that still run.
  if (state != node_state::alive) {
    node().memory->on_peer_down(target.identity.id);
    forget_reports(target.identity.id);
  }

  target.alive_gauge.set(state == node_state::alive ? 1 : 0);
  publish(target);
  node().ports.log->write(
      severity::event,
      target.identity.name + " " + target.reason + " (seen from " + node().name + ")",
      {{"event", state == node_state::alive ? "node_alive" : "node_suspected"}});
  for (const auto& each : watchers_) notify_watcher(each, status_of(target, cause));
}

/// Reports that a node has exited which was so far only suspected for its silence, so that callers
/// stop waiting for its replies. The state remains `suspected`, so only the watchers with a
/// callback are told.
void heartbeat_monitor::confirm_exit(const monitored_node& target, status_cause cause,
                                     const char* reason) {
  if (target.state != node_state::suspected || target.cause != status_cause::silence) return;
  auto change = status_of(target, cause);
  change.reason = reason;
  notify_callbacks(change);
}

void heartbeat_monitor::notify_early(const monitored_node& target, node_state state,
                                     status_cause cause, const char* reason) {
  node().ports.log->write(
      severity::info, "node_suspicion_changed",
      {{"peer", target.identity.name}, {"state", to_string(state)}, {"reason", reason}});
  auto change = status_of(target, cause);
  change.state = state;
  change.reason = reason;
  for (const auto& each : watchers_)
    if (each.early) notify_watcher(each, change);
}

/// Notifies only the watchers with a callback, of news that leaves the node's state as it is.
void heartbeat_monitor::notify_callbacks(const node_status_changed& change) {
  for (const auto& each : watchers_)
    if (each.on_change) notify_watcher(each, change);
}

void heartbeat_monitor::publish(const monitored_node& target) {
  if (table_)
    table_->put({.node = target.identity.id,
                 .name = target.identity.name,
                 .state = target.state,
                 .version = target.version,
                 .reason = target.reason,
                 .last_contact = target.last_contact,
                 .cause = target.cause});
}

// -- Exchanging reports

void write_address_reports(const address_table::node_reports& reports,
                           message::Heartbeat::Builder out) {
  if (reports.empty()) return;
  auto list = out.initAddresses(static_cast<unsigned>(reports.size()));
  for (unsigned i = 0; const auto& [service, report] : reports) {
    list[i].setService(service);
    list[i].setFitness(static_cast<std::uint8_t>(report.fitness));
    list[i].setReason(report.reason);
    ++i;
  }
}

/// Reads a peer's reports. Unknown services are dropped and long reasons cut, to bound the memory.
address_table::node_reports read_address_reports(message::Heartbeat::Reader heartbeat,
                                                 const cluster_view& view) {
  constexpr std::size_t reason_bytes_max = 200;
  address_table::node_reports reports;
  for (const auto each : heartbeat.getAddresses()) {
    const std::string service = each.getService();
    if (!view.placements.contains(service)) continue;
    reports[service] = {std::min(address_fitness{each.getFitness()}, address_fitness::unfit),
                        std::string{each.getReason()}.substr(0, reason_bytes_max)};
  }
  return reports;
}

void write_backlog_report(const backlog_table::node_report& report,
                          message::Heartbeat::Builder out) {
  auto list = out.initBacklogs(static_cast<unsigned>(report.size()));
  for (unsigned i = 0; const auto& [service, backlog] : report) {
    auto listed = list[i++];
    listed.setService(service);
    listed.setIsFull(backlog.is_full);
    auto fed = listed.initFedServices(static_cast<unsigned>(backlog.fed_services.size()));
    for (unsigned k = 0; const auto& each : backlog.fed_services) fed.set(k++, each);
    auto entities = listed.initFullEntities(static_cast<unsigned>(backlog.full_entities.size()));
    for (unsigned k = 0; const auto& each : backlog.full_entities) entities.set(k++, data_of(each));
  }
}

/// Reads a peer's report. Unknown services are dropped, to bound the memory.
backlog_table::node_report read_backlog_report(message::Heartbeat::Reader heartbeat,
                                               const cluster_view& view) {
  backlog_table::node_report report;
  for (const auto each : heartbeat.getBacklogs()) {
    if (!view.placements.contains(each.getService().cStr())) continue;
    auto& backlog = report[each.getService().cStr()];
    backlog.is_full = each.getIsFull();
    for (const auto fed : each.getFedServices())
      if (view.placements.contains(fed.cStr())) backlog.fed_services.emplace(fed.cStr());
    for (const auto entity : each.getFullEntities()) backlog.full_entities.emplace(text_of(entity));
  }
  return report;
}

void write_memory_report(const memory_report& report, message::Heartbeat::Builder out) {
  auto memory = out.initMemory();
  memory.setLimitBytes(report.limit);
  memory.setRoomBytes(report.room);
  memory.setRecordBytes(report.records);
  memory.setKeyBytes(report.keys);
  memory.setKeyShareBytes(report.key_share);
  memory.setLargestKeyUser(report.largest_key_user);
  memory.setLargestUserKeyBytes(report.largest_user_keys);
}

memory_report read_memory_report(message::Heartbeat::Reader heartbeat) {
  const auto memory = heartbeat.getMemory();
  return {.limit = memory.getLimitBytes(),
          .room = memory.getRoomBytes(),
          .records = memory.getRecordBytes(),
          .keys = memory.getKeyBytes(),
          .key_share = memory.getKeyShareBytes(),
          .largest_key_user = memory.getLargestKeyUser(),
          .largest_user_keys = memory.getLargestUserKeyBytes()};
}

void heartbeat_monitor::send_heartbeats() {
  ++sequence_;
  // Collect the reports once, because only the times differ from peer to peer.
  const auto unheard = unheard_nodes();
  const auto deaf = node().observed->links.reporters_deaf_to(node().id);
  const auto report = node().memory->report_for_peers(node().cluster_time_ms());
  const auto addresses = node().observed->address_reports.all_of(node().id);
  node().entity_host->fit_backlog_share();
  const auto backlogs = node().entity_host->report_backlogs();
  node().observed->backlogs.replace(node().id, backlogs);

  const auto fill = [&](node_id to, message::Heartbeat::Builder builder) {
    builder.setSequence(sequence_);
    speed_monitor_.write(to, builder.initTimes());
    builder.setIncarnation(node().incarnation);
    builder.setWallMillis(node().ports.clock->wall_ms());
    if (const auto view = node().view(); view->generation() > 0)
      builder.setViewVersion(view->version);
    builder.setIsRestarting(node().observed->is_restarting);
    builder.setBuild(node().key_checks->build());
    builder.setAreKeysSettled(node().key_checks->are_settled());
    builder.setDiskRoom(node().disk_space->usage().room());

    // The links that do not work: the nodes that this node does not hear, and those that report
    // that they do not hear this node.
    if (!unheard.empty()) {
      auto list = builder.initUnheard(static_cast<unsigned>(unheard.size()));
      for (unsigned i = 0; i < list.size(); ++i) list.set(i, unheard[i].value);
    }
    if (!deaf.empty()) {
      auto list = builder.initUnheardBy(static_cast<unsigned>(deaf.size()));
      for (unsigned i = 0; i < list.size(); ++i) list.set(i, deaf[i].value);
    }

    // The node's virtual addresses and its memory.
    write_address_reports(addresses, builder);
    if (node().memory->is_limited()) write_memory_report(report, builder);
    if (node().observed->backlogs.is_any_full()) write_backlog_report(backlogs, builder);
  };

  // Each peer's monitor is registered under the same key as this one.
  const envelope head{.from = {node().id, key()}, .to = key(), .epoch = {}};
  for (const auto& target : nodes_) {
    const auto to = target.identity.id;
    (void)node().send(to, make_frame<message::Heartbeat>(head, std::bind_front(fill, to)));
  }
}

void heartbeat_monitor::send_leave() {
  for (const auto& target : nodes_)
    (void)send_frame<message::Leave>(
        {target.identity.id, key()}, /*epoch=*/{},
        [this](message::Leave::Builder leave) { leave.setIncarnation(node().incarnation); });
}

void heartbeat_monitor::record_reports(const monitored_node& target,
                                       message::Heartbeat::Reader heartbeat) {
  if (target.state != node_state::alive) return;
  // The times of another incarnation would spoil the measurements of the current one.
  if (heartbeat.getIncarnation() == target.incarnation)
    speed_monitor_.on_heartbeat(target.identity, heartbeat);

  if (heartbeat.getIsRestarting()) node().observed->peer_away_at = now();
  node().key_checks->on_heartbeat(target.identity.id, heartbeat.getBuild(),
                                  heartbeat.getAreKeysSettled(), *node().view());

  // Record the sender's cut links. Keeping only members bounds the memory of a report.
  const auto members_of = [this](capnp::List<std::uint64_t>::Reader ids) {
    std::vector<node_id> members;
    for (const auto each : ids)
      if (view_->find({each}) != nullptr && members.size() < view_->nodes.size())
        members.push_back({each});
    return members;
  };
  auto unheard = members_of(heartbeat.getUnheard());
  // A node with an older view may not know the nodes that have joined since.
  for (const auto& each : view_->nodes) {
    const bool is_unknown_to_sender =
        each.joined_at > heartbeat.getViewVersion() && each.id != target.identity.id;
    if (is_unknown_to_sender && std::ranges::count(unheard, each.id) == 0)
      unheard.push_back(each.id);
  }
  node().observed->links.record(target.identity.id, std::move(unheard),
                                members_of(heartbeat.getUnheardBy()));

  // Record the sender's virtual addresses, and the space that it has left on disk and in memory.
  node().observed->address_reports.replace(target.identity.id,
                                           read_address_reports(heartbeat, *view_));
  node().observed->backlogs.replace(target.identity.id, read_backlog_report(heartbeat, *view_));
  node().disk_space->on_peer_report(target.identity.id, heartbeat.getDiskRoom());
  if (heartbeat.hasMemory())
    node().memory->on_peer_report(target.identity.id, target.identity.name,
                                  read_memory_report(heartbeat));
}

void heartbeat_monitor::forget_reports(node_id of) {
  node().observed->links.forget(of);
  node().observed->address_reports.replace(of, {});
  node().observed->backlogs.replace(of, {});
  node().disk_space->forget_peer(of);
}

std::vector<node_id> heartbeat_monitor::unheard_nodes() const {
  std::vector<node_id> unheard;
  for (const auto& target : nodes_)
    if (target.state != node_state::alive) unheard.push_back(target.identity.id);
  return unheard;
}

/// Updates the table of cut links, and tells the partition manager if the table has changed.
void heartbeat_monitor::check_links(time_point time) {
  auto& links = node().observed->links;
  const auto unheard = unheard_nodes();
  const auto is_member = [this](node_id each) { return view_->find(each) != nullptr; };
  if (std::ranges::any_of(unheard, is_member)) node().observed->peer_away_at = time;
  links.record(node().id, unheard);
  const auto patience = std::max<duration>(node().timing.heartbeat_timeout, first_contact_time);
  if (links.update(time, patience))
    post(node().registry->find(partition_manager_key()), conditions_changed{});

  const auto deaf = links.reporters_deaf_to(node().id);
  const auto is_linked = [&](node_id each) {
    return links.is_running(each) && std::ranges::count(deaf, each) == 0;
  };
  const auto view = node().view();
  const auto members = view->replicas_of(metadata_group_name, 0);
  const auto linked = std::ranges::count_if(members, is_linked);
  node().observed->has_majority = !view->is_provisional && 2 * linked > std::ssize(members);
}

void heartbeat_monitor::check_clocks(time_point time) {
  clock_check_due_ = time + clock_skew_monitor::interval;
  skew_monitor_.check({node().id, node().name});
  for (const auto& target : nodes_) skew_monitor_.check(target.identity);
}

/// Logs when the disk or the memory runs out or recovers.
void heartbeat_monitor::poll_resources() {
  if (const auto& disk = node().disk_space; disk->poll()) {
    std::string news = " has space again";
    if (disk->is_exhausted())
      news = " is full except for its reserve of " +
             mebibytes_text(static_cast<std::uint64_t>(disk->usage().reserve())) +
             ": delete records, free some space, or add nodes";
    node().ports.log->write(severity::event, "the disk of " + node().name + news);
  }

  // While the disk is full, prompt the replicas once per second to compact their logs.
  if (node().disk_space->is_exhausted() && now() >= compaction_due_) {
    compaction_due_ = now() + std::chrono::seconds{1};
    post(node().registry->find(partition_manager_key()), conditions_changed{});
  }

  if (const auto change = node().memory->poll(); !change.empty())
    node().ports.log->write(severity::event, change);
}

// -- Following the cluster view

/// Adds and forgets nodes as the current cluster view says. The monitor polls the view, and does
/// not subscribe to it at the partition manager, which starts later and may restart.
void heartbeat_monitor::follow_view() {
  const auto previous = std::exchange(view_, node().view());
  if (previous == view_) return;

  // Forget the nodes that have left.
  const auto has_left = [&](const monitored_node& target) {
    const auto id = target.identity.id;
    return was_removed(target.identity) || (previous->find(id) && !view_->find(id));
  };
  for (const auto& target : nodes_)
    if (has_left(target)) forget(target);
  std::erase_if(nodes_, has_left);

  // A node may have left and joined again between the two views. Report both events.
  for (const auto& target : nodes_) {
    const auto* before = previous->find(target.identity.id);
    const auto* after = view_->find(target.identity.id);
    // A view from the configuration file does not know when the nodes have joined.
    if (!before || !after || previous->is_provisional) continue;
    if (before->joined_at == after->joined_at) continue;
    notify_callbacks(status_of(target, status_cause::removal));
    notify_callbacks(status_of(target, status_cause::none));
  }

  // Monitor the nodes that are new.
  for (const auto& other : view_->nodes) add(other);
}

bool heartbeat_monitor::was_removed(const peer& other) const {
  return !view_->find(other.id) && std::ranges::count(view_->removed_nodes, other.name) > 0;
}

void heartbeat_monitor::add(const peer& other) {
  if (other.id == node().id || find(other.id) != nullptr || was_removed(other)) return;
  nodes_.emplace_back(other, detector_options_);
  nodes_.back().alive_gauge = node().metrics->make_gauge(
      alive_metric, "1 if the failure detector considers the node alive, else 0",
      {{"node", other.name}});
  publish(nodes_.back());
  notify_callbacks(status_of(nodes_.back(), status_cause::none));
}

void heartbeat_monitor::forget(const monitored_node& target) {
  const auto& other = target.identity;
  if (table_) table_->erase(other.id);
  node().memory->on_peer_removed(other.id);
  forget_reports(other.id);
  node().observed->clocks.forget(other.id);
  node().metrics->remove_gauge(alive_metric, {{"node", other.name}});
  node().ports.busy_heartbeat->set_incarnation(other.id, no_incarnation);
  skew_monitor_.forget(other);
  speed_monitor_.forget(other);

  // The watchers learn of the removal as a last suspicion.
  auto change = status_of(target, status_cause::removal);
  change.state = node_state::suspected;
  change.version = ++last_version_;
  change.reason = "was removed from the cluster";
  for (const auto& each : watchers_) notify_watcher(each, change);
}

monitored_node* heartbeat_monitor::find(node_id id) {
  for (auto& target : nodes_)
    if (target.identity.id == id) return &target;
  return nullptr;
}

}  // namespace

caf::actor spawn_heartbeat_monitor(caf::actor_system& system, node_ptr node,
                                   std::shared_ptr<node_status_table> table) {
  return system.spawn<heartbeat_monitor>(std::move(node), std::move(table));
}

}  // namespace understudy
