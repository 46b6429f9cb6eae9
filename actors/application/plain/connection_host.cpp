// The file has two actors. connection_listener, at the end, accepts sockets, and spawns a
// connection_host for each. That host runs the program's `connection` object, `client_`, which the
// comments call "the actor". "The client" is the other end of the socket.
//
// The host is a state machine (see `phase`). Events only change flags or wake the host. After each
// message, after_message() does whatever has become possible: it starts the actor, passes input to
// it, writes its output, or stops it.
//
// All connections of a port share a bound on pending calls (port_calls.hpp). The actor's start(),
// its stop() and each piece of input may start calls, and so need *room* under that bound. Without
// room, the connection queues for a *turn*.
//
// `turn_` has three states. It is null while the connection needs no turn. take_room() creates it
// when the port has no room, and the connection then waits. The port sets `granted` when the turn
// has come. The next take_room() uses the turn up, or after_message() passes it on.
#include "actors/application/plain/connection_host.hpp"

#include "actors/application/plain/actor_host.hpp"
#include "actors/application/plain/port_calls.hpp"
#include "runtime/core/config/variables.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/node/sockets/socket_server.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"
#include "runtime/supervision/restart_report.hpp"

#include <caf/actor_system.hpp>

#include <bit>
#include <list>
#include <vector>

namespace understudy::detail {

/// Converts an exception to an exit reason. Logs nothing, unlike the exception handler of
/// node_actor, because the listener reports the failure.
static caf::error exit_reason_of(const std::exception_ptr& thrown) try {
  std::rethrow_exception(thrown);
} catch (const std::exception& e) {
  return caf::make_error(caf::sec::runtime_error, conceal_secrets(e.what()));
} catch (...) {
  return caf::make_error(caf::sec::runtime_error, std::string{"unknown exception"});
}

/// Returns what a crash in the actor of a connection counts against. The node cannot tell the
/// requests of a protocol apart, so the whole connection is one, with the client's address as key.
static running_work work_of_connection(const receiver_info& receiver,
                                       const accepted_socket& socket) {
  return running_work::of_request(work_of_actor(receiver).handler, client_address_of(socket.peer),
                                  sender_id_of(socket.certificate_login.user, socket.peer));
}

/// Returns the client's address and user. A certificate stays valid for TLS after its user has been
/// removed, so the user counts only if it still exists, or if the node has no users at all.
static connection_peer peer_of_connection(const node_context& node, const accepted_socket& socket) {
  connection_peer peer;
  if (auto address = parse_endpoint(socket.peer)) {
    peer.address = address->host;
    peer.port = address->port;
  }
  const auto users = node.access.users->current();
  const bool checks_users = users && (users->is_pending() || !users->users().empty());
  if (!checks_users || users->find(socket.certificate_login) != nullptr)
    peer.user = socket.certificate_login.user;
  return peer;
}

/// Runs the actor of one connection. The actor's calls and watches pass through this object on
/// their way to `next_`, so that it can count them.
class connection_host final : public actor_host, private call_transport {
 public:
  connection_host(caf::actor_config& config, node_ptr context, const receiver_info& receiver,
                  const std::shared_ptr<understudy::actor>& object,
                  std::shared_ptr<accepted_socket> socket, call_transport* transport,
                  std::shared_ptr<port_calls> port)
      : actor_host(config, std::move(context), receiver, object, {}, transport),
        client_(static_cast<connection&>(*object)),
        socket_(std::move(socket)),
        next_(replace_transport(*this)),
        jobs_max_(receiver.concurrency),
        port_(std::move(port)) {
    client_.peer_ = peer_of_connection(node(), *socket_);
    if (auto* cluster = cluster_transport()) {
      cluster->count_calls_in(port_, address_);  // The port bounds the calls of all connections.
      cluster->reserve_names_of_users(client_.peer_.user);
    }
    // The calls and the jobs of different connections take turns, so each connection acts as a user
    // of its own. The job runner serves the users by rising number, and then starts again. If new
    // connections got ever higher numbers, it would never return to the old ones, so the id is
    // inverted.
    set_sender_key({socket_->id});
    scope().default_holder = {static_cast<std::uint32_t>(~socket_->id)};
    set_own_work(work_of_connection(receiver, *socket_));
    set_exception_handler([this](std::exception_ptr& thrown) {
      phase_ = phase::ended;
      // The calls that the handler made before it threw still go out.
      send_queued_calls();
      return exit_reason_of(thrown);
    });
    set_stop_handler([this] { expire_after(node().timing.stop_timeout()); });
  }

