#pragma once
/// A call to a plain actor, as the caller's node keeps it until its outcome.

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/calls/running_work.hpp"
#include "runtime/core/users/share_holder.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <utility>

namespace understudy {

class actor_inbox;

/// Takes the outcome of one call, and later passes it to the caller. The object itself waits in the
/// caller's inbox, so the way back takes no memory.
class call_answer {
 public:
  virtual ~call_answer() = default;

  /// Keeps `outcome`. Runs none of the application's code.
  virtual void store(call_outcome&& outcome) = 0;
  /// Passes the stored outcome on.
  virtual void operator()() = 0;
};

/// Passes the outcome to a function.
class callback_answer final : public call_answer {
 public:
  explicit callback_answer(outcome_handler callback) : callback_(std::move(callback)) {}

  void store(call_outcome&& outcome) override { outcome_.emplace(std::move(outcome)); }
  void operator()() override { callback_(std::move(*outcome_)); }

 private:
  outcome_handler callback_;
  std::optional<call_outcome> outcome_;
};

inline detail::shared_origin origin_of_caller(const principal& caller) {
  return std::make_shared<const detail::request_origin>(
      detail::request_origin{.caller = {caller.name, caller.groups}});
}

/// The members have the same meaning as those of execute_request and request_source.
struct actor_call {
  /// Returns true if the call is an attempt of an entity's send.
  bool is_send() const { return origin && !origin->send_id.empty(); }

  std::uint64_t type = 0;
  std::shared_ptr<capnp::MessageBuilder> body = {};
  std::shared_ptr<call_answer> answer = {};
  /// Where `answer` runs. If null, it runs at once, in any actor, and so must only post a message.
  std::shared_ptr<actor_inbox> inbox = {};
  std::chrono::milliseconds timeout = {};
  std::optional<std::uint64_t> counted_as = {};
  detail::shared_origin origin = {};
  share_id holder = {};
  sender_id sender = sender_id::program;
  std::uint64_t client = 0;  ///< See request_source::caller.
  std::uint64_t order = 0;
  std::uint64_t port = 0;
  std::shared_ptr<void> room = {};  ///< What the call occupies at `port`, until its outcome.
  std::uint64_t instance = 0;
};

}  // namespace understudy
