#pragma once
/// Test fixture that runs one real kv process on each host of a `probed_hosts` network. The virtual
/// address follows the leader. All processes share one configuration file.

#include "tests/system/namespaces/probed_hosts.hpp"

#include <map>
#include <string>

namespace understudy::test {

class kv_hosts : public probed_hosts {
 public:
  static constexpr int redis_port = 6379;

  /// Writes the configuration. `interface` names the interface that holds the virtual address on
  /// every host. With `separate_network`, the nodes talk to each other over a second switch.
  explicit kv_hosts(const std::string& interface = "e0",
                    const std::string& replication = "leader-follower",
                    bool separate_network = false);
  ~kv_hosts();

  const std::string& config() const { return config_; }
  void start(const std::string& host);
  void start_all();
  /// Sends SIGKILL to the host's kv process and waits for the exit. The virtual address stays on
  /// the host until the address's kernel lifetime ends.
  void kill(const std::string& host);
  /// Returns the host that has both the virtual address and a running kv process, or an empty
  /// string if there is not exactly one such host.
  std::string holder() const;

 private:
  std::string directory_;
  std::string config_;
  std::map<std::string, int> pids_;
};

}  // namespace understudy::test
