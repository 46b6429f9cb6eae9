#pragma once
/// Holds the requests of a new instance until each watch and read of its start() has delivered a
/// result or an error. A cache would otherwise answer from its empty members after each restart.
///
/// Calls hold nothing back, because two actors that call each other in start() would wait for each
/// other. The instance counts as running meanwhile, so neither its supervisor nor `/readyz`
/// notices.

#include <understudy/actor.hpp>
#include <understudy/service.hpp>

#include "actors/application/calls/actor_request.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/receiver_info.hpp"

#include <map>

namespace understudy::detail {

/// The transport of the object while its start() runs.
class start_gate final : public call_transport {
 public:
  using request_ptr = std::shared_ptr<actor_request>;

  /// `host` must own this object. `next` carries the calls and watches. `handle` runs a request.
  start_gate(node_actor& host, call_transport& next, std::function<void(const request_ptr&)> handle)
      : host_(host), next_(next), handle_(std::move(handle)) {}

  std::shared_ptr<call_state> start_call(call_request request) override {
    if (request.body) return next_.start_call(std::move(request));
    auto state = next_.start_call(request);
    state->add_callback(await("read", request.to));
    return state;
  }
  void start_watch(std::shared_ptr<watch_state> watch) override {
    next_.start_watch(watch);
    watch->on_settled = await("watch", watch->read.to);
  }

  /// Handles `request` now or in its turn, or rejects it shortly before its deadline.
  void admit(const request_ptr& request) {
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
  /// Drops the waiting requests, which go back to their callers' nodes for the next instance.
  void clear() { waiting_.clear(); }

 private:
  /// Closes the gate until the returned function has been called, on any thread.
  shared_function<void()> await(const char* what, const call_address& source) {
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
  /// Each request gets a task of its own, so that the host checks its lease in between.
  void release_next() {
    if (!awaited_.empty() || waiting_.empty()) return;
    handle_(waiting_.extract(waiting_.begin()).mapped());
    host_.defer([this] { release_next(); });
  }

  node_actor& host_;
  call_transport& next_;
  std::function<void(const request_ptr&)> handle_;
  std::map<std::uint64_t, std::string> awaited_;  ///< The names of the watches and reads.
  std::map<std::uint64_t, request_ptr> waiting_;
  std::uint64_t last_number_ = 0;
};

}  // namespace understudy::detail
