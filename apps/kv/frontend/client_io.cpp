#include "apps/kv/frontend/client_io.hpp"

namespace kv {

namespace {

constexpr std::chrono::milliseconds close_retry_delay{1};
constexpr std::chrono::milliseconds write_retry_delay{2};
constexpr std::chrono::milliseconds drain_linger_timeout{250};
constexpr std::uint32_t stalled_seconds_max = 10;
constexpr char slow_reader_reason[] = "the client does not read its replies";

bool is_lingering(const redis_client& client) {
  return client.socket.current_state() == client_socket::state::lingering;
}

/// Returns true if the connection is closing and has no pending replies.
bool is_finished(const redis_client& client) {
  return client.protocol.closing() && !client.protocol.busy();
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
      clients_gauge_(node_.metrics->make_gauge("kv_clients", "Connected Redis clients")),
      evictions_(node_.metrics->make_counter(
          "kv_clients_evicted_total",
          "Clients disconnected for a protocol error or for not reading replies")) {}

void client_io::start(understudy::owned_socket listener) {
  acceptor_ = context_.add_doorman(listener.release());
  schedule_tick();
}

// -- Accepting and reading

void client_io::on_accepted(caf::io::connection_handle handle) {
  if (draining_ || server_.clients >= options_.clients_max) return reject_connection(handle);
  session initial;
  initial.id = ++last_serial_;
  initial.peer = understudy::peer_address_text(static_cast<int>(handle.id()));
  initial.reads = server_.default_reads;
  initial.connected_at = node_.ports.clock->now();
  clients_.add(handle, std::move(initial));
  ++server_.clients;
  ++server_.connections_total;
  clients_gauge_.set(static_cast<double>(server_.clients));
}

void client_io::reject_connection(caf::io::connection_handle handle) {
  if (!draining_) {
    (void)send_nonblocking(static_cast<int>(handle.id()), "-ERR max number of clients reached\r\n");
    if (!std::exchange(limit_logged_, true))
      node_.ports.log->write(understudy::severity::warning, "redis_clients_max",
                             {{"clients", server_.clients}});
  }
  context_.close(handle);
}

void client_io::on_data(const caf::io::new_data_msg& message) {
  auto* client = clients_.find(message.handle);
  if (client == nullptr) return;
  client->protocol.receive(message.buf);
  client->socket.on_received(message.buf.size());
  clients_.mark_ready(*client);
  backpressure_.on_input_received(*client);
}

// -- Writing

void client_io::flush() {
  clients_.consume_dirty([this](redis_client& client) {
    const auto id = client.id;
    write(client);  // May remove the client.
    if (auto* found = clients_.find(id)) scans_.continue_reply(*found);
  });
}

void client_io::write(redis_client& client) {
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
  if (message.remaining == 0 && is_finished(*client)) return close_gracefully(*client);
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
  const bool expects_replies = client->protocol.busy() || client->protocol.has_input();
  if (!expects_replies || !client->socket.detach()) return remove(*client);
  clients_.move_to_detached(*client);
  clients_.mark_ready(*client);
}

/// Closes a client whose replies have all been sent. A client that may still be sending gets a
/// lingering close: a closed socket would reset the connection, and few clients read the last
/// error after a failed write.
void client_io::close_gracefully(redis_client& client) {
  if (is_lingering(client)) return;
  const bool protocol_error = client.protocol.has_protocol_error();
  if (protocol_error) {
    evictions_.add();
    node_.ports.log->write(understudy::severity::warning, "redis_protocol_error",
                           {{"client", client.protocol.client_session().peer}});
  }
  const bool may_be_sending = protocol_error || (draining_ && client.socket.active());
  if (client.detached() || !may_be_sending) return close(client);
  client.socket.begin_linger();
  if (draining_) after(drain_linger_timeout, client, [this](redis_client& found) { close(found); });
}

/// Closes the connection and discards the unsent replies.
void client_io::evict(redis_client& client, const char* reason) {
  node_.ports.log->write(understudy::severity::warning, "redis_client_evicted",
                         {{"client", client.protocol.client_session().peer}, {"reason", reason}});
  evictions_.add();
  client.socket.discard_unsent();
  close(client);
}

/// Usually destroys `client`, so the caller must not use the client afterwards.
void client_io::close(redis_client& client) {
  if (client.socket.close()) return remove(client);
  client.protocol.begin_close();
  after(close_retry_delay, client, [this](redis_client& found) { clients_.mark_dirty(found); });
}

void client_io::remove(redis_client& client) {
  backpressure_.on_client_removed(client);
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
  context_.close(acceptor_);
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
    clients_.for_each_attached([this](redis_client& client) { tick_attached(client); });
    for (const auto id : clients_.detached_ids()) tick_detached(*clients_.find(id));
    schedule_tick();
  });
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
}

void client_io::tick_detached(redis_client& client) {
  if (client.write_retry_scheduled && client.socket.count_stalled_second() > stalled_seconds_max)
    evict(client, "the client has half-closed the connection and does not read its replies");
}

}  // namespace kv
