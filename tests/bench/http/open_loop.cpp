// An open-loop HTTP load: starts calls at a fixed rate, whatever the server does.
// A client closes its connection after 1 s without a response. After a timeout or an error, the
// client retries at once, up to three attempts in all. An attempt is dropped if all connections
// are busy. report.py and entity/load.py run the program.
//
// Usage: open_loop PATH BODY KEYS CALLS_PER_SECOND SECONDS PORT...
// KEY in the path and in the body stands for a number that counts up to KEYS, and then starts
// again. Prints one JSON object with the counts of the attempts, and the latency of the successful
// ones.
#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <netinet/in.h>
#include <string>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

constexpr auto client_timeout = 1s;
constexpr int attempts_max = 3;
/// Four times what a node accepts. Without a bound, the program would run out of ports.
constexpr std::size_t connections_max = 4096;

class open_loop {
 public:
  open_loop(std::string path, std::string body, std::size_t keys, std::vector<std::uint16_t> ports)
      : path_(std::move(path)), body_(std::move(body)), keys_(keys), ports_(std::move(ports)) {}

  void run(double rate, double seconds) {
    const auto started_at = steady::now();
    double started = 0;
    for (double elapsed = 0; elapsed < seconds;
         elapsed = std::chrono::duration<double>(steady::now() - started_at).count()) {
      for (; started < elapsed * rate; ++started) start_attempt(1);
      std::array<epoll_event, 256> events{};
      const int count = ::epoll_wait(poller_, events.data(), events.size(), 1);
      for (int i = 0; i < count; ++i) on_ready(events[static_cast<std::size_t>(i)]);
      expire();
      for (const int number : std::exchange(retries_, {})) start_attempt(number);
    }
  }

  void print(double seconds) {
    std::ranges::sort(latencies_ms_);
    const auto percentile = [&](std::size_t percent) {
      return latencies_ms_.empty() ? 0 : latencies_ms_[latencies_ms_.size() * percent / 100];
    };
    std::printf(
        R"({"succeeded_per_s":%.0f,"rejected":%zu,"timed_out":%zu,"disconnected":%zu,"dropped":%zu,"p50_ms":%.1f,"p99_ms":%.1f})"
        "\n",
        static_cast<double>(latencies_ms_.size()) / seconds, rejected_, timed_out_, disconnected_,
        dropped_, percentile(50), percentile(99));
  }

 private:
  struct attempt {
    int number = 0;
    steady::time_point started_at;
    std::string response = {};
  };

  void start_attempt(int number) {
    if (attempts_.size() == connections_max) return (void)++dropped_;
    const bool is_new = idle_.empty();
    const int socket = is_new ? connect() : idle_.back();
    if (!is_new) idle_.pop_back();
    attempts_[socket] = {number, steady::now()};
    if (!is_new) send_request(socket);
  }

  int connect() {
    const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (socket < 0) {
      std::perror("socket");
      std::exit(1);
    }
    sockaddr_in where{};
    where.sin_family = AF_INET;
    where.sin_port = htons(ports_[++connections_ % ports_.size()]);
    where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    (void)::connect(socket, reinterpret_cast<sockaddr*>(&where), sizeof where);
    watch(EPOLL_CTL_ADD, socket, EPOLLOUT);
    return socket;
  }

  void watch(int operation, int socket, std::uint32_t events) const {
    epoll_event event{events, {.fd = socket}};
    ::epoll_ctl(poller_, operation, socket, &event);
  }

  void send_request(int socket) {
    const auto with_key = [key = std::to_string(++requests_ % keys_)](std::string text) {
      const auto at = text.find("KEY");
      return at == std::string::npos ? text : text.replace(at, 3, key);
    };
    const auto body = with_key(body_);
    const auto request =
        "POST " + with_key(path_) +
        " HTTP/1.1\r\nHost: localhost\r\nContent-Length: " + std::to_string(body.size()) +
        "\r\n\r\n" + body;
    (void)::send(socket, request.data(), request.size(), MSG_NOSIGNAL);  // A read reports errors.
  }

  void on_ready(const epoll_event& event) {
    const int socket = event.data.fd;
    if (event.events == EPOLLOUT) {
      watch(EPOLL_CTL_MOD, socket, EPOLLIN);
      return send_request(socket);
    }
    std::array<char, 2048> buffer;
    const auto count = ::recv(socket, buffer.data(), buffer.size(), 0);
    const auto found = attempts_.find(socket);
    if (found == attempts_.end()) {  // The server has closed an idle connection.
      std::erase(idle_, socket);
      return (void)::close(socket);
    }
    if (count <= 0) {
      ::close(socket);
      return fail(socket, disconnected_);
    }
    auto& response = found->second.response;
    response.append(buffer.data(), static_cast<std::size_t>(count));
    if (!response.ends_with('}')) return;
    idle_.push_back(socket);
    if (!response.starts_with("HTTP/1.1 200")) return fail(socket, rejected_);
    latencies_ms_.push_back(
        std::chrono::duration<double, std::milli>(steady::now() - found->second.started_at)
            .count());
    attempts_.erase(found);
  }

  void fail(int socket, std::size_t& counter) {
    ++counter;
    const int number = attempts_.extract(socket).mapped().number;
    if (number < attempts_max) retries_.push_back(number + 1);
  }

  void expire() {
    const auto now = steady::now();
    if (now < next_expiry_) return;
    next_expiry_ = now + 10ms;
    for (auto next = attempts_.begin(); next != attempts_.end();) {
      const auto& [socket, pending] = *next++;
      if (now - pending.started_at < client_timeout) continue;
      ::close(socket);
      fail(socket, timed_out_);
    }
  }

  std::string path_, body_;
  std::size_t keys_;
  std::vector<std::uint16_t> ports_;
  int poller_ = ::epoll_create1(0);
  std::map<int, attempt> attempts_;  ///< By socket.
  std::vector<int> idle_;
  std::vector<int> retries_;  ///< The numbers of the attempts that are due.
  steady::time_point next_expiry_;
  std::vector<double> latencies_ms_;
  std::size_t connections_ = 0, requests_ = 0;
  std::size_t rejected_ = 0, timed_out_ = 0, disconnected_ = 0, dropped_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc < 7) {
    std::fputs("usage: open_loop PATH BODY KEYS CALLS_PER_SECOND SECONDS PORT...\n", stderr);
    return 2;
  }
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &files);
  std::vector<std::uint16_t> ports;
  for (int i = 6; i < argc; ++i) ports.push_back(static_cast<std::uint16_t>(std::atoi(argv[i])));
  open_loop load{argv[1], argv[2], std::stoul(argv[3]), std::move(ports)};
  load.run(std::atof(argv[4]), std::atof(argv[5]));
  load.print(std::atof(argv[5]));
}
