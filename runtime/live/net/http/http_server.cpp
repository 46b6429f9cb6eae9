#include "runtime/live/net/http/http_server.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/http_connection.hpp"
#include "runtime/live/net/memory_trim.hpp"
#include "runtime/live/net/tls/tls_acceptor.hpp"

#include <algorithm>
#include <array>
#include <list>
#include <map>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace understudy {

namespace {

/// What other threads know of one socket thread.
struct socket_thread {
  std::shared_ptr<http_mailbox> mailbox;
  /// Starts to serve a connection. Only the thread itself sets and calls this function.
  std::function<void(tls_connection&)> adopt = {};
  std::thread handle = {};
};

/// Gives the new connections to the socket threads in turn.
///
/// With SO_REUSEPORT, the kernel would choose the thread by a hash. That spreads the few
/// connections of a proxy unevenly, and lets a second node bind the same port by mistake.
class connection_dispatcher {
 public:
  connection_dispatcher(std::vector<socket_thread>& threads, http_connection_table& table)
      : threads_(threads), table_(table) {}

  /// Takes over `client`, whose channel is null without TLS. Only one thread may call.
  void dispatch(std::shared_ptr<tls_connection> client) {
    auto& target = threads_[dispatched_++ % threads_.size()];
    ++in_transit_;
    const auto adopt = [this, &target, client = std::move(client)] {
      try {
        target.adopt(*client);
      } catch (const std::exception&) {
        // The kernel has no memory to watch another socket, so the connection is dropped.
      }
      --in_transit_;
    };
    if (target.mailbox->is_socket_thread())
      adopt();
    else
      target.mailbox->post(adopt);
  }

  /// Returns false if the new connections of `port` must wait in the kernel's backlog.
  bool make_room(http_port port) {
    // The table's limits do not count the sockets that a thread has yet to adopt or to close. If
    // that thread gets no CPU time during a flood, these sockets could take all descriptors.
    const auto uncounted = in_transit_ + table_.count(table_.closed);
    return uncounted < http_pending_sockets_max * threads_.size() && table_.make_room(port);
  }

 private:
  std::vector<socket_thread>& threads_;
  http_connection_table& table_;
  std::size_t dispatched_ = 0;
  std::atomic<std::size_t> in_transit_{0};  ///< The sockets that their threads have yet to adopt.
};

/// Returns true if the new connection `socket` has spent `grace` in the kernel's backlog, and still
/// has not sent the head of a request.
bool has_stalled_in_backlog(int socket, duration grace) {
  // The server has sent nothing since the handshake, so this time is the age of the connection.
  tcp_info about{};
  socklen_t size = sizeof about;
  (void)::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &about, &size);
  if (std::chrono::milliseconds{about.tcpi_last_data_sent} < grace) return false;

  std::array<char, 16u << 10> input;
  const auto received = ::recv(socket, input.data(), input.size(), MSG_PEEK | MSG_DONTWAIT);
  const std::string_view head{input.data(), received > 0 ? static_cast<std::size_t>(received) : 0};
  return head.find("\r\n\r\n") == std::string_view::npos;
}

/// Accepts the connections of one listener without TLS, one in each of its turns.
class cleartext_acceptor {
 public:
  cleartext_acceptor(socket_events& events, const owned_socket& listener, http_shared_state& server,
                     connection_dispatcher& dispatcher)
      : listener_(listener.get()),
        port_(server.port_of(listener)),
        table_(*server.table),
        dispatcher_(dispatcher),
        watch_(
            events, listener_, [this](std::uint32_t) { on_backlog(); }, [this] { accept(); }) {
    watch_.wake();
  }

 private:
  /// A further connection in the backlog does not end a pause.
  void on_backlog() {
    if (std::exchange(awaits_backlog_, false)) watch_.wake();
  }

  void pause(std::chrono::milliseconds length) { watch_.wake_by(watch_.now() + length); }

