#pragma once
/// A three-member etcd cluster on loopback as a baseline, and a client for etcd's HTTP gateway. The
/// cluster kills only the processes that the cluster started, by pid.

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

  /// Writes a fixed key and value. Returns true on success.
  bool put();
  /// Returns true if the connected member is the leader.
  bool is_leader();

 private:
  /// Returns the response body, or an empty string after an error or a timeout.
  std::string post(const std::string& path, const std::string& body);

  std::uint16_t port_;
  int fd_ = -1;
};

class etcd_members {
 public:
  /// Starts the three members. Returns nullopt if etcd is not installed.
  static std::optional<etcd_members> start();
  ~etcd_members();
  etcd_members(etcd_members&& other) noexcept;
  etcd_members& operator=(etcd_members&&) = delete;

  static std::uint16_t port(std::size_t member) {
    return static_cast<std::uint16_t>(7421 + member);
  }
  /// Waits for a leader and returns the leader's index. Returns 3 if no leader is elected in time.
  std::size_t leader() const;
  void signal(std::size_t member, int number) const;
  /// Restarts a member that was killed.
  void restart(std::size_t member);

 private:
  etcd_members() = default;
  void run(std::size_t member);

  std::string directory_;
  std::vector<pid_t> pids_;
};

}  // namespace understudy::bench
