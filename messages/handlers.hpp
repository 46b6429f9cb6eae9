#pragma once
/// Dispatches frames (messages between actors) to handlers by Cap'n Proto type:
///
///   on<VoteRequest>([](VoteRequest::Reader request, const sender& from) {...})
///
/// A dispatch_table calls the first handler that matches the frame's type id. If that handler is
/// marked as shared, the table also calls the next matching handler, which lets several clients
/// live in one actor.
///
/// A handler must read all fields that it needs before it changes any state. If reading reveals a
/// malformed body, dispatch() then reports the error and no state has changed.

#include "messages/frame.hpp"

#include <kj/exception.h>

#include <functional>
#include <utility>
#include <vector>

namespace understudy {

/// The sender of a frame, and the epoch in the frame's envelope.
struct sender {
  /// The sending node.
  node_id node;
  /// The sending actor, or 0 if the actor is not registered.
  actor_key actor;
  /// The sender's epoch, or 0 if the protocol has no epochs.
  understudy::epoch epoch;

  /// Returns the destination for a reply.
  address reply_address() const { return {node, actor}; }
};

/// The handler for one type of frame. Create a handler with on() or on_frame().
struct typed_handler {
  /// The Cap'n Proto type id of the body that the handler accepts.
  std::uint64_t type;
  /// Handles a frame. May throw kj::Exception if the body is malformed.
  std::function<void(const frame&, const sender&)> run;
  /// If true, dispatch continues with the next handler of the same frame type, so that several
  /// clients can live in one actor. Each shared handler must ignore the frames of the other
  /// clients.
  bool is_shared = false;
};

/// Returns a handler that calls f(Body::Reader, const sender&) for frames with a body of type Body.
template <class Body, class F>
typed_handler on(F f) {
  return {capnp::typeId<Body>(), [f = std::move(f)](const frame& received, const sender& from) {
            opened_frame opened{received};
            f(opened.body<Body>(), from);
          }};
}

/// Returns a handler that calls f(const frame&, const sender&), so that `f` can forward or retain
/// the unparsed frame.
template <class Body, class F>
typed_handler on_frame(F f) {
  return {capnp::typeId<Body>(),
          [f = std::move(f)](const frame& received, const sender& from) { f(received, from); }};
}

/// The result of `dispatch_table::dispatch()`.
enum class dispatch_result {
  handled,       ///< At least one handler has processed the frame.
  unknown_type,  ///< No handler matches the frame's type.
  malformed,     ///< A handler threw kj::Exception while reading the body.
};

/// An actor's handlers for frames, in the order in which the handlers are tried.
class dispatch_table {
 public:
  dispatch_table() = default;
  /// Creates a table that holds `handlers`.
  explicit dispatch_table(std::vector<typed_handler> handlers) : handlers_(std::move(handlers)) {}

  /// Appends `handler` to the table.
  void add(typed_handler handler) { handlers_.push_back(std::move(handler)); }

  /// Calls the matching handlers for the non-empty frame `received`. Exceptions other than
  /// kj::Exception propagate to the caller.
  dispatch_result dispatch(const frame& received) const {
    const auto& head = received.head();
    auto result = dispatch_result::unknown_type;
    for (const auto& handler : handlers_) {
      if (handler.type != head.type) continue;
      try {
        handler.run(received, {head.from.node, head.from.actor, head.epoch});
        result = dispatch_result::handled;
      } catch (const kj::Exception&) {
        return dispatch_result::malformed;
      }
      if (!handler.is_shared) break;
    }
    return result;
  }

 private:
  std::vector<typed_handler> handlers_;
};

}  // namespace understudy
