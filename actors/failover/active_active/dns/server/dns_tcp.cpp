#include "actors/failover/active_active/dns/server/dns_tcp.hpp"

#include "runtime/live/net/io_loop.hpp"

#include <kj/debug.h>

#include <array>
#include <cerrno>
#include <list>
#include <netinet/in.h>
#include <netinet/tcp.h>

namespace understudy {

namespace {

constexpr std::size_t tcp_query_max = 4096;
constexpr std::size_t length_prefix_bytes = 2;
/// The pause after a failed accept(), for example while the process has no free descriptor.
constexpr std::chrono::milliseconds accept_pause{50};

/// Serves one listening socket, on the thread that has constructed the responder.
class tcp_responder {
 public:
  tcp_responder(const dns_tcp_options& options, const dns::answer_table_holder& answers,
                metrics& registry)
      : options_(options), answers_(answers), counters_(registry, "tcp") {}

  /// Returns after a stop has been requested and `socket` has been shut down.
  void run(int socket, const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      owned_socket accepted{::accept4(socket, nullptr, nullptr, SOCK_CLOEXEC)};
      if (accepted)
        admit(std::move(accepted));
      else if (errno != EAGAIN)
        io_.wait(io_.after(accept_pause));
      io_.wait(io_.when_readable(socket));
    }
  }

 private:
  struct connection {
    kj::Own<kj::AsyncIoStream> stream;  ///< Null once the connection is closed.
    std::array<std::uint8_t, tcp_query_max> query;
    kj::Promise<void> task = nullptr;  ///< Declared last, so that it is cancelled first.
  };
  using position = std::list<connection>::iterator;

  void admit(owned_socket socket) {
    // A response is one small write, which must not wait for more data.
    set_socket_option(socket.get(), IPPROTO_TCP, TCP_NODELAY, 1);

    // Make room. The closed connections go first, and then the one that has been idle longest.
    while (!connections_.empty() && !connections_.front().stream.get()) connections_.pop_front();
    if (connections_.size() >= options_.connections_max) connections_.pop_front();

    // Serve the connection until it fails. A task cannot destroy itself, so it only closes the
    // stream, and moves its connection to the front for the next admit().
    const auto added = connections_.emplace(connections_.end());
    const auto start = [&] {
      added->stream = io_.stream_of(std::move(socket));
      return serve(added);
    };
    added->task = kj::evalNow(start).eagerlyEvaluate([this, added](kj::Exception&&) {
      added->stream = nullptr;
      connections_.splice(connections_.begin(), connections_, added);
    });
  }

  /// Answers one query after the other. Ends only with an exception.
  kj::Promise<void> serve(position client) {
    // KJ polls only when no promise is ready. The timer therefore keeps a client that sends without
    // a pause from starving the others.
    auto answered = io_.after({}).then([this, client] { return read_and_answer(client); });
    auto expired = io_.after(options_.idle_timeout).then([]() -> kj::Promise<void> {
      return KJ_EXCEPTION(OVERLOADED, "the client is idle");
    });
    return answered.exclusiveJoin(kj::mv(expired)).then([this, client] { return serve(client); });
  }

  kj::Promise<void> read_and_answer(position client) {
    // Over TCP, each message follows its length (RFC 1035, 4.2.2).
    auto* bytes = client->query.data();
    return client->stream->read(bytes, length_prefix_bytes)
        .then([this, client, bytes]() -> kj::Promise<void> {
          const std::size_t size = ldns_read_uint16(bytes);
          if (size > tcp_query_max) return KJ_EXCEPTION(FAILED, "the query is too large");
          return client->stream->read(bytes, size).then([this, client, bytes, size] {
            return answer(client, {bytes, size});
          });
        });
  }

  kj::Promise<void> answer(position client, dns::packet_bytes query) {
    counters_.count_query();
    const auto sent = dns::respond(answers_.load().get(), query, dns::transport::tcp, rotation_,
                                   std::span{response_}.subspan(length_prefix_bytes));
    if (sent.size == 0) return KJ_EXCEPTION(FAILED, "the packet is no query");
    counters_.count_response(sent);

    // The connection is now the most recently active one.
    connections_.splice(connections_.end(), connections_, client);

    // The write gets a copy, because all connections share `response_`.
    ldns_write_uint16(response_.data(), static_cast<std::uint16_t>(sent.size));
    auto bytes = kj::heapArray(response_.data(), length_prefix_bytes + sent.size);
    auto written = client->stream->write(bytes.begin(), bytes.size());
    return written.attach(kj::mv(bytes));
  }

  const dns_tcp_options options_;
  const dns::answer_table_holder& answers_;
  dns_counters counters_;
  std::array<std::uint8_t, length_prefix_bytes + dns::message_max> response_;
  std::uint32_t rotation_ = 0;
  io_loop io_;
  /// First the closed connections, which admit() removes, then the others from the longest idle.
  std::list<connection> connections_;
};

}  // namespace

result<std::unique_ptr<dns_server>> open_dns_tcp(
    const endpoint& address, const dns_tcp_options& options,
    std::shared_ptr<const dns::answer_table_holder> answers, std::shared_ptr<metrics> registry) {
  auto bound = listen_on_all(address, "dns (TCP)");
  if (!bound) return bound.error();

  // A host name may have several addresses, whose threads share the limit on connections.
  auto server = std::make_unique<dns_server>();
  auto per_socket = options;
  per_socket.connections_max = (options.connections_max + bound->size() - 1) / bound->size();
  for (auto& socket : *bound) {
    const int listener = socket.get();
    server->add(std::move(socket), [per_socket, answers, registry, listener](std::stop_token stop) {
      tcp_responder{per_socket, *answers, *registry}.run(listener, stop);
    });
  }
  return server;
}

}  // namespace understudy
