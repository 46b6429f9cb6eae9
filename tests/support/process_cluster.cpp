#include "tests/support/process_cluster.hpp"

#include "tests/support/client_socket.hpp"
#include "tests/support/free_ports.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <signal.h>
#include <sstream>
#include <stdexcept>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace understudy::test {

namespace {

std::string kv_program() {
  if (const char* given = std::getenv("UNDERSTUDY_KV")) return given;
  return (std::filesystem::read_symlink("/proc/self/exe").parent_path().parent_path() / "bin" /
          "kv")
      .string();
}

std::string read_file(const std::string& path) {
  std::ifstream in{path};
  std::stringstream text;
  text << in.rdbuf();
  return text.str();
}

}  // namespace

process_cluster::process_cluster(std::vector<std::string> nodes, std::string extra,
                                 std::string service, std::string profile)
    : nodes_(std::move(nodes)),
      extra_(std::move(extra)),
      service_(std::move(service)),
      profile_(std::move(profile)) {
  char name[] = "/tmp/understudy-cluster-XXXXXX";
  if (::mkdtemp(name) == nullptr) throw std::runtime_error{"no temporary directory"};
  directory_ = name;
  config_file_ = directory_ + "/cluster.toml";
  const auto free = free_ports(nodes_.size() * 3);
  for (std::size_t i = 0; i < nodes_.size(); ++i)
    ports_[nodes_[i]] = {free[3 * i], free[3 * i + 1], free[3 * i + 2]};
  write_config(config_file_, service_);
  if (tls_from_environment()) enable_tls();
}

void process_cluster::enable_tls() {
  if (std::exchange(tls_, true)) return;
  write_config(config_file_, service_);
  run_certs_command(nodes_.front(), "init");
  for (const auto& node : nodes_) run_certs_command(node, "node " + node);
}

void process_cluster::run_certs_command(const std::string& node, const std::string& words) const {
  const auto ran = command(node, "certs " + words + " --dir " + directory_ + "/certs");
  if (ran.code != 0) throw std::runtime_error{ran.output};
}

void process_cluster::join(const std::string& node, const std::string& seed,
                           std::vector<std::string> options) {
  if (!ports_.contains(node)) {
    const auto free = free_ports(3);
    nodes_.push_back(node);
    ports_[node] = {free[0], free[1], free[2]};
    unlisted_.insert(node);
  }
  joins_[node] = {seed, std::move(options)};
  start(node);
}

void process_cluster::change_address(const std::string& node) {
  ports_.at(node).link = free_ports(1).front();
  write_config(config_file_, service_);
}

std::vector<std::string> process_cluster::arguments_of(const std::string& node) const {
  const auto joined = joins_.find(node);
  if (joined == joins_.end())
    return {kv_program(), "run", "--config", file_of(node), "--node", node};
  const auto local = [](std::uint16_t port) { return "127.0.0.1:" + std::to_string(port); };
  std::vector<std::string> words{kv_program(), "run"};
  const auto& options = joined->second.options;
  for (const auto& [name, value] :
       std::map<std::string, std::string>{{"--join", local(link_port(joined->second.seed))},
                                          {"--node", node},
                                          {"--address", local(link_port(node))},
                                          {"--admin", local(admin_port(node))},
                                          {"--redis", local(redis_port(node))},
                                          {"--data", directory_ + "/" + node}})
    if (std::ranges::count(options, name) == 0) words.insert(words.end(), {name, value});
  words.insert(words.end(), options.begin(), options.end());
  return words;
}

void process_cluster::configure(const std::string& node, const std::string& service) {
  write_config(own_files_[node] = directory_ + "/of-" + node + ".toml", service);
}

void process_cluster::use_foreign_address(const std::string& node, const process_cluster& other) {
  ports_[node].link = other.link_port(node);
  write_config(config_file_, service_);
}

const std::string& process_cluster::file_of(const std::string& node) const {
  auto at = own_files_.find(node);
  return at == own_files_.end() ? config_file_ : at->second;
}

process_cluster::command_result process_cluster::command(const std::string& node,
                                                         const std::string& words) const {
  const auto line = kv_program() + " " + words + " --config " + file_of(node) + " 2>&1";
  auto* out = ::popen(line.c_str(), "r");
  if (out == nullptr) throw std::runtime_error{"cannot run " + line};
  std::string output;
  char part[4096];
  for (std::size_t n; (n = std::fread(part, 1, sizeof part, out)) > 0;) output.append(part, n);
  const int status = ::pclose(out);
  return {WIFEXITED(status) ? WEXITSTATUS(status) : -1, output};
}

process_cluster::~process_cluster() {
  while (!pids_.empty()) kill_hard(pids_.begin()->first);
  std::error_code ignored;
  // The replacement of a stalled replica must not hide the bug from a test or a benchmark.
  for (const auto& each : std::filesystem::directory_iterator{directory_, ignored})
    if (each.path().extension() == ".log" &&
        read_file(each.path()).find("replica_stalled") != std::string::npos) {
      std::fprintf(stderr, "a replica has stalled: see %s\n", each.path().c_str());
      std::abort();
    }
  std::filesystem::remove_all(directory_, ignored);
}

