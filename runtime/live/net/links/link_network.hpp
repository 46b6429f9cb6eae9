#pragma once
/// Implements the `network` interface over the TCP connections between nodes. send() adds a frame
/// (serialized message) to the peer's send queue. Once per batch of frames, send() also wakes the
/// link broker, the actor that writes to the sockets. Thread-safe.

#include <understudy/config.hpp>

#include "runtime/live/net/links/send_queue.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/network.hpp"

#include <caf/actor.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>

namespace understudy {

/// Notifies the link broker (the actor that owns the TCP connections to other nodes) that at least
/// one peer's send queue contains frames.
struct link_flush {};

class link_network final : public network {
 public:
  link_network(const node_context& self, const link_config& limits);

  errc send(node_id to, const frame& f) override;
  std::string dial_error(node_id to) const override;
  /// Sets the result of dial_error(). An empty `error` means that the last attempt succeeded.
  void set_dial_error(node_id to, std::string error);

  /// Returns the send queue for `node`, or null if `node` is unknown or is the local node.
  send_queue* find(node_id node) const;
  /// Returns the send queue for `node`. Creates the queue if `node` was discovered at run time and
  /// has no queue yet.
  send_queue* add(node_id node);

  // Sets the link broker that send() wakes. The broker calls this function before opening any
  // send queue.
  void attach(caf::actor broker) { broker_ = std::move(broker); }
  /// Lets the next send() wake the link broker, the actor that writes to the sockets. The broker
  /// calls this function before draining the send queues, so that a frame that is queued later is
  /// not missed.
  void begin_flush() { flush_pending_.store(false); }

 private:
  /// The send queues for the nodes in the configuration file. The map is immutable and needs no
  /// lock.
  std::unordered_map<node_id, std::unique_ptr<send_queue>> send_queues_;
  mutable std::mutex mutex_;
  /// The send queues of nodes that were discovered at run time. Guarded by `mutex_`. Entries are
  /// never removed.
  std::unordered_map<node_id, std::unique_ptr<send_queue>> discovered_;
  std::unordered_map<node_id, std::string> dial_errors_;  ///< Guarded by `mutex_`.
  std::shared_ptr<memory_account> account_;
  std::size_t bytes_max_;
  std::size_t frame_max_;
  caf::actor broker_;
  std::atomic<bool> flush_pending_{false};
};

}  // namespace understudy