  void on_exit() override {
    // The actor has started, but ends before its stop() could run.
    if (phase_ != phase::starting && phase_ < phase::stopping) count_loss("stop");
    flush();
    socket_->close();
    socket_->on_change = [] {};
    turn_.reset();
    actor_host::on_exit();
    calls_.clear();
  }

 private:
  /// The life of a connection, in order. See "How a connection ends" in docs/reference/sockets.md.
  enum class phase {
    starting,  ///< start() waits for room at the port.
    serving,   ///< The actor gets its input, even if the client has left.
    draining,  ///< No input follows. The actor gets the results that it waits for.
    /// stop() waits for room at the port, and nothing else runs. The socket stays open, so that the
    /// limit on connections also bounds these actors.
    closing,
    stopping,  ///< stop() is a suspended coroutine. Only what it has started can call back.
    ended      ///< stop() has ended, or the actor has failed.
  };
  /// The connection's place in the port's queue.
  struct awaited_turn {
    port_calls::ticket granted;  ///< Null while the connection waits.
  };

  static constexpr std::size_t read_bytes_max = 16u << 10;  ///< One TLS record.
  /// Input waits while the pending calls hold more than this. A call without its body holds about
  /// `call_bytes`, so that 128 small calls may be pending.
  static constexpr std::size_t call_bytes = 2u << 10, pending_bytes_max = 128 * call_bytes;
  /// The actor gets its input in pieces of this size. Each byte may start a call, so a piece is as
  /// large as the number of calls that one turn reserves.
  static constexpr std::size_t piece_bytes_max = port_calls::turn_calls;
  /// A client whose output has been backed up for this long is a slow reader.
  static constexpr duration slow_reader_time = std::chrono::milliseconds{250};
  /// How often the host tests a connection whose input it holds back.
  static constexpr duration probe_interval = std::chrono::seconds{1};

  caf::behavior make_behavior() override {
    socket_->on_change = [this] { wake(); };
    try_start();
    wake();
    return serve({});
  }

  void announce(bool) override {}  // The actor has no address.
  /// Returns true if the actor's callbacks may run: until it closes, and again during its stop().
  bool may_run() const override {
    return phase_ == phase::stopping || (phase_ < phase::closing && !client_.is_closing_);
  }
  /// A client that has crashed nodes is refused when it connects, but it may have opened this
  /// connection earlier.
  void end_as_parked(const std::string& cause) override {
    socket_->abort(cause);
    send_queued_calls();
    end();
  }
  // Clients decide how often this happens, so it gets no log line of its own.
  void report_cut_off(const char* function) override { count_loss(function); }

  // -- The phases

  /// Advances the phases. One message may pass through several of them, so these are no `else if`.
  void after_message() override {
    if (phase_ == phase::starting) try_start();
    if (phase_ == phase::serving) serve_input();
    if (phase_ == phase::serving || phase_ == phase::draining) {
      serve_output();
      if (must_close()) begin_closing();
    }
    if (phase_ == phase::closing) try_stop();
    if (phase_ == phase::stopping) await_stop();
    if (!awaits_turn()) turn_.reset();  // An unused turn passes to the next connection.
  }

  void try_start() {
    // The client has left, or the node stops, before the actor had room to start. It gets no stop()
    // either.
    if (is_stopping() || socket_->is_closed()) {
      discard_input();
      return end();
    }
    if (!take_room()) return;
    phase_ = phase::serving;
    start_object();
  }

  void serve_input() {
    deliver_input();
    probe_held_connection();
    const bool is_input_complete = socket_->has_input_ended() && input_.empty();
    if (is_input_complete || is_stopping()) phase_ = phase::draining;

    // A client that has closed one direction may be gone. Its actor could stay busy for ever, so it
    // gets a time limit.
    const bool may_have_left = is_input_complete || socket_->is_output_broken();
    if (may_have_left && !has_deadline_) {
      has_deadline_ = true;
      expire_after(call_timeout_max);
      // A watch never times out. In an outage, clients that reconnect would fill the port.
      scope().after(node().timing.request_timeout, task{[this] { awaits_watches_ = false; }});
    }
  }

