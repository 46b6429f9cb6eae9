#pragma once
/// The CAF actor that runs the object of one plain actor: an *instance*. The host announces the
/// instance to the actor proxy, runs the handlers of the delivered requests, and turns their
/// exceptions into outcomes. A singleton's subclass adds the lease.
///
/// The calls of outside clients wait in the node's request_scheduler. Those of actors run directly,
/// except while the host has requests in the scheduler, which they must not overtake.
///
/// On `user_shutdown`, the host takes no more requests, runs the object's stop() once, and waits
/// until that and the open requests have ended. Its parent bounds this wait with a kill. However
/// the host ends, the requests that are still open end as unknown at that moment.

#include <understudy/plain_actor.hpp>

#include "actors/application/calls/actor_request.hpp"
#include "actors/application/calls/call_order.hpp"
#include "actors/application/plain/actor_scope.hpp"
#include "actors/application/plain/actor_transport.hpp"
#include "actors/application/plain/reply_builder.hpp"
#include "actors/application/plain/request_gate.hpp"
#include "actors/application/plain/send_isolation.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/supervision/child_registry.hpp"

#include <list>
#include <map>
#include <memory>
#include <optional>

namespace understudy::detail {

/// Returns what a crash counts against in an actor's constructor and start(), and in all that these
/// have started.
running_work work_of_actor(const receiver_info& receiver);

/// Returns a new object from `make`. Throws if the actor's own code is parked, so that
/// its supervisor treats it like an actor whose constructor throws.
std::shared_ptr<actor> construct_actor(const node_context& node, const receiver_info& receiver,
                                       const std::function<std::shared_ptr<actor>()>& make);

class actor_host : public node_actor, public answering_actor {
 public:
  /// If `transport` is not null, it replaces the cluster as the receiver of the object's calls.
  actor_host(caf::actor_config& config, node_ptr context, receiver_info receiver,
             std::shared_ptr<understudy::actor> object, const singleton_context& start,
             call_transport* transport);

  const char* name() const override { return receiver_.name.c_str(); }
  void on_exit() override;
  /// Completes the present and all later monitors, because the object has ended its work for good.
  /// The host stays, or its supervisor would replace it.
  void report_finished();

 protected:
  caf::behavior make_behavior() override;
  /// Tells all nodes whether this instance takes requests.
  virtual void announce(bool is_live);
  /// Returns true once stop_object() has been called.
  bool is_object_stopped() const { return lifecycle_ >= lifecycle::stopping; }
  /// Returns true while the object's stop() is a suspended coroutine.
  bool is_stop_suspended() const { return lifecycle_ == lifecycle::stopping; }
  /// Returns true if stop_object() would start a coroutine.
  bool stops_as_coroutine() const {
    return lifecycle_ == lifecycle::running && receiver_.stop.make_coroutine != nullptr;
  }
  /// Runs the object's start().
  void start_object();
  /// Runs the object's stop(), unless it has run or start() has not ended. Then ends this actor.
  void stop_object();
  /// Passes the object's calls and watches to `outer`. Returns their previous receiver.
  call_transport& replace_transport(call_transport& outer);
  /// Returns the transport to the cluster, or null if the constructor got another one.
  actor_transport* cluster_transport() { return transport_ ? &*transport_ : nullptr; }
  /// Returns true once the object's start() has ended, and its watches and reads have delivered.
  bool is_ready() const { return gate_->is_open(); }
  /// Returns what a crash counts against if no request has started the code.
  const running_work& own_work() const { return own_work_; }
  void set_own_work(const running_work& work) { own_work_ = work; }
  /// Ends the actor without its stop(), because its own code is parked after a crash.
  virtual void end_as_parked(const std::string& cause) { fail(cause); }
  actor_scope& scope() { return scope_; }

 private:
  /// Only a coroutine keeps the object in `starting` or `stopping` beyond one message.
  enum class lifecycle { constructed, starting, running, stopping, stopped };
  class handler_stack;
  class lifecycle_stack;

