#include "runtime/dns/server/dns_tcp.hpp"

#include "runtime/dns/respond.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <list>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string>
#include <sys/socket.h>
#include <vector>

namespace understudy {

namespace {

using steady_time = std::chrono::steady_clock::time_point;

constexpr std::size_t tcp_query_max = 4096;
constexpr std::size_t output_bytes_max = 64u << 10;
constexpr std::size_t length_prefix_bytes = 2;
constexpr int poll_timeout_ms = 250;  ///< Bounds the delay in closing idle connections.

struct connection {
  owned_socket socket;
  steady_time last_active;
  std::vector<std::uint8_t> in;
  std::string out;
  bool closed = false;
};

class tcp_responder {
 public:
  tcp_responder(int listener, const dns_tcp_options& options,
                std::shared_ptr<const dns::answer_table_holder> answers, metrics& registry)
      : listener_(listener),
        options_(options),
        answers_(std::move(answers)),
        counters_(registry, "tcp"),
        response_(dns::message_max) {}

  void run(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      wait();
      now_ = std::chrono::steady_clock::now();
      auto it = connections_.begin();
      for (std::size_t i = 1; i < poll_set_.size(); ++i, ++it) serve(*it, poll_set_[i].revents);
      if (poll_set_[0].revents != 0) accept_all();
      connections_.remove_if([this](const connection& c) {
        return c.closed || now_ - c.last_active > options_.idle_timeout;
      });
    }
  }

 private:
  void wait() {
    poll_set_.assign(1, {listener_, POLLIN, 0});
    for (const auto& c : connections_) {
      const short reads = c.out.size() < output_bytes_max ? POLLIN : 0;
      const short writes = c.out.empty() ? 0 : POLLOUT;
      poll_set_.push_back({c.socket.get(), static_cast<short>(reads | writes), 0});
    }
    if (::poll(poll_set_.data(), poll_set_.size(), poll_timeout_ms) < 0)
      for (auto& each : poll_set_) each.revents = 0;
  }

  void accept_all() {
    for (;;) {
      owned_socket accepted{::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
      if (!accepted) return;
      int on = 1;
      (void)::setsockopt(accepted.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      if (connections_.size() >= options_.connections_max)
        connections_.erase(std::min_element(connections_.begin(), connections_.end(),
                                            [](const connection& a, const connection& b) {
                                              return a.last_active < b.last_active;
                                            }));
      connections_.push_back({std::move(accepted), now_, {}, {}});
    }
  }

  void serve(connection& c, short events) {
    if ((events & (POLLERR | POLLNVAL)) != 0) c.closed = true;
    if (!c.closed && (events & (POLLIN | POLLHUP)) != 0) read(c);
    if (!c.closed && !c.out.empty()) write(c);
  }

  void read(connection& c) {
    std::array<std::uint8_t, tcp_query_max> buffer;
    const auto count = ::recv(c.socket.get(), buffer.data(), buffer.size(), 0);
    if (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR)) c.closed = true;
    if (count <= 0) return;
    c.in.insert(c.in.end(), buffer.data(), buffer.data() + count);
    std::size_t offset = 0;
    while (!c.closed && c.in.size() - offset >= length_prefix_bytes) {
      const std::size_t size = static_cast<std::size_t>(c.in[offset] << 8 | c.in[offset + 1]);
      if (size > tcp_query_max) c.closed = true;
      if (size > tcp_query_max || c.in.size() - offset < length_prefix_bytes + size) break;
      answer(c, {c.in.data() + offset + length_prefix_bytes, size});
      offset += length_prefix_bytes + size;
    }
    c.in.erase(c.in.begin(), c.in.begin() + static_cast<std::ptrdiff_t>(offset));
  }

  void answer(connection& c, dns::packet_bytes query) {
    counters_.count_query();
    const auto table = answers_->load();
    const auto summary =
        dns::respond(table.get(), query, dns::transport::tcp, rotation_, response_);
    if (summary.size == 0) {
      c.closed = true;
      return;
    }
    counters_.count_response(summary);
    c.last_active = now_;
    c.out += static_cast<char>(summary.size >> 8);
    c.out += static_cast<char>(summary.size & 0xff);
    c.out.append(reinterpret_cast<const char*>(response_.data()), summary.size);
  }

  void write(connection& c) {
    const auto count = ::send(c.socket.get(), c.out.data(), c.out.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN && errno != EINTR) c.closed = true;
    if (count <= 0) return;
    c.out.erase(0, static_cast<std::size_t>(count));
    c.last_active = now_;
  }

  int listener_;
  dns_tcp_options options_;
  std::shared_ptr<const dns::answer_table_holder> answers_;
  dns_counters counters_;
  std::vector<std::uint8_t> response_;
  std::uint32_t rotation_ = 0;
  steady_time now_{};
  std::list<connection> connections_;
  std::vector<pollfd> poll_set_;
};

}  // namespace

result<std::unique_ptr<dns_server>> open_dns_tcp(
    const endpoint& address, const dns_tcp_options& options,
    std::shared_ptr<const dns::answer_table_holder> answers, std::shared_ptr<metrics> registry) {
  auto bound = listen_on_all(address, "dns (TCP)");
  if (!bound) return bound.error();
  auto server = std::make_unique<dns_server>();
  auto per_socket = options;
  per_socket.connections_max = (options.connections_max + bound->size() - 1) / bound->size();
  for (auto& socket : *bound) {
    auto responder = std::make_shared<tcp_responder>(socket.get(), per_socket, answers, *registry);
    server->add(std::move(socket),
                [responder, registry](std::stop_token stop) { responder->run(stop); });
  }
  return server;
}

}  // namespace understudy
