#pragma once
/// The base class of Understudy's actors: a CAF actor that belongs to one cluster node.
///
/// A node actor runs on the node's event loop, reads time from the node's clock, and exchanges
/// frames (Cap'n Proto messages with an address envelope) with actors on any node. The actor uses
/// the clock, the network and the disk only through replaceable interfaces (the node's `ports`), so
/// the same actor runs in production and in the simulator.

#include <understudy/error.hpp>

#include "messages/frame.hpp"
#include "messages/handlers.hpp"
#include "messages/ids.hpp"
#include "runtime/caf/call_on_loop.hpp"
#include "runtime/caf/loop_actor.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/caf/task.hpp"
#include "runtime/core/time.hpp"
#include "runtime/node/actor_registry.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/executor.hpp"
#include "runtime/ports/log_sink.hpp"
#include "runtime/ports/ports.hpp"
#include "runtime/ports/random.hpp"

#include <kj/function.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace understudy {

/// The reply that node_actor::ask() passes to its callback.
template <class Body>
struct ask_reply {
  /// The reply's body, which is valid only during the callback.
  typename Body::Reader body;
  /// The whole reply, for a callback that needs the sender, or keeps the reply.
  frame message;
};

/// A CAF actor with access to its node's clock, network and actor registry.
///
/// A subclass overrides `make_behavior()`, usually calls register_as(), and returns the result of
/// serve(). Call the member functions only from the actor's own context.
class node_actor : public loop_actor {
 public:
  /// Creates an actor on `node`. CAF supplies `config` when the actor is spawned.
  node_actor(caf::actor_config& config, node_ptr node);
  ~node_actor() override;

  /// Returns the context of the actor's node: the node id, the interfaces to clock and I/O (ports),
  /// the timeouts, the metrics and the actor registry.
  const node_context& node() const { return *node_; }
  /// Returns the node context as a shared pointer, for passing to child actors and clients.
  const node_ptr& shared_node() const { return node_; }
  /// Returns a strong CAF handle to this actor.
  caf::actor handle() { return caf::actor_cast<caf::actor>(this); }

  /// Returns the current time of the node's monotonic clock, which is virtual in a simulation.
  time_point now() const { return node_->ports.clock->now(); }

  /// Runs `f()` in this actor after `delay`. Does nothing if the actor has terminated by then.
  template <class F>
  void after(duration delay, F f) {
    node_->ports.clock->after(delay, handle(),
                              task{[anchor = timer_anchor(), f = std::move(f)]() mutable { f(); }});
  }
  /// Runs `item()` outside the event loop, on the background work queue `target_lane`. Then runs
  /// `on_done(result)` in this actor with the work item's return value. Skips `on_done` if the
  /// actor has terminated. The work item must not access the actor's state.
  template <class Work, class OnDone>
  void run_on_lane(lane target_lane, Work item, OnDone on_done) {
    auto result = std::make_shared<std::optional<std::invoke_result_t<Work>>>();
    node_->ports.executor->run(
        target_lane, [result, item = std::move(item)] { result->emplace(item()); }, handle(),
        task{[result, on_done = std::move(on_done)] { on_done(std::move(**result)); }});
  }
  /// Runs `f()` in this actor after all messages that are in the mailbox now. Use this function to
  /// flush a batch once the queued messages have been added to the batch.
  template <class F>
  void defer(F f) {
    post(handle(), task{std::move(f)});
  }

  /// Runs `f()` in this actor once the event loop has served all sockets of its current or next
  /// poll, unless the actor has terminated by then. Use this function to process what the callbacks
  /// of many sockets have collected. It is much cheaper than waking the actor by a message, but has
  /// no order relative to the mailbox.
  template <class F>
  void in_next_round(F f) {
    if (node_->ports.loop == nullptr) return defer(std::move(f));
    call_on_loop(*node_->ports.loop, [this, alive = handle(), f = std::move(f)] {
      if (!will_end()) run_as_message([&] { f(); });
    });
  }

  /// Runs `f()` in this actor after the node has polled its sockets once more and this actor has
  /// handled the messages that the frontends produced from that poll. Does not wait for new input.
  void after_poll(std::function<void()> f);

  /// Sends a frame of type `Body` to the actor `to`, which may be on any node. Delivery is not
  /// guaranteed.
  /// @param to the node and the actor key of the receiver.
  /// @param epoch the epoch (Raft's term) to put into the frame's envelope.
  /// @param fill a function `fill(Body::Builder)` that writes the message.
  /// @param words_hint the expected message size in 8-byte words.
  /// @returns `errc::none` if the frame was queued, otherwise the cause, such as
  ///   `errc::unreachable` or `errc::overloaded`.
  template <class Body, class Fill>
  errc send_frame(const understudy::address& to, understudy::epoch epoch, Fill&& fill,
                  std::size_t words_hint = 32) {
    return node_->send(to.node, make_frame<Body>({0, {node_->id, key_}, to.actor, epoch},
                                                 std::forward<Fill>(fill), words_hint));
  }

