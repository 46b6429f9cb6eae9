#pragma once
/// Executes requests of one service for callers that are no actors: the HTTP threads.
///
/// An actor per node and service, listed under gateway_key(). Receives execute_request from any
/// thread; hosts a partitioned_client. Calls what the request brings with the outcome, in its own
/// context; drops it without a call when the gateway ends first (then the outcome is unknown).

#include <understudy/client.hpp>
#include <understudy/service.hpp>

#include <caf/fwd.hpp>
#include <capnp/message.h>

#include <functional>
#include <memory>
#include <string>

namespace understudy {

/// An outcome that owns its reply.
struct call_outcome {
  outcome_kind kind = outcome_kind::unknown;
  message::Reason reason = message::Reason::NONE;
  std::string text;
  std::string reply;  ///< done: a Cap'n Proto stream message
  log_index index;    ///< as in understudy::outcome
  std::optional<duration> age;
  std::string session_token = {};
  std::uint64_t etag = 0;
};

struct execute_request {
  std::uint64_t type = 0;
  std::shared_ptr<capnp::MessageBuilder> body;  ///< left alone by the sender from now on
  std::function<void(call_outcome)> callback;
  submit_options options = {};
  /// The service's own `reads`: it holds if the request turns out to only read.
  read_policy default_reads = {};
};

actor_key gateway_key(const std::string& service);

/// `seat`, `final_refusals`: see service_client::options.
caf::actor spawn_gateway(caf::actor_system& system, node_ptr node, std::string service,
                         actor_key target = {}, bool final_rejections = false,
                         partitioning partitions = {});

}  // namespace understudy
