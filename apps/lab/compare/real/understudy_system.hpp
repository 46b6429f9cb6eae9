#pragma once
/// This program as the system under test: a service under a combination, asked over HTTP. Its nodes
/// are processes of this program, which knows by their first word that they are (run_as_node()).

#include <understudy/service.hpp>

#include "apps/lab/compare/combinations.hpp"
#include "apps/lab/compare/real/system_under_test.hpp"
#include "runtime/net/http/message.hpp"

namespace understudy::compare {

class understudy_system final : public system_under_test {
 public:
  /// Both outlive this. `marks`: the service leaves them; else requests are sent as they are.
  understudy_system(const combination& combo, const understudy::service& service, bool track_writes)
      : combo_(combo), service_(service), track_writes_(track_writes) {}

  void configure(const std::string& directory, const std::vector<node_layout>& nodes) override;
  std::vector<program> programs(std::size_t node) const override;
  tcp_request encode_request(std::size_t node, const tracked_request& request) const override;
  node_reply decode_reply(const tcp_client::tcp_response& raw) const override;
  tcp_request status_request(std::size_t node) const override {
    return get_request(node, "/api/v1/status");
  }
  std::optional<role_report> decode_status(std::size_t node, const std::string& raw) const override;
  tcp_request counters_request(std::size_t node) const override {
    return get_request(node, "/metrics");
  }
  counter_names counters() const override {
    return {{"understudy_link_sent_bytes_total"}, {"understudy_disk_syncs_total"}};
  }

 private:
  tcp_request get_request(std::size_t node, const std::string& path) const;
  http_request to_http_request(const tracked_request& request) const;
  std::optional<std::size_t> index_of(std::string_view name) const;

  const combination& combo_;
  const understudy::service& service_;
  bool track_writes_;
  std::vector<node_layout> nodes_;
  endpoint vip_;  ///< the address that follows the leader, with active-passive
  std::string config_path_;
};

}  // namespace understudy::compare
