#pragma once
/// Plain actors: objects with ordinary data members and no replicated state. The program chooses
/// where a class runs. on_each_node() runs one object on every node, which `ref<T>{NODE}`
/// addresses. on_one_node() runs one object in the whole cluster, a singleton, which `ref<T>{}`
/// addresses.
///
/// @code
///   struct greeter : understudy::actor {
///     using requests = understudy::list<Ping>;
///     void start() override {
///       call<Ping>(understudy::ref<greeter>{"b"}).then([](auto pong) { ... });
///     }
///     void on(Ping::Reader ping, Pong::Builder pong) { pong.setNumber(ping.getNumber()); }
///   };
///
///   understudy::app program{.name = "hello",
///                           .actors = {understudy::on_each_node<greeter>("greeter")}};
/// @endcode

#include <understudy/actor.hpp>
#include <understudy/caller.hpp>

#include "runtime/entity/responder.hpp"  // IWYU pragma: export

#include <caf/actor_system.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace understudy {

class actor;
class singleton_lease;

/// A user-defined actor and its placement, usually from on_each_node() or on_one_node().
struct app_actor {
  /// The name of the actor in log messages. A singleton has this name in the configuration too.
  std::string name;
  /// Spawns an actor that runs on every node. The node's supervisor starts the actor after the
  /// services, stops the actor first, and calls this function again if the actor fails or the
  /// function throws.
  std::function<caf::actor(caf::actor_system&, const node_ptr&)> start;
  /// @internal The handlers of a plain actor.
  std::optional<detail::receiver_info> receiver = {};
  /// @internal Constructs the object of a singleton, which has no `start` function.
  std::function<std::shared_ptr<actor>()> make_instance = {};

  /// Returns true if the actor runs on one node of the cluster, and false if on every node.
  bool is_singleton() const { return receiver && receiver->is_singleton; }
};

/// The reason why a singleton instance was started.
enum class start_reason : unsigned char {
  first,  ///< Neither this node nor any node that it has contacted knows of an earlier instance.
  /// The instance on `previous_node` ended without a handover, or may still be running behind a
  /// network partition.
  failover,
  takeover,  ///< The instance on `previous_node` shut down gracefully and handed over to this node.
  restart,   ///< The previous instance crashed on this node, in the same epoch.
};

/// Tells an instance of a singleton why it was started. See actor::start_context().
struct singleton_context {
  /// Why the instance was started.
  start_reason reason = start_reason::first;
  /// The node of the previous instance. None if `reason` is start_reason::first.
  node_id previous_node = {};
  /// Increases whenever the singleton moves to another node, like Raft's term. Send the epoch to
  /// external systems as a fencing token.
  understudy::epoch epoch = {};
  /// @internal The deadline until which the instance may act.
  std::shared_ptr<const singleton_lease> lease = {};
};

namespace detail {
class actor_host;
}

/// The base class of plain actors.
///
/// A subclass lists its request types in `requests`, and has one public handler for each type:
/// `void on(M::Reader)`, `void on(M::Reader, Reply::Builder)` or `void on(M::Reader,
/// responder<Reply>)`. Requests arrive at most once and in any order. If a handler throws
/// `rejected`, the request is rejected. Any other exception is an internal error with an unknown
/// outcome. It terminates the actor, and the node starts a new object after a backoff of at most
/// 5 s. An exception in the constructor, in start() or in a callback has the same effect.
///
/// Handlers and callbacks run one at a time on the node's event loop, and must not block. The
/// member functions of this class are available from start() on, but not in the constructor.
class actor : public caller {
 public:
  /// The request types that the actor handles. Clients outside the cluster can send these types to
  /// a singleton, but cannot reach an actor that runs on each node.
  using requests = list<>;
  /// Further request types, which only callers inside the cluster can send.
  using messages = list<>;
  /// @internal Distinguishes plain actors from entities and effects.
  static constexpr auto kind_of_receiver = detail::receiver_kind::actor;

  virtual ~actor() = default;
  /// Runs once, before the first request.
  virtual void start() {}
  /// Runs once, after the last request, when the node shuts down or a singleton is about to move.
  /// Does not run after a failure. Complete the responders here that would otherwise stay open: a
  /// singleton waits up to `drain_ms` for them, and an actor on each node does not wait. Calls that
  /// this function starts are sent, but the actor may end before their callbacks run.
  virtual void stop() {}

 protected:
  /// Returns the context of the actor's node, with the node's `name` and the cluster's `nodes()`.
  const node_context& node() const { return self_->node(); }
  /// Returns why this instance of a singleton was started, and its epoch. An actor that runs on
  /// each node gets the default values, with the epoch 0.
  const singleton_context& start_context() const { return start_context_; }
  /// Returns the time of the node's monotonic clock, which is virtual in a simulation.
  time_point now() const { return self_->now(); }
  /// Runs `f()` in this actor after `delay`. The timer is not durable, and ends with the actor.
  template <class F>
  void after(duration delay, F f) {
    self_->after(delay, std::move(f));
  }
  /// Returns the CAF actor that runs this object, for CAF's own functions such as `spawn`.
  node_actor& self() const { return *self_; }

 private:
  friend class detail::actor_host;
  detail::call_transport& transport() final { return *transport_; }

  node_actor* self_ = nullptr;
  detail::call_transport* transport_ = nullptr;
  singleton_context start_context_;
};

namespace detail {

/// @internal Spawns the CAF actor that runs `object`. If `transport` is not null, it replaces the
///   cluster as the receiver of the object's calls and watches.
caf::actor spawn_plain_actor(caf::actor_system& system, const node_ptr& node,
                             const receiver_info& receiver, std::shared_ptr<actor> object,
                             call_transport* transport = nullptr);

/// @internal Returns the description of the plain actor class `T`.
template <class T>
receiver_info describe_actor(std::string name) {
  static_assert(std::is_base_of_v<actor, T>,
                "a plain actor derives publicly from understudy::actor");
  return describe_receiver<T>(std::move(name), [](invocation& run, const auto& f) {
    f(static_cast<T&>(*static_cast<actor*>(run.actor)));
  });
}

}  // namespace detail

/// Defines a plain actor of the class `T` that runs on every node, for `app::actors`.
/// @param name the actor's name: lowercase letters, digits, '-' and '_'.
/// @param args the constructor arguments. Each start constructs a new object from copies of them.
template <class T, class... Args>
app_actor on_each_node(std::string name, Args... args) {
  auto receiver = detail::describe_actor<T>(name);
  return {std::move(name),
          [receiver, args...](caf::actor_system& system, const node_ptr& node) {
            return detail::spawn_plain_actor(system, node, receiver, std::make_shared<T>(args...));
          },
          receiver};
}

/// Defines a plain actor of the class `T` that runs on one node at a time, for `app::actors`. Such
/// an actor is a cluster singleton, as in Akka. When its node fails or shuts down, another node
/// constructs a new object, and requests wait meanwhile. The data members do not move.
/// @param name the name in the table `[singleton.NAME]`, in HTTP paths and in the status: lowercase
///   letters, digits, '-' and '_'. No service may have the same name.
/// @param args the constructor arguments. Each start constructs a new object from copies of them.
template <class T, class... Args>
app_actor on_one_node(std::string name, Args... args) {
  auto receiver = detail::describe_actor<T>(name);
  receiver.is_singleton = true;
  return {
      std::move(name), {}, std::move(receiver), [args...] { return std::make_shared<T>(args...); }};
}

}  // namespace understudy
