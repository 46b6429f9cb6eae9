// The server enforces three limits, each in a section of this file:
//
// - Connections. accept() *refuses* a client if its host has used up its share of them.
// - Memory. Each socket reports its buffers through account(). If their sum exceeds the budget,
//   enforce_memory_budget() *evicts* the clients that hold the most.
// - Time. A socket that waits for its client is *watched*, and gets a tick once per second.

#include "runtime/node/sockets/socket_server.hpp"

#include "runtime/core/calls/running_work.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <caf/actor_cast.hpp>

namespace understudy {

namespace {

metrics::counter make_drop_counter(const node_context& node, const std::string& protocol,
                                   const char* outcome) {
  return node.metrics->make_counter("understudy_connections_dropped_total",
                                    "Clients that were refused or disconnected at a limit",
                                    {{"protocol", protocol}, {"outcome", outcome}});
}

}  // namespace

result<std::unique_ptr<socket_server>> socket_server::open(node_ptr node, const endpoint& address,
                                                           options settings) {
  // The memory account bounds the number of connections, and the listener may lower it further.
  if (node->access.uses_tls()) settings.idle_bytes += tls_connection_bytes;
  auto& limit = settings.listening.connections_max;
  const auto requested = limit;
  limit = std::min(
      limit, memory_account_of(node.get())->bound(memory_use::connections) / settings.idle_bytes);
  auto listener = node->ports.sockets->listen(address, settings.listening);
  if (!listener) return listener.error();
  auto& allowed = (*listener)->connections_max;
  allowed = std::min(allowed, limit);

  // Tell the operator if the node allows fewer clients than the options ask for.
  const auto& protocol = settings.listening.protocol;
  if (allowed < requested && requested != SIZE_MAX)
    node->ports.log->write(severity::warning, protocol + "_clients_limited",
                           {{"clients_max", allowed},
                            {"reason", allowed < limit ? "the limit of open files (ulimit -n)"
                                                       : "the memory limit (memory_max)"}});
  node->ports.log->write(
      severity::info, protocol + "_listening",
      {{"at", to_string(endpoint{address.host, (*listener)->port})}, {"clients_max", allowed}});
  return std::unique_ptr<socket_server>{
      new socket_server{std::move(node), std::move(settings), std::move(*listener)}};
}

socket_server::socket_server(node_ptr node, options settings,
                             std::unique_ptr<stream_listener> listener)
    : node_(std::move(node)),
      options_(std::move(settings)),
      listener_(std::move(listener)),
      host_shares_(size_max(), "connections"),
      connections_(node_->metrics->make_gauge("understudy_connections", "Connected clients",
                                              {{"protocol", options_.listening.protocol}})),
      refusals_(make_drop_counter(*node_, options_.listening.protocol, "refused")),
      evictions_(make_drop_counter(*node_, options_.listening.protocol, "evicted")) {}

socket_server::~socket_server() {
  for (const auto& [id, socket] : sockets_) socket->discard();
  connections_.set(0);
}

void socket_server::start(const caf::actor& owner,
                          std::function<void(std::shared_ptr<accepted_socket>)> on_accepted) {
  owner_ = owner.address();
  on_accepted_ = std::move(on_accepted);
  listener_->start([this](std::unique_ptr<byte_stream> stream) { accept(std::move(stream)); });
}

// -- Connections

/// Admits or refuses a new connection.
void socket_server::accept(std::unique_ptr<byte_stream> stream) {
  // Unless the protocol has a rule of its own, each host gets a share of the connections.
  user_shares::ticket share;
  if (!rules.make_room) {
    auto acquired =
        host_shares_.acquire({client_address_of(stream->peer)}, user_role::operate, share_max());
    if (!acquired) {
      refuse(*stream);
      return;
    }
    share = std::move(*acquired);
  } else if (!rules.make_room()) {
    refuse(*stream);
    return;
  }
  const auto socket = std::make_shared<accepted_socket>(*this, ++last_id_, std::move(stream));
  if (share) socket->user = *share;
  socket->share_ = std::move(share);
  sockets_.emplace(socket->id, socket);
  connections_.set(static_cast<double>(size()));
  account(*socket);
  on_accepted_(socket);
}

/// Tells a client that the server is full, as far as the stream accepts the text at once.
void socket_server::refuse(byte_stream& stream) {
  refusals_.add();
  log(stream.peer, "clients_max", "too many connections; raise ulimit -n or memory_max");
  (void)stream.write(options_.refusal);
  stream.shut_down();
}

void socket_server::remove(accepted_socket& socket) {
  account(socket);
  watched_.erase(socket.id);
  sockets_.erase(socket.id);
  connections_.set(static_cast<double>(size()));
}

void socket_server::report_eviction(const accepted_socket& socket, const std::string& reason) {
  evictions_.add();
  log(socket.peer, "client_evicted", reason);
}

void socket_server::log(const std::string& peer, const std::string& event,
                        const std::string& reason) {
  if (logged_.should_log(client_address_of(peer) + reason, node_->ports.clock->now()))
    node_->ports.log->write(severity::warning, options_.listening.protocol + "_" + event,
                            {{"client", peer}, {"reason", reason}});
}

// -- Memory

std::size_t socket_server::share_max() const {
  return user_connections_max(idle_memory_.account(), options_.idle_bytes);
}

/// All ports share one limit. Without a minimum for each, the clients of one port could take all of
/// it, and another port would disconnect every client that makes a request.
std::size_t socket_server::buffer_bytes_max() const {
  const auto limit = std::max(buffer_memory_.limit(), buffer_memory_.account().guaranteed());
  return std::min({options_.buffer_bytes_max, buffer_memory_.bound(), limit});
}

/// Updates the claims with the memory that `socket` holds now.
void socket_server::account(accepted_socket& socket) {
  const auto idle = socket.is_closed() ? 0 : options_.idle_bytes;
  const auto buffers = socket.is_closed() ? 0 : socket.held_bytes_ + socket.queue_memory_;
  const auto replace = [](memory_claim& total, std::size_t& part, std::size_t bytes) {
    if (part == bytes) return;
    total.set(total.bytes() - part + bytes);
    part = bytes;
  };
  const bool grows = buffers > socket.claimed_.buffers;

  // Until its login, all memory of a socket counts against the claim for logins.
  replace(idle_memory_, socket.claimed_.idle, socket.awaits_login_ ? 0 : idle);
  replace(buffer_memory_, socket.claimed_.buffers, socket.awaits_login_ ? 0 : buffers);
  replace(login_memory_, socket.claimed_.login, socket.awaits_login_ ? idle + buffers : 0);

  // Buffers that have grown may exceed the budget. A protocol with a rule of its own for evictions
  // enforces the budget itself, at a point where that is safe for it.
  if (!grows) return;
  schedule_tick();
  if (!rules.evict) enforce_memory_budget();
}

void socket_server::enforce_memory_budget() {
  // This function runs after each read and write. What is guaranteed needs no look at the pool.
  const auto guaranteed = std::min(buffer_memory_.account().guaranteed(), buffer_memory_.bound());
  if (buffer_bytes() <= std::min(guaranteed, options_.buffer_bytes_max)) return;
  if (buffer_bytes() <= buffer_bytes_max()) return;

  // Freeing unused buffers may suffice, in which case no socket is selected below.
  rules.shrink();
  // An eviction changes `sockets_`, so the candidates are copied first.
  std::vector<std::shared_ptr<accepted_socket>> all;
  std::vector<memory_holder> holders;
  for (const auto& [id, socket] : sockets_) {
    all.push_back(socket);
    holders.push_back({socket->user, socket->claimed_.buffers});
  }
  const auto limit = buffer_bytes_max();
  const auto reason = "the buffers of this node's clients exceed " + mebibytes_text(limit) +
                      ", and this connection holds the most; let the client pipeline fewer or "
                      "smaller requests and read sooner, or raise memory_max";
  for (const auto position : select_largest_holders(holders, limit)) {
    if (rules.evict)
      rules.evict(*all[position], reason);
    else
      all[position]->abort(reason);
  }
}

// -- Timers

void socket_server::watch(const accepted_socket& socket) {
  watched_.insert(socket.id);
  schedule_tick();
}

/// Schedules the next check of the stalled sockets and of the budget. The ticks stop while no
/// socket is watched or has a buffer.
void socket_server::schedule_tick() {
  if (tick_timer_.is_running()) return;
  after(std::chrono::seconds{1}, tick_timer_.arm([this] {
    // Only the sockets that still wait for their client stay watched.
    for (const auto id : std::exchange(watched_, {})) {
      const auto socket = sockets_.at(id);
      const bool still_waits = socket->count_second();
      if (still_waits) watched_.insert(id);
    }
    enforce_memory_budget();  // The account may have shrunk.
    if (!watched_.empty() || buffer_bytes() > 0) schedule_tick();
  }));
}

/// Runs `work` in the owner after `delay`, unless the server has been destroyed by then.
void socket_server::after(duration delay, std::function<void()> work) {
  node_->ports.clock->after(delay, caf::actor_cast<caf::actor>(owner_),
                            task{[alive = std::weak_ptr{lifetime_}, work = std::move(work)] {
                              if (!alive.expired()) work();
                            }});
}

}  // namespace understudy
