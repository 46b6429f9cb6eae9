// Each socket has one thread, which repeats udp_responder::run():
// 1. Receive a batch of queries with one system call.
// 2. Check the rate limit of each query's source, and compute the response.
// 3. Send all responses with one system call.
//
// A socket on a wildcard address gets queries for all addresses of the machine, and a client
// ignores a response from another address than the one that it has asked. PKTINFO is the control
// message in which the kernel names the destination of a query, and takes the source of a response.

#include "actors/failover/active_active/dns/server/dns_udp.hpp"

#include "actors/failover/active_active/dns/rate_limit.hpp"
#include "actors/failover/active_active/dns/respond.hpp"

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/time.h>

namespace understudy {

namespace {

constexpr unsigned batch_max = 64;
/// Larger than any valid query. Longer datagrams are truncated.
constexpr std::size_t query_max = 4096;
/// Holds the queries of a burst, which the kernel would otherwise drop.
constexpr int receive_buffer = 4 << 20;
/// Bounds the shutdown delay in case shutdown() does not wake the responder thread.
constexpr timeval receive_timeout{0, 250'000};

/// Returns the 4 or 16 bytes of the IP address in `from`.
std::span<const std::uint8_t> bytes_of(const sockaddr_storage& from) {
  if (from.ss_family == AF_INET6)
    return reinterpret_cast<const sockaddr_in6&>(from).sin6_addr.s6_addr;
  const auto& v4 = reinterpret_cast<const sockaddr_in&>(from).sin_addr;
  return {reinterpret_cast<const std::uint8_t*>(&v4), sizeof v4};
}

bool is_loopback(const sockaddr_storage& from) {
  if (from.ss_family == AF_INET6)
    return IN6_IS_ADDR_LOOPBACK(&reinterpret_cast<const sockaddr_in6&>(from).sin6_addr);
  constexpr std::uint8_t loopback_network = 127;
  return bytes_of(from)[0] == loopback_network;
}

/// Clears the interface in the PKTINFO of a query. The routing table then chooses the interface of
/// the response, which may differ from the interface on which the query has arrived.
void clear_interface(cmsghdr& control) {
  const auto offset = control.cmsg_level == IPPROTO_IP ? offsetof(in_pktinfo, ipi_ifindex)
                                                       : offsetof(in6_pktinfo, ipi6_ifindex);
  // A link-local IPv6 address is valid only together with its interface.
  if (control.cmsg_level == IPPROTO_IPV6) {
    in6_pktinfo info{};
    std::memcpy(&info, CMSG_DATA(&control), sizeof info);
    if (IN6_IS_ADDR_LINKLOCAL(&info.ipi6_addr)) return;
  }
  std::memset(CMSG_DATA(&control) + offset, 0, sizeof(int));
}

/// Holds the buffers for one batch of queries and responses, and wraps recvmmsg() and sendmmsg().
class datagram_batch {
 public:
  datagram_batch() {
    for (unsigned i = 0; i < batch_max; ++i) {
      in_[i] = {queries_[i].data(), query_max};
      out_[i] = {responses_[i].data(), 0};
    }
  }
  datagram_batch(const datagram_batch&) = delete;
  datagram_batch& operator=(const datagram_batch&) = delete;

  /// Waits for a batch of queries. Returns the number of queries, or 0 after a timeout or error.
  unsigned receive(int socket) {
    // The kernel overwrites the lengths in each header, so they are set anew for every batch.
    for (unsigned i = 0; i < batch_max; ++i) {
      auto& head = received_[i].msg_hdr;
      head = {};
      head.msg_name = &from_[i];
      head.msg_namelen = sizeof from_[i];
      head.msg_iov = &in_[i];
      head.msg_iovlen = 1;
      head.msg_control = control_[i].data();
      head.msg_controllen = control_[i].size();
    }

    // Block for the first query only, and take whichever others have arrived.
    const auto count = ::recvmmsg(socket, received_.data(), batch_max, MSG_WAITFORONE, nullptr);
    response_count_ = 0;
    return count > 0 ? static_cast<unsigned>(count) : 0;
  }

  dns::packet_bytes query(unsigned i) const { return {queries_[i].data(), received_[i].msg_len}; }
  const sockaddr_storage& from(unsigned i) const { return from_[i]; }
  std::span<std::uint8_t> response_buffer(unsigned i) { return responses_[i]; }

  /// Queues the response to query `i`. The response's source address is the query's destination
  /// address.
  void respond(unsigned i, std::size_t size) {
    out_[i].iov_len = size;
    auto& head = sent_[response_count_].msg_hdr;
    ++response_count_;
    head = {};
    head.msg_name = &from_[i];
    head.msg_namelen = received_[i].msg_hdr.msg_namelen;
    head.msg_iov = &out_[i];
    head.msg_iovlen = 1;

    // On a wildcard address, the query's PKTINFO selects the source address of the response.
    if (received_[i].msg_hdr.msg_controllen == 0) return;
    head.msg_control = control_[i].data();
    head.msg_controllen = received_[i].msg_hdr.msg_controllen;
    clear_interface(*CMSG_FIRSTHDR(&head));
  }

  /// Sends the queued responses. A response that the kernel rejects is dropped, and the client
  /// retries.
  void send(int socket) {
    for (unsigned index = 0; index < response_count_;) {
      const auto count = ::sendmmsg(socket, &sent_[index], response_count_ - index, 0);
      if (count < 0 && errno == EINTR) continue;

      // An error refers to the first remaining response, which is skipped.
      index += count > 0 ? static_cast<unsigned>(count) : 1;
    }
  }

 private:
  template <class T>
  using per_datagram = std::array<T, batch_max>;

  // Element i of these arrays belongs to query i. Only `sent_` is packed, because some queries get
  // no response.
  per_datagram<std::array<std::uint8_t, query_max>> queries_;
  per_datagram<std::array<std::uint8_t, dns::datagram_max>> responses_;
  alignas(cmsghdr) per_datagram<std::array<std::uint8_t, 64>> control_;
  per_datagram<sockaddr_storage> from_;
  per_datagram<iovec> in_;
  per_datagram<iovec> out_;
  per_datagram<mmsghdr> received_;
  per_datagram<mmsghdr> sent_;
  unsigned response_count_ = 0;
};

/// Serves one UDP socket, on one thread.
struct udp_responder {
  udp_responder(int descriptor, const dns_udp_options& options,
                std::shared_ptr<const dns::answer_table_holder> from, metrics& registry)
      : socket(descriptor),
        settings(options),
        answers(std::move(from)),
        counters(registry, "udp"),
        limiter(settings.responses_per_second, settings.seed),
        rotation(static_cast<std::uint32_t>(settings.seed)) {}

  int socket;
  dns_udp_options settings;
  std::shared_ptr<const dns::answer_table_holder> answers;
  dns_counters counters;
  dns::rate_limiter limiter;
  std::uint32_t rotation;
  datagram_batch datagrams;

  /// Returns what the rate limit allows for query `i` of the batch.
  dns::limit_action check_rate(unsigned i, std::chrono::steady_clock::time_point now) {
    if (!limiter.is_enabled()) return dns::limit_action::send;

    // An IPv4 client of an IPv6 socket counts under its IPv4 network.
    const auto client = unmapped({datagrams.from(i)}).storage;
    return is_loopback(client) ? dns::limit_action::send : limiter.check(bytes_of(client), now);
  }

  /// Queues the response to query `i` of the batch, as far as `action` allows one.
  void answer(unsigned i, const dns::answer_table* table, dns::limit_action action) {
    counters.count_query();
    if (action != dns::limit_action::send) counters.count_rate_limited();
    if (action == dns::limit_action::drop) return;

    // A truncated response is too small to amplify an attack, and sends a real client to TCP.
    const auto summary =
        action == dns::limit_action::truncate
            ? dns::respond_truncated(datagrams.query(i), datagrams.response_buffer(i))
            : dns::respond(table, datagrams.query(i), dns::transport::udp, rotation,
                           datagrams.response_buffer(i));
    if (summary.size == 0) return;
    counters.count_response(summary);
    datagrams.respond(i, summary.size);
  }

  void run(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const auto count = datagrams.receive(socket);
      if (count == 0) continue;

      // One table and one reading of the clock serve the whole batch.
      const auto table = answers->load();
      const auto now = limiter.is_enabled() ? std::chrono::steady_clock::now()
                                            : std::chrono::steady_clock::time_point{};
      for (unsigned i = 0; i < count; ++i) answer(i, table.get(), check_rate(i, now));
      datagrams.send(socket);
    }
  }
};

/// Sets the socket options. On a wildcard address, the PKTINFO option reports the destination
/// address of each query, so that the response can be sent from the same address.
status configure(int socket, const endpoint& address) {
  int on = 1;
  (void)::setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &receive_buffer, sizeof receive_buffer);
  if (address.host == "0.0.0.0") (void)::setsockopt(socket, IPPROTO_IP, IP_PKTINFO, &on, sizeof on);
  if (address.host == "::")
    (void)::setsockopt(socket, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on);
  if (::setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &receive_timeout, sizeof receive_timeout) != 0)
    return failure{errc::io_failed, std::string{"dns: "} + std::strerror(errno)};
  return done{};
}

}  // namespace

result<std::unique_ptr<dns_server>> open_dns_udp(
    const endpoint& address, const dns_udp_options& options,
    std::shared_ptr<const dns::answer_table_holder> answers, std::shared_ptr<metrics> registry) {
  auto bound = bind_datagrams(address, "dns (UDP)");
  if (!bound) return bound.error();
  auto server = std::make_unique<dns_server>();
  for (auto& socket : *bound) {
    if (auto ready = configure(socket.get(), address); !ready) return ready.error();
    auto responder = std::make_shared<udp_responder>(socket.get(), options, answers, *registry);
    server->add(std::move(socket),
                [responder, registry](std::stop_token stop) { responder->run(stop); });
  }
  return server;
}

}  // namespace understudy
