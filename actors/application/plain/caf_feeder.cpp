// start_round() sends the first ping of a round. The response to each ping goes to on_pong(), on
// the child's thread, where two steps alternate:
//
// 1. The child is running, and has handled its earlier messages. It gets a request and a ping.
// 2. The request's handler has returned. The child gets another ping, or the round ends.
//
// The response to the request goes to on_response(), in the host. If the child replies by a
// promise, that may be long after step 2. If the child ends, so does its round, and no further one
// starts. The waiting requests then stay until close().
#include "actors/application/plain/caf_feeder.hpp"

#include "runtime/caf/systems.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/service/execute.hpp"

#include <caf/actor_cast.hpp>

#include <algorithm>
#include <atomic>
#include <utility>

namespace understudy::detail {

namespace {

/// If CAF ended the child's turn between the pings around a request, a crash would count against
/// the wrong work. A request takes three messages, and the rest is left for the child's own.
constexpr int requests_per_round_max = messages_per_turn / 10;

/// Returns true if `response` reports a failure. An error without a code stands for success.
bool is_failure_response(const caf::message& response) {
  return response.match_elements<caf::error>() && response.get_as<caf::error>(0);
}

/// Ends `request` with the outcome that the child's `error` stands for.
void end_by_error(actor_request& request, caf::actor_system& system, const caf::error& error) {
  auto ended = outcome_of_error(system, error);
  ended.text = error == caf::sec::request_receiver_down
                   ? "the actor has dropped the request without replying"
                   : cut_rejection_text(ended.text);
  ended.code = checked_error_code(std::move(ended.code));
  // Only a handle makes a temporary rejection, which the child has thus passed on.
  if (error == call_error::unknown || ended.reason == message::Reason::OVERLOADED)
    request.pass_on(ended);
  else
    request.finish(std::move(ended));
}

/// Returns true if `error` is one of CAF's own, such as a broken promise, and may only be a
/// consequence of the child's end.
bool may_follow_from_end(caf::actor_system& system, const caf::error& error) {
  const auto ended = outcome_of_error(system, error);
  return error != call_error::unknown && ended.reason == message::Reason::NONE;
}

/// Returns why it is too late to start `request` at `now`, or null.
const char* why_too_late(const actor_request& request, time_point now, duration last_handler) {
  // The timer does not know of a client that has disconnected, and may be late.
  if (now >= request.start_limit()) return " was busy until the request timed out";
  if (request.wait_limit(now) - now < last_handler) return " could not reply in time";
  return nullptr;
}

}  // namespace

/// A request that the child may have seen.
struct caf_feeder::started_request : waiter {
  started_request(waiter&& taken, const node_context& node)
      : waiter(std::move(taken)),
        blamed(std::make_shared<unscoped_work>(node.ports.crash_recorder, work)) {}

  /// Ends the request because the child has ended. If that has happened outside the request's
  /// handler, the request ends as if the instance had stopped, so that an idempotent one is
  /// repeated.
  void end_with_child() const {
    request->finish(call_outcome{outcome_kind::unknown,
                                 is_in_handler ? message::Reason::NONE : message::Reason::STOPPING,
                                 "the CAF actor has ended before replying"});
  }

  const std::shared_ptr<unscoped_work> blamed;
  std::atomic<bool> is_in_handler{true};
};

/// Belongs to the sender of the round's pings, of which only one is open at a time.
struct caf_feeder::round {
  ~round() {
    if (running) running->blamed->end();
  }

