// Measures how one large request per second affects the other clients. Compares the p99 latency of
// 64 clients at half of the maximum load, in alternating rounds with and without the large
// requests.
//
// Usage: kv_large_request_bench keys|scan|set|mset|log [SIZE] [SECONDS=5] [ROUNDS=3]
//   keys  KEYS without a match among SIZE keys (default 5000000)
//   scan  SCAN in RocksDB, right after SIZE keys have expired (1300000)
//   set   SET of SIZE bytes (16000000)
//   mset  MSET of SIZE values of 4 KB (5000)
//   log   SIZE clients (4) continuously violate the protocol, which produces log lines. Compares
//         a log pipe that is read ("without") to a log pipe whose reader has stopped ("with").
//
// The benchmark also prints the slowest sync of a small file on the same disk in each round. Writes
// always wait for the disk, so a round with a slow sync is not meaningful. The exit code is 1 if
// the leader changed or a large request failed.
#include "tests/bench/kv/closed_loop.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

namespace {

using namespace std::chrono_literals;
using understudy::test::process_cluster;
using understudy::test::redis_client;
using timer = std::chrono::steady_clock;

constexpr int wait_timeout_ms = 60'000;

/// An activity that runs concurrently with the load until `stop` is set.
class disturbance {
 public:
  virtual ~disturbance() = default;
  virtual void run(const std::atomic<bool>& stop) = 0;
  std::vector<double> took_ms;
  std::string error;
};

std::string encoded(const std::vector<std::string>& command) {
  std::string bytes = "*" + std::to_string(command.size()) + "\r\n";
  for (const auto& each : command)
    bytes.append("$" + std::to_string(each.size()) + "\r\n").append(each).append("\r\n");
  return bytes;
}

/// Sends one command per second.
class periodic_command final : public disturbance {
 public:
  periodic_command(std::uint16_t port, const std::vector<std::string>& command)
      : client_(port, wait_timeout_ms), command_(encoded(command)) {}
  void run(const std::atomic<bool>& stop) override {
    for (auto next = timer::now() + 500ms; !stop; next += 1s) {
      std::this_thread::sleep_until(next);
      const auto started_at = timer::now();
      client_.send_encoded(command_);
      const auto answer = client_.receive();
      took_ms.push_back(
          std::chrono::duration<double, std::milli>(timer::now() - started_at).count());
      if (answer.status != redis_client::response::kind::ok) error = "failed: " + answer.text;
    }
  }

 private:
  redis_client client_;
  std::string command_;
};

/// A named pipe that receives a node's log. The reader of the pipe can be paused.
class log_pipe {
 public:
  explicit log_pipe(const std::string& path) {
    (void)::mkfifo(path.c_str(), 0600);
    end_ = ::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    reader_ = std::thread{[this] {
      std::array<char, 1 << 16> part;
      while (!stopping_) {
        const auto n = reads_ ? ::read(end_, part.data(), part.size()) : 0;
        if (n > 0) bytes_ += static_cast<std::size_t>(n);
        if (n <= 0) std::this_thread::sleep_for(1ms);
      }
    }};
  }
  ~log_pipe() {
    stopping_ = true;
    reader_.join();
    ::close(end_);
  }
  log_pipe(const log_pipe&) = delete;
  log_pipe& operator=(const log_pipe&) = delete;
  void reads(bool now) { reads_ = now; }
  std::size_t bytes() const { return bytes_; }

 private:
  int end_ = -1;
  std::thread reader_;
  std::atomic<bool> reads_{true};
  std::atomic<bool> stopping_{false};
  std::atomic<std::size_t> bytes_{0};
};

/// Measures the latency of small synced writes on a background thread.
class sync_probe {
 public:
  explicit sync_probe(const std::string& directory)
      : file_(::open((directory + "/watched").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600)),
        thread_([this] { run(); }) {}
  ~sync_probe() {
    stopping_ = true;
    thread_.join();
    ::close(file_);
  }
  sync_probe(const sync_probe&) = delete;
  sync_probe& operator=(const sync_probe&) = delete;
  /// Returns the highest latency since the previous call.
  double slowest_ms() { return slowest_ms_.exchange(0); }

 private:
  void run() {
    const std::array<char, 4096> block{};
    for (; !stopping_; std::this_thread::sleep_for(50ms)) {
      const auto started_at = timer::now();
      (void)!::pwrite(file_, block.data(), block.size(), 0);
      (void)::fdatasync(file_);
      const std::chrono::duration<double, std::milli> took = timer::now() - started_at;
      slowest_ms_ = std::max(slowest_ms_.load(), took.count());
    }
  }

