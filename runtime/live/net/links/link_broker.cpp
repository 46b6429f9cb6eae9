// How node a gets a link to node b:
// 1. On node a, dial() connects on the I/O thread, and on_dial_finished() takes the socket. On node
//    b, on_accepted() takes the other end.
// 2. With TLS, decrypt() runs the TLS handshake on both nodes.
// 3. Node a sends Hello. On node b, on_handshake_frame() checks it, and on_valid_hello() replies
//    with a Hello of its own, which node a checks in the same way.
// 4. Each node calls establish(). From then on, on_frame() delivers the frames to the actors.
// 5. When the connection closes, on_link_lost() dials again.
//
// In a link_connection, `dialed` is the peer that this node has dialed, and is null for an inbound
// connection. `peer` is null until step 4. A *query* is a connection that carries one request and
// one reply in place of a link: a join, or a question for the peers' addresses.

#include "runtime/live/net/links/link_broker.hpp"

#include "runtime/caf/systems.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/node_actor.hpp"

#include <sys/socket.h>

namespace understudy {

namespace {

using caf::io::connection_handle;

constexpr std::size_t read_bytes_min = 4u << 10;
constexpr std::size_t read_bytes_max = 64u << 10;
/// The first byte of every TLS connection. No frame begins with this byte, because the size of a
/// frame is a multiple of 8.
constexpr char tls_first_byte = 0x16;
constexpr std::chrono::milliseconds handshake_timeout{2000};
/// A join waits for the controller, and may therefore take this many handshake timeouts longer.
constexpr int join_timeouts_max = 15;

connection_handle handle_of(const link_connection& connection) {
  return connection_handle::from_int(connection.descriptor);
}

/// Returns the memory of a connection before its Hello. The connection has a read buffer, and as
/// much input may wait for the handshake budget.
std::size_t unauthenticated_link_bytes(const node_context& node) {
  return 2 * read_bytes_max + (node.access.uses_tls() ? tls_channel::handshake_memory_bytes : 0);
}

/// Returns the name of the dialed peer, or an empty name for an inbound connection.
std::string_view dialed_name(const link_connection& connection) {
  return connection.dialed != nullptr ? connection.dialed->name() : std::string_view{};
}

}  // namespace

link_broker::link_broker(caf::actor_config& config, std::shared_ptr<link_setup> setup)
    : broker(config),
      node_(setup->node),
      setup_(std::move(setup)),
      directory_(setup_->cluster, node_->id, node_->observed->distrusted),
      joins_(std::in_place, node_, *setup_->io, setup_->dialing),
      seeds_(origin_of(setup_->cluster).seeds, setup_->address, *setup_->io, setup_->dialing),
      admission_(std::in_place, node_, directory_),
      handshake_memory_(node_.get(), memory_use::peer_handshakes) {
  limits_.bytes_max = setup_->cluster.link.max_frame;
}

link_broker::~link_broker() = default;

caf::behavior link_broker::make_behavior() {
  set_exit_handler([this](const caf::exit_msg& m) { on_exit_requested(m); });

  // Become reachable for this node's actors and for the peers, and start to dial.
  setup_->network->attach(caf::actor_cast<caf::actor>(this));
  node_->registry->add(links_key(), caf::actor_cast<caf::actor>(this));
  for (auto& listener : setup_->listeners) add_doorman(listener.release());
  poll_peers();

  const local_handlers local{[this](link_flush) { flush_all(); },
                             [this](const dial_finished& m) { on_dial_finished(m); },
                             [this](const join_answered& m) { on_join_answered(m); },
                             [this](const seed_answered& m) { on_seed_answered(m); },
                             [this](const node_discovered& m) { on_node_discovered(m); },
                             [this](cluster_id_known) { disconnect_foreign_peers(); }};
  return {[this](const caf::io::new_data_msg& m) { on_data(m); },
          local,
          [this](const caf::io::data_transferred_msg& m) { on_transferred(m); },
          [](const task& work) { work(); },
          [this](const caf::io::new_connection_msg& m) { on_accepted(m.handle); },
          [this](const caf::io::connection_closed_msg& m) { on_connection_closed(m.handle); },
          [this](const frame& f) { report_dropped(*node_, f, "no_actor"); },
          [](const caf::io::acceptor_closed_msg&) {}};
}

/// CAF leaks a socket that is added and closed in one iteration of the event loop. The broker
/// therefore exits in a later iteration, and adds no connection until then.
void link_broker::on_exit_requested(const caf::exit_msg& message) {
  is_exiting_ = true;
  post_after_poll(*node_->ports.loop, caf::actor_cast<caf::actor>(this),
                  task{[this, reason = message.reason] { quit(reason); }});
}

/// Sends the queued frames, such as the node's leave message, as far as the sockets accept them.
/// Then closes all connections.
void link_broker::on_exit() {
  if (node_) node_->registry->remove(links_key(), caf::actor_cast<caf::actor>(this));
  flush_all();
  for (auto& other : peers_) other->writer().close();

  // Close the connections without on_closed(), which would dial again.
  while (!connections_.empty()) {
    const auto connection = connections_.begin()->second;
    ::shutdown(connection->descriptor, SHUT_RDWR);
    close(handle_of(*connection));
    connection->closed = true;
    connections_.erase(connections_.begin());
  }

  // The actor may outlive its exit, so release the node and everything that refers to it now.
  peers_.clear();
  admission_.reset();
  joins_.reset();
  setup_.reset();
  node_.reset();
}

template <class Message>
void link_broker::notify_monitor(Message message) {
  if (auto monitor = node_->registry->find(monitor_key())) post(monitor, std::move(message));
}

// -- Connections

void link_broker::on_accepted(connection_handle handle) {
  if (is_exiting_) return;
  const auto connection = make_connection(static_cast<int>(handle.id()), nullptr);
  if (node_->access.uses_tls())
    connection->tls.emplace(node_->access.certificates->current(),
                            client_certificate::required_unless_joining);
  add_connection(connection);

  // Anybody can connect, so bound the connections without a Hello by memory and by descriptors.
  // Beyond the bound, the new connection displaces another one.
  const auto fitting =
      std::max<std::size_t>(handshake_memory_.limit() / unauthenticated_link_bytes(*node_), 1);
  unauthenticated_.set_capacity(
      std::min(fitting, process_descriptor_budget().unauthenticated_links));
  if (const auto evicted = unauthenticated_.add(handle.id(), host_of(connection->remote_address))) {
    admission_->count_rejection();
    disconnect(find_connection(*evicted));
  }
  handshake_memory_.set(unauthenticated_.size() * unauthenticated_link_bytes(*node_));
}

void link_broker::on_connection_closed(connection_handle handle) {
  if (const auto connection = find_connection(handle.id())) on_closed(connection);
}

link_connection_ptr link_broker::make_connection(int descriptor, link_peer* dialed) {
  auto connection = std::make_shared<link_connection>();
  connection->descriptor = descriptor;
  connection->serial = ++last_serial_;
  connection->dialed = dialed;
  connection->reader = wire_reader{limits_};
  connection->remote_address = peer_address_text(descriptor);
  return connection;
}

void link_broker::add_connection(const link_connection_ptr& connection) {
  connections_[connection->descriptor] = connection;
  configure_read(handle_of(*connection), caf::io::receive_policy::at_most(read_bytes_max));
  start_handshake_timer(*connection);
}

/// Returns an owning pointer, so that the connection outlives a disconnect() by the caller.
link_connection_ptr link_broker::find_connection(std::int64_t descriptor) const {
  const auto entry = connections_.find(descriptor);
  return entry == connections_.end() ? nullptr : entry->second;
}

void link_broker::on_data(const caf::io::new_data_msg& message) {
  const auto connection = find_connection(message.handle.id());
  if (!connection || message.buf.empty()) return;
  const std::string_view bytes{reinterpret_cast<const char*>(message.buf.data()),
                               message.buf.size()};

  // CAF zeroes the buffer before each read, so its size follows the size of the last read.
  const auto next_bytes = std::clamp(4 * bytes.size(), read_bytes_min, read_bytes_max);
  configure_read(message.handle, caf::io::receive_policy::at_most(next_bytes));
  const bool is_first = !connection->has_received && connection->peer == nullptr;
  connection->has_received = true;

  // Without TLS, recognize a peer that uses it, to tell the operator more than "invalid frame".
  if (!connection->tls) {
    if (is_first && bytes.front() == tls_first_byte)
      on_tls_failure(
          connection,
          "the peer uses TLS, but this node does not; set tls for all nodes or for none");
    else
      on_plaintext(connection, bytes);
    return;
  }

  // Links and this node's own dials never wait for the handshake budget.
  if (connection->dialed != nullptr || connection->peer != nullptr) {
    decrypt(connection, bytes);
    return;
  }

  // An inbound handshake costs much CPU time, and anybody can start one, so it waits for its turn.
  if (connection->deferred.size() + bytes.size() > read_bytes_max) {
    on_tls_failure(connection,
                   "the peer's handshake exceeds 64 KiB; check what connects to this port");
    return;
  }
  connection->deferred += bytes;
  serve_deferred_handshakes();
}

/// Continues the inbound TLS handshakes that have input, as far as the handshake budget allows.
void link_broker::serve_deferred_handshakes() {
  const auto is_waiting = [this](std::int64_t id) {
    return !connections_.at(id)->deferred.empty();
  };
  while (!waits_for_budget_) {
    const auto next = unauthenticated_.next_to_serve(is_waiting);
    if (!next) return;

    // If the handshakes have used up their share of the event loop, go on later.
    const auto start = node_->ports.clock->now();
    if (const auto delay = budget_.delay(start); delay > duration{0}) {
      waits_for_budget_ = true;
      after(delay, [this] {
        waits_for_budget_ = false;
        serve_deferred_handshakes();
      });
      return;
    }

    const auto connection = find_connection(*next);
    decrypt(connection, std::exchange(connection->deferred, {}));
    budget_.charge(start, node_->ports.clock->now());
  }
}

void link_broker::decrypt(const link_connection_ptr& connection, std::string_view bytes) {
  auto& channel = *connection->tls;
  const bool was_open = channel.state() == tls_state::open;
  std::string reply;
  plaintext_.clear();
  const auto state = channel.receive(bytes, plaintext_, reply);

  // On an established link, a reply could overtake buffered bytes. The reply can only be an alert.
  bool is_healthy = connection->peer == nullptr
                        ? send_without_waiting(connection->descriptor, reply)
                        : reply.empty();
  if (state == tls_state::failed) {
    on_tls_failure(connection, channel.error());
    return;
  }

  // The node that has dialed sends the first Hello, as soon as the channel is open.
  const bool has_just_opened = state == tls_state::open && !was_open;
  if (is_healthy && has_just_opened && connection->dialed != nullptr)
    is_healthy = connection->send_handshake_frame(
        make_hello(*node_, setup_->address, connection->dialed->name()));

  // Deliver what has arrived before closing, because it may be the peer's last message.
  on_plaintext(connection, plaintext_);
  if (!is_healthy || state == tls_state::closed) disconnect(connection);
}

/// If only one of the two nodes uses TLS, the accepting node also tells the other node in
/// cleartext.
void link_broker::on_tls_failure(const link_connection_ptr& connection, const std::string& reason) {
  admission_->report_tls_failure(connection->remote_address, dialed_name(*connection), reason);
  connection->rejection = reason;

  // A dial would most likely fail in the same way again, so retry as rarely as possible.
  if (connection->dialed != nullptr && connection->peer == nullptr)
    connection->dialed->reconnect().maximize_backoff();
  else if (!connection->tls || connection->tls->peer_sent_cleartext())
    (void)connection->send_handshake_frame(make_rejection(
        *node_, {"only one of the two nodes uses TLS; set tls for all nodes or for none"}));
  disconnect(connection);
}

void link_broker::on_plaintext(const link_connection_ptr& connection, std::string_view bytes) {
  const auto fatal_error = connection->reader.consume(
      std::as_bytes(std::span{bytes}),
      [&](const frame& received) { on_frame(connection, received); },
      [&](frame_error error) { on_frame_error(connection, error); });

  // Before its Hello, a connection must not make this node buffer a large frame.
  if (fatal_error != frame_error::none)
    on_frame_error(connection, fatal_error);
  else if (connection->peer == nullptr && connection->reader.buffered() > hello_bytes_max)
    on_frame_error(connection, frame_error::oversized);
}

void link_broker::on_frame(const link_connection_ptr& connection, const frame& received) {
  // An earlier frame of the same read may have closed the connection.
  if (connection->closed) return;
  if (connection->peer == nullptr) {
    on_handshake_frame(connection, received);
    return;
  }

  // The actors trust the sender in a frame's head, so a peer may speak only for itself.
  if (received.head().from.node != connection->peer->id()) {
    report_dropped(*node_, received, "forged_sender");
    return;
  }
  if (!node_->registry->deliver(received)) report_dropped(*node_, received, "no_actor");
}

/// Skips a single malformed frame from a peer. Closes the connection if the framing is lost, or
/// if the connection is unauthenticated.
void link_broker::on_frame_error(const link_connection_ptr& connection, frame_error error) {
  if (connection->closed) return;
  const auto* sender = connection->peer;
  node_->metrics
      ->make_counter("understudy_frames_rejected_total", "Invalid frames received on links",
                     {{"reason", to_string(error)}})
      .add();
  if (sender != nullptr && error == frame_error::malformed) {
    admission_->report_malformed_frame(sender->name());
    return;
  }

  admission_->report_rejection(sender != nullptr ? sender->name() : connection->remote_address,
                               dialed_name(*connection),
                               {"received an invalid frame (" + to_string(error) + ")"});
  disconnect(connection);
}

/// Takes the pointer by value, because the caller's pointer may be the one that the peer resets.
void link_broker::disconnect(link_connection_ptr connection) {
  if (connection->closed) return;
  // CAF keeps a connection open until its buffer is written, which never happens if the peer does
  // not read. After shutdown(), the remaining writes fail.
  if (connection->peer != nullptr) ::shutdown(connection->descriptor, SHUT_RDWR);
  close(handle_of(*connection));
  on_closed(connection);
}

/// Forgets a connection that either side has closed. Further calls do nothing.
void link_broker::on_closed(const link_connection_ptr& connection) {
  if (std::exchange(connection->closed, true)) return;
  connections_.erase(connection->descriptor);

  if (connection->peer != nullptr) {
    // The link survives if a newer connection has already replaced this one.
    if (connection->peer->connection() == connection) on_link_lost(*connection->peer);
  } else if (connection->dialed != nullptr) {
    on_handshake_failed(*connection);
  } else {
    unauthenticated_.remove(connection->descriptor);
    handshake_memory_.set(unauthenticated_.size() * unauthenticated_link_bytes(*node_));
  }
}

// -- Handshake

void link_broker::start_handshake_timer(const link_connection& connection) {
  after(handshake_timeout, [this, descriptor = connection.descriptor, serial = connection.serial] {
    on_handshake_timeout(descriptor, serial);
  });
}

/// Closes the connection if its handshake has not completed, and has no reason to take longer.
void link_broker::on_handshake_timeout(int descriptor, std::uint64_t serial) {
  // The kernel may have reused the descriptor for another connection.
  const auto pending = find_connection(descriptor);
  if (!pending || pending->serial != serial) return;
  if (pending->peer != nullptr) return;

  // A join waits for the controller, which takes longer than a handshake.
  if (pending->is_query) {
    ++pending->handshake_timeouts;
    if (pending->handshake_timeouts <= join_timeouts_max) {
      start_handshake_timer(*pending);
      return;
    }
  }

  // A peer that is busy in a long handler replies afterwards, and a new dial would take longer.
  if (const auto* dialed = pending->dialed) {
    const auto since_busy =
        node_->ports.clock->now() - setup_->heartbeat->last_busy_at(dialed->id());
    if (since_busy < handshake_timeout) {
      start_handshake_timer(*pending);
      return;
    }
  }

  pending->timed_out = true;
  disconnect(pending);
}

/// Handles the first frame of a connection: a join request, a rejection or a Hello.
void link_broker::on_handshake_frame(const link_connection_ptr& connection, const frame& received) {
  // A query consists of one frame, so this one is a frame too many.
  if (connection->is_query) {
    disconnect(connection);
    return;
  }

  // Judge the sender by the newest view. If that view lacks a dialed peer, its connection closes.
  update_peers();
  if (connection->closed) return;

  auto* dialed = connection->dialed;
  if (dialed == nullptr && received.type() == capnp::typeId<message::JoinRequest>()) {
    on_join_request(connection, received);
    return;
  }

  // The dialed peer has rejected this node, and would do so again, so retry rarely.
  if (const auto rejection = read_rejection(received); rejection && dialed != nullptr) {
    const auto foreign_node = rejection->foreign_node.is_none() ? node_id{} : dialed->id();
    connection->rejection = "the peer rejected the handshake: " + rejection->reason;
    admission_->report_rejection(dialed->name(), dialed->name(),
                                 {connection->rejection, foreign_node, rejection->peer_cluster,
                                  rejection->removed_by_view, rejection->excluded});
    dialed->reconnect().maximize_backoff();
    disconnect(connection);
    return;
  }

  // Anything else must be a Hello that the admission accepts.
  const auto& remote = connection->remote_address;
  const auto handshake = read_hello(received);
  const auto* tls = connection->tls ? &*connection->tls : nullptr;
  const auto reason = handshake
                          ? admission_->check(*handshake, remote, dialed_name(*connection), tls)
                          : link_rejection{"the first frame is not a valid Hello"};
  if (!reason) {
    on_valid_hello(connection, *handshake);
    return;
  }

  // Tell an inbound node why it is rejected, so that its operator finds the reason in its log.
  admission_->report_rejection(remote + (handshake ? " (node '" + handshake->node + "')" : ""),
                               dialed_name(*connection), *reason);
  connection->rejection = reason->reason;
  if (dialed == nullptr)
    (void)connection->send_handshake_frame(make_rejection(*node_, *reason));
  else
    dialed->reconnect().maximize_backoff();
  disconnect(connection);
}

void link_broker::on_join_request(const link_connection_ptr& connection, const frame& request) {
  if (request.size() > hello_bytes_max) {
    on_frame_error(connection, frame_error::oversized);
    return;
  }
  connection->is_query = true;
  joins_->serve(connection, request, caf::actor_cast<caf::actor>(this));
}

void link_broker::on_join_answered(const join_answered& answer) {
  // The joining node may have given up in the meantime.
  if (const auto connection = answer.connection.lock()) send_last_frame(connection, answer.reply);
}

/// Sends a reply of any size. The peer or the handshake timer then closes the connection.
void link_broker::send_last_frame(const link_connection_ptr& connection, const frame& reply) {
  if (connection->closed) return;
  const auto bytes = connection->encode(reply);
  write(handle_of(*connection), bytes.size(), bytes.data());
  flush(handle_of(*connection));
}

void link_broker::on_valid_hello(const link_connection_ptr& connection, const hello& received) {
  const auto id = node_id_of(received.node);
  const bool outbound = connection->dialed != nullptr;

  // Learn from the Hello. An unknown sender has joined in a view that this node lacks, and a known
  // sender may have moved to another address.
  node_->observed->distrusted->confirm(received.address);
  if (directory_.find(id) == nullptr)
    directory_.add_guest(received.node, received.address, received.view_version);
  else if (!outbound && !received.id.is_none())
    directory_.learn(id, received.address);
  update_peers();

  // A node that polls this node as a seed wants only the addresses of the peers.
  if (received.wants_addresses && !outbound) {
    connection->is_query = true;
    send_last_frame(connection, make_peer_addresses(*node_, setup_->address, directory_));
    return;
  }

  auto* sender = find_peer(id);
  if (sender == nullptr) {
    disconnect(connection);
    return;
  }

  // On this node's own dial, the peer's Hello completes the handshake.
  if (outbound) {
    establish(connection, *sender, received);
    return;
  }

  // If nodes a and b dial each other at once, both must keep the same connection. So node a, which
  // has the smaller name, closes the dial of node b. A Hello from a new incarnation has crossed
  // nothing: the peer has restarted, and the existing link is dead.
  const bool has_crossed_own_dial = sender->connection()
                                        ? admission_->incarnation_of(id) == received.incarnation
                                        : sender->reconnect().is_handshaking();
  if (has_crossed_own_dial && node_->name < sender->name()) {
    disconnect(connection);
    return;
  }

  if (connection->send_handshake_frame(make_hello(*node_, setup_->address, "")))
    establish(connection, *sender, received);
  else
    disconnect(connection);
}

/// Handles the end of an outbound connection that has not become a link.
void link_broker::on_handshake_failed(const link_connection& connection) {
  auto& other = *connection.dialed;
  other.reconnect().end_handshake();

  // The peer's own dial may have become the link in the meantime.
  if (other.connection()) return;

  const auto prefix = to_string(directory_.dial_address(other.id())) + ": ";
  std::string error;
  if (!connection.rejection.empty()) {
    error = prefix + connection.rejection;  // The admission has logged the rejection.
  } else {
    error = prefix + (connection.timed_out ? "connected, but the handshake timed out"
                                           : "the connection was closed during the handshake");
    other.log_dial_error(error, severity::info);
  }

  directory_.try_next_address(other.id());
  setup_->network->set_dial_error(other.id(), std::move(error));
  dial_after_backoff(other);
}

/// Makes `connection` the link to `other`, and announces the link.
void link_broker::establish(const link_connection_ptr& connection, link_peer& other,
                            const hello& received) {
  unauthenticated_.remove(connection->descriptor);
  handshake_memory_.set(unauthenticated_.size() * unauthenticated_link_bytes(*node_));
  setup_->heartbeat->on_link_up(other.identity(), *connection);

  // A peer opens a new connection only if the previous connection is dead.
  if (auto previous = other.attach(connection, directory_.dial_address(other.id()).port))
    disconnect(std::move(previous));
  admission_->on_link_up(other.id(), received, connection->remote_address);
  setup_->network->set_dial_error(other.id(), {});

  // The writer needs CAF's report of written bytes, to resume after the socket was full.
  ack_writes(handle_of(*connection), true);

  node_->ports.log->write(severity::info, "link_up", {{"peer", other.name()}});
  notify_monitor(link_up{other.id()});

  // The peer has a newer view, which the view agent can fetch from it.
  if (received.view_version > committed_version_of(*node_->view()))
    post(node_->registry->find(view_agent_key()), newer_view_seen{other.id()});
}

/// Closes the links to nodes of another cluster that were admitted before this node knew its own
/// cluster id.
void link_broker::disconnect_foreign_peers() {
  for (auto& other : peers_)
    if (other->connection() && admission_->revoke_if_foreign(other->id()))
      disconnect(other->connection());
}

// -- Peers

link_peer* link_broker::find_peer(node_id node) {
  for (auto& other : peers_)
    if (other->id() == node) return other.get();
  return nullptr;
}

/// Makes the peers match the directory and the current view, and dials new addresses at once.
void link_broker::update_peers() {
  directory_.follow(node_->view());

  // Drop the peers and the links that the view no longer allows. Go backwards, because
  // remove_peer() erases from `peers_`.
  for (auto remaining = peers_.size(); remaining > 0; --remaining) {
    auto& other = *peers_[remaining - 1];
    if (directory_.find(other.id()) == nullptr) {
      remove_peer(other);
    } else if (const auto link = other.connection()) {
      const bool is_revoked = admission_->is_replaced(other.id()) ||
                              (link->tls && admission_->has_wrong_key(other.id(), *link->tls));
      if (is_revoked) disconnect(link);
    }
  }

  // Add the new peers. Earlier failures say nothing about a new address, so the backoff restarts.
  for (const auto& changed : directory_.take_changed()) {
    if (find_peer(changed.id) == nullptr) {
      admission_->add_peer(changed.id);
      auto* queue = setup_->network->add(changed.id);
      peers_.push_back(std::make_unique<link_peer>(*node_, changed, *queue));
    }
    auto& other = *find_peer(changed.id);
    other.reconnect().reset_backoff();
    dial(other);
  }
}

/// Closes all connections with `other`, and destroys `other`.
void link_broker::remove_peer(link_peer& other) {
  // Collect the connections first, because disconnect() erases from `connections_`.
  std::vector<link_connection_ptr> open;
  for (const auto& [descriptor, connection] : connections_)
    if (connection->peer == &other || connection->dialed == &other) open.push_back(connection);
  for (const auto& connection : open) {
    // Without its peer, a closed connection causes no further dial.
    connection->peer = nullptr;
    connection->dialed = nullptr;
    ::shutdown(connection->descriptor, SHUT_RDWR);
    disconnect(connection);
  }

  other.writer().close();
  other.remove_metric();
  admission_->remove_peer(other.id());
  setup_->network->set_dial_error(other.id(), {});
  setup_->heartbeat->remove_peer(other.id());
  std::erase_if(peers_, [gone = &other](const auto& each) { return each.get() == gone; });
}

void link_broker::on_seed_answered(const seed_answered& answer) {
  seeds_.on_answered();
  if (answer.rejection) admission_->report_rejection(answer.seed, answer.seed, *answer.rejection);

  // Take only the addresses of unreachable peers, because a working link needs no hint.
  for (const auto& [node, address] : answer.addresses)
    if (const auto* other = find_peer(node); other != nullptr && !other->connection()) {
      node_->observed->distrusted->confirm(address);
      directory_.learn(node, address);
    }
  update_peers();
}

/// Adds a node that a Raft log names, and that the view may lack.
void link_broker::on_node_discovered(const node_discovered& discovered) {
  // Follow the view first, so that the directory knows which nodes the cluster has removed.
  directory_.follow(node_->view());
  directory_.add_member(discovered.name, discovered.address);
  update_peers();
}

void link_broker::on_link_lost(link_peer& other) {
  const auto uptime = other.detach();
  admission_->on_link_down(other.id());
  node_->ports.log->write(severity::info, "link_down", {{"peer", other.name()}});
  notify_monitor(link_down{other.id(), false});

  // An immediate dial detects a dead process quickly, through "connection refused". A link that
  // broke right after its handshake backs off, to avoid a busy loop.
  if (uptime > reconnect_state::backoff_min)
    dial(other);
  else
    dial_after_backoff(other);
}

/// Periodically follows the view, and marks each linked peer as busy if the peer has sent a busy
/// heartbeat in the last second. Also tells the busy heartbeat which links have carried data.
void link_broker::poll_peers() {
  constexpr std::chrono::milliseconds interval{250};
  const auto now = node_->ports.clock->now();
  update_peers();

  // An unreachable peer may have moved, and a seed may know its new address.
  if (std::ranges::any_of(peers_, [](const auto& other) { return !other->connection(); }))
    seeds_.poll(node_, caf::actor_cast<caf::actor>(this));

  for (auto& other : peers_) {
    const auto& link = other->connection();
    if (!link) continue;
    if (link->has_received) {
      link->has_received = false;
      setup_->heartbeat->on_link_data(other->id());
    }
    other->set_busy(now - setup_->heartbeat->last_busy_at(other->id()) < std::chrono::seconds{1});
  }
  after(interval, [this] { poll_peers(); });
}

void link_broker::dial(link_peer& other) {
  if (other.connection()) return;

  // If all addresses of the peer are distrusted, tell the operator why the node does not dial.
  const auto address = directory_.dial_address(other.id());
  if (address.port == 0 && !node_->observed->distrusted->empty()) {
    const auto view = node_->view();
    const auto* stored = view->find(other.id());
    const auto error =
        (stored ? stored->address : "its address") + ": " + std::string{not_dialed_text};
    other.log_dial_error(error + "; " + std::string{not_dialed_advice}, severity::warning);
    setup_->network->set_dial_error(other.id(), error);
    dial_after_backoff(other);
    return;
  }

  // Resolving and connecting run on the I/O thread, one attempt at a time for each peer.
  if (!other.reconnect().begin_connect()) return;
  setup_->io->start([id = other.id(), address, is_doubted = other.is_address_doubted(),
                     options = dial_options{setup_->dialing.local, other.last_known_address()},
                     broker = caf::actor_cast<caf::actor>(this)](io_loop& io) {
    // The last known address may belong to another process by now, so a slow lookup goes first.
    auto by_name = is_doubted ? connect_to(io, address, {options.local}) : dial_outcome{};
    return by_name
        .then([&](dial_outcome first) -> kj::Promise<dial_outcome> {
          if (first.socket || first.refused) return first;
          return connect_to(io, address, options);
        })
        .then([&](dial_outcome outcome) {
          post(broker, dial_finished{id, std::make_shared<dial_outcome>(std::move(outcome))});
        });
  });
}

void link_broker::dial_after_backoff(link_peer& other) {
  if (other.connection()) return;
  const auto backoff = other.reconnect().start_timer();
  if (!backoff) return;

  // Jitter keeps the nodes from dialing in lockstep.
  const auto delay_ms_max = static_cast<std::uint64_t>(backoff->count());
  const std::chrono::milliseconds delay{
      node_->ports.random->between(delay_ms_max / 2, delay_ms_max)};
  after(delay, [this, id = other.id()] {
    // The view may have removed the peer during the wait.
    auto* waiting = find_peer(id);
    if (waiting == nullptr) return;
    waiting->reconnect().on_timer_expired();
    dial(*waiting);
  });
}

void link_broker::on_dial_finished(const dial_finished& finished) {
  // During the dial, the view may have removed the peer, or the peer's own dial may have won.
  auto* peer_or_null = find_peer(finished.peer);
  if (peer_or_null == nullptr) return;
  auto& other = *peer_or_null;
  other.reconnect().end_connect();
  if (other.connection() || is_exiting_) return;

  auto& outcome = *finished.outcome;
  if (!outcome.socket) {
    on_dial_failed(other, outcome);
    return;
  }

  // Some process listens at the address, but only the handshake shows that it is the peer.
  other.doubt_address();

  // The first bytes are sent before CAF owns the socket, because CAF leaks a socket that is added
  // and closed in one iteration of the event loop.
  const auto connection = make_connection(outcome.socket.get(), &other);
  std::string client_hello;
  if (node_->access.uses_tls())
    connection->tls.emplace(node_->access.certificates->current(),
                            directory_.certificate_name_of(other.name()), client_hello,
                            tls_purpose::link);
  const bool is_sent =
      connection->tls
          ? send_without_waiting(connection->descriptor, client_hello)
          : connection->send_handshake_frame(make_hello(*node_, setup_->address, other.name()));
  if (!is_sent) {
    dial_after_backoff(other);
    return;
  }

  add_scribe(outcome.socket.release());
  add_connection(connection);
  other.reconnect().begin_handshake();
}

void link_broker::on_dial_failed(link_peer& other, const dial_outcome& outcome) {
  // A refusal shows that the peer's process is gone, so the monitor need not wait for a timeout.
  if (outcome.refused && other.reconnect().on_connection_refused())
    notify_monitor(link_down{other.id(), true});
  directory_.try_next_address(other.id());

  // A refusal is normal while the peer starts or restarts.
  other.log_dial_error(outcome.error, outcome.refused ? severity::info : severity::warning);
  setup_->network->set_dial_error(other.id(), outcome.error);
  dial_after_backoff(other);
}

// -- Writing

void link_broker::flush_all() {
  if (!setup_) return;
  setup_->network->begin_flush();
  for (auto& other : peers_) flush_peer(*other);
}

void link_broker::flush_peer(link_peer& other) {
  if (!other.connection()) return;

  // After a large write, let the other actors run before the rest follows.
  const bool has_more = other.writer().write(*this, *other.connection());
  if (has_more) post(caf::actor_cast<caf::actor>(this), link_flush{});
}

/// Resumes writing once CAF has sent the bytes that the socket had not accepted.
void link_broker::on_transferred(const caf::io::data_transferred_msg& message) {
  const auto connection = find_connection(message.handle.id());
  if (!connection || connection->peer == nullptr) return;
  auto& other = *connection->peer;
  // The writer has started afresh if a newer connection has replaced this one.
  if (other.connection() != connection) return;
  if (other.writer().on_transferred(message.written, message.remaining)) flush_peer(other);
}

}  // namespace understudy
