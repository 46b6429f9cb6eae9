#pragma once
/// Runs a real redis-server on a free loopback port for comparisons. The destructor kills the
/// server.

#include <cstdint>
#include <memory>
#include <string>
#include <sys/types.h>
#include <vector>

namespace kv::test {

class redis_process {
 public:
  /// Starts redis-server and waits until the server accepts connections. Returns null if
  /// redis-server is not installed. Throws if the server fails to start.
  static std::unique_ptr<redis_process> start(const std::vector<std::string>& options);
  ~redis_process();

  std::uint16_t port() const { return port_; }

 private:
  redis_process(pid_t process, int output, std::uint16_t port)
      : process_(process), output_(output), port_(port) {}
  bool wait_until_ready();

  pid_t process_;
  int output_;
  std::uint16_t port_;
};

}  // namespace kv::test