  /// Returns true if the actor or the socket has closed, the time is up, or the draining is
  /// complete.
  bool must_close() {
    if (client_.is_closing_ || socket_->is_closed() || has_expired_) return true;
    // A paused actor may still hold commands of its client, and the first result of a watch may be
    // the reply to one. A shutdown waits for neither.
    const bool lacks_watch_result = awaits_watches_ && unsettled_watches_.use_count() > 1;
    const bool may_have_work = client_.is_paused_ || lacks_watch_result;
    const bool awaits_results = !calls_.empty() || scope().job_count() > 0;
    const bool is_idle = !awaits_results && (!may_have_work || is_stopping());
    return phase_ == phase::draining && is_idle;
  }

  void begin_closing() {
    phase_ = phase::closing;
    discard_input();
    if (!is_stopping()) client_.close();  // Only a shutdown lets stop() write.
    flush();
    send_queued_calls();
  }

  void try_stop() {
    if (!take_room()) return;
    if (stops_as_coroutine()) {
      // A stop() that is a coroutine needs further messages, and gets a time limit of its own.
      drop_callbacks();
      has_expired_ = false;
      expire_after(node().timing.stop_timeout());
      phase_ = phase::stopping;
      return stop_object();
    }
    stop_object();
    send_queued_calls();
    end();
  }

  /// Cancels the actor's timers, callbacks and watches before a stop() that is a coroutine. Such a
  /// stop() needs the actor to handle messages again. An old timer that marks the client as online
  /// could then run after stop() has marked it as offline.
  void drop_callbacks() {
    scope().drop_callbacks();
    for (const auto& each : std::exchange(calls_, {})) each->drop_callback();
    for (const auto& each : std::exchange(watches_, {}))
      if (const auto watch = each.lock()) watch->cancel();
    if (auto* cluster = cluster_transport()) cluster->hold_watches(false);
  }

  void await_stop() {
    flush();
    if (is_stop_suspended() && !has_expired_) return;
    send_queued_calls();
    end();
  }

  void end() {
    phase_ = phase::ended;
    quit(caf::exit_reason::user_shutdown);
  }

  void expire_after(duration limit) {
    scope().after(limit, task{[this] { has_expired_ = true; }});
  }

  // -- Calls

  std::shared_ptr<call_state> start_call(call_request request) override {
    const auto bytes = call_bytes + body_bytes_of(request);
    auto state = next_.start_call(std::move(request));
    // A pending call holds back the input, and keeps a draining connection open.
    pending_bytes_ += bytes;
    state->add_callback([this, bytes, place = calls_.insert(calls_.end(), state)] {
      pending_bytes_ -= bytes;
      calls_.erase(place);
    });
    return state;
  }
  void start_watch(std::shared_ptr<watch_state> watch) override {
    // Pruning only before the vector grows keeps the cost of many watches linear.
    if (watches_.size() == watches_.capacity())
      std::erase_if(watches_, [](const auto& each) { return each.expired(); });
    watches_.push_back(watch);
    watch->on_settled = [counted = unsettled_watches_] {};
    next_.start_watch(std::move(watch));
  }
  monitor_token start_monitor(monitor_request request) override {
    return next_.start_monitor(std::move(request));
  }

  bool awaits_turn() const { return turn_ && !turn_->granted; }

  /// Returns true if the actor may now run code that starts calls. Otherwise queues the connection
  /// for a turn, and the host is woken when that turn has come.
  bool take_room() {
    if (awaits_turn()) return false;
    // A granted turn is used up by this step.
    const bool had_turn = turn_ != nullptr;
    turn_.reset();
    if (had_turn || port_->has_room(address_)) return true;

    turn_ = std::make_shared<awaited_turn>();
    port_->await_turn(address_, [this, awaited = std::weak_ptr{turn_}](port_calls::ticket turn) {
      if (awaited.expired()) return;
      turn_->granted = std::move(turn);
      // Any message makes after_message() use the turn.
      defer([] {});
    });
    return false;
  }

