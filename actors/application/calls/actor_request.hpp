#pragma once
/// A request on its way from the node's actor proxy to the instance of a plain actor, and the
/// promise of its outcome.
///
/// Each request reports its end to the proxy exactly once, at the latest from its destructor.
/// A request that dies in the inbox of a failed instance was certainly not executed, and can wait
/// for the next instance. A request whose responder is dropped ends as unknown.

#include "actors/application/calls/inbox.hpp"
#include "messages/frame.hpp"
#include "runtime/core/calls/answer_source.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/calls/running_work.hpp"
#include "runtime/core/time.hpp"
#include "runtime/core/users/share_holder.hpp"

#include <caf/actor.hpp>
#include <capnp/any.h>

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

namespace understudy {

struct actor_call;

/// Identifies one attempt to execute a call. See message::ActorRequest.
struct attempt_id {
  node_id node;             ///< The caller's node.
  std::uint64_t start = 0;  ///< The start of that node's actor proxy.
  std::uint32_t slot = 0;
  std::uint64_t number = 0;
  std::uint64_t order = 0;     ///< Identifies the calling actor. 0 if the call has no order.
  std::uint64_t previous = 0;  ///< The attempt that must start first, or 0. See call_order.
};

/// The outcome of an attempt, or nullopt if the attempt has not reached a handler and never will.
using attempt_outcome = std::optional<call_outcome>;

/// Tells the actor proxy `proxy` the outcome of `attempt`. Call on the event loop.
void end_actor_request(const caf::actor& proxy, const attempt_id& attempt,
                       attempt_outcome&& outcome, answer_source source);

/// Like end_actor_request(), for an attempt that is done.
void reply_to_actor_request(caf::abstract_actor& proxy, const attempt_id& attempt,
                            std::string&& reply, answer_source source);

/// The body of a request, and the message that contains it.
using request_body = std::pair<capnp::AnyPointer::Reader, std::shared_ptr<void>>;

class actor_request final : public detail::running_request, public inbox_entry {
 public:
  /// Returns the request on whose behalf this thread runs, or null.
  static std::shared_ptr<actor_request> current() {
    return std::static_pointer_cast<actor_request>(detail::request_scope::current());
  }

  /// Creates the request of a caller on this node. `body` is the root of `call.body`.
  actor_request(node_actor& proxy, const attempt_id& attempt, time_point now, time_point deadline,
                const actor_call& call, capnp::AnyPointer::Reader body);
  /// Creates the request in the ActorRequest frame `received`.
  actor_request(node_actor& proxy, const attempt_id& attempt, time_point now, time_point deadline,
                frame received);
  ~actor_request();

