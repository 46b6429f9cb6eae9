#pragma once
/// The CAF actor that runs the object of one plain actor. This base class does all that is
/// independent of the placement: it runs the handlers, and turns their exceptions into outcomes. A
/// subclass for each placement receives the requests and carries the outcomes back.
///
/// On `user_shutdown`, the host runs the object's stop() once. The subclass then ends the actor.

#include <understudy/plain_actor.hpp>

#include "actors/client/actor_scope.hpp"
#include "actors/client/actor_transport.hpp"

#include <functional>
#include <memory>
#include <optional>

namespace understudy::detail {

class actor_host : public node_actor {
 public:
  /// If `transport` is not null, it replaces the cluster as the receiver of the object's calls.
  actor_host(caf::actor_config& config, node_ptr context, receiver_info receiver,
             std::shared_ptr<understudy::actor> object, const singleton_context& start,
             call_transport* transport);

  const char* name() const override { return receiver_.name.c_str(); }
  void on_exit() override;

 protected:
  void start_object();
  /// Runs the handler for the request `body` of the type `type`. `respond` receives the outcome,
  /// possibly later. If `respond` runs more than once, the first outcome counts. Rethrows an
  /// internal error, which ends the actor.
  void run_handler(std::uint64_t type, capnp::AnyPointer::Reader body,
                   const std::function<void(call_outcome)>& respond);
  /// Returns true once the object's stop() has run.
  bool is_object_stopped() const { return is_object_stopped_; }
  /// Terminates the actor once the calls that the object has started so far have left.
  void quit_after_sending_calls();

 private:
  /// Returns false if the actor must drop its next message, unless that is a kill.
  virtual bool may_run() const { return true; }
  /// Runs after the object's stop().
  virtual void on_object_stopped() {}

  receiver_info receiver_;
  const char* label_ = intern_handler_label("actor " + receiver_.name);
  std::optional<actor_transport> transport_;
  actor_scope scope_{*this, receiver_, [this] { return may_run(); }};
  std::shared_ptr<understudy::actor> object_;
  bool is_object_stopped_ = false;
};

}  // namespace understudy::detail
