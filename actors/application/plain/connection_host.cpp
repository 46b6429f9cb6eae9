#include "actors/application/plain/connection_host.hpp"

#include "actors/application/plain/actor_host.hpp"
#include "actors/client/gateway.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/node/sockets/socket_server.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"
#include "runtime/supervision/restart_report.hpp"

#include <caf/actor_system.hpp>

namespace understudy::detail {

/// Logs nothing, unlike the exception handler of node_actor.
static caf::error exit_reason_of(const std::exception_ptr& thrown) try {
  std::rethrow_exception(thrown);
} catch (const std::exception& e) {
  return caf::make_error(caf::sec::runtime_error, std::string{e.what()});
} catch (...) {
  return caf::make_error(caf::sec::runtime_error, std::string{"unknown exception"});
}

/// Returns what a crash in the actor of a connection counts against. The node cannot tell the
/// requests of a protocol apart, so the whole connection is one, with the client's address as key.
static running_work work_of_connection(const receiver_info& receiver,
                                       const accepted_socket& socket) {
  return running_work::of_request(intern_handler_label("actor " + receiver.name),
                                  client_address_of(socket.peer),
                                  sender_id_of(socket.certificate_login.user, socket.peer));
}

/// Is also the transport of its object, in order to count the pending calls.
class connection_host final : public actor_host, private call_transport {
 public:
  connection_host(caf::actor_config& config, node_ptr context, const receiver_info& receiver,
                  const std::shared_ptr<understudy::actor>& object,
                  std::shared_ptr<accepted_socket> socket, call_transport* transport,
                  std::shared_ptr<std::size_t> port_calls = std::make_shared<std::size_t>())
      : actor_host(config, std::move(context), receiver, object, {}, transport),
        client_(static_cast<connection&>(*object)),
        socket_(std::move(socket)),
        next_(replace_transport(*this)),
        jobs_max_(receiver.concurrency),
        port_calls_(std::move(port_calls)) {
    // The calls and the jobs of different connections take turns. The turns of jobs go by rising
    // number, so a round would never end if new connections got higher numbers.
    set_sender_key({socket_->id});
    scope().default_user = static_cast<std::uint32_t>(~socket_->id);
    set_own_work(work_of_connection(receiver, *socket_));
    set_exception_handler([](std::exception_ptr& thrown) { return exit_reason_of(thrown); });
    set_stop_handler([this] { scope().after(gateway_drain_timeout, task{[this] { finish(); }}); });
  }

  void on_exit() override {
    flush();
    socket_->close();
    socket_->on_change = [] {};
    actor_host::on_exit();
    *port_calls_ -= std::exchange(calls_, 0);
  }

 private:
  static constexpr std::size_t read_bytes_max = 16u << 10;  ///< One TLS record.
  /// Input waits while the pending calls hold more than this. A call without its body holds about
  /// `call_bytes`, so that 128 small calls may be pending.
  static constexpr std::size_t call_bytes = 2u << 10, pending_bytes_max = 128 * call_bytes;
  /// Each byte of a piece may start one more call. One client thus gets less than a tenth of the
  /// 10,000 requests that a gateway admits.
  static constexpr std::size_t piece_bytes_max = 512;
  /// Many clients could still fill the gateway. While the calls of a port take half of it, a
  /// connection therefore gets only short pieces, and only if it has few pending calls.
  static constexpr std::size_t port_calls_max = 5000, short_piece_bytes = 16, few_calls = 4;

  caf::behavior make_behavior() override {
    socket_->on_change = [this] { wake(); };
    start_object();
    wake();
    return serve({});
  }

  void announce(bool) override {}  // The actor has no address.

  std::shared_ptr<call_state> start_call(call_request request) override {
    const auto bytes =
        call_bytes + (request.body ? request.body->sizeInWords() * sizeof(capnp::word) : 0);
    auto state = next_.start_call(std::move(request));
    pending_bytes_ += bytes, ++calls_, ++*port_calls_;
    state->add_callback([this, bytes] { pending_bytes_ -= bytes, --calls_, --*port_calls_; });
    return state;
  }
  void start_watch(std::shared_ptr<watch_state> watch) override {
    next_.start_watch(std::move(watch));
  }

  /// The messages in the mailbox run first, so that their writes share a system call.
  void wake() {
    if (std::exchange(is_awake_, true)) return;
    defer([this] {
      is_awake_ = false;
      flush();
    });
  }

  void flush() {
    if (client_.output_.empty()) return;
    socket_->write_and_clear(client_.output_);
    client_.output_.shrink_to_fit();
  }

