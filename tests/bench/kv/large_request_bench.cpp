// What one large request a second costs all other clients: the p99 of 64 of them at half of the
// load that the cluster takes, without such requests and with them, in turns.
// usage: kv_beside_bench keys|scan|set|mset|log [SIZE] [SECONDS=5] [ROUNDS=3]
//   keys  KEYS that matches nothing, among SIZE keys (5000000)
//   scan  SCAN in RocksDB, right after SIZE keys have ended (1300000)
//   set   SET of SIZE bytes (16000000)
//   mset  MSET of SIZE values of 4 KB (5000)
//   log   log lines from SIZE clients that violate the protocol (4) all the time; without: somebody
//         reads the log, with: its reader has stopped
// Also printed: the slowest sync of a small file on the same disk, with and without. Writes wait
// for the disk whatever else is done; where that was slow too, nothing is to be learnt from a
// round. Exit code 1: another leader was elected, or a large request failed.
#include "tests/bench/kv/closed_loop.hpp"
#include "tests/cluster/process_cluster.hpp"
#include "tests/cluster/redis_client.hpp"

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

/// What runs beside the load until it is told to stop.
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

/// One command each second.
class command_a_second final : public disturbance {
 public:
  command_a_second(std::uint16_t port, const std::vector<std::string>& command)
      : client_(port, wait_timeout_ms), command_(encoded(command)) {}
  void run(const std::atomic<bool>& stop) override {
    for (auto next = timer::now() + 500ms; !stop; next += 1s) {
      std::this_thread::sleep_until(next);
      const auto began = timer::now();
      client_.send_encoded(command_);
      const auto answer = client_.receive();
      took_ms.push_back(std::chrono::duration<double, std::milli>(timer::now() - began).count());
      if (answer.what != redis_client::answer::kind::ok) error = "failed: " + answer.text;
    }
  }

 private:
  redis_client client_;
  std::string command_;
};

/// A node's log as a pipe that is read, or not.
class log_pipe {
 public:
  explicit log_pipe(const std::string& path) {
    (void)::mkfifo(path.c_str(), 0600);
    end_ = ::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    reader_ = std::thread{[this] {
      std::array<char, 1 << 16> part;
      while (!over_) {
        const auto n = reads_ ? ::read(end_, part.data(), part.size()) : 0;
        if (n > 0) bytes_ += static_cast<std::size_t>(n);
        if (n <= 0) std::this_thread::sleep_for(1ms);
      }
    }};
  }
  ~log_pipe() {
    over_ = true;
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
  std::atomic<bool> over_{false};
  std::atomic<std::size_t> bytes_{0};
};

/// How long the disk lets one small write wait.
class disk_watch {
 public:
  explicit disk_watch(const std::string& directory)
      : file_(::open((directory + "/watched").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600)),
        thread_([this] { run(); }) {}
  ~disk_watch() {
    over_ = true;
    thread_.join();
    ::close(file_);
  }
  disk_watch(const disk_watch&) = delete;
  disk_watch& operator=(const disk_watch&) = delete;
  /// Since the last time that it was asked.
  double slowest_ms() { return slowest_ms_.exchange(0); }

 private:
  void run() {
    const std::array<char, 4096> block{};
    for (; !over_; std::this_thread::sleep_for(50ms)) {
      const auto begun = timer::now();
      (void)!::pwrite(file_, block.data(), block.size(), 0);
      (void)::fdatasync(file_);
      const std::chrono::duration<double, std::milli> took = timer::now() - begun;
      slowest_ms_ = std::max(slowest_ms_.load(), took.count());
    }
  }

