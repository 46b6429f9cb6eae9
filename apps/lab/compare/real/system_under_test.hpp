#pragma once
/// The interface to the software that a real comparison run tests: Understudy with one combination
/// of patterns, or a baseline system such as etcd (see baselines/).
///
/// An implementation defines the processes of a node and the wire format of requests. Process
/// control, fault injection and metrics are shared by all systems.

#include <understudy/config.hpp>

#include "apps/lab/compare/clients/client_transport.hpp"
#include "apps/lab/compare/real/tcp_client.hpp"
#include "runtime/net/http/message.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace understudy::compare {

/// Thrown if a system does not serve requests after startup or after all faults are healed.
struct system_unavailable : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// The name, addresses and data directory of one node.
struct node_layout {
  std::string name;       ///< The node name, such as "a".
  endpoint peer_address;  ///< The address for traffic from other nodes.
  endpoint client_address;
  std::string data_directory;  ///< The node's private directory, which does not exist yet.
};

/// A node's role and the current leader, as reported by the node.
struct role_report {
  std::string role;
  /// The index of the leader, or nullopt if the node knows no leader.
  std::optional<std::size_t> leader;
  std::uint64_t epoch = 0;  ///< The epoch (Raft term) of `leader`. A higher epoch is newer.
};

/// Encodes `request` for the HTTP server at `address`.
inline tcp_request http_over_tcp(const endpoint& address, const http_request& request) {
  return {address, serialize_http(request, to_string(address))};
}

class system_under_test {
 public:
  struct program {
    std::string path;
    std::vector<std::string> args;  ///< The argument vector, including the program name.
  };
  /// The names of the metrics that report a node's network and disk activity in the response to
  /// counters_request(). To compute one total, the lab selects the response lines that start with a
  /// listed name and adds up the numbers at the ends of those lines.
  struct counter_names {
    /// The names of the metrics that count the bytes sent to other nodes.
    std::vector<std::string> bytes_sent;
    /// The names of the metrics that count disk syncs. Empty if the system under test has no such
    /// metric.
    std::vector<std::string> syncs;
  };

  virtual ~system_under_test() = default;

  // Writes the system's configuration files. Called once, before any process starts. `directory`
  // exists and is reserved for this system.
  virtual void configure(const std::string& directory, const std::vector<node_layout>& nodes) = 0;
  /// Returns the programs that make up `node`. Used for the first start and for every restart.
  virtual std::vector<program> programs(std::size_t node) const = 0;

  // -- client requests
  virtual tcp_request encode_request(std::size_t node, const tracked_request& request) const = 0;
  virtual node_reply decode_reply(const tcp_client::tcp_response& response) const = 0;

  // -- monitoring
  virtual tcp_request status_request(std::size_t node) const = 0;
  /// Parses the response to status_request(). Returns nullopt if the response is invalid or the
  /// node is not ready yet.
  virtual std::optional<role_report> decode_status(std::size_t node,
                                                   const std::string& response) const = 0;
  virtual tcp_request counters_request(std::size_t node) const = 0;
  virtual counter_names counters() const = 0;
};

}  // namespace understudy::compare
