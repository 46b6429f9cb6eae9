#pragma once
/// Test fixture that runs one real guard process on each host of a `probed_hosts` network. All
/// processes share one configuration file. UNDERSTUDY_GUARD names another build of guard to run.

#include "tests/system/namespaces/probed_hosts.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy::test {

struct guard_options {
  std::vector<std::string> hosts{"a", "b"};
  std::string vip = "heartbeat_ms = 100\n";  ///< Additional lines for the [vip] table.
  std::string extra_tables{};                ///< Additional TOML tables.
  std::string witness{};  ///< The name of the witness host, or empty for no witness.
  /// Whether the hosts also exchange heartbeats over a second switch.
  bool second_path = false;
  bool tls = false;
  bool has_address = true;  ///< If false, the nodes have neither an address nor an interface.
};

class guard_hosts : public probed_hosts {
 public:
  explicit guard_hosts(guard_options options);
  ~guard_hosts();

  const std::string& config() const { return config_; }
  /// Returns the directory that contains each host's data directory, named after the host.
  const std::string& directory() const { return directory_; }

  /// Replaces the host's certificate files with files from the authority named `authority`, which
  /// is created on first use.
  void issue_certificate(const std::string& host, const std::string& authority = "certs");

  void start(const std::string& host);
  void start_all();
  /// Starts guard on all hosts, and waits until node a serves and all nodes know that it is active.
  /// Returns false on timeout.
  bool start_group();
  void signal(const std::string& host, int number);
  /// Sends SIGKILL to the host's guard process and waits for the exit. The virtual address stays on
  /// the host's interface.
  void kill(const std::string& host);
  /// Sends SIGTERM to the host's guard process and returns the exit code.
  int stop(const std::string& host);
  std::string log(const std::string& host) const;
  /// Waits until the host's log contains `text`. Returns false on timeout.
  bool log_has(const std::string& host, const std::string& text);
  /// Runs guard with `arguments` in the host's network namespace. Returns the exit code and stores
  /// the program's output in `output`.
  int command(const std::string& host, const std::vector<std::string>& arguments,
              std::string& output);

 private:
  void write_config(const guard_options& options);

  std::string directory_;
  std::string config_;
  std::map<std::string, int> pids_;
};

}  // namespace understudy::test