  /// Sends a frame of type `Request` to the actor `to`, and passes the first reply of type `Reply`
  /// to `on_reply`. The receiver replies with send_frame() to sender::reply_address(), which
  /// differs for each request, so neither message needs a field that identifies the request.
  /// @param timeout how long to wait for the reply. A later reply is dropped.
  /// @param fill a function `fill(Request::Builder)` that writes the request.
  /// @param on_reply a function `on_reply(const result<ask_reply<Reply>>&)`, which runs in this
  ///   actor after ask() has returned, unless the actor terminates first. The error is that of
  ///   send_frame() if the request was not sent, or `errc::timed_out`.
  /// @returns the request. To repeat the request, or to reach further nodes, pass this frame to
  ///   node_context::send().
  template <class Request, class Reply, class Fill, class OnReply>
  frame ask(const understudy::address& to, duration timeout, Fill&& fill, OnReply on_reply) {
    const understudy::address from{node_->id, next_reply_key()};
    auto request = make_frame<Request>({0, from, to.actor, {}}, std::forward<Fill>(fill), 32);
    send_request(to.node, request, timeout,
                 {capnp::typeId<Reply>(), [on_reply](const result<frame>& received) {
                    using outcome = result<ask_reply<Reply>>;
                    if (!received) return on_reply(outcome{received.error()});
                    opened_frame opened{*received};
                    on_reply(outcome{ask_reply<Reply>{opened.body<Reply>(), *received}});
                  }});
    return request;
  }

  /// Returns the number of calls of ask() that wait for a reply.
  std::size_t pending_asks() const { return requests_.size(); }

  /// Returns the key that identifies this actor as the sender of its frames. Returns none until
  /// register_as() or set_sender_key() is called.
  actor_key key() const { return key_; }

  /// Terminates this actor with the error `reason`. The actor's supervisor then restarts the actor.
  void fail(std::string reason);
  /// Like CAF's quit(), but also works within run_as_message().
  void quit(caf::error reason = {});

  /// Runs `handle_message()` like the handler of a message, but at once. Call on the event loop,
  /// outside this actor's handlers, and only unless will_end(). It must not call become().
  void run_as_message(kj::FunctionParam<void()> handle_message);
  /// Returns true if such a handler has thrown or quit, or if the actor has ended. No further
  /// handler of this actor runs.
  bool will_end() const { return guest_phase_ == guest_phase::ending; }

  /// @internal Like node_context::inspect_backlog(), until this actor terminates.
  void inspect_backlog(std::string_view what, std::function<std::size_t()> size);

  /// Ends the pending asks and the timers, which refer to this actor. An override must call this
  /// base implementation.
  void on_exit() override;

 protected:
  /// Registers this actor under `key` in the node's actor registry until the actor terminates.
  /// Frames addressed to `key` then reach this actor.
  void register_as(actor_key key);
  /// Sets the function that starts a graceful shutdown. The actor calls `f` once, when the actor
  /// receives the exit reason `user_shutdown` or when a parent fails. The exit reason `kill`
  /// terminates the actor immediately, without calling `f`.
  void set_stop_handler(std::function<void()> f);
  /// Returns true within run_as_message().
  bool is_guest() const { return guest_phase_ == guest_phase::running; }
  /// Returns true once a graceful shutdown has started.
  bool is_stopping() const { return stopping_; }
  /// Sets the actor key that this actor's frames carry as their sender, without registering the
  /// key. An actor that plays one role of a replica, such as follower, uses this function to send
  /// under the key of its parent, which switches between the roles.
  void set_sender_key(actor_key key) { key_ = key; }

  /// @internal Lets the simulator check the invariants of `replica` after every event that reaches
  ///   this actor, until stop_inspection() is called.
  void start_inspection(const inspectable& replica);
  /// @internal Ends the invariant checks that start_inspection() started for `replica`.
  void stop_inspection(const inspectable& replica);

  /// Returns the standard behavior of a node actor, which runs tasks and dispatches frames by type.
  /// @param table the handlers for frames, by message type.
  /// @param handlers the handlers for other values that local actors send with `post()`.
  /// @param fallback receives the frames whose type is not in `table`. Without a fallback, such
  ///   frames are dropped, counted, and logged with their sender.
  caf::behavior serve(dispatch_table table, local_handlers handlers = {},
                      std::function<void(const frame&)> fallback = {});
  /// @internal Runs around each handler of serve() and around the stop handler. Calls
  ///   `handle_message()`, or drops the message.
  virtual void intercept(kj::FunctionParam<void()> handle_message);

 private:
  struct pending_ask {
    std::uint64_t reply_type = 0;
    std::function<void(const result<frame>&)> on_reply;
  };

  /// The actor is a *guest* of other code while it runs in run_as_message().
  enum class guest_phase { none, running, ending };

  void end_in_next_message(const std::function<void()>& end);
  caf::error on_exception(const std::exception_ptr& thrown);
  /// Returns the reference by which timers keep this actor alive, but only until it terminates.
  std::shared_ptr<caf::actor> timer_anchor();
  void receive(const frame& f, const dispatch_table& table,
               const std::function<void(const frame&)>& fallback);
  actor_key next_reply_key();
  void send_request(node_id to, const frame& request, duration timeout, pending_ask pending);
  void finish_request(actor_key reply_key, const result<frame>& outcome);

  node_ptr node_;
  actor_key key_;
  bool stopping_ = false;
  guest_phase guest_phase_ = guest_phase::none;
  const inspectable* inspected_ = nullptr;
  /// The requests of ask(), by the key under which this actor is registered for the reply.
  std::map<actor_key, pending_ask> requests_;
  actor_key last_reply_key_;
  std::weak_ptr<caf::actor> timer_anchor_;
  std::vector<backlog_registration> backlogs_;
};

/// Records in the node's metrics and log that the frame `f` was dropped. `reason` is a short
/// identifier such as "other_epoch".
void report_dropped(const node_context& node, const frame& f, std::string_view reason);

}  // namespace understudy
