#pragma once
/// A node's HTTP interface: what each path answers. See docs/operations.md for the paths.
///
/// Asks the node's actors, and answers when they have; it never waits. Only /healthz is answered
/// without the server's working thread: it says whether the loop turns, whatever else is asked
/// meanwhile. Errors are JSON objects: {"error": "..."}.

#include <understudy/config.hpp>
#include <understudy/options.hpp>
#include <understudy/service.hpp>

#include "actors/node/status/node_status.hpp"
#include "runtime/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

namespace understudy {

class admin_api {
 public:
  /// `configured`: as the cluster's file has the services. What is not in it (a singleton, the
  /// group of an address) is not replicated and has one partition.
  admin_api(node_ptr node, std::vector<service> services,
            std::vector<service_config> service_configs = {}, status_extension extension = {});

  /// For http_server; this must live as long as the server.
  void handle(http_request request, const http_reply& reply) const;

 private:
  using view_ptr = std::shared_ptr<const node_view>;

  void handle_get(const http_request& request, const http_reply& reply) const;
  void handle_post(const http_request& request, const http_reply& reply) const;
  void handle_health(const http_reply& reply) const;
  /// `target`: NAME/TYPE
  void handle_call(std::string_view target, const http_request& request,
                   const http_reply& reply) const;
  void execute(const std::string& name, const service::request_type& type, std::string_view body,
               const submit_options& options, const http_reply& reply) const;
  void handle_members_change(const std::string& name, const http_request& request,
                             const http_reply& reply) const;
  /// `target`: NAME/handover, of a singleton that lives here.
  http_response handle_singleton_handover(std::string_view target) const;
  /// Lets another node lead what is led here of a service.
  void handle_leader_transfer(const std::string& service, const http_request& request,
                              const http_reply& reply) const;
  void handle_leader_transfer(const std::string& service, const peer& target,
                              std::optional<std::uint32_t> partition, const node_view& view,
                              const http_reply& reply) const;
  /// Calls `then` on the working thread with what the node's actors say of it.
  void with_node_view(const http_reply& reply,
                      std::function<void(const node_view&)> callback) const;
  const service* find_service(std::string_view name) const;
  const service_config* find_config(std::string_view service) const;
  /// By a leader. The replicas' own word would not do: they know nothing while the leader changes.
  bool is_replicated(std::string_view service) const;
  std::uint32_t partitions_of(std::string_view service) const;
  /// The partition that the query asks for; nullopt: none. The failure is for whoever asked.
  result<std::optional<std::uint32_t>> parse_partition(const std::string& service,
                                                       const http_request& request) const;

  node_ptr node_;
  std::vector<service> services_;
  std::vector<service_config> service_configs_;
  std::vector<reported_service> reported_;
  status_extension extension_;
};

/// The dashboard: one page that needs nothing but this server.
extern const std::string_view dashboard_page;

/// This project's version.
std::string_view version();

}  // namespace understudy
