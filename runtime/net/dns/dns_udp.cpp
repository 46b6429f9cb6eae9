#include "runtime/net/dns/dns_udp.hpp"

#include "runtime/dns/rate_limit.hpp"
#include "runtime/dns/respond.hpp"

#include <array>
#include <cerrno>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <vector>

namespace understudy {

namespace {

constexpr unsigned batch_max = 64;
constexpr std::size_t query_max = 4096;  ///< more than any query needs; the rest is cut off
constexpr int receive_buffer = 4 << 20;
// Only how late an end is seen when the kernel does not tell.
constexpr timeval receive_timeout{0, 250'000};

std::span<const std::uint8_t> bytes_of(const sockaddr_storage& from) {
  if (from.ss_family == AF_INET6)
    return reinterpret_cast<const sockaddr_in6&>(from).sin6_addr.s6_addr;
  const auto& v4 = reinterpret_cast<const sockaddr_in&>(from).sin_addr;
  return {reinterpret_cast<const std::uint8_t*>(&v4), sizeof v4};
}

bool is_loopback(const sockaddr_storage& from) {
  if (from.ss_family == AF_INET6)
    return IN6_IS_ADDR_LOOPBACK(&reinterpret_cast<const sockaddr_in6&>(from).sin6_addr);
  return bytes_of(from)[0] == 127;
}

/// Memory of one batch, and the calls that fill and empty it.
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

  /// The number of queries; 0: none came.
  unsigned receive(int socket) {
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
    const auto count = ::recvmmsg(socket, received_.data(), batch_max, MSG_WAITFORONE, nullptr);
    response_count_ = 0;
    return count > 0 ? static_cast<unsigned>(count) : 0;
  }

  dns::packet_bytes query(unsigned i) const { return {queries_[i].data(), received_[i].msg_len}; }
  const sockaddr_storage& from(unsigned i) const { return from_[i]; }
  std::span<std::uint8_t> response_buffer(unsigned i) { return responses_[i]; }

  /// The response to query i is ready. It leaves from the address that the query came to.
  void respond(unsigned i, std::size_t size) {
    out_[i].iov_len = size;
    auto& head = sent_[response_count_++].msg_hdr;
    head = {};
    head.msg_name = &from_[i];
    head.msg_namelen = received_[i].msg_hdr.msg_namelen;
    head.msg_iov = &out_[i];
    head.msg_iovlen = 1;
    if (received_[i].msg_hdr.msg_controllen == 0) return;
    head.msg_control = control_[i].data();
    head.msg_controllen = received_[i].msg_hdr.msg_controllen;
  }

  // What the kernel does not take is lost, as datagrams are: the client asks again.
  void send(int socket) {
    for (unsigned index = 0; index < response_count_;) {
      const auto count = ::sendmmsg(socket, &sent_[index], response_count_ - index, 0);
      if (count < 0 && errno == EINTR) continue;
      index += count > 0 ? static_cast<unsigned>(count) : 1;
    }
  }

 private:
  template <class T>
  using per_datagram = std::array<T, batch_max>;

  each<std::array<std::uint8_t, query_max>> queries_;
  each<std::array<std::uint8_t, dns::datagram_max>> responses_;
  each<std::array<std::uint8_t, 64>> control_;
  each<sockaddr_storage> from_;
  each<iovec> in_;
  each<iovec> out_;
  each<mmsghdr> received_;
  each<mmsghdr> sent_;
  unsigned response_count_ = 0;
};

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

  dns::limit_action check_rate(unsigned i, std::chrono::steady_clock::time_point now) {
    if (!limiter.is_enabled() || is_loopback(datagrams.from(i))) return dns::limit_action::send;
    return limiter.check(bytes_of(datagrams.from(i)), now);
  }

  void answer(unsigned i, const dns::answer_table* table, dns::limit_action action) {
    counters.count_query();
    if (action != dns::limit_action::send) counters.count_rate_limited();
    if (action == dns::limit_action::drop) return;
    const auto summary =
        action == dns::limit_action::truncate
            ? dns::respond_truncated(datagrams.query(i), datagrams.response_buffer(i))
            : dns::respond(table, datagrams.query(i), dns::transport::udp, rotation,
                           datagrams.response_buffer(i));
    if (summary.size == 0) return;
    counters.count_response(summary);
    datagrams.respond(i, summary.size);
  }

  void run(const std::atomic<bool>& stopping) {
    while (!stopping) {
      const auto count = datagrams.receive(socket);
      if (count == 0) continue;
      const auto table = answers->get();
      const auto now = limiter.is_enabled() ? std::chrono::steady_clock::now()
                                            : std::chrono::steady_clock::time_point{};
      for (unsigned i = 0; i < count; ++i) answer(i, table.get(), check_rate(i, now));
      datagrams.send(socket);
      counters.flush();
    }
  }
};

// A socket at the wildcard address says to which address a query came, so that the response
// leaves from there.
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

result<std::unique_ptr<dns_udp>> dns_udp::open(
    const endpoint& address, const dns_udp_options& options,
    std::shared_ptr<const dns::answer_table_holder> answers, std::shared_ptr<metrics> registry) {
  auto bound = bind_datagrams(address, "dns (UDP)");
  if (!bound) return bound.error();
  if (auto ready = configure(bound->get(), address); !ready) return ready.error();
  std::unique_ptr<dns_udp> server{new dns_udp{std::move(*bound)}};
  auto worker = std::make_unique<udp_responder>(server->socket_.get(), options, std::move(answers),
                                                *registry);
  server->thread_ = std::thread{[self = server.get(), worker = std::move(worker), registry] {
    worker->run(self->stopping_);
  }};
  return server;
}

dns_udp::~dns_udp() {
  stopping_ = true;
  ::shutdown(socket_.get(), SHUT_RDWR);  // wakes the thread
  if (thread_.joinable()) thread_.join();
}

}  // namespace understudy
