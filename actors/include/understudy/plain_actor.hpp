#pragma once
/// Plain actors: one object on each node, with ordinary data members and no replicated state. Any
/// actor can call the instance on any node by the node's name.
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
///   understudy::app program{.name = "hello", .actors =
///   {understudy::on_each_node<greeter>("greeter")}};
/// @endcode

#include <understudy/actor.hpp>
#include <understudy/caller.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace understudy {

/// A user-defined actor that runs on every node. The node's supervisor starts the actor after the
/// services, stops the actor first, and restarts the actor if it fails. Usually created with
/// on_each_node().
struct app_actor {
  /// The name of the actor in the supervisor's log messages.
  std::string name;
  /// Spawns the actor. If the function throws, the supervisor calls the function again later.
  std::function<caf::actor(caf::actor_system&, const node_ptr&)> start;
  /// @internal The handlers of an actor that on_each_node() has defined.
  std::optional<detail::receiver_info> receiver = {};
};

/// Completes a request of a plain actor later. A handler receives a responder if the handler has
/// the signature `void on(M::Reader, responder<Reply>)`. Copies refer to the same request, and only
/// the first response counts. Without a response, the caller's outcome is unknown after its
/// timeout.
template <class Reply>
class responder {
 public:
  /// The Cap'n Proto struct type of the reply, named as in Cap'n Proto's Builders.
  using Builds = Reply;  // NOLINT(readability-identifier-naming)

  /// @internal Takes over the request of `run`.
  explicit responder(detail::invocation& run) : complete_(std::exchange(run.complete, nullptr)) {}

  /// Sends the reply that `fill(Reply::Builder)` writes.
  template <class Fill = detail::no_fill>
  void reply(Fill fill = {}) const {
    capnp::MallocMessageBuilder message{64};
    fill(message.initRoot<Reply>());
    complete_(true, to_bytes(message));
  }
  /// Rejects the request with the explanation `text`.
  void reject(std::string text) const { complete_(false, std::move(text)); }

 private:
  detail::deferred_reply complete_;
};

namespace detail {
class actor_host;
}

/// The base class of plain actors.
///
/// A subclass lists its request types in `requests`, and has one public handler for each type:
/// `void on(M::Reader)`, `void on(M::Reader, Reply::Builder)` or `void on(M::Reader,
/// responder<Reply>)`. Requests arrive at most once and in any order, and only from inside the
/// cluster. If a handler throws `rejected`, the request is rejected. Any other exception is an
/// internal error with an unknown outcome. It terminates the actor, and the supervisor then starts
/// a new object.
///
/// Handlers and callbacks run one at a time on the node's event loop, and must not block. The
/// member functions of this class are available from start() on, but not in the constructor.
class actor : public caller {
 public:
  /// The request types that the actor handles.
  using requests = list<>;
  /// Further request types. For a plain actor, there is no difference from `requests`.
  using messages = list<>;
  /// @internal Distinguishes plain actors from entities and effects.
  static constexpr auto kind_of_receiver = detail::receiver_kind::actor;

  virtual ~actor() = default;
  /// Runs once, before the first request.
  virtual void start() {}

 protected:
  /// Returns the context of the actor's node, with the node's `name` and the cluster's `nodes()`.
  const node_context& node() const { return self_->node(); }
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

/// Defines a plain actor of the class `T`, for `app::actors`.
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

}  // namespace understudy
