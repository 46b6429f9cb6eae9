#include "tests/bench/kv/etcd_members.hpp"

#include "tests/support/process_cluster.hpp"

#include <arpa/inet.h>
#include <array>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <netinet/tcp.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace understudy::bench {

namespace {

std::string address(int port) {
  return "http://127.0.0.1:" + std::to_string(port);
}

/// Returns the value of the JSON string field `name`, or an empty string if the field is missing.
std::string value_of(const std::string& json, const std::string& name) {
  const auto at = json.find("\"" + name + "\":\"");
  if (at == std::string::npos) return {};
  const auto begin = at + name.size() + 4;
  return json.substr(begin, json.find('"', begin) - begin);
}

}  // namespace

etcd_client::etcd_client(std::uint16_t port) : port_(port) {}

etcd_client::~etcd_client() {
  if (fd_ >= 0) ::close(fd_);
}

std::string etcd_client::post(const std::string& path, const std::string& body) {
  if (fd_ < 0) {
    fd_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    at.sin_port = htons(port_);
    const int on = 1;
    ::setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    // A request that was forwarded to a dead leader never gets a response.
    const timeval wait_timeout{0, 300'000};
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &wait_timeout, sizeof wait_timeout);
    if (::connect(fd_, reinterpret_cast<sockaddr*>(&at), sizeof at) != 0) {
      ::close(std::exchange(fd_, -1));
      return {};
    }
  }
  const auto request = "POST " + path +
                       " HTTP/1.1\r\nHost: etcd\r\nContent-Length: " + std::to_string(body.size()) +
                       "\r\n\r\n" + body;
  (void)::send(fd_, request.data(), request.size(), MSG_NOSIGNAL);
  std::string answer;
  std::array<char, 4096> part;
  while (true) {
    const auto head = answer.find("\r\n\r\n");
    const auto length = answer.find("Content-Length: ");
    if (head != std::string::npos && length < head &&
        answer.size() >= head + 4 + std::strtoul(answer.c_str() + length + 16, nullptr, 10))
      return answer.find(" 200 ") < head ? answer.substr(head + 4) : std::string{};
    const auto n = ::recv(fd_, part.data(), part.size(), 0);
    if (n <= 0) {
      ::close(std::exchange(fd_, -1));
      return {};
    }
    answer.append(part.data(), static_cast<std::size_t>(n));
  }
}

bool etcd_client::put() {
  return !post("/v3/kv/put", R"({"key":"a2V5","value":"dmFsdWU="})").empty();
}

bool etcd_client::is_leader() {
  const auto status = post("/v3/maintenance/status", "{}");
  const auto leader = value_of(status, "leader");
  return !leader.empty() && leader != "0" && leader == value_of(status, "member_id");
}

std::optional<etcd_members> etcd_members::start() {
  if (std::system("command -v etcd >/dev/null") != 0) return std::nullopt;
  etcd_members all;
  std::string name = std::filesystem::temp_directory_path() / "etcd-XXXXXX";
  if (::mkdtemp(name.data()) == nullptr) return std::nullopt;
  all.directory_ = name;
  all.pids_.assign(3, -1);
  for (std::size_t i = 0; i < 3; ++i) all.run(i);
  return all;
}

etcd_members::etcd_members(etcd_members&& other) noexcept
    : directory_(std::exchange(other.directory_, {})), pids_(std::exchange(other.pids_, {})) {}

etcd_members::~etcd_members() {
  for (const auto pid : pids_) {
    if (pid <= 0) continue;
    ::kill(pid, SIGKILL);
    ::waitpid(pid, nullptr, 0);
  }
  std::error_code ignored;
  if (!directory_.empty()) std::filesystem::remove_all(directory_, ignored);
}

void etcd_members::run(std::size_t member) {
  const auto name = "m" + std::to_string(member);
  const auto peer = address(7431 + static_cast<int>(member));
  const auto client = address(port(member));
  std::vector<std::string> words{
      "etcd",
      "--name",
      name,
      "--data-dir",
      directory_ + "/" + name,
      "--listen-client-urls",
      client,
      "--advertise-client-urls",
      client,
      "--listen-peer-urls",
      peer,
      "--initial-advertise-peer-urls",
      peer,
      "--initial-cluster",
      "m0=" + address(7431) + ",m1=" + address(7432) + ",m2=" + address(7433)};
  std::vector<char*> arguments;
  for (auto& each : words) arguments.push_back(each.data());
  arguments.push_back(nullptr);
  pids_[member] = ::fork();
  if (pids_[member] != 0) return;
  const int nowhere = ::open("/dev/null", O_WRONLY);
  ::dup2(nowhere, 1);
  ::dup2(nowhere, 2);
  ::execvp("etcd", arguments.data());
  ::_exit(127);
}

std::size_t etcd_members::leader() const {
  std::size_t found = 3;
  (void)understudy::test::eventually([&] {
    for (std::size_t i = 0; i < 3 && found == 3; ++i)
      if (etcd_client{port(i)}.is_leader()) found = i;
    return found < 3;
  });
  return found;
}

void etcd_members::signal(std::size_t member, int number) const {
  ::kill(pids_[member], number);
}

void etcd_members::restart(std::size_t member) {
  ::waitpid(pids_[member], nullptr, 0);
  run(member);
}

}  // namespace understudy::bench
