#pragma once
/// Executes the service requests that arrive over HTTP, in batches.
///
/// Each socket thread of the HTTP server decodes requests, and collects those of all its
/// sockets that are ready. The batch goes to the service's gateway in one message. The outcomes
/// return to the socket thread together, which encodes the replies. Each direction
/// therefore costs one thread wake-up per batch. Large requests and replies are converted on the
/// worker thread, so that no conversion delays other clients.
///
/// When a client disconnects, the batcher withdraws its request from the request_scheduler.

#include <understudy/options.hpp>
#include <understudy/service.hpp>

#include "actors/service_api/entity_api.hpp"
#include "actors/service_api/http_access.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <memory>
#include <string>
#include <variant>

namespace understudy {

/// The receiver of an HTTP call: a record-level handler, or an entity. The request types must
/// outlive the HTTP server.
using call_target = std::variant<const service::request_type*, entity_target>;

/// Thread-safe. Each socket thread fills batches of its own.
class call_batcher {
 public:
  explicit call_batcher(node_ptr node) : node_(std::move(node)) {}

  /// Executes the request `body` and responds through `reply`. Call on its socket thread.
  /// The request is refused unless `access` covers the keys
  /// that the request declares. For a client that may not write, `options.read_only` must be set.
  /// `actor_node` becomes execute_request::node.
  void execute(const std::string& service_name, const call_target& target, call_body body,
               const submit_options& options, const http_access& access, const http_reply& reply,
               const std::string& actor_node);
  /// Sends `response` to an invalid or forbidden call, and counts the call as rejected.
  void refuse(const std::string& service_name, const http_response& response,
              const http_reply& reply) const;

 private:
  class batch;

  /// Returns the calling thread's batch for `service_name`, which is empty unless a batch still
  /// accepts requests. The work item that submits a batch owns the batch.
  std::weak_ptr<batch>& open_batch(const std::string& service_name) const;

  const node_ptr node_;
};

}  // namespace understudy