  /// Sends the calls that the actor has just made, and counts those that cannot leave as lost. A
  /// task usually sends them, but the actor's tasks no longer run once the connection is closing.
  void send_queued_calls() {
    if (auto* cluster = cluster_transport())
      for (auto dropped = cluster->send_or_drop_queued(); dropped > 0; --dropped)
        count_loss("call");
  }

  // -- Input

  bool has_input() const { return !input_.empty() || socket_->is_readable(); }

  /// Returns true if the actor wants input, and holds little enough memory to get more.
  bool takes_input() {
    const bool wants_input = !client_.is_paused_ && !client_.is_closing_;
    if (!wants_input || is_stopping() || !is_ready() || is_suspected_) return false;
    const bool is_output_flowing =
        socket_->unsent_bytes() <= tolerated_backlog_ && client_.output_.size() < read_bytes_max;
    const bool has_little_work =
        pending_bytes_ < pending_bytes_max && scope().job_count() <= jobs_max_;
    return is_output_flowing && has_little_work;
  }

  void deliver_input() {
    if (!has_input() || !takes_input() || !take_room() || !is_client_admitted()) return;
    // Input that the actor has not taken last time comes first.
    const auto kept = std::exchange(input_, {});
    std::string_view rest = kept;
    // A turn is for one piece. More input would only wait in this node's memory.
    if (rest.empty())
      rest = socket_->read(port_->has_room(address_) ? read_bytes_max : piece_bytes_max);
    // Each piece may start calls or fill the output, so check the limits again between the pieces.
    while (!rest.empty()) {
      const auto piece = rest.substr(0, piece_bytes_max);
      rest.remove_prefix(piece.size());
      client_.on_bytes(piece);
      if (!takes_input() || !port_->has_room(address_)) break;
    }
    input_ = rest;
  }

  /// A reset shows only in a read or a write, and an actor that takes no input may never cause
  /// either. Behind unread input, a reset causes no event, so the probe repeats.
  void probe_held_connection() {
    const bool is_held = socket_->is_readable() && !takes_input();
    if (!is_held || has_deadline_ || has_probe_timer_) return;
    socket_->probe();
    has_probe_timer_ = true;
    scope().after(probe_interval, task{[this] { has_probe_timer_ = false; }});
  }

  /// Returns true if the client's input may run. If the client seems to block another node, its
  /// input pauses for one heartbeat, because the handler on that node may only be slow.
  bool is_client_admitted() {
    if (!check_parked(node(), own_work())) return true;
    is_suspected_ = true;
    scope().after(node().timing.heartbeat, task{[this] { is_suspected_ = false; }});
    return false;
  }

  /// Input that the actor has refused with close() is no loss.
  void discard_input() {
    if (!client_.is_closing_ && (!input_.empty() || !socket_->read(read_bytes_max).empty()))
      count_loss("input");
    input_ = {};
  }

  // -- Output

  void serve_output() {
    // One page of a watch can reach all connections at once, and only the socket counts its memory.
    if (client_.output_.size() >= read_bytes_max) flush();
    track_backlog();
    // Come back for the rest of the output, or for input that has no event of its own any more.
    if (!client_.output_.empty() || (has_input() && takes_input() && !awaits_turn())) wake();
    if (auto* cluster = cluster_transport()) cluster->hold_watches(socket_->unsent_bytes() > 0);
    // The socket charges what this connection holds to the node's memory account.
    socket_->hold(input_.size() + pending_bytes_ + scope().job_count() * call_bytes +
                  scope().lifetime().coroutine_bytes);
  }

  /// Decides how much unsent output may build up before the input stops. At first, any unsent byte
  /// stops the input. But a client that reads a large reply slowly would then have none of its
  /// further requests read, and would look idle. After a moment, the host therefore tolerates the
  /// present backlog, and the input flows until the backlog has grown further.
  void track_backlog() {
    const auto unsent = socket_->unsent_bytes();
    if (unsent == 0) tolerated_backlog_ = 0;
    if (unsent <= tolerated_backlog_ || !may_tolerate_backlog()) return;
    if (has_backlog_timer_) return;
    has_backlog_timer_ = true;
    scope().after(slow_reader_time, task{[this] {
                    has_backlog_timer_ = false;
                    if (may_tolerate_backlog())
                      tolerated_backlog_ = socket_->unsent_bytes() + read_bytes_max;
                  }});
  }

