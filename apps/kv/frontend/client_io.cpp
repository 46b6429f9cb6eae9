#include "apps/kv/frontend/client_io.hpp"

namespace kv {

namespace {

constexpr std::chrono::milliseconds close_retry_delay{1};
constexpr std::chrono::milliseconds write_retry_delay{2};
constexpr std::chrono::milliseconds drain_linger_timeout{250};
constexpr std::uint32_t stalled_seconds_max = 10;
constexpr std::uint32_t login_seconds_max = 10;
/// The TLS input that may yield no data before a login: 16 KiB, and one incomplete record.
constexpr std::int64_t tls_overhead_bytes_max = 32 << 10;
constexpr char clients_max_error[] = "-ERR max number of clients reached\r\n";
constexpr char cleartext_error[] =
    "-ERR this port uses TLS; connect with TLS, for example with redis-cli --tls\r\n";
constexpr char slow_reader_reason[] = "the client does not read its replies";

bool is_lingering(const redis_client& client) {
  return client.socket.current_state() == client_socket::state::lingering;
}

/// Returns true if the connection has no pending replies and will process no further command.
bool is_finished(const redis_client& client) {
  const auto* tls = client.socket.tls();
  const bool has_input_ended = tls != nullptr && tls->state() == understudy::tls_state::closed &&
                               !client.protocol.has_input();
  return (client.protocol.closing() || has_input_ended) && !client.protocol.busy();
}

}  // namespace

client_io::client_io(broker_context& context, client_table& clients, backpressure& flow_control,
                     scan_scheduler& scans, server_info& server, const redis_options& options)
    : context_(context),
      node_(*context.local_node()),
      clients_(clients),
      backpressure_(flow_control),
      scans_(scans),
      server_(server),
      options_(options),
      shares_(options.clients_max, "connections"),
      clients_gauge_(node_.metrics->make_gauge("kv_clients", "Connected Redis clients")),
      evictions_(node_.metrics->make_counter(
          "kv_clients_evicted_total", "Clients disconnected for a protocol error or at a limit")) {
  server_.claim_share = std::bind_front(&client_io::claim_share, this);
}

// The clients hold tickets of `shares_`.
client_io::~client_io() {
  clients_.clear();
}

void client_io::start(std::vector<understudy::owned_socket> listeners) {
  refresh_users();
  schedule_tick();
  if (!node_.access.uses_tls()) {
    for (auto& each : listeners) acceptors_.push_back(context_.add_doorman(each.release()));
    return;
  }
  const auto hand_over = [this, self = caf::actor_cast<caf::actor>(&context_)](
                             std::shared_ptr<understudy::tls_connection> accepted) {
    understudy::post(self, understudy::task{[this, accepted] { on_established(*accepted); }});
  };
  tls_acceptor_.emplace(context_.local_node(), std::move(listeners),
                        understudy::tls_acceptor::options{"redis", cleartext_error,
                                                          options_.handshakes_max, hand_over});
}

void client_io::refresh_users() {
  server_.awaits_cluster = node_.view()->is_provisional;
  server_.users = node_.access.users->current();
}

// -- Accepting and reading

void client_io::on_accepted(caf::io::connection_handle handle) {
  if (!draining_ && make_room()) {
    backpressure_.account(add(handle, nullptr, {}));
    return enforce_memory_budgets();
  }
  if (!draining_) (void)send_nonblocking(static_cast<int>(handle.id()), clients_max_error);
  context_.close(handle);
}

void client_io::on_established(understudy::tls_connection& accepted) {
  if (draining_) return;
  refresh_users();  // The acceptor may have seen a newer user.
  if (!make_room()) {
    std::string sealed;
    accepted.channel->seal(clients_max_error, sealed);
    accepted.channel->close(sealed);
    (void)send_nonblocking(accepted.socket.get(), sealed);
    return;
  }
  auto& client = add(context_.add_scribe(accepted.socket.release()), std::move(accepted.channel),
                     accepted.client);
  client.protocol.receive(accepted.plaintext);
  clients_.mark_ready(client);
  backpressure_.on_input_received(client);
  enforce_memory_budgets();
}

/// Returns false if the node cannot take another client.
bool client_io::make_room() {
  // Without users, all clients together count as one user.
  if (server_.clients < options_.clients_max &&
      (server_.users || server_.clients < backpressure_.share_max()))
    return true;
  if (auto* idle = take_oldest_without_login()) {
    evict(*idle, "the client has not logged in, and a new client needs the connection");
    return true;
  }
  ++server_.rejected_connections;
  if (!std::exchange(limit_logged_, true))
    node_.ports.log->write(understudy::severity::warning, "redis_clients_max",
                           {{"clients", server_.clients}});
  return false;
}

redis_client& client_io::add(caf::io::connection_handle handle,
                             std::unique_ptr<understudy::tls_channel> tls,
                             const understudy::login& certificate_login) {
  session initial;
  initial.id = ++last_serial_;
  initial.peer = understudy::peer_address_text(static_cast<int>(handle.id()));
  initial.reads = server_.default_reads;
  initial.connected_at = node_.ports.clock->now();
  initial.login = initial.certificate_login = certificate_login;
  auto& client = clients_.add(handle, std::move(initial), std::move(tls));
  auto& state = client.protocol.client_session();
  // After a refusal, the client's first command gets the error.
  if (const auto* rights = state.login.user.empty() ? nullptr : server_.users->find(state.login))
    if (auto acquired = shares_.acquire(rights->name, rights->role, backpressure_.share_max()))
      state.share = std::move(*acquired);
  if (server_.users && !state.share) awaiting_login_.push_back(client.id);
  ++server_.clients;
  ++server_.connections_total;
  clients_gauge_.set(static_cast<double>(server_.clients));
  return client;
}

/// Implements server_info::claim_share.
std::string client_io::claim_share(session& client, const understudy::login& login) {
  if (client.has_share_of(login.user)) return {};
  auto acquired =
      shares_.acquire(login.user, server_.users->find(login)->role, backpressure_.share_max());
  if (acquired) {
    client.share = std::move(*acquired);
    return {};
  }
  ++server_.rejected_connections;
  log_disconnect(client, "redis_client_refused", acquired.error().text.c_str());
  return "ERR max number of clients reached: " + acquired.error().text;
}

/// Removes the oldest client that still has no share from `awaiting_login_`, and returns that
/// client. Returns null if no such client remains.
redis_client* client_io::take_oldest_without_login() {
  while (!awaiting_login_.empty()) {
    auto* client = clients_.find(awaiting_login_.front());
    awaiting_login_.pop_front();
    if (client != nullptr && !client->is_evicted && !client->protocol.client_session().share)
      return client;
  }
  return nullptr;
}

void client_io::on_data(const caf::io::new_data_msg& message) {
  auto* client = clients_.find(message.handle);
  if (client == nullptr) return;
  const bool has_login = !server_.requires_login(client->protocol.client_session());
  const auto data = client->socket.receive(understudy::bytes_of(message), decrypted_, has_login);
  if (!data) return evict(*client, client->socket.tls()->error().c_str());
  auto& overhead = client->tls_overhead_bytes;
  overhead = has_login ? 0 : overhead + std::ssize(message.buf) - std::ssize(*data);
  if (overhead > tls_overhead_bytes_max)
    return evict(*client, "the client sent too much TLS input before a login");
  client->protocol.receive(*data);
  clients_.mark_ready(*client);
  backpressure_.on_input_received(*client);
  enforce_memory_budgets(client);
}

// -- Memory

/// May remove any client. `reading` is the client whose read buffer CAF is using, or null.
void client_io::enforce_memory_budgets(const redis_client* reading) {
  if (server_.buffer_bytes > backpressure_.buffer_bytes_max()) evict_largest_holders(reading);
  while (backpressure_.login_memory().is_exceeded()) {
    auto* oldest = take_oldest_without_login();
    if (oldest == nullptr) return;
    evict_for_memory(*oldest, "the connections without a login exceed " +
                                  understudy::mebibytes_text(backpressure_.login_memory().limit()) +
                                  "; log in directly after connecting");
  }
}

/// Frees the unused buffers first, which is enough if many clients are merely active.
void client_io::evict_largest_holders(const redis_client* reading) {
  auto ids = clients_.detached_ids();
  clients_.for_each_attached([&](redis_client& client) { ids.push_back(client.id); });
  std::vector<understudy::memory_holder> holders;
  for (const auto id : ids) {
    auto& client = *clients_.find(id);
    client.protocol.shrink();
    if (&client != reading && !client.detached()) client.socket.shrink_read_buffer();
    backpressure_.account(client);
    holders.push_back({client.protocol.client_session().login.user, client.buffer_bytes});
  }
  const auto limit = backpressure_.buffer_bytes_max();
  const auto reason =
      "the buffers of this node's clients exceed " + understudy::mebibytes_text(limit) +
      ", and this connection holds the most; send less at once, or raise memory_max";
  for (const auto position : understudy::select_largest_holders(holders, limit))
    evict_for_memory(*clients_.find(ids[position]), reason);
}

/// Sends `reason` as an error, unless the error would have to wait behind other replies.
void client_io::evict_for_memory(redis_client& client, const std::string& reason) {
  ++server_.evicted_clients;
  auto& output = client.protocol.replies().output();
  const bool can_reply = !client.protocol.closing() && !client.protocol.busy() && output.empty() &&
                         !client.detached() && client.socket.buffered_bytes() == 0;
  client.protocol.refuse("ERR " + reason);
  const bool is_sent =
      can_reply && client.socket.send(output) && client.socket.buffered_bytes() == 0;
  // A lingering close would keep the idle state, which is most of the memory before a login.
  if (!is_sent || client.bytes_before_login > 0) return evict(client, reason.c_str());
  log_disconnect(client.protocol.client_session(), "redis_client_evicted", reason.c_str());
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
  if (client.is_evicted) return close(client);
  if (client.detached()) return write_detached(client);
  if (auto& output = client.protocol.replies().output(); !output.empty()) {
    if (!client.socket.send(output)) return evict(client, "the connection is broken");
    if (client.socket.buffered_bytes() > 4 * options_.output_bytes_max)
      return evict(client, slow_reader_reason);
  }
  if (!is_finished(client)) return clients_.mark_ready(client);
  if (client.socket.buffered_bytes() == 0) close_gracefully(client);
}

void client_io::write_detached(redis_client& client) {
  const auto result = client.socket.send_detached(client.protocol.replies().output());
  if (result == client_socket::send_result::broken) return close(client);
  if (result == client_socket::send_result::complete) {
    if (client.protocol.busy()) return;
    return client.protocol.has_input() ? clients_.mark_ready(client) : close_gracefully(client);
  }
  if (std::exchange(client.write_retry_scheduled, true)) return;
  after(write_retry_delay, client, [this](redis_client& found) {
    found.write_retry_scheduled = false;
    clients_.mark_dirty(found);
  });
}

void client_io::on_transferred(const caf::io::data_transferred_msg& message) {
  auto* client = clients_.find(message.handle);
  if (client == nullptr) return;
  const bool was_congested = client->output_congested();
  client->socket.on_transferred(static_cast<std::size_t>(message.remaining));
  backpressure_.account(*client);
  if (client->socket.buffered_bytes() == 0 && is_finished(*client))
    return close_gracefully(*client);
  if (was_congested && !client->output_congested()) {
    clients_.mark_ready(*client);
    scans_.continue_reply(*client);
  }
}

// -- Closing

/// The client may have shut down only its own side, as `printf ... | nc` does, and still wait for
/// replies. CAF writes its buffer and then closes the socket, so later replies need a duplicate.
void client_io::on_closed(caf::io::connection_handle handle) {
  auto* client = clients_.find(handle);
  if (client == nullptr) return;
  const bool expects_replies = client->protocol.busy() || client->protocol.has_input() ||
                               client->socket.buffered_bytes() > 0;
  if (!expects_replies || !client->socket.detach()) return remove(*client);
  clients_.move_to_detached(*client);
  clients_.mark_ready(*client);
  clients_.mark_dirty(*client);
  flush();
}

/// Closes a client whose replies have all been sent. A client that may still be sending gets a
/// lingering close: a closed socket would reset the connection, and few clients read the last
/// error after a failed write.
void client_io::close_gracefully(redis_client& client) {
  if (is_lingering(client)) return;
  const bool protocol_error = client.protocol.has_protocol_error();
  if (protocol_error) {
    evictions_.add();
    log_disconnect(client.protocol.client_session(), "redis_protocol_error",
                   "the client's input is invalid or too long");
  }
  const bool may_be_sending =
      protocol_error || client.protocol.is_refused() || (draining_ && client.socket.active());
  if (client.detached() || !may_be_sending) return close(client);
  client.socket.begin_linger();
  if (draining_) after(drain_linger_timeout, client, [this](redis_client& found) { close(found); });
}

/// Closes the connection and discards the unsent replies.
void client_io::evict(redis_client& client, const char* reason) {
  log_disconnect(client.protocol.client_session(), "redis_client_evicted", reason);
  evictions_.add();
  client.is_evicted = true;
  backpressure_.release(client);
  client.socket.discard_unsent();
  close(client);
}

/// Logs each reason once in ten minutes for each host, because anybody can cause a disconnect.
void client_io::log_disconnect(const session& client, const char* name, const char* reason) {
  const auto& peer = client.peer;
  if (logged_.should_log(peer.substr(0, peer.rfind(':')) + reason, node_.ports.clock->now()))
    node_.ports.log->write(understudy::severity::warning, name,
                           {{"client", peer}, {"reason", reason}});
}

/// Usually destroys `client`, so the caller must not use the client afterwards.
void client_io::close(redis_client& client) {
  if (client.socket.close()) return remove(client);
  client.protocol.begin_close();
  after(close_retry_delay, client, [this](redis_client& found) { clients_.mark_dirty(found); });
}

void client_io::remove(redis_client& client) {
  backpressure_.release(client);
  clients_.remove(client);
  --server_.clients;
  limit_logged_ = false;
  clients_gauge_.set(static_cast<double>(server_.clients));
  quit_if_drained();
}

// -- Shutdown

void client_io::drain() {
  if (draining_) return;
  if (!context_.polling_started(0))  // The listener cannot be closed yet.
    return context_.after(close_retry_delay, [this] { drain(); });
  draining_ = true;
  for (const auto& each : acceptors_) context_.close(each);
  stop_tls();
  clients_.for_each_attached([this](redis_client& client) {
    if (client.protocol.has_input()) return clients_.mark_ready(client);
    client.protocol.begin_close();
    clients_.mark_dirty(client);
  });
  // After this timeout, every request in flight has an outcome.
  const auto timeout = node_.timing.request_timeout + std::chrono::seconds{1};
  context_.after(timeout, [this] { context_.quit(caf::exit_reason::user_shutdown); });
  flush();
  quit_if_drained();
}

void client_io::quit_if_drained() {
  if (draining_ && server_.clients == 0) context_.quit(caf::exit_reason::user_shutdown);
}

// -- Timeouts

void client_io::schedule_tick() {
  context_.after(std::chrono::seconds{1}, [this] {
    refresh_users();
    clients_.for_each_attached([this](redis_client& client) {
      if (enforce_login(client)) tick_attached(client);
    });
    std::erase_if(awaiting_login_, [this](client_id id) {
      auto* client = clients_.find(id);
      return client == nullptr || client->protocol.client_session().share;
    });
    for (const auto id : clients_.detached_ids()) tick_detached(*clients_.find(id));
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
  if (client.seconds_without_login++ < login_seconds_max) return true;
  server_.report_denial(understudy::denial::login_required, state);
  close(client);
  return false;
}

/// Ends a lingering close, evicts a client that does not read, or frees an idle client's memory.
void client_io::tick_attached(redis_client& client) {
  const auto stalled_seconds = client.socket.count_stalled_second();
  const bool timed_out = stalled_seconds > stalled_seconds_max;
  if (is_lingering(client)) {
    if (!client.socket.clear_activity() || timed_out) close(client);
    return;
  }
  if (timed_out && client.protocol.closing())
    return evict(client, "the connection is closing, and the client does not read its replies");
  const auto unsent = client.socket.buffered_bytes() + (client.scan ? client.scan->bytes() : 0);
  if (stalled_seconds > 0 && unsent > options_.output_bytes_max)
    return evict(client, slow_reader_reason);
  if (timed_out && backpressure_.exceeds_input_budget(client))
    return evict(client, "the client keeps sending commands and does not read its replies");
  if (client.socket.clear_activity() || client.protocol.busy() || client.ready) return;
  client.protocol.shrink();
  client.socket.shrink_read_buffer();
  backpressure_.account(client);
}

void client_io::tick_detached(redis_client& client) {
  if (client.write_retry_scheduled && client.socket.count_stalled_second() > stalled_seconds_max)
    evict(client, "the client has half-closed the connection and does not read its replies");
}

}  // namespace kv
