#pragma once
/// Passes the requests of the cluster to an ordinary CAF actor, the *child* of a caf_host, one at a
/// time.
///
/// A CAF mailbox has no limit, and knows neither deadlines nor users. The requests therefore wait
/// here, and each is sent only when the child has handled all earlier messages. A *ping* shows
/// that: it is a request that CAF itself answers, in the order of the mailbox. Waiting for the
/// previous request's own response would block an actor that keeps promises.
///
/// CAF has no hook around a handler, but the response to a ping is delivered on the thread that
/// runs the child. Each request lies between two pings, and a crash of that thread between their
/// responses counts against the request. One ping between two requests would not do: a message that
/// the first handler sends to its own actor would count against the second request.
///
/// A thread switch costs more than a small handler, so the child's thread takes the next request
/// itself, and checks its deadline, the lease and the parked code. It does so for one *round*,
/// which ends when no request waits, and at the latest after `mail_batch_length`. The event loop
/// then starts the next round. In between, the child is idle, so its worker turns to other CAF
/// actors.
///
/// Under overload, the oldest request would always start just before its deadline, and end after
/// it. A request is therefore rejected in its turn unless a handler like the last one would end in
/// time.

#include "actors/application/plain/request_gate.hpp"
#include "actors/application/plain/task_batcher.hpp"
#include "actors/application/plain/waiting_requests.hpp"
#include "runtime/caf/callback_actor.hpp"
#include "runtime/core/calls/running_work.hpp"

#include <caf/actor_addr.hpp>

#include <memory>
#include <mutex>
#include <optional>

namespace understudy::detail {

class caf_feeder : public std::enable_shared_from_this<caf_feeder> {
 public:
  /// The host of `scope` and `gate` must call close() before it ends. The callbacks of the child
  /// may keep this object beyond that.
  caf_feeder(actor_scope& scope, request_gate& gate, std::shared_ptr<task_batcher> to_host,
             caf::actor_addr child);

  /// Sends `content`, which holds `bytes` of memory, to the child in the turn of the current
  /// request. Passes the response to `on_reply` in the host, unless it is an error. Call in the
  /// host's handler.
  void add(caf::message content, std::size_t bytes, response_callback on_reply);
  /// Returns the waiting requests to their callers' nodes, for the next instance.
  void close();

 private:
  struct waiter {
    std::shared_ptr<actor_request> request;
    caf::message content;
    response_callback on_reply;
    request_link link;
    running_work work;
  };
  struct started_request;
  struct round;

  // In the host.
  void start_round(duration last_handler);
  void reject_overdue();
  void on_response(const std::shared_ptr<started_request>& to, const caf::message& response);

  // On the child's thread.
  void on_pong(round& current, const caf_mail& pong);
  bool has_time_for_more(round& current);
  std::shared_ptr<started_request> take_next(round& current);
  void send(const std::shared_ptr<started_request>& next);
  void end_round(duration last_handler);

  /// Runs `f()` in the host, unless that has ended or has lost its lease. Thread-safe. The host
  /// keeps this object alive for `f`.
  template <class F>
  void in_host(F f) const;

  // The child's thread may use the scope only while it holds the mutex, and a request waits.
  actor_scope& scope_;
  request_gate& gate_;
  caf::actor_system& system_;
  const std::shared_ptr<task_batcher> to_host_;
  const caf::actor_addr child_;  ///< Weak, because a test's object outlives its actor system.
  const std::string name_;
  /// The start of the present round, if there is one. Only for the host.
  std::optional<time_point> busy_since_;

  std::mutex mutex_;  ///< Guards `waiting_`. Is never held while a message goes to the child.
  waiting_requests<waiter> waiting_;
};

}  // namespace understudy::detail