  /// The first backlog is always tolerated. A larger one is not if the client has more requests
  /// queued, or has stopped reading, because it could then raise its backlog without bound.
  bool may_tolerate_backlog() const {
    constexpr std::size_t backlog_bytes_max = 16u << 20;
    if (tolerated_backlog_ == 0) return true;
    return input_.empty() && socket_->stalled_seconds() == 0 &&
           socket_->unsent_bytes() < backlog_bytes_max;
  }

  /// Schedules a flush, after which after_message() runs again. The messages that are already in
  /// the mailbox run first, so that their output shares one system call.
  void wake() {
    if (!wake_timer_.is_running()) defer(wake_timer_.arm([this] { flush(); }));
  }

  void flush() {
    if (client_.output_.empty()) return;
    socket_->write_and_clear(client_.output_);
    client_.output_.shrink_to_fit();
  }

  void count_loss(const char* what) const {
    auto losses = node().metrics->make_counter(
        "understudy_connection_losses_total",
        "Input, calls, and runs of start() or stop() that a connection's end has cut off",
        {{"protocol", name()}, {"kind", what}});
    losses.add();
    // Nobody scrapes the metrics of a node that shuts down, so the log has the losses too. Clients
    // could flood the log, so it gets a line only when the total reaches a power of two.
    if (const auto total = static_cast<std::uint64_t>(losses.value()); std::has_single_bit(total))
      node().ports.log->write(severity::warning, "connection_loss",
                              {{"protocol", name()}, {"kind", what}, {"total", total}});
  }

  connection& client_;
  std::shared_ptr<accepted_socket> socket_;
  const std::string address_ = client_address_of(socket_->peer);
  call_transport& next_;  ///< Receives the actor's calls and watches.
  unsigned jobs_max_;     ///< With more jobs than this, the input waits.
  std::shared_ptr<port_calls> port_;
  std::shared_ptr<awaited_turn> turn_;  ///< Null unless the connection has asked for a turn.
  phase phase_ = phase::starting;
  std::list<std::shared_ptr<call_state>> calls_;  ///< The pending calls.
  std::vector<std::weak_ptr<watch_state>> watches_;
  /// Each watch holds a copy until its first result or its end.
  const std::shared_ptr<void> unsettled_watches_ = std::make_shared<bool>();
  std::size_t pending_bytes_ = 0;      ///< The estimated memory of `calls_`.
  std::string input_;                  ///< Has been read, but not yet passed to the object.
  std::size_t tolerated_backlog_ = 0;  ///< The unsent bytes that do not hold back the input.
  bool has_backlog_timer_ = false;
  bool has_probe_timer_ = false;
  bool awaits_watches_ = true;  ///< False once the client has been gone for the time of a call.
  timer wake_timer_;
  bool is_suspected_ = false;  ///< True while this client seems to block another node.
  bool has_deadline_ = false;  ///< True once the client's departure has started a timer.
  bool has_expired_ = false;   ///< True if the actor has used up its time to drain or stop.
};

namespace {

/// Accepts the connections of one port, and spawns a connection_host for each.
class connection_listener final : public node_actor {
 public:
  connection_listener(caf::actor_config& config, node_ptr context, app_actor definition,
                      std::shared_ptr<socket_server> server)
      : node_actor(config, std::move(context)),
        definition_(std::move(definition)),
        server_(std::move(server)) {
    set_down_handler([this](const caf::down_msg& down) {
      hosts_.erase(down.source.id());
      if (down.reason != caf::exit_reason::user_shutdown) report_failure(down.reason);
      quit_if_drained();
    });
    set_stop_handler([this] {
      server_->stop_listening();
      for (const auto& [id, host] : hosts_) send_exit(host, caf::exit_reason::user_shutdown);
      quit_if_drained();
    });
  }

  const char* name() const override { return "listener"; }