  int file_;
  std::atomic<double> slowest_ms_{0};
  std::atomic<bool> stopping_{false};
  std::thread thread_;
};

struct bench_options {
  std::string mode;
  std::size_t size = 0;
  double seconds = 5;
  int rounds = 3;
};

/// Writes `keys` keys that expire after `end_s` seconds. 0 means no expiry.
void fill(std::uint16_t port, std::size_t keys, int end_s) {
  constexpr std::size_t at_once = 2000;
  redis_client client{port, wait_timeout_ms};
  for (std::size_t i = 0; i < keys;) {
    std::size_t sent = 0;
    for (; sent < at_once && i < keys; ++sent, ++i) {
      std::vector<std::string> command{"SET", "filled:" + std::to_string(i), "value"};
      if (end_s > 0) command.insert(command.end(), {"EX", std::to_string(end_s)});
      client.send(command);
    }
    for (; sent > 0; --sent) (void)client.receive();
  }
}

std::string status_number(const process_cluster& cluster, const std::string& node,
                          std::string_view key) {
  const auto status = cluster.http_get(node, "/api/v1/status");
  const auto at = status.find(key);
  return at == std::string::npos ? "" : status.substr(at, status.find_first_of(",}", at) - at);
}

double median(std::vector<double> values) {
  if (values.empty()) return 0;
  std::sort(values.begin(), values.end());
  return values[values.size() / 2];
}

/// Runs the load, and concurrently the disturbance unless the pointer is null.
understudy::bench::load_result run_with_disturbance(const understudy::bench::load_options& options,
                                                    disturbance* with) {
  std::atomic<bool> stop{false};
  std::thread beside;
  if (with != nullptr) beside = std::thread{[&] { with->run(stop); }};
  auto result = understudy::bench::run_load(options);
  stop = true;
  if (beside.joinable()) beside.join();
  return result;
}

struct measured_round {
  double p99_ms = 0;
  double sync_ms = 0;  ///< The slowest sync of the round.
};
struct comparison {
  std::vector<measured_round> without;
  std::vector<measured_round> with;
};

double median_p99(const std::vector<measured_round>& values) {
  std::vector<double> all;
  for (const auto& each : values) all.push_back(each.p99_ms);
  return median(all);
}

void print(const char* load, double rate, const comparison& all) {
  const auto without = median_p99(all.without);
  const auto with = median_p99(all.with);
  std::printf("%s, 64 clients, %.0f/s: p99 %.2f ms without, %.2f ms with: %.2f times (", load, rate,
              without, with, without > 0 ? with / without : 0);
  for (std::size_t i = 0; i < all.with.size(); ++i)
    std::printf("%s%.2f/%.2f", i == 0 ? "" : ", ", all.with[i].p99_ms, all.without[i].p99_ms);
  std::printf("); slowest sync (");
  for (std::size_t i = 0; i < all.with.size(); ++i)
    std::printf("%s%.0f/%.0f", i == 0 ? "" : ", ", all.with[i].sync_ms, all.without[i].sync_ms);
  std::puts(")");
}

/// Alternates between rounds with the baseline disturbance, which may be null, and rounds with the
/// measured disturbance.
comparison compare(const understudy::bench::load_options& options, int rounds, disturbance* other,
                   disturbance& with, sync_probe& disk) {
  const auto one_round = [&](disturbance* beside) {
    (void)disk.slowest_ms();
    const auto p99_ms = run_with_disturbance(options, beside).p99_us / 1000;
    return measured_round{p99_ms, disk.slowest_ms()};
  };
  comparison all;
  for (int i = 0; i < rounds; ++i) {
    all.without.push_back(one_round(other));
    all.with.push_back(one_round(&with));
  }
  return all;
}

double half_load(understudy::bench::load_options options) {
  options.seconds = 2;
  return understudy::bench::run_load(options).per_second / 2;
}

/// Clients that violate the protocol. The server closes each connection and logs one line.
class violators final : public disturbance {
 public:
  violators(std::uint16_t port, std::size_t count, log_pipe& log, bool read)
      : port_(port), count_(count), log_(log), read_(read) {}
  void run(const std::atomic<bool>& stop) override {
    log_.reads(read_);
    std::vector<std::thread> all;
    std::atomic<std::size_t> lines{0};
    for (std::size_t i = 0; i < count_; ++i)
      all.emplace_back([&] {
        while (!stop) {
          redis_client one{port_, wait_timeout_ms};
          (void)one.run({std::string(1, 'x')});
          lines += one.connected();
          (void)one.run({"POST"});  // The server closes the connection on this command.
        }
      });
    for (auto& each : all) each.join();
    took_ms.push_back(static_cast<double>(lines));
  }

