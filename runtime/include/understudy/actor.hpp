#pragma once
/// Base of this framework's actors: a CAF actor that lives on a node. Runs on the node's
/// loop, keeps time by the node's clock, sends and receives frames.

#include "messages/handlers.hpp"
#include "runtime/caf/loop_actor.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace understudy {

class node_actor : public loop_actor {
 public:
  node_actor(caf::actor_config& config, node_ptr node);
  ~node_actor() override;

  const node_context& node() const { return *node_; }
  const node_ptr& shared_node() const { return node_; }
  caf::actor handle() { return caf::actor_cast<caf::actor>(this); }

  time_point now() const { return node_->ports.clock->now(); }

  /// Runs `f` in this actor after `delay`, unless it is gone by then.
  template <class F>
  void after(duration delay, F f) {
    node_->ports.clock->after(delay, handle(), task{std::move(f)});
  }
  /// Runs `job` on the executor, then `then(its result)` in this actor, unless it is gone by then.
  template <class Job, class OnDone>
  void run_job(lane job_lane, Job job, OnDone on_done) {
    auto result = std::make_shared<std::optional<std::invoke_result_t<Job>>>();
    node_->ports.executor->run(
        job_lane, [result, job = std::move(job)] { result->emplace(job()); }, handle(),
        task{[result, on_done = std::move(on_done)] { on_done(std::move(**result)); }});
  }
  /// Runs `f` in this actor once what is in its mailbox now has been handled: the end of a batch.
  template <class F>
  void defer(F f) {
    post(handle(), task{std::move(f)});
  }

  /// Runs `f` in this actor once the node has read its sockets again, and this actor has handled
  /// what the edges made of that. It does not wait for anything to arrive.
  void after_poll(std::function<void()> f);

  /// Sends a frame of type Body to an actor of any node.
  template <class Body, class Fill>
  errc send_frame(const understudy::address& to, understudy::epoch epoch, Fill&& fill,
                  std::size_t words_hint = 32) {
    return node_->send(to.node, make_frame<Body>({0, {node_->id, key_}, to.actor, epoch},
                                                 std::forward<Fill>(fill), words_hint));
  }

  /// The key under which this actor is reached, put into what it sends. none: not listed.
  actor_key key() const { return key_; }

  /// Ends this actor as failed: its supervisor starts it anew.
  void fail(std::string reason);

  /// Lets go of the handlers, which may hold what holds this actor. Who overrides it calls it.
  void on_exit() override;

 protected:
  /// Lists this actor in the node's directory until it ends.
  void register_as(actor_key key);
  /// `f` begins an orderly end, once, on user_shutdown or when a parent fails. Killed, the actor
  /// ends at once.
  void set_stop_handler(std::function<void()> f);
  /// It is to end.
  bool is_stopping() const { return stopping_; }
  /// Sets the key put into what this actor sends, without listing it (a role speaks as its seat).
  void set_sender_key(actor_key key) { key_ = key; }

  /// Lets the simulation look at a replica after every event that reaches this actor, until it is
  /// hidden.
  void start_inspection(const inspectable& replica);
  void stop_inspection(const inspectable& replica);

  /// The behavior every node actor has: tasks run, frames go through the table. A frame whose type
  /// the table does not have goes to `others`; without it, it is counted and logged with its
  /// source. `more` handles other values, see post(). From this call on frames and tasks go past
  /// CAF's behavior, whatever become() is given later; who wants them there calls
  /// receive_directly(false).
  caf::behavior serve(dispatch_table table, local_handlers handlers = {},
                      std::function<void(const frame&)> fallback = {});
  void receive(const frame& f) final;

 private:
  caf::error on_exception(const std::exception_ptr& thrown);

  node_ptr node_;
  actor_key key_;
  bool stopping_ = false;
  dispatch_table table_;
  dispatch_table
      previous_table_;  ///< the handler that called serve() may be of this one, and still runs
  std::function<void(const frame&)> fallback_;  ///< must not call serve()
};

/// Counts and logs a frame that was dropped.
void report_dropped(const node_context& node, const frame& f, std::string_view reason);

}  // namespace understudy
