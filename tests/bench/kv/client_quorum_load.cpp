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

/// To one server. Answers come in the order of the requests.
struct copy {
  int fd = -1;
  std::string out;
  std::uint64_t answers = 0;
};

struct client {
  std::vector<copy> copies;
  std::deque<clock::time_point> sent;  ///< not answered by a majority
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

class copies_load {
 public:
  explicit copies_load(const load_options& how) : how_(how), clients_(how.connections) {
    epoll_ = ::epoll_create1(EPOLL_CLOEXEC);
    for (std::size_t i = 0; i < clients_.size(); ++i)
      for (std::size_t j = 0; j < how.ports.size(); ++j) {
        clients_[i].copies.push_back({connect_to(how.ports[j]), {}, 0});
        epoll_event event{};
        event.events = EPOLLIN;
        event.data.u64 = i * how.ports.size() + j;
        ::epoll_ctl(epoll_, EPOLL_CTL_ADD, clients_[i].copies[j].fd, &event);
      }
  }
  ~copies_load() {
    for (auto& each : clients_)
      for (auto& copy : each.copies) ::close(copy.fd);
    ::close(epoll_);
  }
  copies_load(const copies_load&) = delete;
  copies_load& operator=(const copies_load&) = delete;

  load_result run() {
    const auto began = clock::now();
    const auto until = began + std::chrono::duration_cast<clock::duration>(
                                   std::chrono::duration<double>(how_.seconds));
    for (auto& each : clients_) fill(each);
    std::array<epoll_event, 64> events;
    while (clock::now() < until) {
      const int n = ::epoll_wait(epoll_, events.data(), events.size(), 100);
      for (int i = 0; i < n; ++i) {
        const auto which = events[static_cast<std::size_t>(i)].data.u64;
        auto& of = clients_[which / how_.ports.size()];
        receive(of.copies[which % how_.ports.size()]);
        count(of);
        fill(of);
      }
    }
    const std::chrono::duration<double> took = clock::now() - began;
    auto result = result_of(std::move(latencies_), took.count(), cpu_before_);
    result.errors = errors_;
    return result;
  }

 private:
  /// As many requests under way as it may have.
  void fill(client& of) {
    while (of.sent.size() < how_.pipeline) {
      const auto key = "key:" + std::to_string(chance_() % how_.keys);
      const auto request = "*3\r\n$3\r\nSET\r\n$" + std::to_string(key.size()) + "\r\n" + key +
                           "\r\n$" + std::to_string(value_.size()) + "\r\n" + value_ + "\r\n";
      for (auto& each : of.copies) each.out += request;
      of.sent.push_back(clock::now());
    }
    for (auto& each : of.copies) {
      if (each.out.empty()) continue;
      const auto n = ::send(each.fd, each.out.data(), each.out.size(), MSG_NOSIGNAL);
      if (n > 0) each.out.erase(0, static_cast<std::size_t>(n));
    }
  }
  /// Each answer is one line.
  void receive(copy& from) {
    std::array<char, 1 << 14> part;
    const auto n = ::recv(from.fd, part.data(), part.size(), 0);
    if (n <= 0) throw std::runtime_error{"a server has closed its connection"};
    const auto end = part.begin() + n;
    from.answers += static_cast<std::uint64_t>(std::count(part.begin(), end, '\n'));
    errors_ += static_cast<std::uint64_t>(std::count(part.begin(), end, '-'));
  }
  void count(client& of) {
    std::vector<std::uint64_t> answers;
    for (const auto& each : of.copies) answers.push_back(each.answers);
    std::ranges::sort(answers, std::greater{});
    const auto now = clock::now();
    for (const auto done = answers[answers.size() / 2]; of.done < done; ++of.done) {
      latencies_.push_back(std::chrono::duration<float, std::micro>(now - of.sent.front()).count());
      of.sent.pop_front();
    }
  }

  load_options how_;
  std::vector<client> clients_;
  int epoll_ = -1;
  std::string value_ = std::string(how_.value_bytes, 'v');
  std::minstd_rand chance_{7};
  double cpu_before_ = cpu_seconds();
  std::uint64_t errors_ = 0;
  std::vector<float> latencies_;
};

}  // namespace

load_result run_copies_load(const load_options& how) {
  return copies_load{how}.run();
}

}  // namespace understudy::bench
