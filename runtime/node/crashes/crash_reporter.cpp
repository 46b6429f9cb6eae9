// The reporter does four things whenever the ledger changes (on_ledger_changed()):
// 1. It starts a *round*, in which it sends the ledger to each peer until that peer confirms it.
// 2. It writes the ledger to disk.
// 3. It tells the operator which handlers are parked.
// 4. It wakes the actors that have asked for that with `watch_crashes`.
//
// A handler that *blocks* the event loop for too long makes its node abort. Busy heartbeats
// (busy_heartbeat.hpp) tell the peers of such a handler beforehand, and the reporter relays that
// news to nodes that cannot hear them.
#include "runtime/node/crashes/crash_reporter.hpp"

#include "runtime/core/records/key_hash.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/ports/whole_file.hpp"

#include <caf/actor_system.hpp>
#include <fmt/format.h>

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
    if (!ledger().pauses()->empty()) on_ledger_changed();
    return serve(dispatch_table{{on<message::CrashLedger>(
                                     std::bind_front(&crash_reporter::on_peer_ledger, this)),
                                 on<message::CrashLedgerReceived>(
                                     std::bind_front(&crash_reporter::on_received, this))}},
                 {[this](const crash_announced&) { on_ledger_changed(); },
                  [this](const resume_parked_work&) { resume_work(); },
                  [this](const watch_crashes& request) { add_watcher(request.watcher); },
                  [this](const node_status_changed& change) { on_node_status(change); }});
  }

 private:
  crash_ledger& ledger() const { return *node().crashes; }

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
    if (!node().has_node(from.node) || crashes.size() > crash_ledger::crashes_max) return;

    // Merge the peer's ledger. Only a change starts a new round, so the exchange comes to an end.
    std::vector<crash_record> reported;
    for (const auto each : crashes) reported.push_back(read_crash(each, now()));
    const bool has_changed = ledger().add(reported, now());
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

  /// Handles the operator's command to end all pauses.
  void resume_work() {
    auto crashes = ledger().crashes();
    for (auto& each : crashes) each.is_resumed = true;
    if (ledger().add(crashes, now())) on_ledger_changed();
  }

  void add_watcher(const caf::actor_addr& watcher) {
    std::erase_if(watchers_, [](const auto& each) { return !caf::actor_cast<caf::actor>(each); });
    watchers_.push_back(watcher);
  }

  void on_ledger_changed() {
    start_round();
    store_ledger();
    report_parked_handlers();
    for (const auto& each : watchers_) post(caf::actor_cast<caf::actor>(each), task{[] {}});
  }

  /// Begins to inform all peers anew. The new nonce makes earlier confirmations worthless.
  void start_round() {
    const bool has_crashes = !ledger().pauses()->empty();
    if (!has_crashes && node().ports.busy_heartbeat->blocking_handlers().empty()) return;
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
    const auto crashes = ledger().crashes();
    auto listed = out.initCrashes(static_cast<unsigned>(crashes.size()));
    for (unsigned i = 0; i < listed.size(); ++i) write_crash(listed[i], crashes[i], now());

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
          return replace_file(*storage, crash_file_name,
                              encode_crash_file(known->crashes(), *time));
        },
        [this](const status& written) {
          if (!written)
            node().ports.log->write(severity::error, "crash_file_not_written",
                                    {{"reason", written.error().text}});
        });
  }

  struct parked_handler {
    const crash_record* crash;  ///< The handler's own, although a later one may have parked it.
    active_pause pause;
  };

  /// Returns the widest pause of each parked handler, and the latest among equally wide ones.
  static std::map<std::string, parked_handler> widest_pauses(const std::vector<crash_pause>& pauses,
                                                             time_point now, retry_turn turn) {
    std::map<std::string, parked_handler> widest;
    std::map<std::string, const crash_record*> latest_crashes;
    for (const auto& each : pauses) {
      latest_crashes[each.crash.handler] = &each.crash;
      for (const auto& handler : each.handlers) {
        const auto state = state_of(each, handler, now, turn);
        if (!state) continue;
        // A parked key is reported once, for the handler that it has crashed.
        if (state->scope == pause_scope::key && handler != each.crash.handler) continue;
        const parked_handler found{latest_crashes.at(handler), *state};
        auto& shown = widest.try_emplace(handler, found).first->second;
        if (state->scope >= shown.pause.scope) shown = found;
      }
    }
    return widest;
  }

  /// Logs the handlers that have been parked or released, and replaces their findings.
  void report_parked_handlers() {
    const auto pauses = ledger().pauses();
    std::map<std::string, std::uint64_t> parked;
    std::vector<finding> notices;
    for (const auto& [handler, found] : widest_pauses(*pauses, now(), retry_turn_of(node()))) {
      notices.push_back(finding_of(*found.crash, found.pause));
      parked[handler] = found.crash->incarnation;
      if (parked_handlers_[handler] != parked[handler]) log_sentence(notices.back().reason);
    }

    for (const auto& [handler, crash] : parked_handlers_)
      if (!parked.contains(handler))
        log_sentence("the handler " + handler + " is no longer parked");
    parked_handlers_ = std::move(parked);
    handlers_gauge_.set(static_cast<double>(parked_handlers_.size()));
    tasks_gauge_.set(static_cast<double>(parked_tasks(node()).size()));
    node().notices->replace(name(), std::move(notices));
    schedule_expiry();
  }

  finding finding_of(const crash_record& crash, const active_pause& pause) const {
    const findings::handler_run run{crash.handler, escape_key(crash.subject.shown_key())};
    return findings::handler_parked({node().name_of(crash.node)}, run,
                                    describe_crash_cause(crash.cause), describe_scope(pause));
  }

  /// Removes expired crashes once per second. A handler's pause ends by its time, with or without
  /// this timer, which only updates the reports and the file, and frees the memory.
  void schedule_expiry() {
    if (ledger().pauses()->empty()) return;
    expiry_timer_.start_unless_running(*this, 1s, [this] {
      if (ledger().expire(now())) store_ledger();
      report_parked_handlers();
    });
  }

  void log_sentence(const std::string& text) const {
    node().ports.log->write(severity::event, text);
  }

  std::uint64_t nonce_ = 0;             ///< Identifies the current round of sending.
  std::set<node_id> informed_;          ///< The nodes that have confirmed that round.
  std::set<node_id> heard_{node().id};  ///< The nodes whose busy heartbeats this node accepts.
  timer expiry_timer_;
  std::vector<caf::actor_addr> watchers_;
  /// The crash_record::incarnation of the crash that was last logged, by parked handler.
  std::map<std::string, std::uint64_t> parked_handlers_;
  metrics::gauge handlers_gauge_ = node().metrics->make_gauge(
      "understudy_parked_handlers",
      "Handlers of any kind that are parked for some or all work, because they crashed a node");
  metrics::gauge tasks_gauge_ = node().metrics->make_gauge(
      "understudy_parked_tasks", "The periodic tasks among the parked handlers");
};

}  // namespace

void load_crashes(const node_context& node, std::string_view version, std::string_view settings) {
  const auto parts = fmt::format("{}/{}/{}", node.ports.crash_recorder->build(), version, settings);
  const release_id release{key_hash(parts) | 1};  // Never release_id::unknown.
  const auto& time = *node.ports.clock;
  node.ports.crash_recorder->set_release(release);
  node.crashes->start(release, time.now());

  // A node whose file is unreadable learns the crashes from its peers.
  if (const auto content = read_whole_file(*node.ports.disk, crash_file_name, crash_file_bytes_max))
    node.crashes->add(decode_crash_file(*content, time), time.now());
}

caf::actor spawn_crash_reporter(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<crash_reporter>(node);
}

}  // namespace understudy
