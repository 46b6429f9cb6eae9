#pragma once
/// A request on its way from the node's actor proxy to the instance of a plain actor, and the
/// promise of its outcome.
///
/// Each request reports its end to the proxy exactly once, at the latest from its destructor.
/// A request that dies in the mailbox of a failed instance was certainly not executed, and can wait
/// for the next instance. A request whose responder is dropped ends as unknown.

#include "messages/frame.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/time.hpp"

#include <caf/actor.hpp>
#include <capnp/any.h>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>

namespace understudy {

/// Identifies one attempt to execute a call. See message::ActorRequest.
struct attempt_id {
  node_id node;             ///< The caller's node.
  std::uint64_t start = 0;  ///< The start of that node's actor proxy.
  std::uint32_t slot = 0;
  std::uint64_t number = 0;
};

/// The outcome of an attempt, or nullopt if the attempt has not reached a handler and never will.
using attempt_outcome = std::optional<call_outcome>;

/// Tells the actor proxy `proxy` the outcome of `attempt`. Call on the event loop.
void end_actor_request(const caf::actor& proxy, const attempt_id& attempt,
                       attempt_outcome&& outcome);

class actor_request {
 public:
  /// Creates the request of a caller on this node.
  actor_request(caf::actor proxy, const attempt_id& attempt, time_point deadline,
                std::uint64_t type, std::shared_ptr<capnp::MessageBuilder> body);
  /// Creates the request in the ActorRequest frame `received`.
  actor_request(caf::actor proxy, const attempt_id& attempt, time_point deadline, frame received);
  ~actor_request();

  std::uint64_t type() const { return type_; }
  /// Returns the time at which the caller stops waiting.
  time_point deadline() const { return deadline_; }
  /// Marks the request as possibly executed, and returns its body. finish() calls `on_end`.
  capnp::AnyPointer::Reader start(std::function<void()> on_end);
  /// Reports `outcome` to the proxy, unless the request has already ended. Thread-safe.
  void finish(attempt_outcome&& outcome);
  /// Like finish(), but saves a message. Call on the event loop, outside the handler.
  void finish_on_loop(attempt_outcome&& outcome);

 private:
  enum class phase : unsigned char { unread, started, ended };

  caf::actor proxy_;
  attempt_id attempt_;
  time_point deadline_;
  std::uint64_t type_;
  std::shared_ptr<void> owner_;  ///< The message that contains `body_`.
  capnp::AnyPointer::Reader body_;
  std::function<void()> on_end_;
  std::atomic<phase> phase_{phase::unread};
};

/// Passes a request to the actor_host that runs the instance.
struct actor_delivery {
  std::shared_ptr<actor_request> request;
};

}  // namespace understudy