  /// Runs after each message, as a part of its handler, even if the message was dropped. Must
  /// charge the memory of the coroutines to the node's account.
  virtual void after_message();
  /// Returns false if the actor must drop its next message, unless that is a kill.
  virtual bool may_run() const { return true; }

  /// Reports that the coroutine `function`, which is "start" or "stop", will not reach its end.
  virtual void report_cut_off(const char* function);

  void intercept(kj::FunctionParam<void()> handle_message) final;
  running_work work_of_ending(const char* part) const;
  void on_exit_request(caf::exit_msg& exit);
  [[gnu::always_inline]] inline void take_request(std::shared_ptr<actor_request>&& request,
                                                  time_point at);
  void admit(std::shared_ptr<actor_request>&& request, time_point at);
  void schedule(const std::shared_ptr<actor_request>& request);
  [[gnu::always_inline]] inline const handler_info* select_handler(
      const std::shared_ptr<actor_request>& request, time_point at);
  /// Rejects `request` with `text`, in which {0} is the actor's name, and {1} that of its node.
  [[gnu::cold]] std::nullptr_t turn_down(actor_request& request, message::Reason reason,
                                         const char* text) const;
  void handle_request(std::shared_ptr<actor_request>&& taken, time_point at);
  [[gnu::always_inline]] inline std::optional<coroutine<>> invoke(const actor_request& request,
                                                                  const request_body& body,
                                                                  const handler_info& handler,
                                                                  capnp::MessageBuilder& reply);
  void start_handler_stack(const request_body& body, const handler_info& handler, time_point at);
  bool admit_send(const std::shared_ptr<actor_request>& send);
  std::optional<time_point> arrival_of_oldest_send() const;
  void attach_monitor(actor_request& request);
  template <class Part>
  void run_part(actor_request& request, const request_body& body, const handler_info& handler,
                reply_builder& reply, const Part& part);
  void end_by_exception(actor_request& request, const request_body& body,
                        const handler_info& handler, bool is_over_budget);
  void schedule_expiry(time_point due);
  void expire_handlers();
  void run_lifecycle_function(const lifecycle_function& function, std::function<void()> on_end);
  std::function<void()> track_open(const std::shared_ptr<actor_request>& request);
  void quit_if_drained();
  void end_open_requests();
  void destroy_object();

  receiver_info receiver_;
  running_work own_work_ = work_of_actor(receiver_);
  std::shared_ptr<actor_inbox> inbox_;
  std::optional<actor_transport> transport_;
  actor_scope scope_{*this, receiver_, [this] { return may_run(); }};
  std::optional<request_gate> gate_;
  std::shared_ptr<understudy::actor> object_;
  lifecycle lifecycle_ = lifecycle::constructed;
  std::weak_ptr<lifecycle_stack> lifecycle_stack_;  ///< The suspended start() or stop().
  bool is_starting_ = false;  ///< What announce() has last said. See instance_state::starting.
  understudy::epoch epoch_;
  std::uint64_t instance_ = 0;  ///< The id by which monitors know this host. 0 before the first.
  bool has_finished_ = false;   ///< See report_finished().
  call_order order_;
  send_isolation isolation_;
  std::weak_ptr<actor_request> suspect_;  ///< The last one that `isolation_` has admitted.
  request_queue queue_;
  std::size_t queued_count_ = 0;  ///< The requests in `queue_`.
  /// See actor_lifetime::coroutine_bytes.
  memory_claim coroutine_memory_{&node(), memory_use::waiting_requests};
  std::list<handler_stack*> suspended_handlers_;
  timer expiry_timer_;
  /// The requests whose handlers have a responder or are coroutines, until they end.
  std::map<std::uint64_t, std::weak_ptr<actor_request>> open_requests_;
  std::uint64_t last_open_request_ = 0;
};

/// Spawns the CAF actor that runs `object`. If `transport` is not null, it replaces the
/// cluster as the receiver of the object's calls and watches.
caf::actor spawn_plain_actor(caf::actor_system& system, const node_ptr& node,
                             const receiver_info& receiver, std::shared_ptr<actor> object,
                             call_transport* transport = nullptr,
                             const singleton_context& start = {});

}  // namespace understudy::detail
