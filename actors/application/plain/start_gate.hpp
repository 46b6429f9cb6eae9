#pragma once
/// Holds the requests of a new instance until each watch and read of its start() has delivered a
/// result or an error. A cache would otherwise answer from its empty members after each restart.
///
/// Calls hold nothing back, because two actors that call each other in start() would wait for each
/// other. The instance counts as running meanwhile, so neither its supervisor nor `/readyz`
/// notices.

#include <understudy/actor.hpp>

#include "actors/application/calls/actor_request.hpp"
#include "runtime/core/calls/call_transport.hpp"

#include <map>

namespace understudy::detail {

/// The transport of the object while its start() runs.
class start_gate final : public call_transport {
 public:
  using request_ptr = std::shared_ptr<actor_request>;

  /// `host` must own this object. `next` carries the calls and watches. `handle` runs a request.
  start_gate(node_actor& host, call_transport& next, std::function<void(const request_ptr&)> handle)
      : host_(host), next_(next), handle_(std::move(handle)) {}

  std::shared_ptr<call_state> start_call(call_request request) override;
  void start_watch(std::shared_ptr<watch_state> watch) override;

  /// Handles `request` now or in its turn, or rejects it shortly before its deadline.
  void admit(const request_ptr& request);
  /// Drops the waiting requests, which go back to their callers' nodes for the next instance.
  void clear() { waiting_.clear(); }

 private:
  /// Closes the gate until the returned function has been called, on any thread.
  shared_function<void()> await(const char* what, const call_address& source);
  void release_next();

  node_actor& host_;
  call_transport& next_;
  std::function<void(const request_ptr&)> handle_;
  std::map<std::uint64_t, std::string> awaited_;  ///< The names of the watches and reads.
  std::map<std::uint64_t, request_ptr> waiting_;
  std::uint64_t last_number_ = 0;
};

}  // namespace understudy::detail
