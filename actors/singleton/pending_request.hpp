#pragma once
/// The handle through which a singleton instance reads a request and replies, immediately or later.
///
/// If the last copy of the handle is destroyed without a reply, the manager (the actor that runs
/// the instance on the node) is notified. A request that was never read then counts as not
/// executed. A request that was read has an unknown outcome. If the instance terminates before
/// reading a request, the request is withdrawn and can no longer be read.

#include <understudy/record.hpp>

#include "actors/singleton/execution_table.hpp"
#include "messages/frame.hpp"

#include <caf/actor.hpp>
#include <capnp/message.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "messages/singleton.capnp.h"

namespace understudy {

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
  /// Creates an empty handle. Assign a request to the handle before calling any other function.
  pending_request() = default;
  /// @internal Wraps the SingletonRequest frame `request`. The result is reported to `manager`, the
  ///   actor that runs the singleton's instance. `ticket` is that actor's id for the request.
  pending_request(frame request, caf::actor manager, std::uint64_t ticket);

  /// Returns the Cap'n Proto type id of the request.
  std::uint64_t type() const;
  /// Returns the body of the request. The Reader is valid while any copy of this handle exists.
  /// After this call, the request counts as possibly executed.
  /// @throws kj::Exception if the body is malformed.
  /// @throws rejected if the request has been withdrawn.
  template <class Request>
  typename Request::Reader read() const {
    mark_started();
    return body().getBody().template getAs<Request>();
  }
  /// Completes the request with the reply that `fill(Reply::Builder)` writes. Sends nothing if the
  /// request is already complete.
  template <class Reply, class Fill>
  void reply(Fill&& fill) const {
    capnp::MallocMessageBuilder builder;
    fill(builder.initRoot<Reply>());
    finish({.reply = to_bytes(builder)});
  }
  /// Rejects the request with `reason` and the explanation `text`. The client then assumes that the
  /// request had no effect. Does nothing if the request is already complete.
  void reject(message::Reason reason, std::string text) const;

  /// @internal Returns the request's progress as a shared atomic value. The actor that runs the
  ///   singleton's instance tracks the request through this value without keeping a copy of the
  ///   handle.
  std::shared_ptr<std::atomic<request_phase>> phase() const;

 private:
  friend class singleton_instance;
  struct state;

  void mark_started() const;
  message::SingletonRequest::Reader body() const;
  void finish(singletons::request_result result) const;

  std::shared_ptr<state> state_;
};

/// @internal The message that reports that a singleton instance has replied to, rejected or dropped
///   a request. The receiver is the manager, the actor that starts and stops the instance.
struct request_completed {
  /// The id that the actor running the singleton's instance assigned to the request.
  std::uint64_t ticket = 0;
  /// The outcome and the reply.
  singletons::request_result result;
};

}  // namespace understudy
