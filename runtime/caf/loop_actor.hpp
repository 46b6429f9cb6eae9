#pragma once
/// A CAF actor that can be kept on one thread, as CAF's own brokers are: from its socket to its
/// role and back a request crosses no thread. So a handler must not block, and long work goes to
/// the executor.
///
/// Why that is sound with CAF 0.17 (default_multiplexer): exec_later() takes what says subtype
/// io_actor, with the reference that enqueue() or launch() added; from the loop's thread it
/// joins the next cycle, from any other it goes through a pipe; resume() runs it and drops
/// the reference; what is still in the pipe at the end is released by the destructor.

#include "runtime/caf/systems.hpp"
#include "runtime/caf/task.hpp"

#include <caf/event_based_actor.hpp>

#include <functional>
#include <utility>

namespace understudy {

class loop_actor : public caf::event_based_actor {
 public:
  /// Null: CAF's scheduler runs it.
  loop_actor(caf::actor_config& config, actor_loop* loop)
      : caf::event_based_actor(config), loop_(loop) {}

  // -- CAF's hooks
  void enqueue(caf::mailbox_element_ptr element, caf::execution_unit* unit) final;
  void enqueue(caf::strong_actor_ptr from, caf::message_id id, caf::message content,
               caf::execution_unit* unit) final;
  void launch(caf::execution_unit* unit, bool lazy, bool hide) final;
  subtype_t subtype() const final;
  caf::invoke_message_result consume(caf::mailbox_element& element) final;

 protected:
  /// True: from now on frames go to receive() and tasks run, and CAF's behavior gets only the rest.
  /// Its search for a handler costs more than most of ours do.
  void set_direct_dispatch(bool enabled) { direct_dispatch_ = enabled; }
  /// Called before this actor handles a message.
  void set_message_hook(std::function<void()> f) { message_hook_ = std::move(f); }

 private:
  virtual void receive(const frame&) {}

  actor_loop* loop_;
  bool direct_dispatch_ = false;
  std::function<void()> message_hook_;
};

}  // namespace understudy