void process_cluster::write_config(const std::string& file, const std::string& service) const {
  std::ofstream out{file};
  out << "[cluster]\nname = \"test\"\nprofile = \"" << profile_ << "\"\n\n[service.kv]\n"
      << "failover = \"active-active\"\n"
      << (service.find("replication = ") == std::string::npos
              ? "replication = \"leader-follower\"\n"
              : "")
      << service << "\n"
      << extra_ << "\n";
  for (const auto& node : nodes_) {
    if (unlisted_.contains(node)) continue;
    const auto& p = ports_.at(node);
    out << "[[node]]\nname = \"" << node << "\"\naddress = \"127.0.0.1:" << p.link
        << "\"\nadmin = \"127.0.0.1:" << p.admin << "\"\nredis = \"127.0.0.1:" << p.redis
        << "\"\ndata = \"" << directory_ << "/" << node << "\"\n";
    if (tls_) out << "tls = \"" << directory_ << "/certs/" << node << "\"\n";
    out << "\n";
  }
}

void process_cluster::start(const std::string& node) {
  auto words = arguments_of(node);
  words.insert(words.end(), run_options_.begin(), run_options_.end());
  std::vector<char*> arguments;
  for (auto& each : words) arguments.push_back(each.data());
  arguments.push_back(nullptr);
  const auto log = directory_ + "/" + node + ".log";
  const pid_t pid = ::fork();
  if (pid < 0) throw std::runtime_error{"fork failed"};
  if (pid == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    const int out = ::open(log.c_str(), O_CREAT | O_WRONLY | O_APPEND, 0600);
    ::dup2(out, 1);
    ::dup2(out, 2);
    for (const auto& [name, value] : environments_[node]) ::setenv(name.c_str(), value.c_str(), 1);
    const rlimit files{open_files_max_, open_files_max_};
    if (open_files_max_ != 0) ::setrlimit(RLIMIT_NOFILE, &files);
    ::execv(arguments.front(), arguments.data());
    ::_exit(127);
  }
  pids_[node] = pid;
}

void process_cluster::start_all() {
  for (const auto& node : nodes_) start(node);
}

void process_cluster::signal(const std::string& node, int number) const {
  ::kill(pids_.at(node), number);
  if (number != SIGSTOP) return;
  // SIGSTOP is asynchronous: other threads can still send replies until the thread that receives
  // the signal is scheduled.
  siginfo_t stopped{};
  ::waitid(P_PID, static_cast<id_t>(pids_.at(node)), &stopped, WSTOPPED | WEXITED | WNOWAIT);
}

int process_cluster::wait_for_exit(const std::string& node, std::chrono::milliseconds limit) {
  int status = 0;
  const auto pid = pids_.at(node);
  if (!eventually([&] { return ::waitpid(pid, &status, WNOHANG) == pid; }, limit)) return -1000;
  pids_.erase(node);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

void process_cluster::kill_hard(const std::string& node) {
  signal(node, SIGKILL);
  ::waitpid(pids_.at(node), nullptr, 0);
  pids_.erase(node);
}

std::string process_cluster::wait_for_leader(std::chrono::milliseconds limit) const {
  std::string leader;
  (void)eventually(
      [&] {
        std::map<std::string, std::size_t> votes;
        for (const auto& node : nodes_) {
          if (!running(node)) continue;
          const auto status = http_get(node, "/api/v1/status");
          const auto at = status.find("\"leader\":\"");
          if (at == std::string::npos) continue;
          const auto name = status.substr(at + 10, status.find('"', at + 10) - at - 10);
          if (!name.empty() && running(name) && ++votes[name] > nodes_.size() / 2) leader = name;
        }
        return !leader.empty();
      },
      limit);
  return leader;
}

bool process_cluster::wait_until_ready() const {
  return eventually([this] {
    return std::ranges::all_of(pids_, [this](const auto& each) {
      return http_get(each.first, "/readyz").starts_with("HTTP/1.1 200");
    });
  });
}

std::string process_cluster::http_get(const std::string& node, const std::string& path) const {
  return http(node, "GET " + path + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
}

std::string process_cluster::http_post(const std::string& node, const std::string& path,
                                       const std::string& body, const std::string& headers) const {
  return http(node, "POST " + path + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n" + headers +
                        "Content-Type: "
                        "application/json\r\nContent-Length: " +
                        std::to_string(body.size()) + "\r\n\r\n" + body);
}

std::string process_cluster::http(const std::string& node, const std::string& request) const {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  at.sin_port = htons(admin_port(node));
  timeval wait_timeout{2, 0};
  ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait_timeout, sizeof wait_timeout);
  std::string answer;
  if (::connect(fd, reinterpret_cast<sockaddr*>(&at), sizeof at) == 0) {
    const client_socket stream{fd, tls_};
    for (std::string_view rest = request; !rest.empty() && !stream.is_broken();) {
      const auto sent = stream.send(rest.data(), rest.size());
      rest.remove_prefix(sent > 0 ? static_cast<std::size_t>(sent) : rest.size());
    }
    char part[4096];
    for (ssize_t n; !stream.is_broken() && (n = stream.receive(part, sizeof part)) > 0;)
      answer.append(part, static_cast<std::size_t>(n));
  }
  ::close(fd);
  return answer;
}

std::string process_cluster::output(const std::string& node) const {
  return read_file(directory_ + "/" + node + ".log");
}

std::uint64_t process_cluster::resident_kib(const std::string& node) const {
  std::istringstream status{read_file("/proc/" + std::to_string(pid(node)) + "/status")};
  for (std::string line; std::getline(status, line);)
    if (line.starts_with("VmRSS:")) return std::stoull(line.substr(6));
  return 0;
}

}  // namespace understudy::test
