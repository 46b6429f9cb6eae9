// The reporter does three things whenever the ledger changes (on_ledger_changed()):
// 1. It starts a *round*, in which it sends the ledger to each peer until that peer confirms it.
// 2. It writes the ledger to disk.
// 3. It tells the operator which work is *parked*, that is, no longer run because it crashed a
//    node.
//
// A *handler* is a function of the application that executes requests. A handler that *blocks* the
// event loop for too long makes its node abort. Busy heartbeats (busy_heartbeat.hpp) tell the peers
// of such a handler beforehand, and the reporter relays that news to nodes that cannot hear them.
#include "actors/heartbeat/crash_reporter.hpp"

#include "runtime/entity/entity_host.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/crashes/pause_rules.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/ports/whole_file.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <set>

namespace understudy {

namespace {

using namespace std::chrono_literals;

class crash_reporter final : public node_actor {
 public:
  crash_reporter(caf::actor_config& config, node_ptr context)
      : node_actor(config, std::move(context)) {
    register_as(crash_reporter_key());
  }

  const char* name() const override { return "crash reporter"; }

  caf::behavior make_behavior() override {
    post(node().registry->find(monitor_key()), watch_nodes{.watcher = handle()});
    // A ledger from the file may park work, and may be news to the peers.
    if (!ledger().all()->empty()) on_ledger_changed();
    return serve(dispatch_table{{on<message::CrashLedger>(
                                     std::bind_front(&crash_reporter::on_peer_ledger, this)),
                                 on<message::CrashLedgerReceived>(
                                     std::bind_front(&crash_reporter::on_received, this))}},
                 {[this](const crash_announced&) { on_ledger_changed(); },
                  [this](const resume_parked_work&) { resume_work(); },
                  [this](const node_status_changed& change) { on_node_status(change); }});
  }

 private:
  crash_ledger& ledger() const { return *node().crashes; }

  // -- Handlers

  /// Sends the ledger again when a node appears, because that node may have missed a change.
  void on_node_status(const node_status_changed& change) {
    if (change.state != node_state::alive) return;
    heard_.insert(change.node);
    ledger().forget_relayed_handler(change.node);
    start_round();
  }

  void on_peer_ledger(message::CrashLedger::Reader report, const understudy::sender& from) {
    // No member sends more crashes than a ledger can hold.
    const auto crashes = report.getCrashes();
    if (!node().has_node(from.node) || crashes.size() > 2 * crash_ledger::crashes_per_kind_max)
      return;

    // Merge the peer's ledger. Only a change starts a new round, so the exchange comes to an end.
    bool has_changed = false;
    for (const auto each : crashes) has_changed |= ledger().add(read_crash(each, now()), now());
    for (const auto each : report.getBlocking()) note_blocking_handler(each);
    (void)send_frame<message::CrashLedgerReceived>(
        from.reply_address(), {}, [&](auto reply) { reply.setNonce(report.getNonce()); });
    if (has_changed) on_ledger_changed();
  }

  /// Records a handler that blocks a node which this node has not heard itself, as told by a peer.
  void note_blocking_handler(message::CrashLedger::Blocking::Reader relayed) {
    const node_id blocked{relayed.getNode()};
    if (heard_.contains(blocked) || !node().has_node(blocked)) return;
    const std::chrono::milliseconds length{relayed.getMillis()};
    // The blocked node aborts at `abort_at`. Keep the record for one heartbeat timeout longer,
    // because the news of the abort must be relayed too.
    const auto abort_at = now() + node().timing.handler_timeout() - length;
    ledger().add_relayed_handler(
        {blocked, read_handler(relayed.getWork()), read_subject(relayed.getWork()), length}, now(),
        abort_at + node().timing.heartbeat_timeout);
  }

  void on_received(message::CrashLedgerReceived::Reader reply, const understudy::sender& from) {
    if (reply.getNonce() == nonce_) informed_.insert(from.node);
  }

  /// Handles the operator's command to run parked requests and periodic tasks again.
  void resume_work() {
    // Mark the crashes of requests and periodic tasks as resumed, so that they no longer count.
    // Other background work keeps its crashes, which lead to a dead letter.
    const auto tasks = node().entity_host->tasks();
    const auto crashes = ledger().all();
    bool has_changed = false;
    for (auto crash : *crashes) {
      crash.is_resumed =
          crash.subject.kind == work_subject::category::request ||
          std::ranges::count(tasks, crash.subject.id, &entities::task_instance::work) > 0;
      has_changed |= ledger().add(crash, now());
    }
    if (has_changed) on_ledger_changed();
  }

  void on_ledger_changed() {
    start_round();
    store_ledger();
    report_parked_tasks();
    report_parked_requests();
  }

  // -- Telling the peers

  /// Begins to inform all peers anew. The new nonce makes earlier confirmations worthless.
  void start_round() {
    if (ledger().all()->empty() && node().ports.busy_heartbeat->blocking_handlers().empty()) return;
    nonce_ = node().ports.random->next();
    informed_ = {node().id};
    send_ledger();
  }

  /// Sends the ledger to each peer until that peer confirms it.
  void send_ledger() {
    auto peers = node().nodes();
    std::erase_if(peers, [this](const peer& each) { return informed_.contains(each.id); });
    if (peers.empty()) return;
    for (const auto& each : peers)
      (void)send_frame<message::CrashLedger>({each.id, key()}, {},
                                             [this](auto out) { write_ledger(out); });

    // Repeat for the peers that stay silent, unless a newer round has taken over.
    after(node().timing.election_timeout_min, [this, round = nonce_] {
      if (round == nonce_) send_ledger();
    });
  }