  caf::behavior make_behavior() override {
    inspect_backlog("actors of connections", [this] { return hosts_.size(); });
    // The room of ended calls returns in a task of this actor. See port_calls.hpp.
    port_calls_ = std::make_shared<port_calls>(
        actor_key_of(definition_.name).value, [this, listener = address()] {
          post(caf::actor_cast<caf::actor>(listener), task{[this] { port_calls_->grant_turns(); }});
        });
    inspect_backlog("addresses with calls at a port",
                    [this] { return port_calls_->address_count(); });
    server_->start(handle(), [this](std::shared_ptr<accepted_socket> socket) {
      socket->on_change = [] {};
      defer([this, socket] { accept(socket); });
    });
    return serve({});
  }

  void on_exit() override {
    node_actor::on_exit();
    for (const auto& [id, host] : std::exchange(hosts_, {})) kill_now(host);
    server_.reset();
    port_calls_.reset();
  }

 private:
  void accept(const std::shared_ptr<accepted_socket>& socket) try {
    if (node().access.settings && node().access.settings->refuses_clients()) return socket->close();
    if (is_stopping()) return socket->close();
    // Refuse a client whose connections have crashed nodes. If it only seems to block another node,
    // try again later.
    const auto work = work_of_connection(*definition_.connection, *socket);
    if (const auto parked = check_parked(node(), work)) {
      if (parked->reason == message::Reason::PARKED) return socket->abort(parked->text());
      after(node().timing.heartbeat, [this, socket] { accept(socket); });
      return;
    }
    const handler_scope blamed{node().ports, work};  // For the constructor of the object.
    const auto host = system().spawn<connection_host>(shared_node(), *definition_.connection,
                                                      definition_.make_instance(), socket,
                                                      /*transport=*/nullptr, port_calls_);
    monitor(host);
    hosts_.emplace(host.id(), host);
  } catch (...) {
    // A constructor that throws fails this one connection.
    socket->close();
    report_failure(exit_reason_of(std::current_exception()));
  }

  /// Clients decide how often this happens, so the log gets each cause only now and then.
  void report_failure(const caf::error& reason) {
    const auto cause = exit_reason_text(system(), reason);
    const auto& key = definition_.name;
    node().ports.observer->on_exception("the actor " + key, cause);
    if (logged_.should_log(log_limiter::without_digits(cause), now()))
      node().ports.log->write(severity::error, "actor_failed",
                              {{"actor", key}, {"reason", cause}, {"kind", "exception"}});
    // No connection is restarted, but failures in quick succession are reported like a crash loop.
    const auto count = failures_.record_failure({}, std::exchange(last_failure_, now()), now());
    if (supervision::is_crash_loop(count))
      supervision::report_crash_loop(
          node(), {key, class_name(definition_.connection->class_id), cause, count}, {});
  }

  /// Ends a shutdown once all hosts have ended. Sockets that are still closing get a moment to send
  /// their last bytes.
  void quit_if_drained() {
    if (is_stopping() && hosts_.empty())
      after(server_->size() == 0 ? duration{} : node().timing.heartbeat_timeout,
            [this] { quit(); });
  }

  app_actor definition_;
  std::shared_ptr<socket_server> server_;
  std::map<caf::actor_id, caf::actor> hosts_;
  std::shared_ptr<port_calls> port_calls_;
  supervision::failure_streak failures_;
  time_point last_failure_;
  log_limiter logged_;
};

}  // namespace

caf::actor spawn_connection_listener(caf::actor_system& system, const node_ptr& node,
                                     const app_actor& definition, const endpoint& address) {
  constexpr std::size_t idle_connection_bytes = 8u << 10;
  auto server = socket_server::open(
      node, address, {.listening = {definition.name}, .idle_bytes = idle_connection_bytes});
  if (!server) throw std::runtime_error{server.error().text};
  return system.spawn<connection_listener>(node, definition,
                                           std::shared_ptr<socket_server>{std::move(*server)});
}

caf::actor spawn_connection(caf::actor_system& system, const node_ptr& node,
                            const receiver_info& receiver, std::shared_ptr<actor> object,
                            std::shared_ptr<accepted_socket> socket, call_transport& transport) {
  // No other connection shares this port, and nothing ever frees its room.
  const auto idle_port = std::make_shared<port_calls>(/*port_id=*/0, /*on_release=*/[] {});
  return system.spawn<connection_host>(node, receiver, object, std::move(socket), &transport,
                                       idle_port);
}

}  // namespace understudy::detail
