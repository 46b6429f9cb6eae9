#pragma once
/// What a caller asks of a plain actor.

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/running_work.hpp"
#include "runtime/core/users/share_holder.hpp"

#include <chrono>
#include <memory>
#include <optional>

namespace understudy {

class actor_inbox;

inline detail::shared_origin origin_of_caller(const principal& caller) {
  return std::make_shared<const detail::request_origin>(
      detail::request_origin{.caller = {caller.name, caller.groups}});
}

/// The members have the same meaning as those of execute_request and request_source.
struct actor_call {
  /// Returns true if the call is an attempt of an entity's send.
  bool is_send() const { return origin && !origin->send_id.empty(); }

  std::uint64_t type = 0;
  std::shared_ptr<capnp::MessageBuilder> body = {};
  /// Where the caller learns the outcome. If null, that happens at once, in any actor.
  std::shared_ptr<actor_inbox> inbox = {};
  std::chrono::milliseconds timeout = {};
  std::optional<std::uint64_t> counted_as = {};
  detail::shared_origin origin = {};
  share_id holder = {};
  sender_id sender = sender_id::program;
  std::uint64_t client = 0;  ///< See request_source::caller.
  std::uint64_t order = 0;
  std::uint64_t port = 0;
  std::shared_ptr<void> room = {};  ///< What the call occupies at `port`, until its outcome.
  std::uint64_t instance = 0;
  /// True if an actor of this node has written the body by the setters of its type.
  bool is_filled_here = false;
};

}  // namespace understudy
