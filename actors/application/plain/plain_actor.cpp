// The functions of <understudy/plain_actor.hpp>. An actor_scope implements the members of `actor`.

#include <understudy/plain_actor.hpp>

#include "actors/application/plain/actor_host.hpp"
#include "actors/application/plain/actor_scope.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/service/execute.hpp"

#include <stdexcept>

namespace understudy {

namespace {

// These two stay apart from the checks, which each call passes.
[[noreturn, gnu::noinline]] void throw_misuse(const char* member, const char* rule) {
  throw std::logic_error{std::string{member} + rule};
}

[[gnu::noinline]] void log_use_in_destructor(const detail::actor_scope& scope, const char* member) {
  scope.log(member + std::string{" comes too late in a destructor: use stop()"});
}

}  // namespace

std::string to_string(start_reason reason) {
  switch (reason) {
    case start_reason::first: return "first";
    case start_reason::failover: return "failover";
    case start_reason::takeover: return "takeover";
    case start_reason::restart: return "restart";
  }
  return "unknown";
}

std::string to_string(end_reason reason) {
  switch (reason) {
    case end_reason::failed: return "failed";
    case end_reason::stopped: return "stopped";
    case end_reason::unreachable: return "unreachable";
    case end_reason::cancelled: return "cancelled";
  }
  return "unknown";
}

app_actor detail::place_actor(receiver_info receiver,
                              std::function<std::shared_ptr<actor>()> make_object) {
  // A singleton's actor is spawned by its lease group. Any other is spawned by the node's
  // supervisor.
  if (receiver.is_singleton) return {receiver.name, {}, receiver, std::move(make_object)};
  const auto start = [receiver, make_object](caf::actor_system& system, const node_ptr& node) {
    return spawn_plain_actor(system, node, receiver, construct_actor(*node, receiver, make_object));
  };
  return {receiver.name, start, receiver};
}

void detail::require_job_result(const call_state& job) {
  if (!job.is_complete()) throw std::logic_error{"the job is still pending: it has no value"};
  if (const auto& ended = job.result(); ended.kind != outcome_kind::done)
    throw inner_rejection{{ended.reason, ended.text}};
}

detail::actor_scope& actor::scope(const char* member) const {
  // A scope exists from start() on, but only the event loop may use it, while it runs this actor.
  if (scope_ == nullptr)
    throw_misuse(member, " is available from start() on, and not in the constructor");
  if (detail::running_actor != lifetime_)
    throw_misuse(member,
                 " is available only in the actor's handlers and callbacks, and not in a "
                 "job, on another thread, or after the actor has ended");
  return *scope_;
}

// Like scope(), for a member that registers a callback. In the actor's destructor, that callback
// would never run. This only logs the mistake, because an exception there would end the process.
detail::actor_scope& actor::scope_for_callback(const char* member) const {
  auto& checked = scope(member);
  if (lifetime_->end.stop_requested()) log_use_in_destructor(checked, member);
  return checked;
}

const node_info& actor::node() const {
  return scope("node()").node();
}

const detail::request_origin& actor::origin(const char* member) const {
  // Never destroyed, because a node may still run while the process exits.
  static const auto& no_origin = *new detail::request_origin{};
  scope(member);
  const auto* current = detail::request_scope::innermost;
  return current != nullptr && current->origin ? *current->origin : no_origin;
}

principal actor::caller() const {
  return origin("caller()").caller;
}

std::string actor::send_id() const {
  return origin("send_id()").send_id;
}

std::uint64_t actor::sequence_number() const {
  return origin("sequence_number()").sequence_number;
}

time_point actor::now() const {
  return scope("now()").node().ports.clock->now();
}

timer_handle actor::after(any_duration delay, shared_function<void()> f) {
  auto& own = scope_for_callback("after()");
  auto callback = [request = detail::request_link::for_timer(), f = std::move(f)] {
    request.run_callback([&] { f(); });
  };
  return timer_handle{
      own.after(delay, task{continue_current_work(own.node(), std::move(callback))})};
}

// The coroutine awaits a call_state, which the timer completes.
timer_awaiter actor::after(any_duration delay) {
  auto& own = scope_for_callback("after()");
  const auto state = std::make_shared<detail::call_state>();
  state->belong_to_current_request(/*may_write=*/false);
  const auto complete = [state] { state->complete({outcome_kind::done}); };
  own.after(delay, task{continue_current_work(own.node(), complete)});
  return timer_awaiter{state};
}

void actor::log(std::string_view text) const {
  scope("log()").log(text);
}

// Like a watch, and unlike a call, a monitor is no open operation of the current request.
monitor_handle actor::start_monitor(detail::call_address of) {
  auto& own = scope_for_callback("monitor()");
  const auto state = std::make_shared<detail::call_state>();
  const auto end = std::make_shared<instance_end>();
  const auto complete = [state, end](const instance_end& how) {
    *end = how;
    state->complete({outcome_kind::done});
  };
  auto cancel =
      own.monitor(*transport_, {std::move(of), continue_current_work(own.node(), complete)});
  return {state, end, std::move(cancel)};
}

void actor::watch_nodes(node_watcher::callback f) {
  scope_for_callback("watch_nodes()").watch_nodes(std::move(f));
}

shared_function<void(shared_function<void()>)> actor::poster() const {
  return scope("poster()").poster();
}

detail::call_transport& actor::transport() {
  scope_for_callback("call(), read(), watch() or spawn()");
  return *transport_;
}

std::shared_ptr<detail::call_state> actor::submit_job(kj::Function<void(std::stop_token)> work,
                                                      bool observes_stop) {
  auto state = std::make_shared<detail::call_state>();
  auto& own = scope_for_callback("run_job()");
  state->report_unchecked_failure(lifetime_->log_unchecked_failure);
  own.run_job(std::move(work), observes_stop,
              [state](call_outcome ended) { state->complete(std::move(ended)); });
  // Only the program knows what a job changes.
  state->belong_to_current_request(/*may_write=*/false);
  return state;
}

}  // namespace understudy
