#pragma once
/// A request handed to an instance, to be answered once, at once or later. Copies share it.
///
/// When the last copy is destroyed without an answer, the host is told. A request that was never
/// read is then certainly not executed; otherwise its outcome is unknown. If the instance ends
/// before the request is read, the request is withdrawn and can no longer be read.

#include <understudy/record.hpp>

#include "actors/singleton/execution_table.hpp"
#include "messages/frame.hpp"

#include <caf/actor.hpp>
#include <capnp/message.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "messages/singleton.capnp.h"

namespace understudy {

enum class request_phase : unsigned char { delivered, started, withdrawn, completed };

class pending_request {
 public:
  pending_request() = default;
  /// `ticket` names it to the host; `request` is a SingletonRequest.
  pending_request(frame request, caf::actor manager, std::uint64_t ticket);

  /// The capnp type id of the request.
  std::uint64_t type() const;
  /// Valid as long as a copy of this lives. From now on it counts as executed. Throws
  /// kj::Exception when the body is not of that type, `rejected` when it is withdrawn.
  template <class Request>
  typename Request::Reader read() const {
    mark_started();
    return body().getBody().template getAs<Request>();
  }
  /// Done. `fill` gets Reply::Builder. No effect when it was answered before.
  template <class Reply, class Fill>
  void reply(Fill&& fill) const {
    capnp::MallocMessageBuilder builder;
    fill(builder.initRoot<Reply>());
    finish({.reply = to_bytes(builder)});
  }
  /// Rejected: the caller may rely on its not being executed.
  void reject(message::Reason reason, std::string text) const;

  /// For the host, which keeps no copy.
  std::shared_ptr<std::atomic<request_phase>> phase() const;

 private:
  struct state;

  void mark_started() const;
  message::SingletonRequest::Reader body() const;
  void finish(singletons::execution_result result) const;

  std::shared_ptr<state> state_;
};

/// To the host, from a request that was answered or dropped.
struct request_completed {
  std::uint64_t ticket = 0;
  singletons::execution_result result;
};

}  // namespace understudy