  int file_;
  std::atomic<double> slowest_ms_{0};
  std::atomic<bool> over_{false};
  std::thread thread_;
};

struct choices {
  std::string what;
  std::size_t size = 0;
  double seconds = 5;
  int rounds = 3;
};

/// So many keys; `end_s`: they end after that, unless it is 0.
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

double median(std::vector<double> of) {
  if (of.empty()) return 0;
  std::sort(of.begin(), of.end());
  return of[of.size() / 2];
}

/// A load beside which `with` runs, if any.
understudy::bench::load_result run_beside(const understudy::bench::load_options& how,
                                          disturbance* with) {
  std::atomic<bool> stop{false};
  std::thread beside;
  if (with != nullptr) beside = std::thread{[&] { with->run(stop); }};
  auto result = understudy::bench::run_load(how);
  stop = true;
  if (beside.joinable()) beside.join();
  return result;
}

struct measured_round {
  double p99_ms = 0;
  double sync_ms = 0;  ///< the slowest
};
struct comparison {
  std::vector<measured_round> without;
  std::vector<measured_round> with;
};

double median_p99(const std::vector<measured_round>& of) {
  std::vector<double> all;
  for (const auto& each : of) all.push_back(each.p99_ms);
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

/// Runs `other` without and `with` in turns.
comparison compare(const understudy::bench::load_options& how, int rounds, disturbance* other,
                   disturbance& with, disk_watch& disk) {
  const auto one_round = [&](disturbance* beside) {
    (void)disk.slowest_ms();
    const auto p99_ms = run_beside(how, beside).p99_us / 1000;
    return measured_round{p99_ms, disk.slowest_ms()};
  };
  comparison all;
  for (int i = 0; i < rounds; ++i) {
    all.without.push_back(one_round(other));
    all.with.push_back(one_round(&with));
  }
  return all;
}

double half_load(understudy::bench::load_options how) {
  how.seconds = 2;
  return understudy::bench::run_load(how).per_second / 2;
}

/// Connections that are closed for violating the protocol: a line in the log each.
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
          (void)one.run({"POST"});  // the connection is closed for it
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

std::vector<std::string> large_command(const choices& chosen) {
  if (chosen.what == "keys") return {"KEYS", "zzz*"};
  if (chosen.what == "scan") return {"SCAN", "0"};
  if (chosen.what == "set") return {"SET", "large", std::string(chosen.size, 'x')};
  std::vector<std::string> command{"MSET"};
  for (std::size_t i = 0; i < chosen.size; ++i) {
    command.push_back("large:" + std::to_string(i));
    command.emplace_back(4096, 'x');
  }
  return command;
}

void prepare(const process_cluster& cluster, const std::string& leader, const choices& chosen) {
  const auto port = cluster.redis_port(leader);
  if (chosen.what == "keys") fill(port, chosen.size, 0);
  if (chosen.what != "scan") return;
  fill(port, chosen.size, 30);
  redis_client client{port, wait_timeout_ms};
  while (client.run({"DBSIZE"}).text != "0") std::this_thread::sleep_for(100ms);
}

int run(const choices& chosen) {
  const bool logs = chosen.what == "log";
  process_cluster cluster{
      {"a", "b", "c"}, "", chosen.what == "scan" ? "state = \"rocksdb\"\n" : ""};
  std::vector<std::unique_ptr<log_pipe>> pipes;
  if (logs)
    for (const auto& node : cluster.nodes())
      pipes.push_back(std::make_unique<log_pipe>(cluster.directory() + "/" + node + ".log"));
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  prepare(cluster, leader, chosen);
  const auto before = status_number(cluster, leader, "\"epoch\":");
  understudy::bench::load_options how;
  how.ports = {cluster.redis_port(leader)};
  how.connections = 64;
  std::string error;
  disk_watch disk{cluster.directory()};
  for (const bool reads : {true, false}) {
    how.read = reads;
    how.rate = 0;
    how.rate = half_load(how);
    how.seconds = chosen.seconds;
    std::unique_ptr<disturbance> without;
    std::unique_ptr<disturbance> with;
    if (logs) {
      const auto at = static_cast<std::size_t>(leader[0] - 'a');
      without = std::make_unique<violators>(how.ports[0], chosen.size, *pipes[at], true);
      with = std::make_unique<violators>(how.ports[0], chosen.size, *pipes[at], false);
    } else {
      with = std::make_unique<command_a_second>(how.ports[0], large_command(chosen));
    }
    print(reads ? "GET" : "SET", how.rate, compare(how, chosen.rounds, without.get(), *with, disk));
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
  choices chosen;
  const std::pair<std::string_view, std::size_t> cases[] = {
      {"keys", 5'000'000}, {"scan", 1'300'000}, {"set", 16'000'000}, {"mset", 5000}, {"log", 4}};
  for (const auto& [name, size] : cases)
    if (argc > 1 && name == argv[1]) chosen = {std::string{name}, size};
  if (argc > 2) chosen.size = std::strtoull(argv[2], nullptr, 10);
  if (argc > 3) chosen.seconds = std::atof(argv[3]);
  if (argc > 4) chosen.rounds = std::atoi(argv[4]);
  if (chosen.size == 0 || chosen.seconds <= 0 || chosen.rounds <= 0) {
    std::fprintf(stderr,
                 "usage: kv_beside_bench keys|scan|set|mset|log [SIZE] [SECONDS=5] [ROUNDS=3]\n");
    return 2;
  }
  return run(chosen);
}
