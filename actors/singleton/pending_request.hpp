#pragma once
/// The handle through which a singleton's instance reads a request and reports its result,
/// immediately or later.
///
/// If the last copy of the handle is destroyed without a result, the manager (the actor that runs
/// the instance on the node) is notified. A request that was never started then counts as not
/// executed. A request that was started has an unknown outcome.

#include "actors/singleton/execution_table.hpp"
#include "messages/frame.hpp"

#include <caf/actor.hpp>

#include <atomic>
#include <cstdint>
#include <memory>

#include "messages/singleton.capnp.h"

namespace understudy::singletons {

/// The progress of a request that was delivered to a singleton instance.
enum class request_phase : unsigned char {
  delivered,  ///< Sent to the instance, but not read yet.
  started,    ///< Read by the instance, so the request may have had an effect.
  withdrawn,  ///< The instance terminated before reading the request.
  completed   ///< The request was replied to, rejected or dropped.
};

/// A request that a singleton instance must reply to or reject, like CAF's `response_promise`. All
/// copies refer to the same request, and only the first reply or rejection takes effect.
class pending_request {
 public:
  /// Wraps the SingletonRequest frame `request`. The result is reported to `manager`, the
  ///   actor that runs the singleton's instance. `ticket` is that actor's id for the request.
  pending_request(frame request, caf::actor manager, std::uint64_t ticket);

  /// Marks the request as possibly executed, and returns it. The Reader is valid while any copy of
  /// this handle exists.
  message::SingletonRequest::Reader start() const;
  /// Reports `result` to the manager. Does nothing if the request is already complete.
  void finish(request_result result) const;

  /// Returns the request's progress as a shared atomic value. The actor that runs the
  ///   singleton's instance tracks the request through this value without keeping a copy of the
  ///   handle.
  std::shared_ptr<std::atomic<request_phase>> phase() const;

 private:
  struct state;

  std::shared_ptr<state> state_;
};

/// The message that reports that a singleton instance has replied to, rejected or dropped
///   a request. The receiver is the manager, the actor that starts and stops the instance.
struct request_completed {
  /// The id that the actor running the singleton's instance assigned to the request.
  std::uint64_t ticket = 0;
  /// The outcome and the reply.
  request_result result;
};

}  // namespace understudy::singletons
