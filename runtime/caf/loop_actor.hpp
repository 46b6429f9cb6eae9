#pragma once
/// A CAF actor that can be pinned to the thread of the I/O event loop, like a CAF broker. A request
/// then travels from the socket to the actor and back without a thread switch. Message handlers
/// must therefore not block, and must pass long-running work to the executor.
///
/// CAF's public way to run on that thread is to be a broker. But a broker needs the middleman,
/// which a simulation does not have, and the same actor must run in both. This class therefore
/// overrides CAF's scheduling hooks, and relies on this behavior of CAF's default_multiplexer:
/// - The multiplexer accepts any resumable of subtype io_actor, and takes over the reference that
///   enqueue() or launch() added.
/// - A resumable that is scheduled from the loop thread runs in the next iteration. A resumable
///   that is scheduled from another thread passes through a pipe.
/// - resume() runs the resumable and releases the reference.
/// - The multiplexer's destructor releases the resumables that remain in the pipe.

#include "runtime/caf/version.hpp"

#include <caf/event_based_actor.hpp>

#include <chrono>
#include <cstddef>
#include <functional>
#include <type_traits>

namespace understudy {

class loop_actor : public caf::event_based_actor {
 public:
  /// Pins the actor to `loop`. If `loop` is null, CAF's scheduler runs the actor.
  loop_actor(caf::actor_config& config, actor_loop* loop)
      : caf::event_based_actor(config), loop_(loop) {}

  // Overrides of CAF's scheduling hooks.
  void launch(actor_loop* unit, bool lazy, bool hide) final;
  subtype_t subtype() const noexcept final;
  resume_result resume(actor_loop* unit, std::size_t messages_max) final;
  using enqueue_result = std::conditional_t<UNDERSTUDY_CAF_1, bool, void>;
  enqueue_result enqueue(caf::mailbox_element_ptr element, actor_loop* unit) final;
  using event_based_actor::enqueue;

  /// Long enough that a poll costs less than 1 % of it, and shorter than a round trip on a LAN.
  static constexpr std::chrono::microseconds slice_length{100};
  /// Returns true if a slice is running on this thread, and no other actor waits for its turn.
  static bool has_slice_to_itself();

  /// Runs `f` as the next turn of the running slice, or as the first of the next one. That costs
  /// far less than a message, but `f` runs even if this actor has ended. Requires
  /// has_slice_to_itself().
  void continue_in_slice(std::function<void()> f);

 protected:
  /// Lets the actor share a short time slice with the other such actors, in which they answer each
  /// other without a poll of the sockets in between. A poll costs more than a small handler. After
  /// the slice, the loop polls, and runs all other work. Call in the constructor.
  void run_in_slices() { runs_in_slices_ = loop_ != nullptr; }

 private:
  actor_loop* loop_;
  bool runs_in_slices_ = false;
};

}  // namespace understudy