  void write_ledger(message::CrashLedger::Builder out) const {
    out.setNonce(nonce_);
    const auto crashes = ledger().all();
    auto listed = out.initCrashes(static_cast<unsigned>(crashes->size()));
    for (unsigned i = 0; i < listed.size(); ++i) write_crash(listed[i], (*crashes)[i], now());

    const auto blocking = node().ports.busy_heartbeat->blocking_handlers();
    auto relayed = out.initBlocking(static_cast<unsigned>(blocking.size()));
    for (unsigned i = 0; i < relayed.size(); ++i) {
      relayed[i].setNode(blocking[i].node.value);
      write_work(relayed[i].initWork(), blocking[i].handler, blocking[i].subject);
      relayed[i].setMillis(static_cast<std::uint32_t>(blocking[i].length / 1ms));
    }
  }

  void store_ledger() {
    run_on_lane(
        lane::bulk,
        [storage = node().ports.disk, time = node().ports.clock, known = node().crashes] {
          return replace_file(*storage, crash_file_name, encode_crash_file(*known->all(), *time));
        },
        [this](const status& written) {
          if (!written)
            node().ports.log->write(severity::error, "crash_file_not_written",
                                    {{"reason", written.error().text}});
        });
  }

  // -- Telling the operator

  /// Logs the tasks that have been parked or released since the last call.
  void report_parked_tasks() {
    auto parked = node().entity_host->parked_tasks();
    for (const auto& each : parked)
      if (std::ranges::count(parked_tasks_, each) == 0)
        log_sentence(each +
                     " is parked, because it crashed a node twice; fix the task, then run "
                     "`dead-letters resume`");
    for (const auto& each : parked_tasks_)
      if (std::ranges::count(parked, each) == 0) log_sentence(each + " runs again");
    parked_tasks_ = std::move(parked);
    tasks_gauge_.set(static_cast<double>(parked_tasks_.size()));
  }

  /// Logs the handlers that have been parked or released, and replaces their findings.
  void report_parked_requests() {
    const auto crashes = ledger().all();
    std::map<std::string, std::uint64_t> parked;
    std::vector<finding> notices;
    for (const auto& each : *crashes) {
      // Report each handler once, with its latest crash.
      const auto pause = find_pause(*crashes, each.handler, now());
      if (!pause || pause->latest != &each) continue;
      notices.push_back(finding_of(*pause));
      parked[each.handler] = each.incarnation;
      if (parked_handlers_[each.handler] != each.incarnation) log_sentence(notices.back().reason);
    }

    for (const auto& [handler, crash] : parked_handlers_)
      if (!parked.contains(handler))
        log_sentence("the handler " + handler + " is no longer parked");
    parked_handlers_ = std::move(parked);
    handlers_gauge_.set(static_cast<double>(parked_handlers_.size()));
    node().notices->replace(name(), std::move(notices));
    schedule_expiry();
  }

  finding finding_of(const request_pause& pause) const {
    const auto& crash = *pause.latest;
    const findings::handler_run run{crash.handler, escape_key(crash.subject.shown_key())};
    return findings::handler_parked({node().name_of(crash.node)}, run,
                                    describe_crash_cause(crash.cause), describe_scope(pause));
  }

  /// Removes expired crashes once per second. A handler's pause ends by its time, with or without
  /// this timer, which only updates the reports and the file, and frees the memory.
  void schedule_expiry() {
    if (!ledger().has_crashed_requests() || is_expiry_scheduled_) return;
    is_expiry_scheduled_ = true;
    after(1s, [this] {
      is_expiry_scheduled_ = false;
      ledger().expire(now());
      if (!ledger().has_crashed_requests()) store_ledger();
      report_parked_requests();
    });
  }

  void log_sentence(const std::string& text) const {
    node().ports.log->write(severity::event, text);
  }

  std::uint64_t nonce_ = 0;             ///< Identifies the current round of sending.
  std::set<node_id> informed_;          ///< The nodes that have confirmed that round.
  std::set<node_id> heard_{node().id};  ///< The nodes whose busy heartbeats this node accepts.
  bool is_expiry_scheduled_ = false;
  std::vector<std::string> parked_tasks_;
  /// The crash_record::incarnation of the latest crash, by parked handler.
  std::map<std::string, std::uint64_t> parked_handlers_;
  metrics::gauge tasks_gauge_ = node().metrics->make_gauge(
      "understudy_parked_tasks",
      "Periodic tasks that no longer run because they crashed a node twice");
  metrics::gauge handlers_gauge_ = node().metrics->make_gauge(
      "understudy_parked_handlers",
      "Handlers that reject some requests because they crashed a node within the last minute");
};

}  // namespace

void load_crashes(const node_context& node) {
  // A node whose file is unreadable learns the crashes from its peers.
  const auto content = read_whole_file(*node.ports.disk, crash_file_name, crash_file_bytes_max);
  if (!content) return;
  for (const auto& each : decode_crash_file(*content, *node.ports.clock))
    node.crashes->add(each, node.ports.clock->now());
}

caf::actor spawn_crash_reporter(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<crash_reporter>(node);
}

}  // namespace understudy