 private:
  std::uint16_t port_;
  std::size_t count_;
  log_pipe& log_;
  bool read_;
};

std::vector<std::string> large_command(const bench_options& chosen) {
  if (chosen.mode == "keys") return {"KEYS", "zzz*"};
  if (chosen.mode == "scan") return {"SCAN", "0"};
  if (chosen.mode == "set") return {"SET", "large", std::string(chosen.size, 'x')};
  std::vector<std::string> command{"MSET"};
  for (std::size_t i = 0; i < chosen.size; ++i) {
    command.push_back("large:" + std::to_string(i));
    command.emplace_back(4096, 'x');
  }
  return command;
}

void prepare(const process_cluster& cluster, const std::string& leader,
             const bench_options& chosen) {
  const auto port = cluster.redis_port(leader);
  if (chosen.mode == "keys") fill(port, chosen.size, 0);
  if (chosen.mode != "scan") return;
  fill(port, chosen.size, 30);
  redis_client client{port, wait_timeout_ms};
  while (client.run({"DBSIZE"}).text != "0") std::this_thread::sleep_for(100ms);
}

int run(const bench_options& chosen) {
  const bool logs = chosen.mode == "log";
  process_cluster cluster{
      {"a", "b", "c"}, "", chosen.mode == "scan" ? "state = \"rocksdb\"\n" : ""};
  std::vector<std::unique_ptr<log_pipe>> pipes;
  if (logs)
    for (const auto& node : cluster.nodes())
      pipes.push_back(std::make_unique<log_pipe>(cluster.directory() + "/" + node + ".log"));
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  prepare(cluster, leader, chosen);
  const auto before = status_number(cluster, leader, "\"epoch\":");
  understudy::bench::load_options options;
  options.ports = {cluster.redis_port(leader)};
  options.connections = 64;
  std::string error;
  sync_probe disk{cluster.directory()};
  for (const bool reads : {true, false}) {
    options.read = reads;
    options.rate = 0;
    options.rate = half_load(options);
    options.seconds = chosen.seconds;
    std::unique_ptr<disturbance> without;
    std::unique_ptr<disturbance> with;
    if (logs) {
      const auto at = static_cast<std::size_t>(leader[0] - 'a');
      without = std::make_unique<violators>(options.ports[0], chosen.size, *pipes[at], true);
      with = std::make_unique<violators>(options.ports[0], chosen.size, *pipes[at], false);
    } else {
      with = std::make_unique<periodic_command>(options.ports[0], large_command(chosen));
    }
    print(reads ? "GET" : "SET", options.rate,
          compare(options, chosen.rounds, without.get(), *with, disk));
    if (logs)
      std::printf("  %.0f lines/s\n", median(with->took_ms) / chosen.seconds);
    else
      std::printf("  each took %.0f ms\n", median(with->took_ms));
    if (!with->error.empty()) error = with->error;
  }
  const auto after = status_number(cluster, leader, "\"epoch\":");
  std::printf("%s%s%s\n", after == before && !after.empty() ? "the same leader" : "ANOTHER LEADER",
              error.empty() ? "" : "; a large request ", error.c_str());
  return after == before && !after.empty() && error.empty() ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) {
  bench_options chosen;
  const std::pair<std::string_view, std::size_t> cases[] = {
      {"keys", 5'000'000}, {"scan", 1'300'000}, {"set", 16'000'000}, {"mset", 5000}, {"log", 4}};
  for (const auto& [name, size] : cases)
    if (argc > 1 && name == argv[1]) chosen = {std::string{name}, size};
  if (argc > 2) chosen.size = std::strtoull(argv[2], nullptr, 10);
  if (argc > 3) chosen.seconds = std::atof(argv[3]);
  if (argc > 4) chosen.rounds = std::atoi(argv[4]);
  if (chosen.size == 0 || chosen.seconds <= 0 || chosen.rounds <= 0) {
    std::fprintf(
        stderr,
        "usage: kv_large_request_bench keys|scan|set|mset|log [SIZE] [SECONDS=5] [ROUNDS=3]\n");
    return 2;
  }
  return run(chosen);
}
