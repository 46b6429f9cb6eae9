#pragma once
/// The interface for external health checks: a probe connects to a TCP port, requests an HTTP path
/// or runs a command. The live implementation uses sockets and child processes on a separate
/// thread. Tests supply scripted results.
///
/// Each probe produces exactly one result, at the latest shortly after the probe's timeout.
/// Starting a probe never blocks and never throws.

#include <understudy/config.hpp>

#include <caf/actor.hpp>

#include <chrono>
#include <functional>
#include <string>
#include <vector>

namespace understudy {

/// The type of a health check probe.
enum class probe_kind : unsigned char {
  tcp,      ///< Healthy if the port accepts a TCP connection.
  http,     ///< Healthy if a GET of `path` returns a status in [status_min, status_max].
  command,  ///< Healthy if the command exits with code 0. The output is discarded.
};

/// Describes one health check probe.
struct probe_request {
  /// The type of the health probe (TCP, HTTP or command), which determines which other fields of
  /// this struct apply.
  probe_kind kind = probe_kind::tcp;
  endpoint address;        ///< The target of a TCP or HTTP probe. The host must be an IP address.
  std::string path = "/";  ///< The path that an HTTP probe requests.
  std::string host;        ///< The Host header of an HTTP probe. If empty, `address` is used.
  int status_min = 200;    ///< The lowest HTTP status that counts as healthy.
  int status_max = 399;    ///< The highest HTTP status that counts as healthy.
  std::vector<std::string> command;  ///< The program of a command probe, followed by the arguments.
  /// Further environment variables of a command probe, in the form NAME=value.
  std::vector<std::string> environment = {};
};

/// The outcome of one health check probe.
struct probe_result {
  /// True if the probe succeeded.
  bool healthy = false;
  /// The human-readable cause of a failure, such as "connection refused" or "status 503".
  std::string reason;
};

/// Runs health check probes asynchronously.
class prober {
 public:
  virtual ~prober() = default;
  /// Starts a probe, and runs `on_done` with the result in the context of `receiver`. A probe that
  /// exceeds `timeout` is unhealthy. The result is dropped if the receiver has terminated.
  virtual void run(const probe_request& request, std::chrono::milliseconds timeout,
                   caf::actor receiver, std::function<void(const probe_result&)> on_done) = 0;
};

}  // namespace understudy