  const attempt_id& attempt() const { return attempt_; }
  std::uint64_t type() const { return type_; }
  /// Returns the share_id::user of an outside client, or 0 for an actor.
  std::uint32_t user() const { return holder_.user; }
  share_id holder() const { return holder_; }
  /// Returns true if the program has sent the request on its own behalf.
  bool is_from_program() const {
    return holder_.number() == 0 && (!origin_ || origin_->caller.is_anonymous());
  }
  /// See actor_call::is_filled_here.
  bool is_filled_here() const { return is_filled_here_; }
  sender_id sender() const { return sender_; }
  const detail::shared_origin& origin() const { return origin_; }
  /// Returns true if the request is an attempt of an entity's send.
  bool is_send() const { return origin_ && !origin_->send_id.empty(); }
  time_point arrived_at() const { return arrived_at_; }
  /// Records that the actor has had no room or no time for a job of this request.
  void on_job_refused() { has_refused_job_ = true; }
  /// See execute_request::instance.
  std::uint64_t instance() const { return instance_; }
  /// Returns the proxy that has delivered the request, which must be open.
  caf::actor proxy() const { return caf::actor_cast<caf::actor>(proxy_); }
  /// Returns the size of the received frame, or 0 for a local call, which outgoing_calls counts.
  std::size_t frame_bytes() const { return frame_bytes_; }
  /// Returns the time at which the caller stops waiting.
  time_point deadline() const { return deadline_; }
  /// Brings the deadline forward to `limit`, because the client has disconnected.
  void shorten(time_point limit) { deadline_ = std::min(deadline(), limit); }
  /// Returns the time until which the request may wait in a queue that it has entered at `since`.
  /// As for an entity, a fifth of the time is left for the work and the reply.
  time_point wait_limit(time_point since) const { return since + (deadline() - since) / 5 * 4; }
  /// Returns the time from which no handler starts, so that a reply or a rejection comes in time.
  time_point start_limit() const {
    const auto end = deadline();
    return end - (end - arrived_at_) / 10;
  }
  bool is_open() const { return phase_ <= phase::started; }
  bool is_done() const override { return phase_ == phase::done; }
  /// Marks the request as possibly executed, and hands over its body, which a responder must not
  /// keep in memory.
  request_body start() {
    source_ = answer_source::handler;
    phase_.store(phase::started, std::memory_order_relaxed);
    return std::move(body_);
  }
  /// Makes finish() call `f`. Call before the handler runs.
  void on_end(std::function<void()> f) { on_end_ = std::move(f); }
  /// Reports `outcome` to the proxy, unless the request has already ended. A reply gives way to a
  /// failed call that the request's code has not checked. Thread-safe.
  void finish(attempt_outcome&& outcome) { finish(std::move(outcome), source_); }
  /// Like finish() with a reply, but saves a message. Call on the event loop, outside the handler.
  void reply_on_loop(std::string&& reply);
  /// Rejects a request that the application's code has not seen, even if start() has been called.
  /// A call to any instance then goes to another one. Thread-safe.
  void turn_away(message::Reason reason, std::string text) {
    finish(call_outcome{outcome_kind::rejected, reason, std::move(text)}, answer_source::host);
  }
  /// Ends the request with the rejection `cause`, or as unknown if that would not be true.
  void refuse(call_outcome cause) { finish(truthful(std::move(cause))); }
  /// Like refuse(), for a rejection that the request's own code has chosen.
  void reject(call_outcome cause, bool is_undone);
  /// Ends the request with the outcome `failed` of one of its calls.
  void pass_on(const call_outcome& failed);

  bool end_by_expected_failure() override;
  void end_by_bug() override;
  void expect_check(std::shared_ptr<detail::failed_call> failed) override;

 private:
  enum class phase : unsigned char { unread, started, done, failed };

  call_outcome truthful(call_outcome failure) const;
  /// Returns the first failure of expect_check() at which no code has looked, or null.
  std::shared_ptr<detail::failed_call> find_unchecked_failure();
  /// Returns true if an unchecked failure has ended the request, in place of its reply.
  bool fails_instead();
  void finish(attempt_outcome&& outcome, answer_source source);
  /// Returns false if the request has already ended.
  bool mark_ended(phase last);

  caf::strong_actor_ptr proxy_;
  attempt_id attempt_;
  std::atomic<time_point> deadline_;  ///< The thread of an ordinary CAF actor reads it too.
  std::uint64_t type_;
  share_id holder_;
  sender_id sender_;
  detail::shared_origin origin_;
  std::uint64_t instance_;
  std::size_t frame_bytes_ = 0;
  request_body body_;
  std::function<void()> on_end_;
  std::atomic<phase> phase_{phase::unread};
  answer_source source_ = answer_source::host;  ///< Who would answer now.
  std::atomic<bool> has_failed_calls_{false};   ///< Spares the usual request the lock.
  bool has_refused_job_ = false;
  bool is_filled_here_ = false;
  time_point arrived_at_;
  std::mutex failed_calls_mutex_;
  std::vector<std::shared_ptr<detail::failed_call>> failed_calls_;
};

}  // namespace understudy
