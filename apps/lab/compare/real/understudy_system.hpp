#pragma once
/// The configuration, requests and responses of the nodes of `lab compare --real`. Clients send
/// requests over HTTP. Each node is a child process that runs the current executable. In the child
/// process, run_as_node() sees from the first command-line argument that the process must act as a
/// node.

#include <understudy/service.hpp>

#include "apps/lab/compare/clients/client_transport.hpp"
#include "apps/lab/compare/combinations.hpp"
#include "apps/lab/compare/real/leader_tracker.hpp"
#include "apps/lab/compare/real/node_processes.hpp"
#include "apps/lab/compare/real/tcp_client.hpp"
#include "runtime/net/http/message.hpp"

namespace understudy::compare {

class understudy_system {
 public:
  /// Creates the system under test. `combo` and `service` must outlive this object. If
  /// `track_writes` is true, each request is wrapped in a TrackedRequest, so that each write stores
  /// an ID by which the lab detects lost writes.
  understudy_system(const combination& combo, const understudy::service& service, bool track_writes)
      : combo_(combo), service_(service), track_writes_(track_writes) {}

  /// See node_processes::configure_function.
  std::vector<node_command> configure(const std::string& directory,
                                      const std::vector<node_layout>& nodes);
  tcp_request encode_request(std::size_t node, const tracked_request& request) const;
  node_reply decode_reply(const tcp_client::tcp_response& raw) const;
  /// Parses the response of `/api/v1/status`. Returns nullopt if the response is invalid or the
  /// node is not ready yet.
  std::optional<role_report> decode_status(const std::string& raw) const;

 private:
  http_request to_http_request(const tracked_request& request) const;
  std::optional<std::size_t> index_of(std::string_view name) const;

  const combination& combo_;
  const understudy::service& service_;
  bool track_writes_;
  std::vector<node_layout> nodes_;
  /// The virtual IP address that follows the leader. Used with active-passive failover.
  endpoint vip_;
};

}  // namespace understudy::compare
