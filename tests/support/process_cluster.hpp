#pragma once
/// Runs a real cluster for tests: one `kv run --node` process per node, on free loopback ports,
/// with data in a temporary directory. The cluster kills only its own child processes, by pid.
///
/// If the environment variable UNDERSTUDY_TEST_TLS is set, the nodes use TLS on all ports, and so
/// do the HTTP functions of this class, redis_client and the load generator of the benchmarks.

#include "tests/support/waiting.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <sys/types.h>
#include <vector>

namespace understudy::test {

class process_cluster {
 public:
  /// Writes the configuration file, but starts no node. `extra` holds additional TOML tables, such
  /// as "[timing]\nheartbeat_ms = 50\n". `service` holds the lines of the [service.kv] table.
  explicit process_cluster(std::vector<std::string> nodes = {"a", "b", "c"}, std::string extra = "",
                           std::string service = "acknowledge = \"quorum\"\n",
                           std::string profile = "local");
  ~process_cluster();
  process_cluster(const process_cluster&) = delete;
  process_cluster& operator=(const process_cluster&) = delete;

  const std::vector<std::string>& nodes() const { return nodes_; }
  const std::string& directory() const { return directory_; }
  const std::string& config_file() const { return config_file_; }
  std::uint16_t redis_port(const std::string& node) const { return ports_.at(node).redis; }
  std::uint16_t admin_port(const std::string& node) const { return ports_.at(node).admin; }
  std::uint16_t link_port(const std::string& node) const { return ports_.at(node).link; }

  /// Makes the nodes use TLS, with an authority in DIRECTORY/certs. Call before starting a node.
  void enable_tls();

  /// Starts `node` with `run --join` through the node `seed`, without a configuration file.
  /// `options` are further arguments. A new node gets free ports. Later calls of start() repeat the
  /// command.
  void join(const std::string& node, const std::string& seed,
            std::vector<std::string> options = {});
  /// Gives `node` another `address` from its next start on. The configuration file changes only
  /// if the file lists the node.
  void change_address(const std::string& node);
  /// Gives `node` a separate configuration file with `service` as the service table. The table
  /// counts only for a new cluster, or after `settings apply` with that file.
  void configure(const std::string& node, const std::string& service);
  /// Simulates a misconfiguration: rewrites the configuration file so that `node` has the address
  /// of the node with the same name in another cluster.
  void use_foreign_address(const std::string& node, const process_cluster& other);
  /// Sets additional environment variables for `node`. Takes effect at the node's next start.
  void set_environment(const std::string& node, std::map<std::string, std::string> variables) {
    environments_[node] = std::move(variables);
  }
  /// Sets the hard limit on open files for the nodes that start from now on.
  void limit_open_files(std::uint64_t count) { open_files_max_ = count; }
  /// Passes `option` to `run` for the nodes that start from now on.
  void add_run_option(std::string option) { run_options_.push_back(std::move(option)); }
  void start(const std::string& node);
  void start_all();
  /// Sends a signal to the process of `node`. For SIGSTOP, waits until the process has stopped.
  void signal(const std::string& node, int number) const;
  /// Waits for the process of `node` to exit. Returns the exit code, the negated signal number, or
  /// -1000 on timeout.
  int wait_for_exit(const std::string& node, std::chrono::milliseconds limit);
  /// Kills the process of `node` with SIGKILL and waits for the exit.
  void kill_hard(const std::string& node);
  bool running(const std::string& node) const { return pids_.contains(node); }
  pid_t pid(const std::string& node) const { return pids_.at(node); }

  /// Returns the running node that a majority of the nodes reports as leader, or "" on timeout.
  std::string wait_for_leader(std::chrono::milliseconds limit = std::chrono::seconds{30}) const;
  /// Waits until /readyz succeeds on all running nodes. Returns false on timeout.
  bool wait_until_ready() const;
  struct command_result {
    int code;
    std::string output;
  };
  /// Runs `kv words... --config FILE` with the configuration file of `node`.
  command_result command(const std::string& node, const std::string& words) const;
  /// Sends a GET request to the admin port of `node`. Returns the raw HTTP response, or "" if the
  /// node does not respond within 2 s.
  std::string http_get(const std::string& node, const std::string& path) const;
  /// Like http_get(), but sends a POST with a JSON body. Each line of `headers` must end with CRLF.
  std::string http_post(const std::string& node, const std::string& path, const std::string& body,
                        const std::string& headers = "") const;
  /// Returns the stdout and stderr of `node`, including output from before restarts.
  std::string output(const std::string& node) const;
  /// Returns the resident memory of the node's process in KiB.
  std::uint64_t resident_kib(const std::string& node) const;

 private:
  struct ports {
    std::uint16_t link;
    std::uint16_t admin;
    std::uint16_t redis;
  };

  struct join_command {
    std::string seed;
    std::vector<std::string> options;
  };

  std::vector<std::string> arguments_of(const std::string& node) const;
  void write_config(const std::string& file, const std::string& service) const;
  void run_certs_command(const std::string& node, const std::string& words) const;
  const std::string& file_of(const std::string& node) const;
  std::string http(const std::string& node, const std::string& request) const;

  std::vector<std::string> nodes_;
  std::string directory_;
  std::string config_file_;
  std::string extra_;
  std::string service_;
  std::string profile_;
  std::vector<std::string> run_options_;
  bool tls_ = false;
  std::uint64_t open_files_max_ = 0;  ///< 0 keeps the limit of the test process.
  /// Per-node configuration files, where they differ from config_file_.
  std::map<std::string, std::string> own_files_;
  std::map<std::string, std::map<std::string, std::string>> environments_;
  std::map<std::string, join_command> joins_;  ///< The nodes that start with `--join`.
  std::set<std::string> unlisted_;             ///< The nodes that no configuration file lists.
  std::map<std::string, ports> ports_;
  std::map<std::string, pid_t> pids_;
};

}  // namespace understudy::test