  /// Accepts at most one connection, and arranges the next attempt.
  void accept() {
    constexpr std::chrono::milliseconds short_pause{1};
    constexpr std::chrono::milliseconds long_pause{100};
    if (!dispatcher_.make_room(port_)) return pause(short_pause);

    owned_socket socket{::accept4(listener_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
    if (socket) {
      set_socket_option(socket.get(), IPPROTO_TCP, TCP_NODELAY, 1);
      dispatcher_.dispatch(
          std::make_shared<tls_connection>(tls_connection{std::move(socket), nullptr}));
      return watch_.wake();
    }
    if (errno == EAGAIN) {
      awaits_backlog_ = true;
      return;
    }

    // Most errors concern only the connection, for example because the client has left.
    const bool lacks_resources =
        errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM;
    if (!lacks_resources) return pause(short_pause);

    // The process has no descriptor left. Without a pause, retrying would occupy the thread.
    table_.close_idle(1);
    pause(long_pause);
  }

  const int listener_;
  const http_port port_;
  http_connection_table& table_;
  connection_dispatcher& dispatcher_;
  bool awaits_backlog_ = false;
  socket_events::watch watch_;
};

/// The event loop of one socket thread. The loop serves its connections and runs the posted work
/// items.
class http_loop {
 public:
  http_loop(http_shared_state& server, connection_dispatcher& dispatcher, socket_thread& own)
      : server_(server), table_(*server.table), dispatcher_(dispatcher), mailbox_(own.mailbox) {
    own.adopt = [this](tls_connection& client) { serve(client); };
    wakeup_.wake_by(events_.now() + memory_trim_interval);
  }

  /// Serves until the server stops, and then finishes the responses in progress. Meanwhile accepts
  /// the cleartext connections of `listeners`, for all threads.
  void run(const std::vector<owned_socket>& listeners) {
    std::list<cleartext_acceptor> acceptors;
    for (const auto& each : listeners) acceptors.emplace_back(events_, each, server_, dispatcher_);

    run_posted();
    while (!server_.stopping) {
      serve_sockets();
      run_posted();
    }

    // Accept nothing more, and give the responses in progress one second to finish.
    acceptors.clear();
    const auto deadline = events_.now() + std::chrono::seconds{1};
    do {
      table_.close_idle(SIZE_MAX);
      run_posted();
      poll_and_serve(events_.now() + std::chrono::milliseconds{1});
    } while (table_.count(table_.busy) + table_.count(table_.streaming) > 0 &&
             events_.now() < deadline);
  }

 private:
  /// Runs the posted work items, and then the turns that send their responses.
  void run_posted() {
    mailbox_->run_posted();
    run_turns();
  }

  /// Serves the sockets until a work item is posted. Then goes on for as long as further requests
  /// keep arriving, but for at most 1 ms.
  ///
  /// The posted work items wait meanwhile. One of them submits the requests collected so far as a
  /// batch, and a larger batch costs all threads and nodes less for each request.
  void serve_sockets() {
    bool is_busy = poll_and_serve();
    while (!mailbox_->has_posted_items()) is_busy = poll_and_serve();

    const auto deadline = events_.now() + std::chrono::milliseconds{1};
    while (is_busy && events_.now() < deadline) is_busy = poll_and_serve();
  }

  /// Waits until there is work, but at most until `until`, and then runs some turns. Returns false
  /// if there were none.
  bool poll_and_serve(time_point until = time_point::max()) {
    events_.poll(mailbox_->has_posted_items() ? events_.now() : until);
    const bool has_turns = events_.has_turns();
    run_turns();
    return has_turns;
  }

  /// Runs as many turns as one poll can queue. More would let fast clients, which always have
  /// further input, keep the others from being polled. With fewer, the input that has been read
  /// would pile up.
  void run_turns() {
    destroy_closed();
    for (int i = 0; i < socket_events::events_per_poll_max && events_.has_turns(); ++i) {
      events_.run_next_turn();
      destroy_closed();
    }
  }

  void destroy_closed() {
    // Destroying a connection may close another one.
    while (!closed_.empty()) {
      const int descriptor = closed_.back();
      closed_.pop_back();
      connections_.erase(descriptor);
    }
  }

  void trim() {
    mailbox_->trim_threads_if_due(server_.node.get());
    wakeup_.wake_by(events_.now() + memory_trim_interval);
  }

  /// Starts to serve a new connection.
  void serve(tls_connection& client) {
    const int descriptor = client.socket.get();
    // Otherwise, each silent connection in the backlog would delay a probe behind it once more.
    const bool has_used_grace =
        !client.channel && has_stalled_in_backlog(descriptor, server_.timeouts.grace);
    connections_.try_emplace(descriptor, events_, client, server_, mailbox_, has_used_grace,
                             [this, descriptor] { closed_.push_back(descriptor); });
  }

  http_shared_state& server_;
  http_connection_table& table_;
  connection_dispatcher& dispatcher_;
  const std::shared_ptr<http_mailbox> mailbox_;
  socket_events events_;
  /// The mailbox's events only have to end the wait of a poll. The turns serve to trim the memory.
  socket_events::watch wakeup_{events_, mailbox_->wakeup_descriptor(), [](std::uint32_t) {},
                               [this] { trim(); }};
  std::vector<int> closed_;  ///< The keys of the connections that have yet to be destroyed.
  std::map<int, http_connection> connections_;  ///< By descriptor.
};

}  // namespace

struct http_server::impl : http_shared_state {
  std::vector<owned_socket> listeners;  ///< Move to `tls`, or to the first socket thread.
  std::vector<socket_thread> threads;   ///< The first mailbox also has the work items of `worker`.
  std::optional<connection_dispatcher> dispatcher;
  std::optional<tls_acceptor> tls;
  std::thread worker;
};

http_server::http_server(std::unique_ptr<impl> state) : impl_(std::move(state)) {}

result<std::unique_ptr<http_server>> http_server::bind(const endpoint& address,
                                                       std::vector<std::string> names,
                                                       http_port kind) {
  auto state = std::make_unique<impl>();
  state->names = std::move(names);
  std::array<char, 256> host_name{};
  if (::gethostname(host_name.data(), host_name.size() - 1) == 0)
    state->names.emplace_back(host_name.data());

  std::unique_ptr<http_server> server{new http_server{std::move(state)}};
  if (auto listening = server->listen(address, kind); !listening) return listening.error();
  return server;
}

status http_server::listen(const endpoint& address, http_port kind) {
  const bool is_admin = kind == http_port::admin;
  auto bound = listen_on_all(address, is_admin ? "admin" : http_key);
  if (!bound) return bound.error();
  auto& number = is_admin ? impl_->admin_port : impl_->application_port;
  number = bound_port(bound->front());
  std::ranges::move(*bound, std::back_inserter(impl_->listeners));
  impl_->names.push_back(address.host);
  return done{};
}

std::uint16_t http_server::port(http_port kind) const {
  return kind == http_port::admin ? impl_->admin_port : impl_->application_port;
}

void http_server::serve(handler on_request, http_timeouts timeouts, node_ptr node,
                        unsigned threads) {
  auto& server = *impl_;
  server.node = std::move(node);
  server.on_request = std::move(on_request);
  server.timeouts = timeouts;
  server.table.emplace(server.node.get(), timeouts.grace);
  server.heads.emplace(server.node.get(), memory_use::http_logins, &memory_claim::limit,
                       "the unfinished requests");
  server.outputs.emplace(server.node.get(), memory_use::http_responses, &memory_claim::limit,
                         "the unsent responses");

  // Each socket thread has a mailbox. The others pass their work items for the worker on to the
  // first.
  const auto first = std::make_shared<http_mailbox>();
  server.threads.push_back({first});
  while (server.threads.size() < threads)
    server.threads.push_back({std::make_shared<http_mailbox>(first)});
  server.dispatcher.emplace(server.threads, *server.table);

  // With TLS, the acceptor takes the listeners, and dispatches a connection after its handshake.
  if (server.uses_tls())
    server.tls.emplace(
        server.node, std::exchange(server.listeners, {}),
        tls_acceptor::options{
            "http",
            serialize_http(http_error(400,
                                      "this port uses TLS; use https://, or for a command, set tls "
                                      "in its file or UNDERSTUDY_TLS")),
            process_descriptor_budget().http_handshakes,
            std::bind_front(&connection_dispatcher::dispatch, &*server.dispatcher),
            [&server] { return !server.dispatcher->make_room(http_port::admin); }});

  // Start the threads. Without TLS, the first socket thread takes the listeners.
  server.worker = std::thread{[&server, first] {
    server.name_this_thread("http_worker");
    first->run_worker();
  }};
  for (std::size_t i = 0; i < server.threads.size(); ++i)
    server.threads[i].handle =
        std::thread{[&server, i, listeners = std::exchange(server.listeners, {})] {
          server.name_this_thread("http_" + std::to_string(i));
          http_loop{server, *server.dispatcher, server.threads[i]}.run(listeners);
        }};
}

void http_server::close_idle() {
  impl_->table->close_idle(SIZE_MAX);
}

http_server::~http_server() {
  // Stop the acceptor first, because it posts connections to the socket threads.
  impl_->tls.reset();

  // An empty work item wakes each socket thread, which then sees the flag.
  impl_->stopping = true;
  for (auto& each : impl_->threads) each.mailbox->post([] {});
  for (auto& each : impl_->threads)
    if (each.handle.joinable()) each.handle.join();

  // The worker ends last, because the responses in progress may have needed it.
  for (auto& each : impl_->threads) each.mailbox->close();
  if (impl_->worker.joinable()) impl_->worker.join();
}

}  // namespace understudy
