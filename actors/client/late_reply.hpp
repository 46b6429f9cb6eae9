#pragma once
/// The caller's side of an open request, which the HTTP API and actor_transport share.
///
/// The call of a handler with a responder returns a message::LateReply. If the request is still
/// open, the caller's node watches the record of the reply
/// (actors/entity/delivery/watch_hub.hpp). From then on, the call ends as done, cancelled or
/// accepted, unless the reply expires before it is read.

#include "actors/client/gateway.hpp"
#include "actors/client/subscription.hpp"

#include <functional>
#include <memory>
#include <string>

namespace understudy {

class late_reply {
 public:
  /// Adapts `call`, which holds the Invoke of a handler with a responder, before its submission.
  /// @param resumed the id of the request that `call` only resumes, or an empty string.
  /// @param cancels makes `call` cancel the resumed request first.
  late_reply(const node_context& node, std::string service, execute_request& call,
             std::string resumed, bool cancels = false);

  /// Converts the gateway's outcome of the call. The result is `accepted` if the request is open,
  /// and `unknown` with the reason `none` if the resumed request does not exist.
  /// A cancellation that has failed keeps the gateway's outcome.
  call_outcome unwrap(call_outcome result) const;

  /// Returns the message that makes the watch hub wait for the reply to the open request `id`.
  /// Call at most once. Both functions run in the hub's context.
  /// @param on_end receives the reply, `cancelled`, or `unknown` if the reply has already expired.
  /// @param is_abandoned returns true once the caller no longer waits.
  start_watch wait(const std::string& id, outcome_handler on_end,
                   std::function<bool()> is_abandoned) const;

 private:
  std::string service_;
  std::string resumed_;
  bool cancels_;
  std::shared_ptr<capnp::MessageBuilder> read_;  ///< The Invoke to watch, without the id.
};

}  // namespace understudy
