#include "runtime/live/net/http/http_server.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/http_connection.hpp"
#include "runtime/live/net/memory_trim.hpp"
#include "runtime/live/net/tls/tls_acceptor.hpp"

#include <algorithm>
#include <array>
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
      // KJ throws if the kernel has no memory to watch another socket.
      (void)kj::runCatchingExceptions([&] { target.adopt(*client); });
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

/// The event loop of one socket thread. The loop serves its connections and runs the posted work
/// items.
class http_loop final : private kj::TaskSet::ErrorHandler {
 public:
  http_loop(http_shared_state& server, connection_dispatcher& dispatcher, socket_thread& own)
      : server_(server), table_(*server.table), dispatcher_(dispatcher), mailbox_(own.mailbox) {
    own.adopt = [this](tls_connection& client) { serve(client); };
    // Poll the sockets and the timers even if one fast client always has more input. A new
    // connection needs several polls, and an event of an upload decrypts and copies kilobytes.
    io_.waitScope.setBusyPollInterval(32);
  }

  /// Serves until the server stops, and then finishes the responses in progress. Meanwhile accepts
  /// the cleartext connections of `listeners`, for all threads.
  void run(const std::vector<owned_socket>& listeners) {
    observer wakeup{io_.unixEventPort, mailbox_->wakeup_descriptor(), observer::OBSERVE_READ};

    // Each of these promises runs in the background until it is destroyed.
    kj::Vector<kj::Promise<void>> accepting;
    for (const auto& each : listeners) {
      auto backlog = kj::heap<observer>(io_.unixEventPort, each.get(), observer::OBSERVE_READ);
      auto forever = accept_forever(each.get(), server_.port_of(each), *backlog);
      accepting.add(forever.attach(kj::mv(backlog)).eagerlyEvaluate(nullptr));
    }
    const auto trimming = trim_forever().eagerlyEvaluate(nullptr);

    // Run the posted work items. The connections are served during each wait.
    while (!server_.stopping) {
      // Ask for the wake-up first, so that a work item that is posted from now on is not missed.
      auto woken = wakeup.whenBecomesReadable();
      mailbox_->run_posted();
      if (server_.stopping) break;
      woken.wait(io_.waitScope);
      serve_ready_sockets();
    }

    // Accept nothing more, and give the responses in progress one second to finish.
    accepting.clear();
    const auto deadline = timer_.now() + kj::SECONDS;
    do {
      table_.close_idle(SIZE_MAX);
      mailbox_->run_posted();
      timer_.afterDelay(kj::MILLISECONDS).wait(io_.waitScope);
    } while (table_.count(table_.busy) + table_.count(table_.streaming) > 0 &&
             timer_.now() < deadline);
  }

 private:
  using observer = kj::UnixEventPort::FdObserver;

  /// Serves the sockets for as long as further requests keep arriving, but for at most 1 ms.
  ///
  /// The posted work items wait meanwhile. One of them submits the requests collected so far as a
  /// batch, and a larger batch costs all threads and nodes less for each request.
  void serve_ready_sockets() {
    const auto deadline = timer_.now() + kj::MILLISECONDS;
    for (bool has_arrivals = true; has_arrivals && timer_.now() < deadline;) {
      const auto arrivals_before = events_.arrivals;
      io_.unixEventPort.poll();

      // Run all turns that the poll has queued.
      kj::evalLast([] {}).exclusiveJoin(timer_.atTime(deadline)).wait(io_.waitScope);
      has_arrivals = events_.arrivals != arrivals_before;
    }
  }

  kj::Promise<void> trim_forever() {
    return timer_.afterDelay(memory_trim_interval.count() * kj::MILLISECONDS).then([this] {
      mailbox_->trim_threads_if_due(server_.node.get());
      return trim_forever();
    });
  }

  kj::Promise<void> accept_forever(int listener, http_port port, observer& backlog) {
    return kj::evalLater(
               [this, listener, port, &backlog] { return accept(listener, port, backlog); })
        .then([this, listener, port, &backlog] { return accept_forever(listener, port, backlog); });
  }

  /// Accepts at most one connection, and resolves when the next attempt is due. KJ's own listener
  /// would tie the socket to this thread.
  kj::Promise<void> accept(int listener, http_port port, observer& backlog) {
    if (!dispatcher_.make_room(port)) return timer_.afterDelay(kj::MILLISECONDS);

    owned_socket socket{::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
    if (socket) {
      set_socket_option(socket.get(), IPPROTO_TCP, TCP_NODELAY, 1);
      dispatcher_.dispatch(
          std::make_shared<tls_connection>(tls_connection{std::move(socket), nullptr}));
      return kj::READY_NOW;
    }
    if (errno == EAGAIN) return backlog.whenBecomesReadable();

    // Most errors concern only the connection, for example because the client has left.
    const bool lacks_resources =
        errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM;
    if (!lacks_resources) return timer_.afterDelay(kj::MILLISECONDS);

    // The process has no descriptor left. Without a pause, retrying would occupy the thread.
    table_.close_idle(1);
    return timer_.afterDelay(100 * kj::MILLISECONDS);
  }

  /// Starts to serve a new connection.
  void serve(tls_connection& client) {
    // Otherwise, each silent connection in the backlog would delay a probe behind it once more.
    const bool has_used_grace =
        !client.channel && has_stalled_in_backlog(client.socket.get(), server_.timeouts.grace);
    auto connection = kj::heap<http_connection>(events_, client, server_, mailbox_, has_used_grace);
    auto served = connection->when_closed();
    connections_.add(served.attach(kj::mv(connection)));
  }

  /// Ignores an I/O error, which has closed the affected connection.
  void taskFailed(kj::Exception&&) override {}

  http_shared_state& server_;
  http_connection_table& table_;
  connection_dispatcher& dispatcher_;
  const std::shared_ptr<http_mailbox> mailbox_;
  socket_events events_;
  kj::AsyncIoContext& io_ = events_.io;
  kj::Timer& timer_ = io_.provider->getTimer();
  kj::TaskSet connections_{*this};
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
