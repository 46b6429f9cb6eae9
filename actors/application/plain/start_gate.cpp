#include "actors/application/plain/start_gate.hpp"

#include <understudy/service.hpp>

#include "runtime/core/calls/receiver_info.hpp"

namespace understudy::detail {

std::shared_ptr<call_state> start_gate::start_call(call_request request) {
  if (request.body) return next_.start_call(std::move(request));
  auto state = next_.start_call(request);
  state->add_callback(await("read", request.to));
  return state;
}

void start_gate::start_watch(std::shared_ptr<watch_state> watch) {
  next_.start_watch(watch);
  watch->on_settled = await("watch", watch->read.to);
}

shared_function<void()> start_gate::await(const char* what, const call_address& source) {
  awaited_[++last_number_] =
      what + (" of " + class_name(source.receiver_class)) + " " + quote_key(source.key);
  // The task runs after the object's own callback.
  return [this, host = host_.address(), number = last_number_] {
    post(caf::actor_cast<caf::actor>(host), task{[this, number] {
           awaited_.erase(number);
           release_next();
         }});
  };
}

void start_gate::admit(const request_ptr& request) {
  if (awaited_.empty() && waiting_.empty()) return handle_(request);
  waiting_[++last_number_] = request;
  // At its deadline, the call would end as unknown.
  const auto rest = request->deadline() - host_.now();
  const auto margin = std::min<duration>(rest, host_.node().timing.request_timeout) / 10;
  host_.after(rest - margin, [this, number = last_number_] {
    if (awaited_.empty() || !waiting_.contains(number)) return;
    waiting_.extract(number).mapped()->finish(
        call_outcome{outcome_kind::rejected, message::Reason::UNREACHABLE,
                     "request timed out: " + (host_.name() + (" on " + host_.node().name)) +
                         " still waits for the " + awaited_.begin()->second + " in its start()"});
  });
}

/// Each request gets a task of its own, so that the host checks its lease in between.
void start_gate::release_next() {
  if (!awaited_.empty() || waiting_.empty()) return;
  handle_(waiting_.extract(waiting_.begin()).mapped());
  host_.defer([this] { release_next(); });
}

}  // namespace understudy::detail
