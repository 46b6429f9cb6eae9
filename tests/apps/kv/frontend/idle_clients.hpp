#pragma once
/// Holds many idle connections in a child process, because both ends together would exceed the open
/// file limit of one process. The constructor forks, so call it before starting any thread.

#include <cstdint>
#include <sys/types.h>

namespace kv::test {

class idle_clients {
 public:
  idle_clients();
  ~idle_clients();
  /// Opens `count` connections to `port` and returns the number that succeeded. Call at most once.
  std::uint32_t connect(std::uint16_t port, std::uint32_t count);
  /// Closes all connections and waits for the child process to exit.
  void release();

 private:
  [[noreturn]] static void serve(int orders, int reports);

  pid_t process_ = -1;
  int orders_ = -1;
  int reports_ = -1;
};

}  // namespace kv::test