  const caf::message ping = make_ping();
  std::shared_ptr<started_request> running;  ///< Null unless the open ping follows a request.
  int request_count = 0;
  time_point first_start;
  time_point last_start;
  duration last_handler{};  ///< 0 unless requests have waited ever since that handler.
};

caf_feeder::caf_feeder(actor_scope& scope, request_gate& gate,
                       std::shared_ptr<task_batcher> to_host, caf::actor_addr child)
    : scope_(scope),
      gate_(gate),
      system_(scope.host().system()),
      to_host_(std::move(to_host)),
      child_(std::move(child)),
      name_(scope.host().name()),
      waiting_(scope, [this] { reject_overdue(); }) {}

template <class F>
void caf_feeder::in_host(F f) const {
  to_host_->add(task{std::move(f)});
}

// -- In the host

void caf_feeder::add(caf::message content, std::size_t bytes, response_callback on_reply) {
  waiter added{actor_request::current(), std::move(content), std::move(on_reply),
               request_link::current(), current_work()};
  // The content replaces the frame of a remote call, but is a second copy of a local one.
  bytes = std::max(bytes, added.request->frame_bytes());
  {
    const std::lock_guard lock{mutex_};
    waiting_.add(std::move(added), bytes);
  }
  if (busy_since_)
    gate_.report_if_stuck(*busy_since_);
  else
    start_round(/*last_handler=*/{});
}

void caf_feeder::close() {
  // All requests leave in one step. If the child started a call after an earlier one of the same
  // actor had been returned, the caller's node would send both again.
  std::unique_lock lock{mutex_};
  const auto unstarted = waiting_.take_all();
  lock.unlock();
  for (const auto& each : unstarted) each.request->finish(std::nullopt);
}

void caf_feeder::start_round(duration last_handler) {
  if (const std::lock_guard lock{mutex_}; waiting_.empty()) return;
  busy_since_ = scope_.host().now();

  const auto next = std::make_shared<round>();
  next->last_handler = last_handler;
  const auto sender = make_callback_actor(
      system_,
      [self = shared_from_this(), next](const caf_mail& pong) { self->on_pong(*next, pong); });
  send_mail(caf::actor_cast<caf::strong_actor_ptr>(child_),
            {caf::actor_cast<caf::strong_actor_ptr>(sender), only_request_id(), next->ping},
            scope_.node().ports.loop);
}

void caf_feeder::reject_overdue() {
  const std::lock_guard lock{mutex_};
  if (busy_since_ && waiting_.has_overdue()) gate_.report_if_stuck(*busy_since_);
  waiting_.reject_overdue(message::Reason::OVERLOADED, "its CAF actor");
}

/// Ends the request with the reply, or with the outcome that the error stands for.
void caf_feeder::on_response(const std::shared_ptr<started_request>& to,
                             const caf::message& response) {
  if (!is_failure_response(response)) return to->on_reply(response);
  const auto& error = response.get_as<caf::error>(0);
  if (!may_follow_from_end(system_, error)) return end_by_error(*to->request, system_, error);

  // An actor that ends drops all its promises. A further ping tells that from a single drop.
  const auto judge = [self = shared_from_this(), to, error](const caf::message& pong) {
    self->in_host([&system = self->system_, to, error, has_ended = shows_end_of_actor(pong)] {
      if (has_ended)
        to->end_with_child();
      else
        end_by_error(*to->request, system, error);
    });
  };
  ask_caf_actor(system_, child_, make_ping(), judge);
}

// -- On the child's thread

void caf_feeder::on_pong(round& current, const caf_mail& pong) {
  if (!pong.id.is_response()) return;
  const auto handled = std::move(current.running);
  if (handled) handled->blamed->end();
  if (shows_end_of_actor(pong.content)) {
    // If the handler has ended the child, this task comes before the host learns of that, and ends
    // all requests.
    if (handled) in_host([handled] { handled->end_with_child(); });
    return;
  }

  if (handled) {
    handled->is_in_handler = false;
    if (!has_time_for_more(current)) return end_round(current.last_handler);
  } else {
    current.running = take_next(current);
    if (!current.running) return end_round(/*last_handler=*/{});
    send(current.running);
  }
  send_mail(caf::actor_cast<caf::strong_actor_ptr>(child_),
            {pong.receiver, only_request_id(), current.ping});
}

/// Notes the length of the handler that has just returned. Returns true if the round goes on.
bool caf_feeder::has_time_for_more(round& current) {
  const std::lock_guard lock{mutex_};
  current.last_handler = {};
  if (waiting_.empty()) return false;
  const auto now = scope_.host().now();
  current.last_handler = now - current.last_start;
  return now - current.first_start < mail_batch_length &&
         current.request_count < requests_per_round_max;
}

/// Returns the next request that may still start, or null. Rejects those before it.
std::shared_ptr<caf_feeder::started_request> caf_feeder::take_next(round& current) {
  for (;;) {
    std::unique_lock lock{mutex_};
    if (waiting_.empty() || !scope_.may_act()) return nullptr;
    const auto now = scope_.host().now();
    auto next = waiting_.take_next();
    const auto* too_late = why_too_late(*next.request, now, current.last_handler);
    const auto parked = check_parked(scope_.node(), next.work);
    if (too_late == nullptr) waiting_.end_turn(*next.request);

    if (too_late == nullptr && !parked) {
      if (current.request_count == 0) current.first_start = now;
      current.last_start = now;
      ++current.request_count;
      return std::make_shared<started_request>(std::move(next), scope_.node());
    }

    // A message to the event loop may block, and the loop may be waiting for the mutex.
    lock.unlock();
    if (too_late != nullptr)
      next.request->turn_away(message::Reason::OVERLOADED, name_ + too_late);
    else
      next.request->finish(call_outcome{outcome_kind::rejected, parked->reason, parked->text()});
  }
}

/// The child takes the request next, on this thread, whose crash now counts against the request.
void caf_feeder::send(const std::shared_ptr<started_request>& next) {
  next->blamed->begin();
  // The host receives the response, so that no reply leaves an instance without its lease.
  auto pass_to_host = [self = shared_from_this(), next](const caf::message& response) {
    self->in_host([feeder = self.get(), next, response] {
      next->link.run([&] { feeder->on_response(next, response); });
    });
  };
  ask_caf_actor(system_, child_, std::move(next->content), std::move(pass_to_host));
}

void caf_feeder::end_round(duration last_handler) {
  in_host([this, last_handler] {
    busy_since_.reset();
    gate_.withdraw_stuck_report();
    start_round(last_handler);
  });
}

}  // namespace understudy::detail
