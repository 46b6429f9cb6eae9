#include "tests/bench/kv/client_quorum_load.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <chrono>
#include <deque>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <random>
#include <stdexcept>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace understudy::bench {

namespace {

using clock = std::chrono::steady_clock;

/// A connection to one server. Replies arrive in request order.
struct server_connection {
  int fd = -1;
  std::string out;
  std::uint64_t replies = 0;
};

struct client {
  std::vector<server_connection> servers;
  std::deque<clock::time_point> sent;  ///< Send times of the requests without a majority yet.
  std::uint64_t done = 0;
};

int connect_to(std::uint16_t port) {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  at.sin_port = htons(port);
  if (::connect(fd, reinterpret_cast<sockaddr*>(&at), sizeof at) != 0)
    throw std::runtime_error{"cannot connect to port " + std::to_string(port)};
  const int on = 1;
  ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  ::fcntl(fd, F_SETFL, O_NONBLOCK);
  return fd;
}

class client_quorum_load {
 public:
  explicit client_quorum_load(const load_options& options)
      : options_(options), clients_(options.connections) {
    epoll_ = ::epoll_create1(EPOLL_CLOEXEC);
    for (std::size_t i = 0; i < clients_.size(); ++i)
      for (std::size_t j = 0; j < options.ports.size(); ++j) {
        clients_[i].servers.push_back({connect_to(options.ports[j]), {}, 0});
        epoll_event event{};
        event.events = EPOLLIN;
        event.data.u64 = i * options.ports.size() + j;
        ::epoll_ctl(epoll_, EPOLL_CTL_ADD, clients_[i].servers[j].fd, &event);
      }
  }
  ~client_quorum_load() {
    for (auto& each : clients_)
      for (auto& copy : each.servers) ::close(copy.fd);
    ::close(epoll_);
  }
  client_quorum_load(const client_quorum_load&) = delete;
  client_quorum_load& operator=(const client_quorum_load&) = delete;

  load_result run() {
    const auto started_at = clock::now();
    const auto until = started_at + std::chrono::duration_cast<clock::duration>(
                                        std::chrono::duration<double>(options_.seconds));
    for (auto& each : clients_) fill(each);
    std::array<epoll_event, 64> events;
    while (clock::now() < until) {
      const int n = ::epoll_wait(epoll_, events.data(), events.size(), 100);
      for (int i = 0; i < n; ++i) {
        const auto which = events[static_cast<std::size_t>(i)].data.u64;
        auto& state = clients_[which / options_.ports.size()];
        receive(state.servers[which % options_.ports.size()]);
        count(state);
        fill(state);
      }
    }
    const std::chrono::duration<double> took = clock::now() - started_at;
    auto result = result_of(std::move(latencies_), took.count(), cpu_before_);
    result.errors = errors_;
    return result;
  }

 private:
  /// Sends requests until the client's pipeline is full.
  void fill(client& state) {
    while (state.sent.size() < options_.pipeline) {
      const auto key = "key:" + std::to_string(random_() % options_.keys);
      const auto request = "*3\r\n$3\r\nSET\r\n$" + std::to_string(key.size()) + "\r\n" + key +
                           "\r\n$" + std::to_string(value_.size()) + "\r\n" + value_ + "\r\n";
      for (auto& each : state.servers) each.out += request;
      state.sent.push_back(clock::now());
    }
    for (auto& each : state.servers) {
      if (each.out.empty()) continue;
      const auto n = ::send(each.fd, each.out.data(), each.out.size(), MSG_NOSIGNAL);
      if (n > 0) each.out.erase(0, static_cast<std::size_t>(n));
    }
  }
  /// Reads and counts the replies. Each reply is one line.
  void receive(server_connection& from) {
    std::array<char, 1 << 14> part;
    const auto n = ::recv(from.fd, part.data(), part.size(), 0);
    if (n <= 0) throw std::runtime_error{"a server has closed its connection"};
    const auto end = part.begin() + n;
    from.replies += static_cast<std::uint64_t>(std::count(part.begin(), end, '\n'));
    errors_ += static_cast<std::uint64_t>(std::count(part.begin(), end, '-'));
  }
  void count(client& state) {
    std::vector<std::uint64_t> answers;
    for (const auto& each : state.servers) answers.push_back(each.replies);
    std::ranges::sort(answers, std::greater{});
    const auto now = clock::now();
    for (const auto done = answers[answers.size() / 2]; state.done < done; ++state.done) {
      latencies_.push_back(
          std::chrono::duration<float, std::micro>(now - state.sent.front()).count());
      state.sent.pop_front();
    }
  }

  load_options options_;
  std::vector<client> clients_;
  int epoll_ = -1;
  std::string value_ = std::string(options_.value_bytes, 'v');
  std::minstd_rand random_{7};
  double cpu_before_ = cpu_seconds();
  std::uint64_t errors_ = 0;
  std::vector<float> latencies_;
};

}  // namespace

load_result run_client_quorum_load(const load_options& options) {
  return client_quorum_load{options}.run();
}

}  // namespace understudy::bench
