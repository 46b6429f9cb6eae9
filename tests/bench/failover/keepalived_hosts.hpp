#pragma once
/// Probed hosts that each run keepalived, the baseline for guard. The counterpart of guard_hosts.

#include "tests/system/namespaces/probed_hosts.hpp"

#include <map>
#include <string>

namespace understudy::test {

class keepalived_hosts : public probed_hosts {
 public:
  /// `advert_s` is the VRRP advertisement interval in seconds, in keepalived's syntax: "0.02".
  explicit keepalived_hosts(const std::string& advert_s);
  ~keepalived_hosts();

  void start(const std::string& host);
  /// Sends SIGKILL to keepalived and to the VRRP child process, which holds the address.
  void kill(const std::string& host);
  void stop(const std::string& host);

 private:
  int child(const std::string& host) const;
  void reap(const std::string& host);

  std::string directory_;
  std::map<std::string, int> pids_;
};

}  // namespace understudy::test
