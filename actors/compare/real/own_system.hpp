#pragma once
/// This program as the system under test: a service under a combination, asked over HTTP. Its nodes
/// are processes of this program, which knows by their first word that they are (run_as_node()).

#include "actors/compare/combinations.hpp"
#include "actors/compare/real/system_under_test.hpp"
#include "runtime/http/message.hpp"
#include "runtime/service/service.hpp"

namespace us::compare {

class own_system final : public system_under_test {
 public:
  /// Both outlive this. `marks`: the service leaves them; else requests are sent as they are.
  own_system(const combination& under, const us::service& service, bool marks)
      : under_(under), service_(service), marks_(marks) {}

  void configure(const std::string& directory, const std::vector<node_place>& nodes) override;
  std::vector<program> programs(std::size_t node) const override;
  question ask(std::size_t node, const marked_request& what) const override;
  node_reply decode_reply(const exchange_loop::tcp_response& came) const override;
  question ask_standing(std::size_t node) const override { return get(node, "/api/v1/status"); }
  std::optional<node_standing> read_standing(std::size_t node,
                                             const std::string& came) const override;
  question ask_counters(std::size_t node) const override { return get(node, "/metrics"); }
  counter_names counters() const override {
    return {{"understudy_link_sent_bytes_total"}, {"understudy_disk_syncs_total"}};
  }

 private:
  question get(std::size_t node, const std::string& path) const;
  http_request request_of(const marked_request& what) const;
  std::optional<std::size_t> place_of(std::string_view name) const;

  const combination& under_;
  const us::service& service_;
  bool marks_;
  std::vector<node_place> nodes_;
  endpoint moving_;  ///< the address that follows the leader, with active-passive
  std::string config_;
};

}  // namespace us::compare
