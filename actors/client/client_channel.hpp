#pragma once
/// Addresses the frames that one client sends to one service.
///
/// An actor's address consists of a node id and an actor key. The replicas of a service have the
/// same actor key on every node, so a channel needs only a node id to reach any of them. A channel
/// is immutable, and each component of a client keeps its own copy.

#include "messages/frame.hpp"
#include "runtime/node/context.hpp"

#include <cstddef>
#include <utility>

namespace understudy {

class client_channel {
 public:
  /// @param client the key under which the client's host actor receives replies.
  /// @param destination the key of the actor that receives the frames, on any node.
  client_channel(node_ptr node, actor_key client, actor_key destination)
      : node_(std::move(node)), client_(client), destination_(destination) {}

  /// Returns the client's own node.
  const node_context& node() const { return *node_; }
  time_point now() const { return node_->ports.clock->now(); }
  actor_key destination() const { return destination_; }

  /// Returns the envelope (sender and destination) for a frame from the client. See
  /// `envelope::may_overtake` for the parameter.
  envelope make_envelope(bool overtakes = false) const {
    return {0, {node_->id, client_}, destination_, {}, overtakes};
  }

  /// Builds a small control message with `fill` and sends the message to node `to`. Ignores send
  /// errors, because the sender's timers recover from lost control messages.
  template <class Message, class Fill>
  void send_control(node_id to, Fill fill, std::size_t words_hint) const {
    (void)node_->send(to, make_frame<Message>(make_envelope(), std::move(fill), words_hint));
  }

 private:
  node_ptr node_;
  actor_key client_;
  actor_key destination_;
};

}  // namespace understudy
