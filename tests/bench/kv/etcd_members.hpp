#pragma once
/// Three etcd members on loopback to compare with, and a client of one of them, over its HTTP
/// gateway. Ends only the processes that it started, by pid.

#include <cstdint>
#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

namespace understudy::bench {

class etcd_client {
 public:
  explicit etcd_client(std::uint16_t port);
  ~etcd_client();
  etcd_client(const etcd_client&) = delete;
  etcd_client& operator=(const etcd_client&) = delete;

  bool put();
  /// Whether this member leads.
  bool leads();

 private:
  /// The answer's body; empty: none came, or an error.
  std::string post(const std::string& path, const std::string& body);

  std::uint16_t port_;
  int fd_ = -1;
};

class etcd_members {
 public:
  /// nullopt: etcd is not installed.
  static std::optional<etcd_members> start();
  ~etcd_members();
  etcd_members(etcd_members&& other) noexcept;
  etcd_members& operator=(etcd_members&&) = delete;

  static std::uint16_t port(std::size_t member) {
    return static_cast<std::uint16_t>(7421 + member);
  }
  /// Waits for one; 3: there is none.
  std::size_t leader() const;
  void signal(std::size_t member, int number) const;
  /// Starts a member that was killed.
  void restart(std::size_t member);

 private:
  etcd_members() = default;
  void run(std::size_t member);

  std::string directory_;
  std::vector<pid_t> pids_;
};

}  // namespace understudy::bench
