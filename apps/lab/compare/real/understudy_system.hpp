#pragma once
/// The adapter with which `lab compare` tests this framework (Understudy) on real processes instead
/// of in the simulator. Clients send requests over HTTP. Each node is a child process that runs the
/// current executable. In the child process, run_as_node() sees from the first command-line
/// argument that the process must act as a node.

#include <understudy/service.hpp>

#include "apps/lab/compare/combinations.hpp"
#include "apps/lab/compare/real/system_under_test.hpp"
#include "runtime/net/http/message.hpp"

namespace understudy::compare {

class understudy_system final : public system_under_test {
 public:
  /// Creates the system under test. `combo` and `service` must outlive this object. If
  /// `track_writes` is true, each request is wrapped in a TrackedRequest, so that each write stores
  /// an ID by which the lab detects lost writes.
  understudy_system(const combination& combo, const understudy::service& service, bool track_writes)
      : combo_(combo), service_(service), track_writes_(track_writes) {}

  void configure(const std::string& directory, const std::vector<node_layout>& nodes) override;
  std::vector<program> programs(std::size_t node) const override;
  tcp_request encode_request(std::size_t node, const tracked_request& request) const override;
  node_reply decode_reply(const tcp_client::tcp_response& raw) const override;
  tcp_request status_request(std::size_t node) const override {
    return http_over_tcp(nodes_[node].client_address, {"GET", "/api/v1/status", ""});
  }
  std::optional<role_report> decode_status(std::size_t node, const std::string& raw) const override;
  tcp_request counters_request(std::size_t node) const override {
    return http_over_tcp(nodes_[node].client_address, {"GET", "/metrics", ""});
  }
  counter_names counters() const override {
    return {{"understudy_link_sent_bytes_total"}, {"understudy_disk_syncs_total"}};
  }

 private:
  http_request to_http_request(const tracked_request& request) const;
  std::optional<std::size_t> index_of(std::string_view name) const;

  const combination& combo_;
  const understudy::service& service_;
  bool track_writes_;
  std::vector<node_layout> nodes_;
  /// The virtual IP address that follows the leader. Used with active-passive failover.
  endpoint vip_;
  std::string config_path_;
};

}  // namespace understudy::compare
