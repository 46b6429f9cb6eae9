#pragma once
/// The base class of the Redis broker, the CAF actor that owns the sockets of the Redis clients.
/// The class provides timers, deferred calls and CAF's socket functions to the broker's components,
/// without exposing the broker's own state.

#include <understudy/frontend.hpp>

#include <cstdint>
#include <utility>

namespace kv {

class broker_context : public understudy::counted_broker {
 public:
  broker_context(caf::actor_config& config, understudy::node_ptr node)
      : counted_broker(config), node_(std::move(node)) {}

  const understudy::node_ptr& local_node() const { return node_; }

  /// Returns the number of times that the event loop has resumed this actor.
  std::uint64_t resume_count() const { return iterations(); }

  /// Returns true if CAF has started to poll a socket for which reading was requested when
  /// resume_count() was `requested_at`. In CAF 0.17, halting or closing the socket before polling
  /// has started leaks the socket.
  bool polling_started(std::uint64_t requested_at) const {
    return iterations() >= requested_at + 2;
  }

  /// Returns CAF's object for a connection, or null if the connection is closed.
  caf::io::scribe* find_scribe(caf::io::connection_handle handle) {
    auto scribe = by_id(handle);
    return scribe ? &*scribe : nullptr;
  }

  /// Runs `f` in this actor after the messages that are already in the mailbox.
  template <class F>
  void defer(F f) {
    send(this, understudy::task{std::move(f)});
  }

  /// Runs `f` in this actor after `delay`.
  template <class F>
  void after(understudy::duration delay, F f) {
    node_->ports.clock->after(delay, caf::actor_cast<caf::actor>(this),
                              understudy::task{std::move(f)});
  }

 private:
  understudy::node_ptr node_;
};

}  // namespace kv
