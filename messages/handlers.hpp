#pragma once
/// Dispatches frames (messages between actors) to handlers by Cap'n Proto type:
///
///   on<VoteRequest>([](VoteRequest::Reader request, const sender& from) {...})
///
/// A dispatch_table calls the first handler that matches the frame's type id. If that handler is
/// marked as shared, the table also calls the next matching handler, which lets several clients
/// live in one actor.

#include "messages/frame.hpp"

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
  std::function<void(const frame&, const sender&)> run;  ///< Handles one frame.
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

/// An actor's handlers for frames, in the order in which the handlers are tried.
class dispatch_table {
 public:
  dispatch_table() = default;
  /// Creates a table that holds `handlers`.
  explicit dispatch_table(std::vector<typed_handler> handlers) : handlers_(std::move(handlers)) {}

  /// Appends `handler` to the table.
  void add(typed_handler handler) { handlers_.push_back(std::move(handler)); }

  /// Calls the matching handlers for the non-empty frame `received`. Returns false if there is
  /// none. A handler's exception propagates, and restarts the actor, whose state may be half
  /// changed.
  bool dispatch(const frame& received) const {
    const auto& head = received.head();
    bool is_handled = false;
    for (const auto& handler : handlers_) {
      if (handler.type != head.type) continue;
      handler.run(received, {head.from.node, head.from.actor, head.epoch});
      is_handled = true;
      if (!handler.is_shared) break;
    }
    return is_handled;
  }

 private:
  std::vector<typed_handler> handlers_;
};

}  // namespace understudy
