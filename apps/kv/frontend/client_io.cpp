#include "apps/kv/frontend/client_io.hpp"

#include "runtime/node/limits/memory_limit.hpp"

namespace kv {

namespace {

constexpr std::chrono::milliseconds drain_linger_timeout{250};
constexpr std::size_t read_bytes_max = 64u << 10;
constexpr std::size_t read_bytes_max_before_login = 512;
constexpr std::uint32_t login_seconds_max = 10;
/// The TLS input that may yield no data before a login: 16 KiB, and one incomplete record.
constexpr std::int64_t tls_overhead_bytes_max = 32 << 10;

/// Returns true if the connection has no pending replies and will process no further command.
bool is_finished(const redis_client& client) {
  const bool has_input_ended = client.socket->has_input_ended() && !client.protocol.has_input();
  return (client.protocol.closing() || has_input_ended) && !client.protocol.busy();
}

/// Drops the remaining commands, as Redis does. They could otherwise overwrite what the client has
/// since written on a new connection.
void close_if_broken(understudy::accepted_socket& socket) {
  if (socket.is_output_broken()) socket.close();
}

}  // namespace

client_io::client_io(understudy::node_actor& context, client_table& clients,
                     backpressure& flow_control, scan_scheduler& scans,
                     understudy::socket_server& sockets, server_info& server,
                     const redis_options& options)
    : context_(context),
      clients_(clients),
      backpressure_(flow_control),
      scans_(scans),
      sockets_(sockets),
      server_(server),
      options_(options),
      shares_(options.clients_max, "connections"),
      clients_gauge_(context_.node().metrics->make_gauge("kv_clients", "Connected Redis clients")),
      evictions_(context_.node().metrics->make_counter(
          "kv_clients_evicted_total", "Clients disconnected for a protocol error or at a limit")) {
  server_.claim_share = std::bind_front(&client_io::claim_share, this);
}

// The clients hold tickets of `shares_`.
client_io::~client_io() {
  clients_.clear();
}

void client_io::start(std::function<void(client_id)> on_input_ended) {
  on_input_ended_ = std::move(on_input_ended);
  refresh_users();
  schedule_tick();
  sockets_.rules.make_room = [this] { return make_room(); };
  // Freeing the unused buffers is enough if many clients are merely active.
  sockets_.rules.shrink = [this] {
    clients_.for_each([this](redis_client& client) {
      client.socket->user = client.protocol.client_session().login.user;
      shrink(client);
    });
  };
  sockets_.rules.evict = [this](understudy::accepted_socket& socket, const std::string& reason) {
    evict_for_memory(*clients_.find(socket.id), reason);
  };
  sockets_.start(context_.handle(), std::bind_front(&client_io::add, this));
}

void client_io::refresh_users() {
  server_.awaits_cluster = context_.node().view()->is_provisional;
  server_.users = context_.node().access.users->current();
}

// -- Accepting and reading

/// Returns false if the node cannot take another client.
bool client_io::make_room() {
  refresh_users();  // The TLS handshake may have seen a newer user.
  // Without users, all clients together count as one user.
  if (sockets_.size() < sockets_.size_max() &&
      (server_.users || sockets_.size() < sockets_.share_max()))
    return true;
  if (auto* idle = take_oldest_without_login()) {
    evict(*idle, "the client has not logged in, and a new client needs the connection");
    return true;
  }
  ++server_.rejected_connections;
  return false;
}

void client_io::add(std::shared_ptr<understudy::accepted_socket> socket) {
  socket->on_change = [this, id = socket->id] {
    if (auto* client = clients_.find(id)) on_socket_change(*client);
  };
  session initial;
  initial.id = socket->id;
  initial.peer = socket->peer;
  initial.address_id = understudy::sender_id_of({}, socket->peer);
  initial.reads = server_.default_reads;
  initial.connected_at = context_.now();
  initial.login = initial.certificate_login = socket->certificate_login;
  auto& client = clients_.add(std::move(socket), std::move(initial));
  auto& state = client.protocol.client_session();
  // After a refusal, the client's first command gets the error.
  if (const auto* rights = state.login.user.empty() ? nullptr : server_.users->find(state.login))
    if (auto acquired = shares_.acquire({rights->name}, rights->role, sockets_.share_max()))
      state.share = std::move(*acquired);
  if (server_.users && !state.share) awaiting_login_.push_back(client.id);
  ++server_.clients;
  ++server_.connections_total;
  clients_gauge_.set(static_cast<double>(server_.clients));
  backpressure_.account(client);
  enforce_memory_budgets();
}

/// Implements server_info::claim_share.
understudy::status client_io::claim_share(session& client, const understudy::login& login) {
  if (client.has_share_of(login.user)) return understudy::done{};
  auto acquired =
      shares_.acquire({login.user}, server_.users->find(login)->role, sockets_.share_max());
  if (acquired) {
    client.share = std::move(*acquired);
    return understudy::done{};
  }
  ++server_.rejected_connections;
  sockets_.log(client.peer, "client_refused", acquired.error().text);
  return understudy::failure{acquired.error().code,
                             "ERR max number of clients reached: " + acquired.error().text};
}

/// Removes the oldest client that still has no share from `awaiting_login_`, and returns that
/// client. Returns null if no such client remains.
redis_client* client_io::take_oldest_without_login() {
  while (!awaiting_login_.empty()) {
    auto* client = clients_.find(awaiting_login_.front());
    awaiting_login_.pop_front();
    if (client != nullptr && !client->socket->is_closed() &&
        !client->protocol.client_session().share)
      return client;
  }
  return nullptr;
}

void client_io::on_socket_change(redis_client& client) {
  close_if_broken(*client.socket);
  if (client.socket->is_closed()) return remove(client);
  client.is_active = true;
  if (client.was_congested && !client.output_congested()) {
    client.was_congested = false;
    clients_.mark_ready(client);
    scans_.continue_reply(client);
  }
  if (client.socket->is_readable() && backpressure_.admit_input(client)) read(client);
  enforce_memory_budgets();
}

void client_io::read(redis_client& client) {
  auto& socket = *client.socket;
  const bool has_login = !server_.requires_login(client.protocol.client_session());
  const auto bytes = socket.read(has_login ? read_bytes_max : read_bytes_max_before_login);
  if (has_login) client.overhead_at_login = socket.overhead_bytes();
  if (socket.overhead_bytes() - client.overhead_at_login > tls_overhead_bytes_max)
    return evict(client, "the client sent too much TLS input before a login");
  client.protocol.receive(bytes);
  clients_.mark_ready(client);
  backpressure_.account(client);
  if (!socket.has_input_ended()) return;
  // The client may have shut down only its own side, as `printf ... | nc` does.
  if (is_finished(client)) return write(client);
  on_input_ended_(client.id);
}

// -- Memory

/// May remove any client.
void client_io::enforce_memory_budgets() {
  sockets_.enforce_memory_budget();
  while (sockets_.login_memory().is_exceeded()) {
    auto* oldest = take_oldest_without_login();
    if (oldest == nullptr) return;
    evict_for_memory(*oldest, "the connections without a login exceed " +
                                  understudy::mebibytes_text(sockets_.login_memory().limit()) +
                                  "; log in directly after connecting");
  }
}

void client_io::shrink(redis_client& client) {
  client.protocol.shrink();
  backpressure_.account(client);
}

/// Sends `reason` as an error, unless the error would have to wait behind other replies.
void client_io::evict_for_memory(redis_client& client, const std::string& reason) {
  ++server_.evicted_clients;
  auto& output = client.protocol.replies().output();
  const bool can_reply = !client.protocol.closing() && !client.protocol.busy() && output.empty() &&
                         client.socket->is_open() && client.socket->unsent_bytes() == 0;
  client.protocol.refuse("ERR " + reason);
  if (can_reply) client.socket->write_and_clear(output);
  // A lingering close would keep the idle state, which is most of the memory before a login.
  if (!can_reply || client.socket->unsent_bytes() > 0 || backpressure_.awaits_login(client))
    return evict(client, reason);
  sockets_.log(client.socket->peer, "client_evicted", reason);
  evictions_.add();
  backpressure_.account(client);
  close_gracefully(client);
}

// -- Writing

void client_io::flush() {
  clients_.consume_dirty([this](redis_client& client) {
    const auto id = client.id;
    write(client);  // May remove the client.
    auto* found = clients_.find(id);
    if (found == nullptr) return;
    scans_.continue_reply(*found);
    backpressure_.account(*found);
  });
  enforce_memory_budgets();
}

void client_io::write(redis_client& client) {
  client.socket->write_and_clear(client.protocol.replies().output());
  close_if_broken(*client.socket);
  if (client.socket->is_closed()) return remove(client);
  client.was_congested |= client.output_congested();
  if (!is_finished(client)) return clients_.mark_ready(client);
  if (client.socket->is_open()) close_gracefully(client);
}

// -- Closing

/// Closes the connection after its last reply. Lingers only if the client may still be sending,
/// because the connection counts against the limits until then. May destroy `client`.
void client_io::close_gracefully(redis_client& client) {
  const bool protocol_error = client.protocol.has_protocol_error();
  if (protocol_error) {
    evictions_.add();
    sockets_.log(client.socket->peer, "protocol_error",
                 "the client's input is invalid or too long");
  }
  client.socket->close(protocol_error || client.protocol.is_refused() ||
                       (draining_ && client.is_active));
  if (client.socket->is_closed()) return remove(client);
  if (draining_)
    context_.after(drain_linger_timeout, [socket = client.socket] { socket->close(false); });
}

/// Closes the connection, discards the unsent replies, and destroys `client`.
void client_io::evict(redis_client& client, const std::string& reason) {
  client.socket->abort(reason);
  remove(client);
}

void client_io::remove(redis_client& client) {
  if (client.socket->was_aborted()) evictions_.add();
  clients_.remove(client);
  --server_.clients;
  server_.buffer_bytes = sockets_.buffer_bytes();
  clients_gauge_.set(static_cast<double>(server_.clients));
  quit_if_drained();
}

// -- Shutdown

void client_io::drain() {
  if (draining_) return;
  draining_ = true;
  sockets_.stop_listening();
  clients_.for_each([this](redis_client& client) {
    if (client.protocol.has_input()) return clients_.mark_ready(client);
    client.protocol.begin_close();
    clients_.mark_dirty(client);
  });
  // After this timeout, every request in flight has an outcome.
  const auto timeout = context_.node().timing.request_timeout + std::chrono::seconds{1};
  context_.after(timeout, [this] { context_.quit(caf::exit_reason::user_shutdown); });
  flush();
  quit_if_drained();
}

void client_io::quit_if_drained() {
  if (draining_ && server_.clients == 0)
    context_.defer([this] { context_.quit(caf::exit_reason::user_shutdown); });
}

// -- Timeouts

void client_io::schedule_tick() {
  context_.after(std::chrono::seconds{1}, [this] {
    refresh_users();
    clients_.for_each([this](redis_client& client) {
      if (enforce_login(client)) tick(client);
    });
    std::erase_if(awaiting_login_, [this](client_id id) {
      auto* client = clients_.find(id);
      return client == nullptr || client->protocol.client_session().share;
    });
    enforce_memory_budgets();  // The account may have shrunk.
    update_statistics();
    schedule_tick();
  });
}

void client_io::update_statistics() {
  server_.commands_per_second =
      server_.commands_total - std::exchange(commands_at_last_tick_, server_.commands_total);
  server_.memory_peak = std::max(server_.memory_peak, server_.memory().used);
}

/// Returns false after closing a client that has lost its login or has not logged in in time.
bool client_io::enforce_login(redis_client& client) {
  const auto& state = client.protocol.client_session();
  if (server_.is_revoked(state)) {
    evict(client, "the client's user or secret has been removed");
    return false;
  }
  if (!server_.requires_login(state)) client.seconds_without_login = 0;
  const bool has_time_left = client.seconds_without_login < login_seconds_max;
  ++client.seconds_without_login;
  if (has_time_left) return true;
  server_.report_denial(understudy::denial::login_required, state);
  client.protocol.begin_close();
  client.socket->close(false);
  return false;
}

/// Applies the socket's rules for a client that does not read to what the frontend holds for that
/// client, or frees an idle client's memory.
void client_io::tick(redis_client& client) {
  using socket = understudy::accepted_socket;
  const auto stalled_seconds = client.socket->stalled_seconds();
  const bool timed_out = stalled_seconds > socket::stalled_seconds_max;
  const auto unsent = client.socket->unsent_bytes() + (client.scan ? client.scan->bytes() : 0);
  if ((timed_out && client.protocol.closing()) ||
      (stalled_seconds > 0 && unsent > options_.output_bytes_max))
    return evict(client, socket::slow_reader_reason);
  if (timed_out && backpressure_.exceeds_input_budget(client))
    return evict(client, "the client keeps sending commands and does not read its replies");

  const bool was_active = std::exchange(client.is_active, false);
  if (!was_active && !client.protocol.busy() && !client.ready) shrink(client);
}

}  // namespace kv
