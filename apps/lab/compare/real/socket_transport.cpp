#include "apps/lab/compare/real/socket_transport.hpp"

#include <optional>

namespace understudy::compare {

void socket_transport::send(std::uint32_t client, std::size_t node,
                            std::shared_ptr<const tracked_request> request,
                            std::function<void(const node_reply&)> callback) {
  std::optional<netns_topology::scope> guard;
  if (nodes_.topology() != nullptr)
    guard.emplace(*nodes_.topology(), client % nodes_.size(), netns_topology::host::clients);
  loop_.call(system_.encode_request(uses_vip_ ? *vip_holder(client) : node, *request), timeout_,
             [this, callback = std::move(callback)](const tcp_client::tcp_response& response) {
               callback(system_.decode_reply(response));
             });
}

void socket_transport::query_node(std::size_t node, const std::string& path,
                                  std::function<void(const tcp_client::tcp_response&)> callback) {
  std::optional<netns_topology::scope> guard;
  if (nodes_.topology() != nullptr)
    guard.emplace(*nodes_.topology(), node, netns_topology::host::node);
  const auto& address = nodes_.layout(node).client_address;
  loop_.call({address, serialize_http(http_request{"GET", path, ""}, to_string(address))},
             std::chrono::milliseconds{500}, std::move(callback));
}

}  // namespace understudy::compare
