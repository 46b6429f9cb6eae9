#pragma once
/// The one record of a call to a plain actor. The caller creates it, outgoing_calls keeps its
/// progress in it, and at the end it waits in the caller's inbox. Nothing is copied on that way.

#include "actors/application/calls/actor_call.hpp"
#include "actors/application/calls/actor_locator.hpp"
#include "actors/application/calls/inbox.hpp"
#include "actors/application/calls/instance_pool.hpp"
#include "runtime/core/calls/outcome.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <utility>

namespace understudy {

struct call_backlog;
struct call_receiver;
class pending_call;

/// What outgoing_calls keeps of one call.
struct call_progress {
  struct attempt {
    attempt(std::uint64_t own_number, const actor_location& at)
        : number(own_number), instance(at) {}

    std::uint64_t number;
    actor_location instance;
    bool is_behind_large = false;  ///< True if the frame must not overtake large frames.
    unsigned send_count = 0;
    time_point resend_at = time_point::max();
    std::optional<time_point> replaced_at;  ///< When the singleton was first seen elsewhere.
    std::weak_ptr<actor_request> local;     ///< Only for an outside client's call on this node.
    load_ticket load;                       ///< Only for a spread call.
  };

  call_receiver* to = nullptr;
  call_backlog* queue = nullptr;  ///< Null once the call has ended.
  outcome_handler end_span;       ///< Set only if the call is traced.
  std::unique_ptr<spread_call> spread;
  std::uint32_t slot = 0;
  bool follows_failure = false;
  bool is_refused = false;     ///< See outgoing_calls::refuse().
  std::uint64_t position = 0;  ///< Orders the calls by arrival.
  node_id node;                ///< None for a singleton, and for a spread call.
  time_point started_at;
  duration timeout{};
  time_point last_send_time;                    ///< See outgoing_calls::last_send_time_of().
  time_point cancelled_at = time_point::max();  ///< See request_run::cancelled_at.
  capnp::AnyPointer::Reader body;               ///< The root of `request.body`.
  std::size_t bytes = 0;
  std::uint64_t withdrawal_count = 0;  ///< See user_directory::withdrawal_count().
  /// The pending calls with the same order form a list, in which the sent calls come first.
  pending_call *previous = nullptr, *next = nullptr;
  pending_call** last = nullptr;  ///< The list's entry in `queue`. Null without an order.
  std::optional<attempt> sent;    ///< nullopt while the call waits for an instance.
};

/// Its function call operator passes the outcome to the caller. Without an actor_call::inbox, that
/// must only post a message.
class pending_call : public inbox_task, private call_progress {
 public:
  actor_call request;
  call_outcome& outcome;  ///< Is written when the call ends.
  /// Shows the outcome in the timeline of a simulation. May be empty.
  std::function<void(const call_outcome&)> trace;

 protected:
  explicit pending_call(call_outcome& place_of_outcome) : outcome(place_of_outcome) {}

 private:
  friend class outgoing_calls;

  std::uint64_t previous_attempt() const { return previous ? previous->sent->number : 0; }
};

/// Passes the outcome to a function.
class callback_call final : public pending_call {
 public:
  explicit callback_call(outcome_handler callback)
      : pending_call(ended_), callback_(std::move(callback)) {}

  void operator()() override { callback_(std::move(ended_)); }

 private:
  outcome_handler callback_;
  call_outcome ended_;
};

}  // namespace understudy