  void after_message() override {
    if (is_object_stopped()) return;
    if (takes_input()) deliver_input();
    // One page of a watch can reach all connections at once, and only the socket counts its memory.
    if (client_.output_.size() >= read_bytes_max) flush();
    const bool has_input = !input_.empty() || socket_->is_readable();
    if (!client_.output_.empty() || (takes_input() && has_input)) wake();
    hold_watches(socket_->unsent_bytes() > 0);
    socket_->hold(input_.size() + pending_bytes_ + scope().job_count() * call_bytes);
    const bool is_idle = calls_ == 0 && scope().job_count() == 0;
    if (client_.is_closing_ || socket_->is_closed() || (is_stopping() && is_idle)) return finish();
    if (!socket_->has_input_ended() || !input_.empty()) return;
    if (is_idle && !client_.is_paused_) return finish();
    // The client may have left, and the actor may go on for ever.
    if (!std::exchange(has_deadline_, true))
      scope().after(call_timeout_max, task{[this] { finish(); }});
  }

  bool is_port_busy() const { return *port_calls_ >= port_calls_max; }

  bool takes_input() {
    return !client_.is_paused_ && !client_.is_closing_ && !is_stopping() && is_ready() &&
           socket_->unsent_bytes() == 0 && client_.output_.size() < read_bytes_max &&
           pending_bytes_ < pending_bytes_max && scope().job_count() <= jobs_max_ &&
           (calls_ < few_calls || !is_port_busy());
  }

  void deliver_input() {
    const auto kept = std::exchange(input_, {});
    std::string_view rest = kept;
    if (rest.empty()) rest = socket_->read(read_bytes_max);
    if (rest.empty()) return;
    // The client may have opened this connection before it crashed another node.
    if (const auto parked = check_parked(node(), own_work())) return socket_->abort(parked->text);
    while (!rest.empty() && takes_input()) {
      const auto piece = rest.substr(0, is_port_busy() ? short_piece_bytes : piece_bytes_max);
      rest.remove_prefix(piece.size());
      client_.on_bytes(piece);
    }
    input_ = rest;
  }

  void finish() {
    if (!is_stopping()) client_.close();  // Only a shutdown lets stop() write.
    stop_object();
    client_.close();  // The callbacks in the mailbox must not write after the goodbye.
  }

  connection& client_;
  std::shared_ptr<accepted_socket> socket_;
  call_transport& next_;
  unsigned jobs_max_;
  std::shared_ptr<std::size_t> port_calls_;  ///< The sum of `calls_` over the listener's hosts.
  std::size_t calls_ = 0;                    ///< The pending calls.
  std::string input_;                        ///< Has been read, but not yet passed to the object.
  std::size_t pending_bytes_ = 0;
  bool is_awake_ = false;      ///< True while the task of wake() is in the mailbox.
  bool has_deadline_ = false;  ///< True once the end of the input has started a timer.
};

namespace {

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
  }

 private:
  void accept(const std::shared_ptr<accepted_socket>& socket) try {
    if (is_stopping()) return socket->close();
    const auto work = work_of_connection(*definition_.connection, *socket);
    if (const auto parked = check_parked(node(), work)) return socket->abort(parked->text);
    const handler_scope blamed{node().ports, work};  // For the constructor of the object.
    const auto host =
        system().spawn<connection_host>(shared_node(), *definition_.connection,
                                        definition_.make_instance(), socket, nullptr, port_calls_);
    monitor(host);
    hosts_.emplace(host.id(), host);
  } catch (...) {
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
    const auto count = failures_.record_failure({}, std::exchange(last_failure_, now()), now());
    if (supervision::is_crash_loop(count))
      supervision::report_crash_loop(
          node(), {key, class_name(definition_.connection->class_id), cause, count}, {});
  }

  /// The last bytes of the closing sockets get a moment to leave.
  void quit_if_drained() {
    if (is_stopping() && hosts_.empty())
      after(server_->size() == 0 ? duration{} : node().timing.heartbeat_timeout,
            [this] { quit(); });
  }

  app_actor definition_;
  std::shared_ptr<socket_server> server_;
  std::map<caf::actor_id, caf::actor> hosts_;
  std::shared_ptr<std::size_t> port_calls_ = std::make_shared<std::size_t>();
  supervision::failure_streak failures_;
  time_point last_failure_;
  log_limiter logged_;
};

}  // namespace

caf::actor spawn_connection_listener(caf::actor_system& system, const node_ptr& node,
                                     const app_actor& definition, const endpoint& address) {
  auto server =
      socket_server::open(node, address, {.listening = {definition.name}, .idle_bytes = 8u << 10});
  if (!server) throw std::runtime_error{server.error().text};
  return system.spawn<connection_listener>(node, definition,
                                           std::shared_ptr<socket_server>{std::move(*server)});
}

caf::actor spawn_connection(caf::actor_system& system, const node_ptr& node,
                            const receiver_info& receiver, std::shared_ptr<actor> object,
                            std::shared_ptr<accepted_socket> socket, call_transport* transport) {
  return system.spawn<connection_host>(node, receiver, object, std::move(socket), transport);
}

}  // namespace understudy::detail
