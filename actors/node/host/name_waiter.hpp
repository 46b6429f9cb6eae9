#pragma once
/// Delays the start of a node until the host names on which the node listens are usable.
///
/// The name of a container appears in DNS some seconds after the container starts, or still points
/// to the IP address of the previous container. Meanwhile, the waiter serves the admin port:
/// /healthz succeeds, and every other path responds with status 503 and the reason.

#include "actors/node/host/shutdown_manager.hpp"
#include "runtime/core/transport/socket.hpp"
#include "runtime/live/live_system.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/live/output/live_log_sink.hpp"

#include <mutex>
#include <optional>

namespace understudy {

/// Binds `admin` and `http` of `node`, which must have at least one of them, and makes the server
/// accept all of the node's names.
result<std::unique_ptr<http_server>> bind_http_ports(const cluster_config& config,
                                                     const node_config& node);

/// Returns a warning if the host name in the configuration key `key` has resolved only to loopback
/// addresses, as a machine's own name does with the line 127.0.1.1 in Debian's /etc/hosts.
std::optional<std::string> loopback_warning(const std::string& key, const endpoint& address,
                                            const std::vector<resolved_address>& resolved);

class name_waiter {
 public:
  /// Exceeds the 30 s for which the DNS of Kubernetes caches an answer, and stays below systemd's
  /// default start timeout.
  static constexpr std::chrono::seconds wait_max{60};

  /// Creates a waiter for `node`. The references must outlive the waiter.
  name_waiter(const cluster_config& config, const node_config& node, const log_style& style,
              live_system& system, shutdown_manager& shutdown);

  /// Blocks until each of the node's own names resolves to an address of this machine, and each
  /// name in `peers` resolves. `uses_links` is false if the node does not listen for other nodes.
  /// @returns true if the node can start, false after a shutdown signal, or the last error after
  ///   `wait_max`.
  result<bool> wait(bool uses_links, const std::vector<endpoint>& peers);

 private:
  struct awaited_name {
    std::string label;
    endpoint address;
    bool is_local = true;
  };

  status check(const awaited_name& name) const;
  result<bool> wait_for(const awaited_name& name);
  status serve_probes();
  http_response respond(const http_request& request) const;

  const cluster_config& config_;
  const node_config& node_;
  const log_style style_;
  live_system& system_;
  shutdown_manager& shutdown_;
  const std::chrono::steady_clock::time_point deadline_;
  std::shared_ptr<log_sink> log_;
  mutable std::mutex mutex_;
  std::string reason_ = "the node resolves its names";  ///< Written under `mutex_`.
  std::unique_ptr<http_server> probes_;  ///< Declared last, because its thread reads `reason_`.
};

}  // namespace understudy
