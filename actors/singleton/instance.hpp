#pragma once
/// What an instance of a singleton is made of: why it was started, handlers of requests typed by
/// schema, and a base that does nothing once its time is over.
///
/// Receives `asked` from its host, tasks, and what the user adds. A handler that throws `rejected`
/// (or whose request is malformed) has it rejected; any other exception ends the instance, which
/// is started again. Ends on user_shutdown: at once, unless it sets an exit handler that finishes
/// first what it has begun (singleton_config::drain long at most).

#include <understudy/actor.hpp>

#include "actors/singleton/pending_request.hpp"

#include <capnp/schema.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

enum class start_reason : unsigned char {
  first,     ///< nobody that this node has heard knows of an earlier instance
  failover,  ///< the instance on `from` ended without handing over, or may live on cut off
  takeover,  ///< the instance on `from` was ended in order, to be followed by this one
  restart,   ///< the instance before it crashed here, in the same epoch
};
std::string to_string(start_reason reason);

/// The time until which an instance may act, by its node's clock. The host writes it. The instance
/// reads it before it handles anything, so an instance that was not scheduled in time does nothing
/// more.
class singleton_lease {
 public:
  explicit singleton_lease(time_point deadline)
      : expires_at_(deadline.time_since_epoch().count()) {}

  bool is_valid(time_point now) const { return !revoked_ && now < expires_at(); }
  time_point expires_at() const { return time_point{duration{expires_at_.load()}}; }
  /// Only ever later.
  void extend(time_point deadline) {
    if (deadline > this->expires_at()) expires_at_ = deadline.time_since_epoch().count();
  }
  /// For good.
  void revoke() { revoked_ = true; }

 private:
  std::atomic<duration::rep> expires_at_;
  std::atomic<bool> revoked_{false};
};

/// What an instance is told at its start.
struct singleton_context {
  node_ptr node;
  std::string name;  ///< of the singleton
  start_reason reason = start_reason::first;
  node_id previous_node;  ///< where the instance before it lived; none: first
  understudy::epoch epoch;
  std::shared_ptr<const understudy::singleton_lease> lease;  ///< until when it may act
};

struct request_handler {
  capnp::StructSchema request;
  std::function<void(const pending_request&)> run;
};

/// Answered at once: f(Request::Reader, Reply::Builder).
template <class Request, class Reply, class F>
request_handler on_request(F f) {
  return {capnp::Schema::from<Request>(), [f = std::move(f)](const pending_request& request) {
            request.reply<Reply>(
                [&](typename Reply::Builder reply) { f(request.read<Request>(), reply); });
          }};
}

/// Answered by the handler, perhaps later: f(Request::Reader, const asked&).
template <class Request, class F>
request_handler on_deferred_request(F f) {
  return {capnp::Schema::from<Request>(), [f = std::move(f)](const pending_request& request) {
            f(request.read<Request>(), request);
          }};
}

class singleton_instance : public node_actor {
 public:
  singleton_instance(caf::actor_config& config, singleton_context context);

  const singleton_context& start_context() const { return context_; }
  /// False: its time is over, another may live elsewhere.
  bool has_lease() const { return context_.lease->is_valid(now()); }

  /// The behavior of an instance. `more`: handlers of plain CAF messages, which ask may_act().
  /// Throws std::invalid_argument when two handlers take the same request.
  caf::behavior serve_requests(std::vector<request_handler> handlers,
                               const caf::message_handler& extra_handlers = {});
  const char* name() const override { return context_.name.c_str(); }
  void on_exit() override;

 private:
  void handle_request(const pending_request& request);
  const request_handler* find_handler(std::uint64_t type) const;

  singleton_context context_;
  std::vector<request_handler> handlers_;
};

/// An instance with its state: State dies with the instance.
template <class State>
class singleton_actor final : public singleton_instance {
 public:
  using behavior_function = std::function<caf::behavior(singleton_actor*)>;

  singleton_actor(caf::actor_config& config, singleton_context context, behavior_function init)
      : singleton_instance(config, std::move(context)), init_(std::move(init)) {}

  State state;

 protected:
  caf::behavior make_behavior() override { return init_(this); }

 private:
  behavior_function init_;
};

}  // namespace understudy
