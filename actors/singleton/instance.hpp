#pragma once
/// The building blocks of a singleton instance: the start context, the lease, typed request
/// handlers, and the actor base class.
///
/// An instance receives pending_request messages from the manager (the actor that starts and stops
/// instances on the node), tasks, and any messages that the user adds. The lease is the
/// time-limited right of this node to run the instance. After the lease has expired, an instance
/// handles no more requests or tasks.
///
/// If a handler throws `rejected`, or the request is malformed, the request is rejected. Any other
/// exception is an internal error with an unknown outcome. It terminates the instance, and the
/// manager restarts the instance.
///
/// On `user_shutdown` an instance terminates immediately. An instance that sets a stop handler can
/// first finish its work, for at most singleton_config::drain_timeout.

#include <understudy/actor.hpp>
#include <understudy/caller.hpp>

#include "actors/client/actor_transport.hpp"
#include "actors/singleton/pending_request.hpp"

#include <capnp/schema.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

/// The reason why a singleton instance was started.
enum class start_reason : unsigned char {
  first,  ///< Neither this node nor any node that it has contacted knows of an earlier instance.
  /// The instance on `previous_node` ended without a handover, or may still be running behind a
  /// network partition.
  failover,
  takeover,  ///< The instance on `previous_node` shut down gracefully and handed over to this node.
  restart,   ///< The previous instance crashed on this node, in the same epoch.
};
/// Returns the name of the enumerator, such as "failover".
std::string to_string(start_reason reason);

/// The deadline until which a singleton instance may act, measured on the clock of the instance's
/// node.
///
/// The framework extends the lease while the node remains active. The instance checks the lease
/// before each request and task, so an instance that was paused beyond the deadline does no further
/// work. The accessors are atomic.
class singleton_lease {
 public:
  /// @internal Creates a lease that expires at `deadline`.
  explicit singleton_lease(time_point deadline)
      : expires_at_(deadline.time_since_epoch().count()) {}

  /// Returns true if the lease is not revoked and has not expired at the time `now`.
  bool is_valid(time_point now) const { return !revoked_ && now < expires_at(); }
  /// Returns the current expiry time.
  time_point expires_at() const { return time_point{duration{expires_at_.load()}}; }
  /// @internal Moves the expiry time to `deadline`. Does nothing if `deadline` is not later.
  void extend(time_point deadline) {
    if (deadline > this->expires_at()) expires_at_ = deadline.time_since_epoch().count();
  }
  /// @internal Invalidates the lease permanently.
  void revoke() { revoked_ = true; }

 private:
  std::atomic<duration::rep> expires_at_;
  std::atomic<bool> revoked_{false};
};

/// The information that a singleton instance receives when it starts.
struct singleton_context {
  /// The node on which the instance runs.
  node_ptr node;
  std::string name;  ///< The name of the singleton.
  /// Why the instance was started.
  start_reason reason = start_reason::first;
  /// The node of the previous instance. None if `reason` is start_reason::first.
  node_id previous_node;
  /// The epoch (like Raft's term) in which this node runs the singleton. The epoch increases when
  /// the singleton moves to another node.
  understudy::epoch epoch;
  /// The deadline until which the instance may act.
  std::shared_ptr<const understudy::singleton_lease> lease;
};

/// The handler for one request type of a singleton. Create handlers with on_request() or
/// on_deferred_request().
struct request_handler {
  /// The schema of the request type.
  capnp::StructSchema request;
  /// Handles one request of that type.
  std::function<void(const pending_request&)> run;
};

/// Creates a handler that replies immediately. The reply is sent when `f` returns.
/// @param f a function `f(Request::Reader, Reply::Builder)`.
template <class Request, class Reply, class F>
request_handler on_request(F f) {
  return {capnp::Schema::from<Request>(), [f = std::move(f)](const pending_request& request) {
            request.reply<Reply>(
                [&](typename Reply::Builder reply) { f(request.read<Request>(), reply); });
          }};
}

/// Creates a handler that may reply later. The handler keeps a copy of the pending_request and
/// eventually calls pending_request::reply() or pending_request::reject().
/// @param f a function `f(Request::Reader, const pending_request&)`.
template <class Request, class F>
request_handler on_deferred_request(F f) {
  return {capnp::Schema::from<Request>(), [f = std::move(f)](const pending_request& request) {
            f(request.read<Request>(), request);
          }};
}

/// The base class of singleton instances. Dispatches requests and tasks while the lease is valid.
/// An instance calls entities, services and plain actors with the functions of `caller`, whose
/// callbacks also run only while the lease is valid.
class singleton_instance : public node_actor, public caller {
 public:
  /// Creates an instance. `context` is the value that was passed to singleton::factory.
  singleton_instance(caf::actor_config& config, singleton_context context);

  /// Returns the context with which the instance was started.
  const singleton_context& start_context() const { return context_; }
  /// Returns true while the instance may act. After the lease has expired, another instance may be
  /// running on another node.
  bool has_lease() const { return context_.lease->is_valid(now()); }

  /// Returns the behavior of the instance.
  /// @param handlers one handler per request type. Requests of other types are rejected.
  /// @param extra_handlers handlers for plain CAF messages. These handlers run even after the lease
  ///   has expired, so they must check has_lease() themselves.
  /// @throws std::invalid_argument if two handlers have the same request type.
  caf::behavior serve_requests(std::vector<request_handler> handlers,
                               const caf::message_handler& extra_handlers = {});
  /// Returns the name of the singleton, which CAF uses as the actor's name.
  const char* name() const override { return context_.name.c_str(); }
  /// Releases the request handlers. An override must call this base implementation.
  void on_exit() override;
  /// @internal Handles one message under the eyes of the node's stall detector.
  caf::invoke_message_result consume(caf::mailbox_element& element) override;

 private:
  void handle_request(const pending_request& request);
  const request_handler* find_handler(std::uint64_t type) const;

  detail::call_transport& transport() final { return *transport_; }

  singleton_context context_;
  const char* label_ = intern_handler_label("singleton " + context_.name);
  std::vector<request_handler> handlers_;
  std::optional<actor_transport> transport_{std::in_place, *this};
};

/// A singleton instance with a user-defined `State`, like CAF's `stateful_actor`. The state is not
/// replicated and is lost when the instance terminates.
template <class State>
class singleton_actor final : public singleton_instance {
 public:
  /// A function that receives the new instance and returns its behavior.
  using behavior_function = std::function<caf::behavior(singleton_actor*)>;

  /// @internal Creates an instance whose behavior is the result of `init`. See make_singleton().
  singleton_actor(caf::actor_config& config, singleton_context context, behavior_function init)
      : singleton_instance(config, std::move(context)), init_(std::move(init)) {}

  /// The state of the instance, default-initialized at each start.
  State state;

 protected:
  /// @internal Calls the behavior function.
  caf::behavior make_behavior() override { return init_(this); }

 private:
  behavior_function init_;
};

}  // namespace understudy
